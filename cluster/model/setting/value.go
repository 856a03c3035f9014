package setting

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Value is one stored link of a setting.
type Value struct {
	Row          *Row
	At           schema.Place
	Path, Stored string
	Words        string // as the command takes them; Stored if the link is Broken
	Broken       bool
}

// List returns the commands and words of values, for a message.
func List(values []Value) string {
	return strings.Join(lists.Map(values, func(v Value) string { return v.Row.Command + " " + v.Words }), "; ")
}

// IsDefault reports whether the link changes nothing.
func (v Value) IsDefault() bool { return v.Words == v.Row.Default || v.Stored == v.Row.Default }

// Describe returns the value of a link; false if the link is no setting, or only repeats a local one.
func Describe(t schema.Reader, e symlinktree.Entry) (Value, bool) {
	at := schema.Find(e.Path)
	row, link := find(at.Row)
	if row == nil || repeatsLocal(t, at) {
		return Value{}, false
	}
	v := Value{Row: row, At: at, Path: e.Path, Stored: e.Value, Words: e.Value}
	decoded, err := at.Decode(e.Value)
	v.Broken = err != nil
	if v.Broken {
		return v, true
	}
	if n, numeric := decoded.(int64); numeric { // marsd ignores the text after a number
		v.Stored = strconv.FormatInt(n, 10)
	}
	v.Words = link.words(v, decoded)
	return v, v.Words != ""
}

// ClusterValues returns the settings of the cluster and of its nodes.
func ClusterValues(t symlinktree.Reader) []Value {
	dirs := []string{schema.DefaultsDir.Path, schema.OrdersDir.Path, schema.UserspaceDir.Path}
	for _, host := range symlinktree.Hosts(t) {
		dirs = append(dirs, schema.HostDefaultsDir.Of(host).Path, schema.HostStatusDir.Of(host).Path)
	}
	return ValuesIn(t, dirs...)
}

// ResourceValues returns the settings of a resource and of its replicas.
func ResourceValues(t symlinktree.Reader, r symlinktree.Resource) []Value {
	dirs := []string{r.Dir()}
	for _, sub := range t.Dirs(r.Dir()) {
		dirs = append(dirs, path.Join(r.Dir(), sub))
	}
	return ValuesIn(t, dirs...)
}

// ValuesIn returns the settings in some directories, by host and command.
func ValuesIn(t symlinktree.Reader, dirs ...string) (list []Value) {
	for _, dir := range dirs {
		for _, e := range t.List(dir) {
			if v, ok := Describe(t, e); ok {
				list = append(list, v)
			}
		}
	}
	slices.SortFunc(list, func(a, b Value) int {
		return cmp.Or(cmp.Compare(a.At.Host, b.At.Host), cmp.Compare(a.Row.Command, b.Row.Command), cmp.Compare(a.Path, b.Path))
	})
	return list
}
