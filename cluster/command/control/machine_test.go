package control

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/status"
	"mars/internal/sys/linux"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// A report takes a node for alive if its lost connection is much older than its silence. So both have to stand still
// while a slow command runs, although marsd goes on writing its files.
func TestAgesOfSlowReport(t *testing.T) {
	root := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		stamp := func() symlinktree.Stamp { return symlinktree.Stamp(time.Now().UnixNano()) }
		noted := NewAges(vfs.OS, root, "a", time.Now).Links()
		died := time.Now()
		runDaemon := func(seconds int) {
			for range seconds {
				time.Sleep(time.Second)
				if err := noted.Note(stamp()); err != nil {
					t.Fatal(err)
				}
			}
			measured := status.Measured{Silent: map[string]status.Silence{"b": {For: time.Since(died)}}}
			if err := os.WriteFile(filepath.Join(root, symlinktree.DaemonLock), measured.Encode(linux.BootID(), linux.Uptime()), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		runDaemon(2)
		connectionLost := stamp()
		runDaemon(18)
		ages := NewAges(vfs.OS, root, "a", time.Now)
		began := stamp()
		runDaemon(30)
		lostFor := ages.OfLink(connectionLost, began).Round(time.Second)
		silentFor := ages.Daemon().Measured.Silent["b"].For.Round(time.Second)
		if lostFor != 18*time.Second || silentFor != 20*time.Second {
			t.Errorf("the connection is lost for %v and b is silent for %v, want 18s and 20s", lostFor, silentFor)
		}
	})
}
