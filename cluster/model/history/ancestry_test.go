package history

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"mars/internal/format/lineage"
	"mars/logfile"
	"mars/symlinktree"
)

func logName(seq int, host string) logfile.Name { return logfile.Name{Seq: seq, Host: host} }

// repaired are the links of a, b and c after a split brain. c was forced at offset 60 of log 1 and wrote its log 2. a
// continued to offset 100, wrote its own log 2 and is the primary. b and c were copied from a.
type repaired map[string]string

func newRepaired() repaired {
	l := repaired{"data-a": "/d", "data-b": "/d", "data-c": "/d", "primary": "a", "actual-a/is-primary": "1"}
	l.record(logName(1, "a"), 1, lineage.LogPoint{})
	l.record(logName(2, "c"), 2, mark(1, "a", 60, 1))
	l.record(logName(2, "a"), 3, mark(1, "a", 100, 1))
	for _, host := range []string{"a", "b", "c"} {
		l.stands(host, logName(2, "a"), 40)
	}
	return l
}

func mark(seq int, host string, offset int64, id lineage.ID) lineage.LogPoint {
	return lineage.LogPoint{Position: logfile.Position{Log: logName(seq, host), Offset: offset}, ID: id}
}

func (l repaired) record(log logfile.Name, id lineage.ID, prev lineage.LogPoint) {
	link := lineage.Link{Record: lineage.Record{ID: id, Prev: prev}}
	if !prev.Log.IsZero() {
		link.Version = l.version(prev.Log, prev.Offset)
	}
	l[lineageLink(log)] = link.String()
}

func (l repaired) version(log logfile.Name, offset int64) string {
	link, _ := lineage.ParseLink(log, l[lineageLink(log)])
	return symlinktree.NewVersion(log.Seq, log.Host, offset, link.Version).String()
}

func (l repaired) stands(host string, log logfile.Name, offset int64) {
	l["replay-"+host] = fmt.Sprintf("%s,%d,0", log, offset)
	l[fmt.Sprintf("version-%09d-%s", log.Seq, host)] = l.version(log, offset)
}

func (l repaired) read(t *testing.T) *History {
	t.Helper()
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "b"})
	for _, name := range slices.Sorted(maps.Keys(l)) {
		if err == nil {
			err = tree.Set("resource-r/"+name, l[name])
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return Read(tree, "r")
}

// The path follows the lineage, whatever members say about earlier logs in their version links.
func TestPathFollowsLineage(t *testing.T) {
	l := newRepaired()
	l.record(logName(3, "c"), 4, mark(2, "a", 40, 3))
	l.stands("c", logName(3, "c"), 10)
	l["primary"], l["version-000000002-c"] = "c", l.version(logName(2, "c"), 30)
	l["replay-b"] = "log-000000001-a,20,0"
	delete(l, "version-000000002-a")
	delete(l, "version-000000002-b")
	way := l.read(t).Way(Replica{Node: "b", At: mark(1, "a", 20, 0).Position})
	if want := []Part{{logName(1, "a"), 100}, {logName(2, "a"), 40}, {logName(3, "c"), -1}}; way.State != Follow || !slices.Equal(way.Path, want) {
		t.Errorf("way of b: %+v, want to follow %v", way, want)
	}
}

// A restored writer has given a name to another log. A branch that continues the first log of that name has diverged.
func TestReusedName(t *testing.T) {
	l := newRepaired()
	l.record(logName(3, "b"), 4, mark(2, "a", 40, 3))
	l.stands("b", logName(3, "b"), 10)
	if rel := l.read(t).Relate("a", "b"); rel.Kind != Behind {
		t.Fatalf("with the first log of the name: %+v, want a behind b", rel)
	}
	l.record(logName(2, "a"), 9, mark(1, "a", 100, 1))
	if rel := l.read(t).Relate("a", "b"); rel.Kind != Diverged {
		t.Errorf("with the second log of the name: %+v, want diverged", rel)
	}
}

// After a downgrade, c uses the name of its discarded log again, and the old lineage link stays.
func TestOutdatedLineage(t *testing.T) {
	l := newRepaired()
	l["primary"], l["replay-c"] = "c", "log-000000002-c,10,0"
	l["version-000000002-c"] = symlinktree.NewVersion(2, "c", 10, l.version(logName(1, "a"), 80)).String()
	if way := l.read(t).Way(Replica{Node: "b", At: mark(1, "a", 20, 0).Position}); way.End != 80 {
		t.Errorf("b leaves log 1 at %d, want 80", way.End)
	}
}

func TestDiscarded(t *testing.T) {
	two, three := logName(2, "c"), logName(3, "c")
	logs := []logfile.Name{logName(1, "a"), logName(2, "a"), two, logName(3, "a"), three, logName(4, "d")}
	for _, c := range []struct {
		name   string
		change func(l repaired)
		want   []logfile.Name
	}{
		{"all have left the branch", func(repaired) {}, []logfile.Name{two, three}},
		{"an older release wrote the branch", func(l repaired) { delete(l, lineageLink(two)); delete(l, lineageLink(three)) }, []logfile.Name{two}},
		{"a member is in its first log", func(l repaired) { l.stands("b", two, 10) }, []logfile.Name{three}},
		{"a member is in its last log", func(l repaired) { l.stands("b", three, 10) }, nil},
		{"the replay link of its writer is late", func(l repaired) { l["version-000000003-c"] = l.version(three, 5) }, []logfile.Name{two}},
		{"a member has no position", func(l repaired) { delete(l, "replay-b") }, nil},
		{"no member is designated", func(l repaired) { l["primary"], l["userspace/last-primary"] = symlinktree.NoHost, "a" }, nil},
		{"the designated member is not primary yet", func(l repaired) { l["primary"] = "b" }, nil},
		{"older logs", func(l repaired) {
			l.record(logName(5, "a"), 7, lineage.LogPoint{})
			for _, host := range []string{"a", "b", "c"} {
				l.stands(host, logName(5, "a"), 0)
			}
		}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newRepaired()
			l.record(three, 5, mark(2, "c", 30, 2))
			c.change(l)
			if got := l.read(t).Discarded(logs); !slices.Equal(got, c.want) {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

// lineageLink returns the name of the link with the lineage of a log.
func lineageLink(log logfile.Name) string {
	return "lineage-" + strings.TrimPrefix(log.String(), logfile.Prefix)
}
