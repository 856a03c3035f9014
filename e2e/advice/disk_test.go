//go:build e2e

package advice

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// pull renames a disk, so that the node no longer finds it. A marsd that has it open keeps it open.
func pull(n *rig.Node, disk string) (putBack func()) {
	n.T.Helper()
	move := func(from, to string) {
		n.T.Helper()
		if err := os.Rename(from, to); err != nil {
			n.T.Fatal(err)
		}
	}
	move(disk, disk+".away")
	return func() { n.T.Helper(); move(disk+".away", disk) }
}

// lock opens a disk and locks it, as another program that uses it would.
func lock(n *rig.Node, disk string) (unlock func()) {
	n.T.Helper()
	f, err := os.OpenFile(disk, os.O_RDWR, 0)
	if err == nil {
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	}
	if err != nil {
		n.T.Fatal(err)
	}
	return func() { f.Close() }
}

// replaceDisk joins r0 again with a new disk, as docs/EMERGENCY.md describes for a disk that is lost.
func replaceDisk(p *rig.OwnDisks, n *rig.Node, name string) {
	n.T.Helper()
	p.Disk[n] = n.Disk(name, rig.OwnDiskSize)
	n.Adm("down", "r0")
	n.Adm("leave-resource", "r0")
	n.Adm("join-resource", "r0", p.Disk[n])
}

// startWithout restarts marsd while its disk is missing. The disk comes back when the advice is to look for it.
func startWithout(p *rig.OwnDisks, n *rig.Node) {
	n.T.Helper()
	if n.Running() {
		n.Stop()
	}
	p.Cluster.Cure = pull(n, p.Disk[n])
	n.Start()
}

