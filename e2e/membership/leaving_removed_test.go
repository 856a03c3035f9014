//go:build e2e

package membership

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// survivors compares settings, members and role on the other nodes while a removed member runs with an old tree: the
// zombie.
type survivors struct {
	w     *scenario.World
	z     *rig.Node // the removed member
	a     *rig.Node
	nodes []*rig.Node
	was   map[*rig.Node]map[string]string
}

// watchSurvivors records all settings and switches as the survivors have them.
func watchSurvivors(w *scenario.World, z *rig.Node, nodes ...*rig.Node) *survivors {
	s := &survivors{w: w, z: z, a: nodes[0], nodes: nodes, was: map[*rig.Node]map[string]string{}}
	for _, n := range nodes {
		s.was[n] = rig.DesiredLinks(n)
	}
	return s
}

// unmoved checks that no setting of the survivors has changed, except that links of the zombie are removed.
func (s *survivors) unmoved(what string) {
	s.w.T.Helper()
	if moved := s.moved(); len(moved) > 0 {
		s.w.T.Errorf("%s: settings on the other nodes have changed: %v", what, moved)
	}
}

func (s *survivors) moved() (list []string) {
	for _, n := range s.nodes {
		for _, c := range rig.ChangedLinks(s.was[n], rig.DesiredLinks(n)) {
			if !strings.HasSuffix(c, `".deleted", then ""`) && !strings.Contains(c, "/local-") && !strings.HasPrefix(c, "local-") && !strings.Contains(c, "maxnr") && !strings.Contains(c, "/log-") &&
				!strings.HasPrefix(c, "defaults-"+s.z.Name+"/") { // cron removes its settings
				list = append(list, n.Name+": "+c)
			}
		}
	}
	return list
}

