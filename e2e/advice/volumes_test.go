//go:build e2e

package advice

import (
	"fmt"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
)

// TestAdviceVolumes follows the advice for a member that lacks the volume wal, until both members have all volumes.
func TestAdviceVolumes(t *testing.T) {
	const size, walSize = 2 * rig.MiB, 4 * rig.MiB
	giveDisk := func(b *rig.Node) { b.Adm("add-volume", "r0", "wal", b.Disk("disk.wal", walSize)) }
	// otherLayout gives b a hole in place of wal, as after a takeover that was interrupted.
	otherLayout := func(b *rig.Node) {
		b.Stop()
		b.SpoilLink("resource-r0/actual-hostb/replica-size", fmt.Sprintf("volumes=:%d+-:%d", size, walSize))
		b.Start()
		operator.Finds(b, "volumes-differ", nil)
	}
	for name, play := range map[string]func(c *rig.Cluster, a, b *rig.Node){
		"no disk": func(_ *rig.Cluster, a, _ *rig.Node) { operator.Follow(a, "volume-no-disk") },
		"disk missing": func(c *rig.Cluster, _, b *rig.Node) {
			b.SpoilLink("resource-r0/todo-hostb/volume-disk-wal", fmt.Sprintf("%d,copy,%s", size, b.Path("late")))
			c.Cure = func() { b.Disk("late", walSize) }
			operator.Follow(b, "volume-disk-unusable")
		},
		"slow copy": func(c *rig.Cluster, a, b *rig.Node) {
			a.SpoilLink("defaults-hosta/traffic-limit-sync", "16")
			giveDisk(b)
			c.Cure = func() { a.SpoilLink("defaults-hosta/traffic-limit-sync", "0") }
			operator.Follow(b, "volume-copying")
		},
		"paused copy": func(_ *rig.Cluster, _, b *rig.Node) {
			b.Adm("pause-sync", "r0")
			giveDisk(b)
			operator.Follow(b, "volume-copy-paused")
		},
		"no source": func(_ *rig.Cluster, a, b *rig.Node) {
			a.Adm("secondary", "r0")
			giveDisk(b)
			operator.Finds(b, "volume-copy-waiting", nil)
			operator.Follow(b, "volume-copy-waiting", "no-primary")
		},
		"other volumes": func(_ *rig.Cluster, _, b *rig.Node) {
			otherLayout(b)
			operator.Follow(b, "volumes-differ")
		},
		"designated with other volumes": func(_ *rig.Cluster, a, b *rig.Node) {
			otherLayout(b)
			a.SpoilLink("resource-r0/primary", "hostb")
			operator.Follow(b, "volumes-differ-primary")
		},
		"designated without the volume": func(_ *rig.Cluster, a, b *rig.Node) {
			a.SpoilLink("resource-r0/primary", "hostb")
			operator.Follow(b, "primary-lacks-volume")
		},
		"primary killed": func(c *rig.Cluster, a, b *rig.Node) {
			operator.Finds(b, "volume-no-disk", nil)
			a.Kill()
			c.Cure = func() {
				if !a.Running() { // the advice may have started it
					a.Start()
				}
			}
			operator.Follow(b, "primary-silent-partial")
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, a, b := advisedPair(t, size)
			disk := a.RandomDisk("disk.wal", walSize)
			a.Adm("add-volume", "r0", "wal", disk)
			operator.Finds(b, "volume-no-disk", nil)
			play(c, a, b)
			operator.IsFine(c)
			b.Primary()
			rig.WantDevice(b, "r0.wal", rig.ReadFile(t, disk))
		})
	}
}
