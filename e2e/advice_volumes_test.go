package e2e

import (
	"fmt"
	"testing"
)

// TestAdviceVolumes follows the advice for a member that lacks the volume wal, until both members have all volumes.
func TestAdviceVolumes(t *testing.T) {
	const size, walSize = 2 * mib, 4 * mib
	giveDisk := func(b *Node) { b.Adm("add-volume", "r0", "wal", b.Disk("disk.wal", walSize)) }
	// otherLayout gives b a hole in place of wal, as after a takeover that was interrupted.
	otherLayout := func(b *Node) {
		b.Stop()
		b.spoilLink("resource-r0/actual-hostb/replica-size", fmt.Sprintf("volumes=:%d+-:%d", size, walSize))
		b.Start()
		b.finds("volumes-differ", nil)
	}
	for name, play := range map[string]func(c *Cluster, a, b *Node){
		"no disk": func(_ *Cluster, a, _ *Node) { a.follow("volume-no-disk") },
		"disk missing": func(c *Cluster, _, b *Node) {
			b.spoilLink("resource-r0/todo-hostb/volume-disk-wal", fmt.Sprintf("%d,copy,%s", size, b.Path("late")))
			c.cure = func() { b.Disk("late", walSize) }
			b.follow("volume-disk-unusable")
		},
		"slow copy": func(c *Cluster, a, b *Node) {
			a.spoilLink("defaults-hosta/traffic-limit-sync", "16")
			giveDisk(b)
			c.cure = func() { a.spoilLink("defaults-hosta/traffic-limit-sync", "0") }
			b.follow("volume-copying")
		},
		"paused copy": func(_ *Cluster, _, b *Node) {
			b.Adm("pause-sync", "r0")
			giveDisk(b)
			b.follow("volume-copy-paused")
		},
		"no source": func(_ *Cluster, a, b *Node) {
			a.Adm("secondary", "r0")
			giveDisk(b)
			b.finds("volume-copy-waiting", nil)
			b.follow("volume-copy-waiting", "no-primary")
		},
		"other volumes": func(_ *Cluster, _, b *Node) {
			otherLayout(b)
			b.follow("volumes-differ")
		},
		"designated with other volumes": func(_ *Cluster, a, b *Node) {
			otherLayout(b)
			a.spoilLink("resource-r0/primary", "hostb")
			b.follow("volumes-differ-primary")
		},
		"designated without the volume": func(_ *Cluster, a, b *Node) {
			a.spoilLink("resource-r0/primary", "hostb")
			b.follow("primary-lacks-volume")
		},
		"primary killed": func(c *Cluster, a, b *Node) {
			b.finds("volume-no-disk", nil)
			a.Kill()
			c.cure = func() {
				if !a.Running() { // the advice can have started it
					a.Start()
				}
			}
			b.follow("primary-silent-partial")
		},
		"downgraded": func(_ *Cluster, a, b *Node) {
			present := b.Bin
			b.Stop()
			b.Bin = releasedBin(b.t, olderReleases[len(olderReleases)-1])
			b.Start()
			b.Bin = present // the advice is to install it
			a.follow("volumes-older-release")
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, a, b := advisedPair(t, size)
			disk := a.RandomDisk("disk.wal", walSize)
			a.Adm("add-volume", "r0", "wal", disk)
			b.finds("volume-no-disk", nil)
			play(c, a, b)
			c.isFine()
			b.Primary()
			wantDevice(b, "r0.wal", readFile(t, disk))
		})
	}
}
