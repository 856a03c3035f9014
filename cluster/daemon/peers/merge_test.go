package peers

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"mars/cluster/daemon/admission"
	"mars/cluster/model/elapsed"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
	"mars/transport"
)

// situation is the state of node a and of its peer b. The zero value is a connected secondary with an open disk.
type situation struct {
	closed, primary  bool
	starting, cutOff bool // the first exchange with b; b was unreachable when it wrote the link
	protected        bool

	fs   vfs.FS // of the tree; nil: the real one
	tree *symlinktree.Tree
}

func (s situation) Open() bool                         { return !s.closed }
func (s situation) Links() *symlinktree.Snapshot       { return s.tree.Snapshot() }
func (s situation) Wake()                              {}
func (s situation) Name() string                       { return "b" }
func (s situation) InFirstExchange() bool              { return s.starting }
func (s situation) ConnectedAt(symlinktree.Stamp) bool { return !s.cutOff }
func (s situation) NoteUnstored(error)                 {}

func (s situation) Mode() device.Mode {
	if s.primary {
		return device.Logging
	}
	return device.Idle
}

const (
	r0        = "resource-r0/"
	ownReplay = "log-000000002-b,100,0"
	later     = "log-000000002-b,200,0"
	gone      = symlinktree.Deleted
)

// newMerger returns the Merger of a member of r0 that replays log 2 of b.
func newMerger(t testing.TB, s *situation) *Merger {
	t.Helper()
	root, log := t.TempDir(), slog.New(slog.DiscardHandler)
	var err error
	if s.tree, err = symlinktree.Open(root, symlinktree.Options{Node: "a", Log: log, FS: s.fs}); err != nil {
		t.Fatal(err)
	}
	for path, value := range map[string]string{
		"uuid": "a_1", "ips/ip-a": "10.0.0.1", "ips/ip-b": "10.0.0.2", r0 + "size": "4096", r0 + "primary": "b", r0 + "todo-a/attach": "1",
		r0 + "data-a": "/a", r0 + "data-b": "/b", r0 + "replay-a": ownReplay, r0 + "replay-b": ownReplay, r0 + "syncstatus-a": "4096",
		r0 + "todo-a/claim-role": "{}",
	} {
		if err := s.tree.Set(path, value); err != nil {
			t.Fatal(err)
		}
	}
	if s.protected {
		if err := s.tree.Set(schema.Protect.Of("r0", "a").To(true)); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"log-000000001-b", "log-000000002-b", "log-000000004-a"} {
		if err := os.WriteFile(filepath.Join(root, r0, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	m := NewMerger(MergerConfig{
		Node: "a", Root: root, FS: vfs.OS, Log: log, Tree: s.tree, AliveWindow: time.Hour, MaxLinks: 1000,
		Signatures: admission.OpenKeys(admission.KeysConfig{Node: "a", FS: vfs.OS, Log: log, Tree: s.tree}),
		Ages:       elapsed.OpenLinks(elapsed.File{FS: vfs.OS, Path: filepath.Join(t.TempDir(), "ages"), Now: time.Now}),
		Replica:    func(symlinktree.Resource) MergeReplica { return s }, HasOpenDisk: s.Open,
	})
	m.Start()
	return m
}

// policy lists what node a has in path after it has merged the links; "file" stands for a regular file.
var policy = []struct {
	situation
	links      []string // path, value, ...
	path, want string   // path: the first link if it is empty
}{
	{situation{}, []string{r0 + "size", "8192"}, "", "8192"},

	{situation{}, []string{r0 + "log-000000001-b", gone}, "", ""},
	{situation{}, []string{r0 + "log-000000002-b", gone}, "", "file"},
	{situation{}, []string{r0 + "log-000000004-a", gone}, "", "file"},

	{situation{}, []string{"uuid", symlinktree.AnyUUID}, "", "a_1"},
	{situation{}, []string{"uuid", gone}, "", "a_1"},
	{situation{}, []string{"uuid", "b_2"}, "", "b_2"},

	{situation{}, []string{"ips/ip-a", gone}, "", "10.0.0.1"},
	{situation{closed: true}, []string{"ips/ip-a", gone}, "", ""},
	{situation{}, []string{"ips/ip-b", gone}, "", ""},
	{situation{}, []string{r0 + "data-a", gone}, "", "/a"},
	{situation{}, []string{r0 + "replay-a", gone}, "", ownReplay},
	{situation{}, []string{r0 + "data-b", gone}, "", ""},
	{situation{closed: true}, []string{r0 + "data-a", gone}, "", ""},
	{situation{cutOff: true}, []string{r0 + "data-a", gone}, "", ""},
	{situation{}, []string{r0 + "data-a", gone, r0 + "defaults/deleted", "1"}, "", ""},

	{situation{}, []string{r0 + "size", gone}, "", ""},
	{situation{}, []string{r0 + "todo-a/attach", gone}, "", ""},
	{situation{primary: true}, []string{r0 + "size", gone}, "", "4096"},
	{situation{primary: true}, []string{r0 + "primary", gone}, "", "b"},
	{situation{primary: true}, []string{r0 + "todo-a/attach", gone}, "", "1"},
	{situation{primary: true}, []string{r0 + "todo-a/claim-role", gone}, "", ""},

	{situation{}, []string{r0 + "replay-a", later}, "", ownReplay},
	{situation{closed: true}, []string{r0 + "replay-a", later}, "", later},
	{situation{}, []string{r0 + "replay-b", later}, "", later},
	{situation{}, []string{r0 + "syncstatus-a", "0"}, "", "0"},

	{situation{starting: true, closed: true}, []string{r0 + "replay-a", later}, "", ownReplay},
	{situation{starting: true, closed: true}, []string{r0 + "replay-a", later}, r0 + "syncpos-a", later},
	{situation{starting: true}, []string{r0 + "syncstatus-a", "0"}, "", "4096"},

	{situation{starting: true}, []string{r0 + "version-000000003-a", version("a")}, r0 + "actual-a/unconfirmed", "1"},
	{situation{starting: true}, []string{r0 + "version-000000003-a", version("b")}, r0 + "actual-a/unconfirmed", ""},
	{situation{}, []string{r0 + "version-000000003-a", version("a")}, r0 + "actual-a/unconfirmed", ""},

	{situation{}, []string{r0 + "data-a", "/old"}, r0 + "actual-a/unconfirmed", "1"},
	{situation{}, []string{r0 + "data-a", "/a"}, r0 + "actual-a/unconfirmed", ""},
	{situation{}, []string{r0 + "data-b", "/old"}, r0 + "actual-a/unconfirmed", ""},

	{situation{protected: true, cutOff: true}, []string{r0 + "data-a", gone}, "", "/a"},
	{situation{protected: true, cutOff: true}, []string{r0 + "size", gone}, "", "4096"},
	{situation{protected: true, cutOff: true}, []string{"ips/ip-a", gone}, "", "10.0.0.1"},
	{situation{protected: true, cutOff: true}, []string{r0 + "defaults/deleted", "1"}, "", ""},
	{situation{protected: true, cutOff: true}, []string{r0 + "data-b", gone}, "", ""},

	{situation{}, []string{r0 + "todo-a/links", order(r0+"syncstatus-a", "0")}, r0 + "syncstatus-a", "0"},
	{situation{protected: true}, []string{r0 + "todo-a/links", order(r0+"syncstatus-a", "0")}, r0 + "syncstatus-a", "4096"},
	{situation{}, []string{r0 + "todo-a/links", order(r0+"data-a", "/etc/passwd")}, r0 + "data-a", "/a"},
	{situation{}, []string{r0 + "todo-a/links", order(r0+"replay-b", later)}, r0 + "replay-b", ownReplay},
	{situation{}, []string{r0 + "todo-a/links", order(r0+"todo-a/volume-disk-v", "4096,equal,/a")}, r0 + "todo-a/volume-disk-v", "4096,equal,/a"},
	{situation{}, []string{r0 + "todo-a/links", order(r0+"todo-a/volume-disk-v", "4096,copy,/etc/passwd")}, r0 + "todo-a/volume-disk-v", ""},
	{situation{}, []string{r0 + "todo-b/links", order(r0+"syncstatus-a", "0")}, r0 + "syncstatus-a", "4096"},
}

// order returns the value of a link that requests another one.
func order(path, value string) string {
	_, text := schema.LinkOrder.Of("r0", "a").To([]schema.LinkValue{{Path: path, Value: value}})
	return text
}

// version returns a version link for 500 bytes of log 3 of origin.
func version(origin string) string { return symlinktree.NewVersion(3, origin, 500, "").String() }

// violations returns the cases of policy in which the merger does something else.
func violations(t *testing.T) (list []string) {
	for _, c := range policy {
		m := newMerger(t, &c.situation)
		var entries []transport.TreeEntry
		for link := range slices.Chunk(c.links, 2) {
			entries = append(entries, transport.TreeEntry{Path: link[0], Value: link[1], Stamp: int64(c.tree.Clock().Now())})
		}
		if _, err := m.Merge(t.Context(), MergeBatch{From: c.situation, Entries: entries}); err != nil {
			t.Fatal(err)
		}
		path := cmp.Or(c.path, c.links[0])
		got, _ := c.tree.Get(path)
		if st, err := os.Lstat(filepath.Join(m.cfg.Root, path)); err == nil && st.Mode().IsRegular() {
			got = "file"
		}
		if got != c.want {
			list = append(list, fmt.Sprintf("%+v, after %q: %s is %q, want %q", c.situation, c.links, path, got, c.want))
		}
	}
	return list
}

func TestPolicy(t *testing.T) {
	for _, text := range violations(t) {
		t.Error(text)
	}
}

// The table of TestPolicy notices the loss of any rule, and each rule that a row names has a function.
func TestEveryRuleCounts(t *testing.T) {
	all, handled := rules, schema.MergedFirst|schema.Designates
	defer func() { rules = all }()
	for i, r := range all {
		handled |= r.traits
		rules = slices.Delete(slices.Clone(all), i, i+1)
		if len(violations(t)) == 0 {
			t.Errorf("no case needs rule %d", i)
		}
	}
	for _, row := range schema.Rows() {
		if rest := row.Traits &^ handled; rest >= schema.MergedFirst {
			t.Errorf("%s names a rule without a function: %b", row.Pattern, rest)
		}
	}
}

// Links of a node whose clock is far ahead are refused. They delay a new primary only if they tell which node is primary.
func TestClockInTheFuture(t *testing.T) {
	var s situation
	m := newMerger(t, &s)
	future := symlinktree.Stamp(time.Now().Add(2 * symlinktree.MaxFuture).UnixNano())
	for _, c := range []struct {
		path, value string
		matters     bool
	}{
		{"actual-c/time", "1", false}, {r0 + "actual-c/is-primary", "0", false}, {r0 + "actual-c/is-primary", gone, false},
		{r0 + "actual-c/is-primary", "1", true}, {r0 + "primary", "c", true}, {r0 + "primary", gone, true},
	} {
		got, err := m.Merge(t.Context(), MergeBatch{From: s, Entries: []transport.TreeEntry{{Path: c.path, Value: c.value, Stamp: int64(future)}}})
		if err == nil || got.Ahead > 0 != c.matters {
			t.Errorf("%s=%s from the future matters: %v, want %v; refused: %v", c.path, c.value, got.Ahead > 0, c.matters, err)
		}
	}
}