// TestAdviceSecondaryDisk follows the advice for a disk of a secondary that is missing, locked, exchanged or without
// space.
func TestAdviceSecondaryDisk(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := rig.NewOwnDisks(t)
	c, a, b := p.Cluster, p.A, p.B
	c.ServeWeb()
	a.Adm("wait-resource", "r0", "is-device")
	repair(t, c, []trouble{
		{"pulled while it is in use", func() { c.Cure = pull(b, p.Disk[b]) }, b, []string{"disk-missing"}},
		{"away", func() { startWithout(p, b); showsProblem(b, "disk-missing") }, a, []string{"replica-unusable"}},
		{"empty", func() {
			b.Stop()
			b.EmptyDisk(p.Disk[b], rig.OwnDiskSize)
			b.Start()
			showsProblem(a, "replica-unusable")
		}, b, []string{"disk-exchanged"}},
		{"in other use", func() {
			b.Stop()
			c.Cure = lock(b, p.Disk[b])
			b.Start()
			showsProblem(a, "replica-unusable")
		}, b, []string{"not-attached"}},
		{"without space in its file system", func() {
			dir := b.Path("thin")
			resize := func(flags uintptr, size int) {
				if err := syscall.Mount("mars", dir, "tmpfs", flags, fmt.Sprintf("size=%d", size)); err != nil {
					t.Fatal(err)
				}
			}
			if err := os.Mkdir(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			resize(0, rig.OwnDiskSize/2)
			t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
			c.Cure = func() { resize(syscall.MS_REMOUNT, 2*rig.OwnDiskSize) }
			replaceDisk(p, b, "thin/disk")
			showsProblem(a, "replica-unusable", "sync-running")
			c.Verify = func() { replaceDisk(p, b, "last") }
		}, b, []string{"disk-full"}},
		{"not enlarged with the resource", func() {
			rig.GrowDisk(t, p.Disk[a], rig.OwnDiskSize, rig.OwnDiskSize+rig.MiB, 1)
			c.Cure = func() { rig.GrowDisk(t, p.Disk[b], rig.OwnDiskSize, rig.OwnDiskSize+rig.MiB, 2) }
			a.SpoilLink("resource-r0/grow-to", fmt.Sprint(rig.OwnDiskSize+rig.MiB)) // resize would refuse
			c.Verify = func() {
				b.WaitFor("has the new size", func() bool { return b.Res("syncstatus-"+b.Name) == fmt.Sprint(rig.OwnDiskSize+rig.MiB) })
			}
		}, b, []string{"resize-disk-small"}},
	})
	p.Equal(a, b)
}

// TestAdvicePrimaryDisk follows the advice for a disk of the primary that is missing or exchanged.
func TestAdvicePrimaryDisk(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := rig.NewOwnDisks(t)
	c, a, b := p.Cluster, p.A, p.B
	c.ServeWeb()
	a.Adm("wait-resource", "r0", "is-device")
	exchange := func() {
		a.Stop()
		p.Put(p.Disk[a], p.Random())
		a.Start()
		showsProblem(a, "disk-exchanged-primary", "disk-exchanged-last")
		if _, err := os.Stat(a.Socket("r0")); !os.IsNotExist(err) {
			t.Errorf("the primary serves an exchanged disk: stat of its socket returns %v, want that it does not exist", err)
		}
	}
	repair(t, c, []trouble{
		{"pulled while it is in use", func() {
			rig.WriteAt(t, a, 0, 'P')
			pull(a, p.Disk[a])
			c.Cure = func() { replaceDisk(p, a, "new") }
			c.Verify = func() { b.Serves("P"); a.Serves("P") }
		}, a, []string{"disk-lost-primary"}},
		{"away", func() {
			rig.WriteAt(t, a, 0, 'S')
			startWithout(p, a)
			showsProblem(b, "primary-without-disk")
			c.Verify = func() { b.Serves("S"); a.Serves("S") }
		}, a, []string{"primary-without-disk"}},
		{"away, fetching paused", func() {
			b.PauseFetch()
			rig.WriteAt(t, a, 0, 'F')
			startWithout(p, a)
			c.Verify = func() { b.Serves("F"); a.Serves("F") }
		}, b, []string{"primary-without-disk"}},
		{"away, and its last log is lost", func() {
			rig.WriteAt(t, a, 0, 'K')
			rig.Settle(a, b)
			b.PauseFetch()
			rig.WriteAt(t, a, 0, 'L')
			a.WaitFor("has published the write", func() bool { return rig.HighestVersion(a, a.Name) != rig.HighestVersion(b, b.Name) })
			a.Kill()
			if err := os.Truncate(a.Root()+"/resource-r0/"+strings.Split(rig.HighestVersion(a, a.Name), ",")[1], 0); err != nil {
				t.Fatal(err)
			}
			startWithout(p, a)
			b.Adm("resume-fetch", "r0")
			showsProblem(a, "primary-without-disk-ahead")
			c.Verify = func() {
				a.Adm("resume-fetch", "r0") // the effect of split-brain-empty names this command
				kept := rig.Blocks(a.Content("r0"), 1)
				b.Serves(kept)
				a.Serves(kept)
			}
		}, b, []string{"primary-without-disk-ahead"}},
		{"away, no other copy", func() {
			invalidatePaused(b)
			rig.WriteAt(t, a, 0, 'A')
			startWithout(p, a)
			showsProblem(b, "primary-without-disk-alone")
			c.Verify = func() { b.Serves("A"); a.Serves("A") }
		}, a, []string{"primary-without-disk-alone"}},
		{"exchanged", func() {
			rig.WriteAt(t, a, 0, 'E')
			exchange()
			showsProblem(b, "primary-without-disk")
			c.Verify = func() { b.Serves("E"); a.Serves("E") }
		}, a, []string{"disk-exchanged-primary"}},
		{"exchanged, no other copy", func() {
			invalidatePaused(b)
			exchange()
			showsProblem(b, "primary-without-disk-alone")
		}, a, []string{"disk-exchanged-last"}},
	})
	p.Equal(a, b)
}

// TestAdviceFailingDisk follows the advice for disks of the primary and of a secondary that return errors or do not
// answer.
func TestAdviceFailingDisk(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 16 * rig.MiB
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	a, b, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.ServeWeb()
	sick := map[*rig.Node]*rig.SickDisk{a: rig.NewSickDisk(a, size), b: rig.NewSickDisk(b, size)}
	rig.RandomFile(t, sick[a].Backing, size, 1)
	a.CreateResource(sick[a].Path)
	b.JoinResource(sick[b].Path)
	// fails makes requests to the disk of a node fail until the advice is to look for the cause.
	fails := func(n *rig.Node, ops ...string) {
		sick[n].Fail(ops...)
		c.Cure = func() {
			sick[n].Heal()
			n.Adm("clear-disk-error", "r0")
		}
	}
	writes := []string{"pwrite", "zero", "trim"}
	// forget restarts marsd, so that it reads from the disk again and not from its memory.
	forget := func(n *rig.Node) {
		n.Stop()
		n.Start()
		n.Adm("wait-resource", "r0", "is-device")
		rig.Alive(b, "1") // else hostb still takes the primary for stopped
	}
	back := func(want string) func() { return func() { b.Serves(want); a.Serves(want) } }
	repair(t, c, []trouble{
		{"secondary, for a moment", func() {
			fails(b, writes...)
			rig.WriteAt(t, a, 0, 'b')
			showsProblem(a, "replica-unusable")
			c.Verify = back("b")
		}, b, []string{"disk-failed"}},
		{"primary, for a moment", func() {
			fails(a, writes...)
			rig.WriteAt(t, a, 0, 'p')
			showsProblem(b, "disk-failed-primary")
			c.Verify = back("p")
		}, a, []string{"disk-failed-primary"}},
		{"primary, no other copy", func() {
			invalidatePaused(b)
			fails(a, writes...)
			rig.WriteAt(t, a, 0, 'l')
			showsProblem(b, "source-unreadable")
			c.Verify = back("l")
		}, a, []string{"disk-failed-last"}},
		{"source of a sync", func() {
			forget(a)
			fails(a, "pread")
			b.Adm("invalidate", "r0", "--full", "--no-wait")
			showsProblem(a, "disk-failed-last")
		}, b, []string{"source-unreadable"}},
		{"secondary is detached while its disk hangs", func() {
			c.Cure = sick[b].Hang()
			rig.WriteAt(t, a, 0, 'd')
			b.Adm("detach", "r0", "--no-wait")
			c.Verify = back("d")
		}, b, []string{"detaching"}},
		{"disk of the primary hangs", func() {
			forget(a)
			c.Cure = sick[a].Hang()
			client := a.Client()
			go func() {
				_, _ = client.ReadAt(make([]byte, size), 0)
				client.Close()
			}()
		}, a, []string{"device-hangs"}},
		{"source of a sync, with another copy", func() {
			third.JoinResource(third.Disk("disk", size))
			forget(a)
			// The condition lasts only as long as the sync, so that has to copy everything, and slowly.
			third.Adm("set-traffic-limit", "sync", "10")
			b.Adm("detach", "r0")
			rig.RandomFile(t, sick[b].Backing, size, 2)
			fails(a, "pread")
			repair := c.Cure
			c.Cure = func() { repair(); third.Adm("set-traffic-limit", "sync", "0") }
			b.Adm("invalidate", "r0", "--full", "--no-wait", "--yes") // its disk has other data
			showsProblem(a, "disk-failed-primary")
			c.Verify = back("d")
		}, b, []string{"source-failing"}},
	})
}

// TestAdviceFailedDevice follows the advice for a device that fails because its log has no space and emergency mode is
// disabled.
func TestAdviceFailedDevice(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithMars(64*rig.MiB, 0), rig.WithArgs(append([]string{"--emergency=false"}, rig.FastArgs...)...))
	a, b := c.Nodes[0], c.Nodes[1]
	c.ServeWeb()
	rig.Replicate(a, b, 16*rig.MiB)
	f := &rig.Fill{N: a}
	repair(t, c, []trouble{{"no space for its log", func() {
		f.Set(64 * rig.MiB)
		stop, ended := make(chan struct{}), make(chan struct{})
		client := a.Client()
		go func() {
			defer close(ended)
			defer client.Close()
			for i := int64(0); ; i++ {
				select {
				case <-stop:
					return
				default:
					_ = client.Write(context.Background(), make([]byte, 64<<10), i%256*(64<<10)) // fails when the space is used up
				}
			}
		}()
		c.Cure = func() {
			close(stop)
			<-ended
			if err := os.Remove(f.Path()); err != nil {
				t.Error(err)
			}
		}
		showsProblem(a, "device-failed")
	}, a, []string{"device-failed", "emergency"}}})
}
