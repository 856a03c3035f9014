//go:build e2e

package role

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/testutil"
)

// followsBranch writes on n, whose history has a fork, and waits until replica has the same data on its disk.
func followsBranch(w *scenario.World, n, replica *rig.Node) {
	w.T.Helper()
	w.Start(n)
	w.More(n, 20)
	w.Finish()
	n.WaitView("writeback-rest", "0")
	rig.Settle(n, replica)
	if !bytes.Equal(rig.ReadFile(w.T, w.Disks[replica]), deviceContent(w, n)) {
		w.T.Errorf("the disk of %s differs from the device of %s", replica.Name, n.Name)
	}
}

// TestGapKeepsNoLogs: a replica that cannot replay past the gap of emergency mode does not keep logs of the primary
// from being deleted. invalidate brings it up to date.
func TestGapKeepsNoLogs(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(append([]string{"--emergency-hold", "500ms"}, rig.FastArgs...)...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 2*rig.MiB)
	a.ResyncByHand()
	w.Start(a)
	w.More(a, 20)
	a.Adm("set-emergency-limit", "r0", "100")
	a.WaitUnlogged()
	w.More(a, 20)
	a.Adm("set-emergency-limit", "r0", "0")
	a.WaitView("is-emergency", "0")
	w.More(a, 20)
	w.Finish()
	a.WaitView("writeback-rest", "0")
	b.WaitFor("reports the gap", func() bool {
		return strings.Contains(b.Res("actual-"+b.Name+"/msg-err-log-not-contiguous"), "invalidate")
	})
	a.WaitFor("has only its current log", func() bool {
		a.Adm("log-delete-all", "r0", "--force")
		return len(slices.DeleteFunc(rig.LogFiles(a, ""), func(f string) bool { st, err := os.Lstat(f); return err != nil || !st.Mode().IsRegular() })) == 1
	})
	b.Adm("invalidate", "r0")
	b.WaitView("is-consistent", "1")
	followsBranch(w, a, b)
}
