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
