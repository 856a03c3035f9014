package desired

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// The code in file*.go reads and writes cluster.yaml, the desired state of a cluster.

// DefaultsKey is the key of the defaults in cluster.yaml.
const DefaultsKey = "defaults"

// Parse reads a file. It returns a usage error for each mistake, with its line.
func Parse(file []byte) (State, error) {
	st := State{Lines: map[string]int{}}
	root, err := decode(file)
	if err != nil {
		return st, &refusal.UsageError{Reason: err.Error(), Hint: formHint}
	}
	r := &reader{lines: st.Lines}
	for _, e := range r.entries(entry{line: root.Line, value: root}, input.Key) {
		switch {
		case e.name == "voters":
			r.text(e, func(text string) (err error) {
				st.Voters, err = parseVoters(text)
				return err
			})
		case e.name == DefaultsKey:
			st.Defaults = r.defaults(e)
		case e.name == "resources":
			st.Resources = lists.Map(r.entries(e, strings.Clone), r.resource)
		case !strings.HasPrefix(e.name, "x-"): // a place for anchors
			r.unknown(e, []string{"voters", DefaultsKey, "resources"})
		}
	}
	if r.values > maxValues {
		return st, &refusal.UsageError{Reason: fmt.Sprintf("with its aliases the file has more than %d values", maxValues), Hint: formHint}
	}
	return st, refusal.Join(r.mistakes)
}

func parseVoters(text string) (*Voters, error) {
	if n, _ := input.Count(text); n == 3 || n == 5 {
		return &Voters{Count: n}, nil
	}
	nodes, err := setting.Voters.Parse([]string{text})
	if err != nil {
		err = fmt.Errorf("%v; 3 or 5 lets marsadm choose", err)
	}
	return &Voters{Nodes: nodes}, err
}

func (r *reader) defaults(of entry) Settings {
	defaults := Settings{}
	for _, e := range r.entries(of, input.Key) {
		if slices.ContainsFunc(Keys, func(k *Key) bool { return k.Name == e.name && k.IsOfService() }) {
			r.fail(e, "move it to a resource", "a key of a service has no default")
			continue
		}
		r.setting(e, defaults)
	}
	return defaults
}

// size reads the size of a volume.
func (r *reader) size(e entry, res Resource, name string) {
	r.text(e, func(text string) (err error) {
		res.Sizes[name], err = parseSize(text)
		return err
	})
}

func (r *reader) resource(of entry) Resource {
	res := Resource{Name: symlinktree.Resource(of.name), Sizes: map[string]int64{}, Settings: Settings{}}
	r.check(of, symlinktree.ValidName(of.name))
	for _, e := range r.entries(of, input.Key) {
		switch e.name {
		case "size":
			r.size(e, res, volume.First)
		case "volumes":
			r.volumes(e, res)
		default:
			r.setting(e, res.Settings, "size", "volumes")
		}
	}
	return res
}

// setting adds a key with its options. others are the further keys that its place allows.
func (r *reader) setting(e entry, to Settings, others ...string) {
	names := lists.Map(Keys, func(k *Key) string { return k.Name })
	if !slices.Contains(names, e.name) {
		r.unknown(e, append(others, names...))
		return
	}
	r.value(e, Keys[slices.Index(names, e.name)], to)
}

// value adds the value of a key, or the mapping with its options.
func (r *reader) value(e entry, k *Key, to Settings) {
	if k == Address && e.value.Kind == yaml.MappingNode {
		r.addressesBySite(e, to)
		return
	}
	if k == Units && e.value.Kind == yaml.SequenceNode && len(e.value.Content) == 0 {
		to[k.Name] = Off
		return
	}
	set := func(e entry, f Field) {
		r.text(e, func(text string) error {
			to[k.Path(f)] = text
			if namesProgram(k, f) {
				return cmp.Or(conf.RefuseSwitch(text), f.Check(text))
			}
			return f.Check(text)
		})
	}
	if e.value.Kind != yaml.MappingNode || len(k.Fields) == 1 {
		set(e, k.Fields[0])
		return
	}
	if k == AutoFailover {
		to[k.Name] = "on"
	}
	names, before := lists.Map(k.Fields, func(f Field) string { return f.Name }), len(r.mistakes)
	for _, option := range r.entries(e, input.Key) {
		if i := slices.Index(names, option.name); i >= 0 {
			set(option, k.Fields[i])
		} else {
			r.unknown(option, names)
		}
	}
	if !to.Has(k) && len(r.mistakes) == before {
		r.fail(e, "a key takes none of its options from the defaults", "%s is missing", names[0])
	}
}

func namesProgram(k *Key, f Field) bool {
	return (k == HealthCheck && f.Name == "name") || (k == Rehearse && f.Name == "check")
}

const encryptionHint = "marsadm set-target --key encrypts an archive; for the disks, put LUKS below the pool"

// hints are for keys that people know from other programs.
var hints = map[string]string{"replicas": "did you mean copies?", "encryption": encryptionHint, "encrypted": encryptionHint, "key": encryptionHint}

func (r *reader) unknown(e entry, known []string) {
	if len(r.mistakes) >= maxMistakes {
		return
	}
	hint := "the keys here are " + strings.Join(known, ", ")
	for _, name := range known {
		if input.Distance(e.name, name) <= min(2, len(name)/2) || slices.Contains(strings.Split(name, "-"), e.name) {
			hint = "did you mean " + name + "?"
		}
	}
	for _, k := range Keys {
		if slices.Contains(known, k.Name) && slices.ContainsFunc(k.Fields, func(f Field) bool { return f.Name == e.name }) {
			hint = fmt.Sprintf("it is an option, as in %s: {%s: VALUE}", k.Name, e.name)
		}
	}
	for _, row := range setting.Rows() {
		if row.Key == e.name && !slices.ContainsFunc(Keys, func(k *Key) bool { return k.Name == e.name }) {
			hint = "use marsadm " + row.Command
		}
	}
	if strings.Contains(e.name, ":") {
		hint = "write a blank after each colon"
	}
	r.fail(e, cmp.Or(hints[e.name], hint), "unknown key")
}
