package events

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/lists"
	"mars/symlinktree"
	"mars/transport"
)

// peer signs entries with a key of its own.
type peer struct {
	t  *testing.T
	id *transport.Identity
}

func (p peer) entry(seq int64, e eventlog.Event) eventlog.Entry {
	e.ID, e.Time = e.Text, time.Unix(seq, 0)
	entry, err := eventlog.NewEntry(seq, e)
	must(p.t, err)
	entry.Signature = sign(p.id, e.Node, entry)
	return entry
}

func newIdentity(t *testing.T, node string) *transport.Identity {
	id, err := transport.NewIdentity(transport.Secret(strings.Repeat("s", 32)), node, t.TempDir()+"/key")
	must(t, err)
	return id
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// receive returns the texts of the events that a node keeps of an answer, and the number up to which it feels complete.
func receive(t *testing.T, r receiver, end string, entries ...eventlog.Entry) (kept []string, copied int64) {
	dir := eventlog.At(nil, t.TempDir(), "c")
	var err error
	r.writer, err = dir.Open()
	must(t, err)
	var answer []byte
	for _, entry := range entries {
		answer = entry.Append(answer)
	}
	copied, err = r.read(bytes.NewReader(append(answer, end...)))
	if (err == nil) != strings.HasPrefix(end, endPrefix) {
		t.Errorf("an answer that ends with %q gives the error %v", end, err)
	}
	events, err := dir.Read(eventlog.Filter{})
	must(t, err)
	return lists.Map(events, func(e eventlog.Event) string { return e.Text }), copied
}

func TestNoNodeForgesEvents(t *testing.T) {
	a, b := peer{t, newIdentity(t, "a")}, peer{t, newIdentity(t, "b")}
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "c"})
	must(t, err)
	must(t, tree.Set(schema.Key.Of("a").To(schema.NodeKey{Key: a.id.Key()})))
	must(t, tree.Set(schema.Backup.Of("backup").To([]string{"r0"})))
	of := func(node, text string, resources ...string) eventlog.Event {
		return eventlog.Event{Node: node, Kind: eventlog.Command, Text: text, Resources: resources}
	}
	altered, renumbered, unsigned := a.entry(3, of("a", "true")), a.entry(4, of("a", "repeated")), a.entry(6, of("a", "unsigned"))
	altered.Body = bytes.ReplaceAll(altered.Body, []byte("true"), []byte("altered"))
	renumbered.Seq++
	unsigned.Signature = ""
	failover := eventlog.Event{Node: "backup", Kind: eventlog.Failover, Text: "failover", Resources: []string{"r0"}}

	for name, c := range map[string]struct {
		from    receiver
		entries []eventlog.Entry
		end     string
		want    []string
		copied  int64
	}{
		"relayed": {receiver{origin: "a", isRelayed: true},
			[]eventlog.Entry{a.entry(1, of("a", "genuine")), b.entry(2, of("a", "forged")), altered, renumbered, unsigned},
			"end 99\n", []string{"genuine"}, 1},
		"in the name of another": {receiver{origin: "b"},
			[]eventlog.Entry{b.entry(1, of("a", "forged")), b.entry(2, of("b", "own"))}, "end 2\n", []string{"own"}, 2},
		"backup node": {receiver{origin: "backup"},
			[]eventlog.Entry{b.entry(1, of("backup", "own", "r0")), b.entry(2, of("backup", "foreign", "r0", "r1")), b.entry(3, failover)},
			"end 3\n", []string{"own"}, 3},
		"too old": {receiver{origin: "b", oldest: 2},
			[]eventlog.Entry{b.entry(1, of("b", "old")), b.entry(2, of("b", "new"))}, "end 2\n", []string{"new"}, 2},
		"cut off": {receiver{origin: "b"}, []eventlog.Entry{b.entry(1, of("b", "whole"))}, "0000", []string{"whole"}, 0},
	} {
		c.from.tree = tree
		if kept, copied := receive(t, c.from, c.end, c.entries...); !slices.Equal(kept, c.want) || copied != c.copied {
			t.Errorf("%s: has %q up to %d, want %q up to %d", name, kept, copied, c.want, c.copied)
		}
	}
}
