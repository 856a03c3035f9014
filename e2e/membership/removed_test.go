//go:build e2e

package membership

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// TestRemovedFiles: marsd creates the socket, the link to the device and its lock file again when another program has
// removed them, also with their directories. Connected clients stay. If a socket cannot be created, check reports it.
func TestRemovedFiles(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := rig.WithDevices(t)
	t.Cleanup(func() { rig.ClearFuse(a) })
	a.CreateResource(a.Disk("disk", rig.MiB))
	client := a.Client()
	defer client.Close()
	returns := func(removed, path string) {
		t.Helper()
		if err := os.RemoveAll(removed); err != nil && !strings.Contains(err.Error(), "not empty") { // not empty: it is back already
			t.Fatal(err)
		}
		a.WaitFor("has created "+path+" again", func() bool { _, err := os.Stat(path); return err == nil })
	}
	returns(a.Socket("r0"), a.Socket("r0"))
	returns(a.NBDDir(), a.Socket("r0"))
	a.Adm("attach-fuse", "r0")
	returns(a.Path("dev"), a.Path("dev/r0"))
	lock := filepath.Join(a.Root(), symlinktree.DaemonLock)
	returns(lock, lock)

	rig.Tool(t, "mv", a.Disk("other", 1), a.Socket("r0"))
	a.WaitFor("check names the socket", func() bool {
		out, _, code := a.Try("check", "r0")
		return code != 0 && strings.Contains(out, "new clients cannot connect")
	})
	returns(a.Socket("r0"), a.Socket("r0"))
	a.WaitFor("check reports no problem", func() bool { out, _, _ := a.Try("check", "r0"); return !strings.Contains(out, "cannot connect") })
	a.Reload()
	a.Client().Close()
	if err := client.Flush(t.Context()); err != nil {
		t.Errorf("the client that was connected all the time: %v", err)
	}
}
