//go:build e2e

package storage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestSyncAfterEmergencyOfTerabytes: marsd ends in emergency mode, and the log after the gap is deleted. invalidate
// compares at most 1 MiB for each write, and after a kill at most 16 GiB more.
func TestSyncAfterEmergencyOfTerabytes(t *testing.T) {
	testutil.Long(t)
	const size, writes = 10 * rig.TiB, 8
	for name, x := range map[string]struct {
		end     func(*rig.Node)
		surplus int64
	}{
		"restart": {func(n *rig.Node) { n.Stop() }, 0},
		"kill":    {func(n *rig.Node) { n.Kill() }, 16 << 30},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...), rig.WithArgs("--emergency-hold=100ms"))
			a, b := c.Nodes[0], c.Nodes[1]
			a.CreateResource(a.Disk("r0", size))
			a.ResyncByHand()
			a.WriteScattered(1, 1)
			b.JoinResource(b.Disk("r0", size))
			rig.Replicates(a, b, "r0")

			a.Adm("set-emergency-limit", "r0", "100")
			a.WaitUnlogged()
			a.WriteScattered(writes, 2)
			x.end(a)
			a.Start()
			a.Adm("wait-resource", "r0", "is-device")
			a.Adm("set-emergency-limit", "r0", "0")
			a.WaitView("is-emergency", "0")
			a.WriteScattered(writes, 3)
			logs := rig.LogFiles(a, "")
			file := logs[len(logs)-1]
			a.Adm("log-rotate", "r0")
			a.WaitFor("has written that log back", func() bool { return !strings.HasPrefix(a.Res("replay-"+a.Name), filepath.Base(file)) })
			a.Adm("delete-file", "--force", "resource-r0/"+filepath.Base(file))
			a.WaitFor("has deleted the log", func() bool { _, err := os.Stat(file); return err != nil })
			b.WaitFor("reports the gap", func() bool { return strings.Contains(b.View("diskstate", "r0"), "[H]") })

			said := b.Adm("invalidate", "r0")
			t.Log(said)
			if !strings.Contains(said, "each write counts as 512") {
				t.Error("invalidate does not name the granule")
			}
			b.WaitView("is-consistent", "1")
			rig.Replicates(a, b, "r0")
			if n, most := compared(b), 2*writes*rig.MiB+x.surplus; n == 0 || n > most {
				t.Errorf("%d bytes were compared, want 1 to %d", n, most)
			}
			rig.SameDisks(t, a.Path("r0"), b.Path("r0"))
		})
	}
}

// TestSyncAfterEmergencyAndGrowth: growth between emergency mode and invalidate adds only the new part to the sync. The
// sync after the next emergency mode does not compare the writes of the first one.
func TestSyncAfterEmergencyAndGrowth(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, added, granule = 64 * rig.MiB, 8 * rig.MiB, 64 << 10
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...), rig.WithArgs("--emergency-hold=100ms"))
	a, b := c.Nodes[0], c.Nodes[1]
	a.CreateResource(a.RandomDisk("r0", size))
	a.ResyncByHand()
	a.WriteScattered(1, 0)
	b.JoinResource(b.Disk("r0", size))
	rig.Replicates(a, b, "r0")
	emergency := func(writes int) {
		a.Adm("set-emergency-limit", "r0", "100")
		a.WaitUnlogged()
		a.WriteScattered(writes, byte(writes))
		a.Adm("set-emergency-limit", "r0", "0")
		a.WaitView("is-emergency", "0")
		b.WaitFor("reports the gap", func() bool { return strings.Contains(b.View("diskstate", "r0"), "[H]") })
	}
	sync := func(most int64) {
		t.Helper()
		a.Stop()
		a.Start()
		a.Adm("wait-resource", "r0", "is-device")
		said := b.Adm("invalidate", "r0")
		b.WaitView("is-consistent", "1")
		rig.Replicates(a, b, "r0")
		if n := compared(b); n > most {
			t.Errorf("%d bytes were compared, want at most %d:\n%s", n, most, said)
		}
		rig.SameDisks(t, a.Path("r0"), b.Path("r0"))
	}
	emergency(50)
	emergency(60)
	a.Disk("r0", size+added)
	b.Disk("r0", size+added)
	a.Adm("resize", "r0")
	a.WriteScattered(40, 1)
	sync(150*granule + added)
	a.WaitFor("knows that the sync has ended", func() bool {
		return a.Res("replay-"+b.Name) == b.Res("replay-"+b.Name) && a.Res("resync-"+b.Name) == ""
	})
	emergency(4)
	sync(4 * granule)
}
