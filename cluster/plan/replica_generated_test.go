package plan

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"mars/cluster/model/history"
	"mars/cluster/model/history/historytest"
	"mars/cluster/model/space"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

var historySeeds = flag.Uint64("history.seeds", 20, "play so many generated histories")

// generatedTree returns the links of a generated history, and the status links of members that are attached and synced.
func generatedTree(t *testing.T, tree *symlinktree.Tree, c *historytest.Cluster) *symlinktree.Snapshot {
	t.Helper()
	r := historytest.Resource
	links := map[string]string{schema.StatusDir.Of(r, c.Primary()).Path + "/is-primary": "1"}
	for _, m := range c.Members() {
		for _, sw := range []string{"attach", "connect", "sync", "allow-replay"} {
			links[schema.TodoDir.Of(r, m).Path+"/"+sw] = "1"
		}
		links[schema.SyncStatus.Of(r, m).Path] = "4096"
		if m != c.Primary() {
			links[schema.StatusDir.Of(r, m).Path+"/is-primary"] = "0"
		}
	}
	for _, e := range c.Tree.All() {
		links[e.Path] = e.Value
	}
	for path, v := range links {
		if was, _ := tree.Entry(path); was.Value == v {
			continue
		}
		if err := tree.Set(path, v); err != nil {
			t.Fatal(err)
		}
	}
	return tree.Snapshot()
}

// generated calls show for each replica of generated clusters, with copies of all logs: the tree, and the facts of its
// marsd.
func generated(t *testing.T, show func(c *historytest.Cluster, s *symlinktree.Snapshot, f Facts) error) {
	for seed := uint64(1); seed <= *historySeeds; seed++ {
		c := historytest.New(seed)
		tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
		if err != nil {
			t.Fatal(err)
		}
		for step := range 60 {
			c.Step(false)
			if step%6 != 5 {
				continue
			}
			s := generatedTree(t, tree, c)
			alive := map[string]bool{}
			for _, m := range c.Members() {
				alive[m] = true
			}
			for _, m := range c.Members() {
				at := c.At(m)
				if m == c.Primary() || at.Log.Host == m {
					continue
				}
				f := Facts{Node: m, Mode: ModeReplaying, Size: 4096, Heard: true, Current: at.Log, Ingested: at.Offset, Alive: alive, Awaited: alive}
				for log, size := range c.Logs() {
					f.Logs = append(f.Logs, LogFact{Name: log, Size: size})
				}
				slices.SortFunc(f.Logs, func(a, b LogFact) int { return cmp.Compare(a.Name.String(), b.Name.String()) })
				if err := show(c, s, f); err != nil {
					t.Fatalf("seed %d: %s at %v: %v\n%s\n%v", seed, m, at, err, strings.Join(c.Events, "\n"), s.List(historytest.Resource.Dir()))
				}
			}
		}
	}
}

// TestDecideOnGeneratedHistories: each replica replays the history of the designated primary, and nothing else.
func TestDecideOnGeneratedHistories(t *testing.T) {
	generated(t, func(c *historytest.Cluster, s *symlinktree.Snapshot, f Facts) error {
		want, on := c.Way(f.Node, c.Primary())
		got := ""
		for _, a := range decide(s, historytest.Resource, f) {
			switch a := a.(type) {
			case NextLog:
				got = a.Log.String()
			case Say:
				truth := c.Compare(f.Node, c.Primary())
				before, diverged := truth.Gap && !truth.Has, truth.Has && truth.Lacks
				if (a.Key == ReasonHole && !before) || (a.Key == ReasonSplitBrain && !diverged) {
					return fmt.Errorf("marsd reports %s, but %+v", a.Text, truth)
				}
			}
		}
		next := ""
		if on && want.End == f.Ingested && !want.Gap && !want.Next.IsZero() {
			next = want.Next.String()
		}
		if got != next && !(got == "" && c.Lost()) {
			return fmt.Errorf("the next log is %q, want %q (%+v)", got, next, want)
		}
		return nil
	})
}

// TestMarsdAgreesWithMarsadm: marsd decides by the same relations and amounts that marsadm shows.
func TestMarsdAgreesWithMarsadm(t *testing.T) {
	generated(t, func(c *historytest.Cluster, s *symlinktree.Snapshot, f Facts) error {
		view := status.Context{Tree: s, Node: f.Node, Host: f.Node, Res: string(historytest.Resource), Logs: func(string) (list []logfile.Info) {
			for _, l := range f.Logs {
				list = append(list, logfile.Info{Name: l.Name, Size: l.Size})
			}
			return list
		}}
		report := view.Report(f.Node)
		rest := view.Amounts(f.Node).WorkRest()
		said := map[string]bool{}
		f.Space.Level = space.LevelPurge
		var purged int64
		var next logfile.Name
		d := newDecision(s, historytest.Resource, f)
		d.run()
		for _, a := range d.Actions {
			switch a := a.(type) {
			case Say:
				said[a.Key] = true
			case NextLog:
				next = a.Log
			case Purge:
				for _, l := range a.Logs {
					purged += f.SizeOf(l)
				}
			}
		}
		parted := report.Split != nil && slices.Contains(report.Split.Hosts[:], f.Node) && slices.Contains(report.Split.Hosts[:], c.Primary())
		atGap := report.BehindHole != nil && rest == 0 && (next.IsZero() || f.SizeOf(next) > 0) // otherwise there is an empty log before the gap
		switch ahead := d.ahead(); {
		case !next.IsZero() && (parted || atGap):
			return fmt.Errorf("marsd continues with %s, marsadm shows %+v, after a gap %v", next, report.Split, report.BehindHole)
		case said[ReasonSplitBrain] && report.Split == nil:
			return errors.New("marsd reports a split brain, marsadm does not")
		case said[ReasonHole] != atGap:
			return fmt.Errorf("marsd reports a gap: %v, marsadm: %v with %d bytes to replay", said[ReasonHole], report.BehindHole, rest)
		case d.way.State == history.Follow && ahead != rest:
			return fmt.Errorf("marsd has %d bytes to replay, marsadm shows %d: %+v", ahead, rest, d.way)
		case said[ReasonNotEqual] && report.Unknown == nil:
			return errors.New("marsd waits for a version link, marsadm knows the history")
		case purged > report.Log.FreeableSize:
			return fmt.Errorf("marsd deletes %d bytes of logs, of which marsadm shows %d as not needed", purged, report.Log.FreeableSize)
		}
		return nil
	})
}

// ahead returns how many bytes of the local copies are left to replay on the way to the head.
func (d *decision) ahead() (n int64) {
	for i, p := range d.way.Path {
		end := d.Facts.SizeOf(p.Log)
		if p.End >= 0 {
			end = min(end, p.End)
		}
		n += end
		if i == 0 {
			n -= d.Facts.Ingested
		}
	}
	return n
}