// TestRemovedNodeReturns: a member dies. The others keep all logs for it until they remove it from the cluster. It
// returns with its old /mars as a zombie: it is not a member, changes nothing on other nodes, and they report it. After
// its /mars was cleared it can join again.
func TestRemovedNodeReturns(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	a, b, z := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	w := scenario.NewWorld(t, c, 4*rig.MiB)
	w.Gate.Rate = 1e6
	w.Start(a)
	w.More(a, 20)
	z.Kill()
	asLeft := rig.KeepTree(z, "mars-of-the-dead")
	for range 4 {
		w.More(a, 20)
		a.Adm("log-rotate", "r0")
	}
	a.Adm("cron", "--window=4")
	a.Adm("log-delete-all", "r0", "--force")
	kept := rig.LogNumbers(a)
	for seq := needs(w, z); seq <= rig.Highest(kept); seq++ {
		if !kept[seq] {
			t.Errorf("log %d was deleted, although the dead member may still need it", seq)
		}
	}
	if len(kept) < 5 {
		t.Errorf("only %d logs exist, although a member may still need them, want at least 5", len(kept))
	}
	a.WaitFor("the dead member counts as silent", func() bool {
		return strings.TrimSpace(a.Adm("view", "r0", "--window=4", "--macro=%is-alive{"+z.Name+"}")) == "0"
	})
	if said := rig.MustFail(a, 10e9, "leave-resource", "r0", "--host="+z.Name, "--window=4"); !strings.Contains(said, "--force") {
		t.Errorf("leave-resource for the dead member does not name --force: %s", said)
	}
	if said := rig.MustFail(a, 10e9, "leave-cluster", "--host="+z.Name, "--window=4"); !strings.Contains(said, "r0") {
		t.Errorf("leave-cluster of a member does not name its resource: %s", said)
	}
	w.Load.TakeStats()
	for _, verb := range [][]string{{"leave-resource", "r0"}, {"leave-cluster"}} {
		began := time.Now()
		b.Adm(append(verb, "--host="+z.Name, "--force", "--window=4")...)
		if took := time.Since(began); took > testutil.Extended(30*time.Second) {
			t.Errorf("%v took %v, want at most 30 s", verb, took)
		}
	}
	a.WaitFor("has no links of the removed member", func() bool { return len(remains(a, "r0", z.Name)) == 0 && a.Link("ips/ip-"+z.Name) == "" })
	w.More(a, 20)
	if s := w.Load.TakeStats(); s.Max > 5*time.Second {
		t.Errorf("a write took %v while the dead member was removed, want at most 5 s", s.Max)
	}
	for range 2 {
		w.More(a, 10)
		a.Adm("log-rotate", "r0")
	}
	for _, n := range []*rig.Node{a, b} {
		n.WaitFor("has deleted the logs that were kept for the removed member", func() bool {
			n.Adm("log-delete-all", "r0", "--force")
			for seq := range rig.LogNumbers(n) {
				if kept[seq] {
					return false
				}
			}
			return true
		})
	}

	// The removed member starts with its old tree.
	watch := watchSurvivors(w, z, a, b)
	z.StartNoWait()
	checkRemovedMember(w, watch, z)
	z.Kill()

	// The same after the resource was deleted and created again without it.
	w.Finish()
	a.Adm("wait-umount", "r0")
	for _, n := range []*rig.Node{b, a} {
		if n == a {
			a.Adm("secondary", "r0")
		}
		n.Adm("down", "r0")
		n.Adm("leave-resource", "r0", "--window=4")
	}
	a.Adm("delete-resource", "r0")
	for _, n := range []*rig.Node{a, b} {
		goneEverywhere(n, "r0")
	}
	a.CreateResource(w.Disks[a])
	w.ReadBack("device of the new resource", a)
	w.Start(a)
	b.WaitFor("knows the new resource", func() bool { return b.Res("primary") == a.Name })
	b.JoinResource(w.Disks[b])
	w.More(a, 10)
	asLeft()
	watch = watchSurvivors(w, z, a, b)
	z.StartNoWait()
	checkRemovedMember(w, watch, z)
	// Negative control: survivors detects a changed switch.
	b.Adm("pause-replay", "r0")
	if len(watch.moved()) == 0 {
		t.Error("survivors does not detect that replay was paused")
	}
	b.Adm("resume-replay", "r0")
	z.Kill()

	// With an empty /mars the machine can join again, but only by invitation.
	rig.Tool(t, "rm", "-rf", z.Root())
	if err := os.Mkdir(z.Root(), 0o700); err != nil {
		t.Fatal(err)
	}
	z.Start()
	z.Adm(a.Invite(z)...)
	z.WaitFor("knows the resource", func() bool { return z.Res("primary") == a.Name })
	z.AlwaysConsent() // the node has no record of its disk, and the load has rewritten most of the device
	z.JoinResource(w.Disks[z])
	a.WaitFor("knows the new member", func() bool { return a.Link("ips/ip-"+z.Name) != "" && a.Link("resource-r0/data-"+z.Name) != "" })
	w.More(a, 20)
	w.Finish()
	w.Equal(a)
}

// needs returns the number of the log in which n replays.
func needs(w *scenario.World, n *rig.Node) int {
	w.T.Helper()
	name, err := logfile.ParseName(w.Position(n).Log)
	if err != nil {
		w.T.Fatal(err)
	}
	return name.Seq
}

