//go:build e2e

package role

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// primaryOnOwnDisk returns a primary whose /mars is a file system on a disk of its own, and a secondary. size is that
// of r0, and args are those of marsd.
func primaryOnOwnDisk(t *testing.T, nodes, size int, args ...string) (a, b *rig.Node, disk *rig.SickDisk) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t, "fsfreeze")
	c := rig.NewCluster(t, nodes, rig.Apart(), rig.WithArgs("--disk-deadline=12s"), rig.WithArgs(args...))
	a, b = c.Nodes[0], c.Nodes[1]
	disk = rig.NewSickDisk(a, 128*rig.MiB)
	rig.Tool(t, "mkfs.ext4", "-q", "-I", "256", disk.Backing)
	rig.Tool(t, "mount", "-o", "loop", disk.Path, a.Root())
	t.Cleanup(func() {
		a.End()
		_ = syscall.Unmount(a.Root(), syscall.MNT_DETACH)
	})
	c.Form()
	rig.Replicate(a, b, size)
	return a, b, disk
}

// rootFaults break the /mars of a node. repair is nil if marsd has to stop for it.
var rootFaults = map[string]func(*rig.Node, *rig.SickDisk) (repair func()){
	"frozen": func(n *rig.Node, _ *rig.SickDisk) func() {
		rig.Tool(n.T, "fsfreeze", "-f", n.Root())
		thaw := func() { _, _ = rig.TryTool(n.T, "fsfreeze", "-u", n.Root()) }
		n.T.Cleanup(thaw)
		return thaw
	},
	"hanging": func(_ *rig.Node, d *rig.SickDisk) func() { return d.Hang() },
	"shut down": func(n *rig.Node, _ *rig.SickDisk) func() {
		const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN
		root, err := os.Open(n.Root())
		if err == nil {
			defer root.Close()
			err = unix.IoctlSetPointerInt(int(root.Fd()), shutdown, noLogFlush)
		}
		if err != nil {
			n.T.Fatal(err)
		}
		return nil
	},
}

// TestFailoverFromFailedRoot: the peer of a primary whose /mars fails knows the cause and takes over. The old primary
// then serves its client no more, also after the repair.
func TestFailoverFromFailedRoot(t *testing.T) {
	for name, fault := range rootFaults {
		t.Run(name, func(t *testing.T) {
			a, b, disk := primaryOnOwnDisk(t, 2, rig.MiB, rig.FastArgs...)
			rig.WriteAt(t, a, 0, 'A')
			rig.Settle(a, b)
			client := a.Client()
			defer client.Close()
			isFenced := func(when string) {
				_, readErr := client.ReadAt(make([]byte, 4096), 0)
				if _, err := client.WriteAt(make([]byte, 4096), 0); err == nil || readErr == nil {
					t.Fatalf("%s the old primary answers a read with %v and a write with %v", when, readErr, err)
				}
			}
			writer, flushed := a.Client(), make(chan error, 1)
			repair := fault(a, disk)
			go func() {
				defer writer.Close()
				_, err := writer.WriteAt(make([]byte, 4096), 0)
				flushed <- errors.Join(err, writer.Flush(t.Context()))
			}()
			operator.Finds(b, "member-tree-unwritable", func(p operator.Advice) bool { return strings.Contains(p.Effect, "marsadm failover r0") })
			b.Failover("", "r0")
			isFenced("after the failover")
			rig.WriteAt(t, b, 4096, 'B')
			b.Stop()
			b.Start()
			b.Adm("wait-resource", "r0", "is-device")
			b.Serves("AB")
			rig.WantSaid(b, 0, "1 of 2", "status")
			if repair == nil {
				a.Kill()
				return
			}
			repair()
			a.WaitFor("knows the new primary", func() bool { return a.Res("primary") == b.Name })
			isFenced("after the repair")
			if <-flushed == nil {
				t.Error("the old primary has confirmed a write that was blocked during the failover")
			}
			client.Close()
			a.WaitFor("is demoted", func() bool { return a.Res("actual-hosta/is-primary") == "0" })
			a.Adm("invalidate", "r0", "--yes")
			operator.IsFine(a.Cluster)
			a.Serves("AB")
		})
	}
}
