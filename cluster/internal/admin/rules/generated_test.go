package rules

import (
	"flag"
	"strings"
	"testing"

	"mars/cluster/history"
	"mars/cluster/history/historytest"
	"mars/logfile"
	"mars/symlinktree"
)

var historySeeds = flag.Uint64("history.seeds", 40, "play so many generated histories")

// cut is a tree without the links that a purge deletes.
type cut struct {
	*historytest.Tree
	gone map[string]bool
}

func (t cut) List(dir string) (list []symlinktree.Entry) {
	for _, e := range t.Tree.List(dir) {
		if !t.gone[e.Path] {
			list = append(list, e)
		}
	}
	return list
}

func played(t *testing.T, check func(t *testing.T, seed uint64, c *historytest.Cluster)) {
	for seed := uint64(1); seed <= *historySeeds; seed++ {
		c := historytest.New(seed)
		for range 60 {
			c.Step(false)
			if check(t, seed, c); t.Failed() {
				t.Fatalf("seed %d\n%s\n%v", seed, strings.Join(c.Events, "\n"), c.Tree.List(historytest.Resource.Dir()))
			}
		}
	}
}

// TestGateOnGeneratedHistories: a handover that would lose writes is refused, and one between equal members is allowed.
func TestGateOnGeneratedHistories(t *testing.T) {
	played(t, func(t *testing.T, seed uint64, c *historytest.Cluster) {
		for _, m := range c.Members() {
			p := c.Primary()
			missing, err := CheckPositions(c.Tree, historytest.Resource, p, m)
			here, _ := c.Tree.Get(historytest.Resource.ReplayPath(m))
			there, _ := c.Tree.Get(historytest.Resource.ReplayPath(p))
			if allowed, equal := missing == "" && err == nil, c.Compare(m, p).Equal; allowed && !equal || equal && here == there && missing != "" {
				t.Errorf("handover from %s to %s: missing %q, %v; equal: %v", p, m, missing, err, equal)
			}
		}
	})
}

// TestPurgeOnGeneratedHistories: no log is deleted that a member needs, and no version link that shows how members are
// related.
func TestPurgeOnGeneratedHistories(t *testing.T) {
	played(t, func(t *testing.T, seed uint64, c *historytest.Cluster) {
		r, wanted := historytest.Resource, c.Wanted()
		var logs []logfile.Info
		for l, size := range c.Logs() {
			logs = append(logs, logfile.Info{Name: l, Size: size})
		}
		gone := make(map[string]bool)
		for _, o := range PlanPurge(c.Tree, r, c.Primary(), logs, true) {
			gone[o.Path] = true
		}
		for l := range wanted {
			if gone[r.Path(l.String())] {
				t.Errorf("%s is deleted, but a member needs it", l)
			}
		}
		before, after := history.Read(c.Tree, r), history.Read(cut{c.Tree, gone}, r)
		for _, a := range c.Members() {
			for _, b := range c.Members() {
				if was, now := before.Relate(a, b).Kind, after.Relate(a, b).Kind; was != now {
					t.Errorf("%s was %v to %s, and is %v without the deleted links", a, was, b, now)
				}
			}
		}
	})
}

// TestLossOnGeneratedHistories: before a command discards a replica, it reports writes that no other member has.
func TestLossOnGeneratedHistories(t *testing.T) {
	played(t, func(t *testing.T, seed uint64, c *historytest.Cluster) {
		for _, m := range c.Members() {
			only := c.At(m).Offset > 0
			for _, o := range c.Members() {
				only = only && (o == m || c.Compare(m, o).ExtraA > 0 && !c.Has(o, c.At(m)))
			}
			if l := LogsOnlyAt(c.Tree, historytest.Resource, m); only && l.Bytes == 0 {
				t.Errorf("%s at %s has writes that no other member has, but no loss is reported: %+v", m, c.At(m), l)
			}
		}
	})
}
