package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"mars/internal/testkit/testutil"
)

// pull renames a disk, so that the node no longer finds it. A marsd that has it open keeps it open.
func (n *Node) pull(disk string) (putBack func()) {
	n.t.Helper()
	move := func(from, to string) {
		n.t.Helper()
		if err := os.Rename(from, to); err != nil {
			n.t.Fatal(err)
		}
	}
	move(disk, disk+".away")
	return func() { n.t.Helper(); move(disk+".away", disk) }
}

// lock opens a disk and locks it, as another program that uses it would.
func (n *Node) lock(disk string) (unlock func()) {
	n.t.Helper()
	f, err := os.OpenFile(disk, os.O_RDWR, 0)
	if err == nil {
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	return func() { f.Close() }
}

// serves makes the node primary, and compares the first byte of each block of its device with want.
func (n *Node) serves(want string) {
	n.t.Helper()
	if n.Res("primary") != n.Name {
		n.Primary()
	}
	n.Adm("wait-resource", "r0", "is-device")
	if got := blocks(n.content("r0"), len(want)); got != want {
		n.t.Errorf("the first blocks of the device on %s are %q, want %q", n.Name, got, want)
	}
}

// replaceDisk joins r0 again with a new disk, as docs/EMERGENCY.md describes for a disk that is lost.
func (p *ownDisks) replaceDisk(n *Node, name string) {
	n.t.Helper()
	p.disk[n] = n.Disk(name, ownDiskSize)
	n.Adm("down", "r0")
	n.Adm("leave-resource", "r0")
	n.Adm("join-resource", "r0", p.disk[n])
}

// startWithout restarts marsd while its disk is missing. The disk comes back when the advice is to look for it.
func (p *ownDisks) startWithout(n *Node) {
	n.t.Helper()
	if n.Running() {
		n.Stop()
	}
	p.c.cure = n.pull(p.disk[n])
	n.Start()
}

// TestAdviceSecondaryDisk follows the advice for a disk of a secondary that is missing, locked, exchanged or without
// space.
func TestAdviceSecondaryDisk(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newOwnDisks(t)
	c, a, b := p.c, p.a, p.b
	c.serveWeb()
	a.Adm("wait-resource", "r0", "is-device")
	c.mend(t, []trouble{
		{"pulled while it is in use", func() { c.cure = b.pull(p.disk[b]) }, b, []string{"disk-missing"}},
		{"away", func() { p.startWithout(b); b.showsProblem("disk-missing") }, a, []string{"replica-unusable"}},
		{"empty", func() {
			b.Stop()
			b.emptyDisk(p.disk[b], ownDiskSize)
			b.Start()
			a.showsProblem("replica-unusable")
		}, b, []string{"disk-exchanged"}},
		{"in other use", func() {
			b.Stop()
			c.cure = b.lock(p.disk[b])
			b.Start()
			a.showsProblem("replica-unusable")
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
			resize(0, ownDiskSize/2)
			t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
			c.cure = func() { resize(syscall.MS_REMOUNT, 2*ownDiskSize) }
			p.replaceDisk(b, "thin/disk")
			a.showsProblem("replica-unusable", "sync-running")
			c.verify = func() { p.replaceDisk(b, "last") }
		}, b, []string{"disk-full"}},
		{"not enlarged with the resource", func() {
			growDisk(t, p.disk[a], ownDiskSize, ownDiskSize+mib, 1)
			c.cure = func() { growDisk(t, p.disk[b], ownDiskSize, ownDiskSize+mib, 2) }
			a.spoilLink("resource-r0/grow-to", fmt.Sprint(ownDiskSize+mib)) // resize would refuse
			c.verify = func() {
				b.WaitFor("has the new size", func() bool { return b.Res("syncstatus-"+b.Name) == fmt.Sprint(ownDiskSize+mib) })
			}
		}, b, []string{"resize-disk-small"}},
	})
	p.equal(a, b)
}

// TestAdvicePrimaryDisk follows the advice for a disk of the primary that is missing or exchanged.
func TestAdvicePrimaryDisk(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newOwnDisks(t)
	c, a, b := p.c, p.a, p.b
	c.serveWeb()
	a.Adm("wait-resource", "r0", "is-device")
	exchange := func() {
		a.Stop()
		p.put(p.disk[a], p.random())
		a.Start()
		a.showsProblem("disk-exchanged-primary", "disk-exchanged-last")
		if _, err := os.Stat(a.Socket("r0")); !os.IsNotExist(err) {
			t.Errorf("the primary serves an exchanged disk: stat of its socket returns %v, want that it does not exist", err)
		}
	}
	c.mend(t, []trouble{
		{"pulled while it is in use", func() {
			writeAt(t, a, 0, 'P')
			a.pull(p.disk[a])
			c.cure = func() { p.replaceDisk(a, "new") }
			c.verify = func() { b.serves("P"); a.serves("P") }
		}, a, []string{"disk-lost-primary"}},
		{"away", func() {
			writeAt(t, a, 0, 'S')
			p.startWithout(a)
			b.showsProblem("primary-without-disk")
			c.verify = func() { b.serves("S"); a.serves("S") }
		}, a, []string{"primary-without-disk"}},
		{"away, fetching paused", func() {
			b.Adm("pause-fetch", "r0")
			b.WaitFor("does not fetch", func() bool { return b.Res("actual-hostb/is-copying") == "0" })
			writeAt(t, a, 0, 'F')
			p.startWithout(a)
			c.verify = func() { b.serves("F"); a.serves("F") }
		}, b, []string{"primary-without-disk"}},
		{"away, and its last log is lost", func() {
			writeAt(t, a, 0, 'K')
			Settle(a, b)
			b.Adm("pause-fetch", "r0")
			b.WaitFor("does not fetch", func() bool { return b.Res("actual-hostb/is-copying") == "0" })
			writeAt(t, a, 0, 'L')
			a.WaitFor("has published the write", func() bool { return highestVersion(a, a.Name) != highestVersion(b, b.Name) })
			a.Kill()
			if err := os.Truncate(a.Root()+"/resource-r0/"+strings.Split(highestVersion(a, a.Name), ",")[1], 0); err != nil {
				t.Fatal(err)
			}
			p.startWithout(a)
			b.Adm("resume-fetch", "r0")
			a.showsProblem("primary-without-disk-ahead")
			c.verify = func() {
				a.Adm("resume-fetch", "r0") // the effect of split-brain-empty names this command
				kept := blocks(a.content("r0"), 1)
				b.serves(kept)
				a.serves(kept)
			}
		}, b, []string{"primary-without-disk-ahead"}},
		{"away, no other copy", func() {
			b.invalidatePaused()
			writeAt(t, a, 0, 'A')
			p.startWithout(a)
			b.showsProblem("primary-without-disk-alone")
			c.verify = func() { b.serves("A"); a.serves("A") }
		}, a, []string{"primary-without-disk-alone"}},
		{"exchanged", func() {
			writeAt(t, a, 0, 'E')
			exchange()
			b.showsProblem("primary-without-disk")
			c.verify = func() { b.serves("E"); a.serves("E") }
		}, a, []string{"disk-exchanged-primary"}},
		{"exchanged, no other copy", func() {
			b.invalidatePaused()
			exchange()
			b.showsProblem("primary-without-disk-alone")
		}, a, []string{"disk-exchanged-last"}},
	})
	p.equal(a, b)
}

// hang stops the process that serves the disk, so that its requests stay unanswered until resume is called.
func (d *sickDisk) hang() (resume func()) {
	d.t.Helper()
	pids, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", d.cmd.Process.Pid))
	if err != nil {
		d.t.Fatal(err)
	}
	var list []int
	for _, path := range pids {
		for _, field := range strings.Fields(string(readFile(d.t, path))) {
			pid, err := strconv.Atoi(field)
			if err == nil {
				err = syscall.Kill(pid, syscall.SIGSTOP)
			}
			if err != nil {
				d.t.Fatal(err)
			}
			list = append(list, pid)
		}
	}
	if len(list) == 0 {
		d.t.Fatal("nbdfuse has no child that serves the disk")
	}
	resume = func() {
		for _, pid := range list {
			_ = syscall.Kill(pid, syscall.SIGCONT) // the process may have ended
		}
	}
	d.t.Cleanup(resume)
	return resume
}

// TestAdviceFailingDisk follows the advice for disks of the primary and of a secondary that return errors or do not
// answer.
func TestAdviceFailingDisk(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 16 * mib
	c := NewCluster(t, 3, WithArgs(fastArgs...))
	a, b, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.serveWeb()
	sick := map[*Node]*sickDisk{a: newSickDisk(a, size), b: newSickDisk(b, size)}
	randomFile(t, sick[a].backing, size, 1)
	a.CreateResource(sick[a].path)
	b.JoinResource(sick[b].path)
	// fails makes requests to the disk of a node fail until the advice is to look for the cause.
	fails := func(n *Node, ops ...string) {
		sick[n].fail(ops...)
		c.cure = func() {
			sick[n].heal()
			n.Adm("clear-disk-error", "r0")
		}
	}
	writes := []string{"pwrite", "zero", "trim"}
	// forget restarts marsd, so that it reads from the disk again and not from its memory.
	forget := func(n *Node) {
		n.Stop()
		n.Start()
		n.Adm("wait-resource", "r0", "is-device")
		alive(b, "1") // else hostb still takes the primary for stopped
	}
	back := func(want string) func() { return func() { b.serves(want); a.serves(want) } }
	c.mend(t, []trouble{
		{"secondary, for a moment", func() {
			fails(b, writes...)
			writeAt(t, a, 0, 'b')
			a.showsProblem("replica-unusable")
			c.verify = back("b")
		}, b, []string{"disk-failed"}},
		{"primary, for a moment", func() {
			fails(a, writes...)
			writeAt(t, a, 0, 'p')
			b.showsProblem("disk-failed-primary")
			c.verify = back("p")
		}, a, []string{"disk-failed-primary"}},
		{"primary, no other copy", func() {
			b.invalidatePaused()
			fails(a, writes...)
			writeAt(t, a, 0, 'l')
			b.showsProblem("source-unreadable")
			c.verify = back("l")
		}, a, []string{"disk-failed-last"}},
		{"source of a sync", func() {
			forget(a)
			fails(a, "pread")
			b.Adm("invalidate", "r0", "--full", "--no-wait")
			a.showsProblem("disk-failed-last")
		}, b, []string{"source-unreadable"}},
		{"secondary is detached while its disk hangs", func() {
			c.cure = sick[b].hang()
			writeAt(t, a, 0, 'd')
			b.Adm("detach", "r0", "--no-wait")
			c.verify = back("d")
		}, b, []string{"detaching"}},
		{"disk of the primary hangs", func() {
			forget(a)
			c.cure = sick[a].hang()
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
			randomFile(t, sick[b].backing, size, 2)
			fails(a, "pread")
			heal := c.cure
			c.cure = func() { heal(); third.Adm("set-traffic-limit", "sync", "0") }
			b.Adm("invalidate", "r0", "--full", "--no-wait")
			a.showsProblem("disk-failed-primary")
			c.verify = back("d")
		}, b, []string{"source-failing"}},
	})
}

// TestAdviceFailedDevice follows the advice for a device that fails because its log has no space and emergency mode is
// disabled.
func TestAdviceFailedDevice(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithMars(64*mib, 0), WithArgs(append([]string{"--emergency=false"}, fastArgs...)...))
	a, b := c.Nodes[0], c.Nodes[1]
	c.serveWeb()
	replicate(a, b, 16*mib)
	f := &fill{n: a}
	c.mend(t, []trouble{{"no space for its log", func() {
		f.set(64 * mib)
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
		c.cure = func() {
			close(stop)
			<-ended
			if err := os.Remove(f.path()); err != nil {
				t.Error(err)
			}
		}
		a.showsProblem("device-failed")
	}, a, []string{"device-failed", "emergency"}}})
}
