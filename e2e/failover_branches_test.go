package e2e

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// followsBranch writes on n, whose history has a fork, and waits until replica has the same data on its disk.
func (w *world) followsBranch(n, replica *Node) {
	w.t.Helper()
	w.start(n)
	w.more(n, 20)
	w.finish()
	n.WaitView("writeback-rest", "0")
	Settle(n, replica)
	if !bytes.Equal(readFile(w.t, w.disks[replica]), w.device(n)) {
		w.t.Errorf("the disk of %s differs from the device of %s", replica.Name, n.Name)
	}
}

// TestLateReplica: a replica with paused replay has fetched writes that the new primary lacks. It discards them and
// follows the new primary.
func TestLateReplica(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 3, WithArgs(fastArgs...))
	a, b, late := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	w := newWorld(t, c, 2*mib)
	late.Adm("pause-replay", "r0")
	late.WaitView("is-replay", "0")
	b.Adm("pause-fetch", "r0")
	b.WaitFor("fetch has stopped", func() bool { return b.Res("actual-"+b.Name+"/is-copying") == "0" })
	w.start(a)
	w.more(a, 40)
	w.finish()
	fetched(a, late)
	a.Kill()

	b.Adm("primary", "--force", "r0")
	side, _ := w.fork(b, 2)
	b.Adm("resume-fetch", "r0")
	late.WaitFor("knows the new primary", func() bool { return late.Res("primary") == b.Name })
	late.Adm("resume-replay", "r0")
	side.followsBranch(b, late)
}

// TestAbandonedFork: an isolated member was made primary by force. The old primary continued its log and is designated
// again. A member that was down meanwhile follows the designated primary.
func TestAbandonedFork(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 3, WithNetwork(), WithArgs(fastArgs...))
	a, b, lone := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	w := newWorld(t, c, 2*mib)
	b.Stop()
	c.Isolate(lone)
	lone.Adm("pause-fetch", "r0")
	lone.Adm("primary", "--force", "r0")
	side, _ := w.fork(lone, 2)
	side.start(lone)
	side.more(lone, 20)
	side.finish()

	w.start(a)
	w.more(a, 20)
	c.Heal()
	a.WaitFor("has the links of the forced primary", func() bool { return a.Res("primary") == lone.Name && highestVersion(a, lone.Name) != "" })
	a.Adm("pause-fetch", "r0")
	a.Adm("primary", "--force", "r0")
	w.finish()
	lone.WaitFor("reports the split brain", func() bool {
		return strings.Contains(lone.Res("actual-"+lone.Name+"/msg-err-splitbrain-detected"), "invalidate")
	})
	b.Start()
	w.followsBranch(a, b)
}

// TestGapKeepsNoLogs: a replica that cannot replay past the gap of emergency mode does not keep logs of the primary
// from being deleted. invalidate brings it up to date.
func TestGapKeepsNoLogs(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithArgs(append([]string{"--emergency-hold", "500ms"}, fastArgs...)...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := newWorld(t, c, 2*mib)
	w.start(a)
	w.more(a, 20)
	for _, limit := range []string{"100", "0"} {
		a.Adm("set-emergency-limit", "r0", limit)
		a.WaitView("is-emergency", map[string]string{"100": "1", "0": "0"}[limit])
		w.more(a, 20)
	}
	w.finish()
	a.WaitView("writeback-rest", "0")
	b.WaitFor("reports the gap", func() bool {
		return strings.Contains(b.Res("actual-"+b.Name+"/msg-err-log-not-contiguous"), "invalidate")
	})
	a.WaitFor("has only its current log", func() bool {
		a.Adm("log-delete-all", "r0", "--force")
		return len(slices.DeleteFunc(copies(a, ""), func(f string) bool { st, err := os.Lstat(f); return err != nil || !st.Mode().IsRegular() })) == 1
	})
	b.Adm("invalidate", "r0")
	b.WaitView("is-consistent", "1")
	w.followsBranch(a, b)
}