// checkRemovedMember lets the zombie run for a while. It must find out that it is not a member, be reported, and change nothing on
// other nodes.
func checkRemovedMember(w *scenario.World, watch *survivors, z *rig.Node) {
	w.T.Helper()
	a := watch.a
	z.WaitFor("has removed its own address from the tree", func() bool { return z.Link("ips/ip-"+z.Name) == "" })
	z.WaitFor("has released its disk", func() bool {
		f, err := os.Open(w.Disks[z])
		if err != nil {
			w.T.Fatal(err)
		}
		defer f.Close()
		return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil
	})
	for range 3 {
		w.More(a, 10)
		for _, n := range w.Cluster.Nodes {
			_, _, _ = n.Try("cron", "--window=4") // may fail on the zombie
		}
		watch.unmoved("while the removed member runs")
	}
	for _, n := range watch.nodes {
		for _, p := range remains(n, "r0", z.Name) {
			w.T.Errorf("%s has the link %s of the removed member again", n.Name, p)
		}
		if got := n.View("is-split-brain", "r0"); got != "0" {
			w.T.Errorf("%s reports a split brain: %s", n.Name, got)
		}
	}
	if _, err := os.Stat(z.Socket("r0")); err == nil {
		w.T.Error("the removed member serves the device")
	}
	if _, errs, code := z.Try("primary", "r0", "--force", "--timeout=5", "--window=1"); code == 0 {
		w.T.Errorf("the removed member became primary: %s", errs)
	}
	logs, _ := filepath.Glob(filepath.Join(w.Dir(a), "log-*-"+z.Name))
	if len(logs) > 0 {
		w.T.Errorf("%s has logs of the removed member: %v", a.Name, logs)
	}
	a.WaitFor("logs that the removed member still runs", func() bool { return strings.Contains(a.Log(), "has left the cluster still runs") })
	if _, known := os.Readlink(filepath.Join(z.Root(), "resource-r0/data-"+z.Name)); known == nil && z.Res("data-"+z.Name) != "" {
		z.WaitFor("shows that it has left the cluster", func() bool { return strings.Contains(z.Adm("view", "r0"), "has left the cluster") })
	}
}

// TestRemovedNodeHasWritten: an isolated member is made primary by force and written to, and the others remove it from the
// resource. When the network is back, they keep their role and history, also after a restart. The removed member can
// join again.
func TestRemovedNodeHasWritten(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 3, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b, z := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	w := scenario.NewWorld(t, c, 4*rig.MiB)
	w.Gate.Rate = 1e6
	w.Start(a)
	w.More(a, 10)
	c.Isolate(z)
	z.Adm("pause-fetch", "r0")
	z.Adm("primary", "r0", "--force", "--window=1")
	rig.WriteAt(t, z, 0, 'Z')
	for seq := 3; seq <= 9; seq++ { // so that its log numbers stay above those of the others
		z.Adm("log-rotate", "r0")
		z.WaitFor("writes the next log", func() bool { return z.Res(fmt.Sprintf("version-%09d-%s", seq, z.Name)) != "" })
		rig.WriteAt(t, z, 0, 'Z')
	}
	w.More(a, 10)
	a.Adm("leave-resource", "r0", "--host="+z.Name, "--force", "--window=1")
	c.Heal()
	forked := func(n *rig.Node) bool {
		logs, _ := filepath.Glob(filepath.Join(n.Root(), "resource-r0", "version-*-"+z.Name))
		for _, l := range logs {
			if v, _ := os.Readlink(l); strings.Contains(strings.SplitN(v, ":", 2)[0], "-"+z.Name+",") {
				return true
			}
		}
		return false
	}
	for _, n := range []*rig.Node{a, b} {
		n.WaitFor("has the version links of the isolated member", func() bool { return forked(n) })
		n.WaitFor(a.Name+" is still primary", func() bool { return n.Res("primary") == a.Name })
	}
	z.WaitFor("knows that it was removed", func() bool { return z.Res("data-"+z.Name) == "" && z.Res("primary") == a.Name })
	w.More(a, 10)
	w.NoSplitBrain()
	w.Kill(a)
	w.More(a, 10)
	w.NoSplitBrain()
	w.Finish()
	b.Adm("primary", "r0")
	w.Start(b)
	w.More(b, 10)

	z.Adm("log-purge-all", "r0")
	z.AlwaysConsent() // the disk has the writes of the removed member
	z.JoinResource(w.Disks[z])
	w.More(b, 10)
	w.Finish()
	w.Equal(b)
}
