//go:build e2e

package vmtest

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// NewPair is a cluster of two machines on a cable. The first is primary of r0, the second has just joined and syncs.
func NewPair(t testing.TB, dataSize int64, opts ...VMOption) (a, b *Node) {
	t.Helper()
	a, b = NewCluster(t, dataSize, opts...)
	a.Adm("create-resource", "r0", a.DiskPath("data"))
	a.WaitDevice()
	b.Adm("join-resource", "r0", b.DiskPath("data"))
	return a, b
}

// NewCluster is NewPair without a resource.
func NewCluster(t testing.TB, dataSize int64, opts ...VMOption) (a, b *Node) {
	t.Helper()
	c := NewCable(t)
	a = NewNode(t, "hosta", dataSize, append(opts, WithCable(c, 1))...)
	b = NewNode(t, "hostb", dataSize, append(opts, WithCable(c, 2))...)
	a.Create("10.77.0.1")
	a.StartMarsd()
	b.PutSecret(a.Secret())
	b.StartMarsd()
	joinCluster(a, b)
	return a, b
}

// joinCluster lets b join a, and saves the keys that they have pinned for their next boot.
func joinCluster(a, b *Node) {
	b.t.Helper()
	b.WaitFor(waitTimeout, "it has joined the cluster", func() bool {
		r := b.TryAdm("join-cluster", "hosta", "10.77.0.1", "--ip=10.77.0.2")
		stillStarts := strings.Contains(r.Stderr, "may still be reading its tree") // on a busy host; marsadm advises to try again
		if r.Code != 0 && !stillStarts {
			b.t.Fatalf("join-cluster: exit code %d: %s", r.Code, r.Stderr)
		}
		return r.Code == 0
	})
	a.key, b.key = a.Read(a.keyFile()), b.Read(b.keyFile())
}

// pairSize is the size of a device that is synced between emulated machines, which takes a second for some MiB. The
// smallest xfs has 300 MiB.
func pairSize(fs string) int64 {
	if fs == "xfs" {
		return 320 * mib
	}
	return 32 * mib
}

// WaitSynced waits until the first full sync is over.
func (n *Node) WaitSynced() {
	n.t.Helper()
	polls := time.Tick(5 * time.Second) // each marsadm takes the emulated processor from the sync
	n.WaitFor(3*waitTimeout, "r0 is consistent", func() bool { <-polls; return n.View("is-consistent") == "1" })
}

// WaitEqual waits until everything that was written on the primary is on the disk of n.
func (n *Node) WaitEqual() {
	n.t.Helper()
	n.WaitFor(2*waitTimeout, "r0 is consistent and up to date", func() bool {
		return n.View("is-consistent") == "1" && n.View("work-rest") == "0"
	})
}

// MoveTo continues the same file on another machine.
func (w *Writer) MoveTo(n *Node) { w.n = n }

var newestRecord = regexp.MustCompile(`newest (-?[0-9]+)`)

// Found returns the number of records in the file, acknowledged or not.
func (w *Writer) Found() uint64 {
	w.n.t.Helper()
	r := w.verify(0)
	m := newestRecord.FindStringSubmatch(r.Stdout)
	if m == nil {
		w.n.t.Fatalf("%q: %s", r.Stdout, r.Stderr)
	}
	newest, err := strconv.ParseInt(m[1], 10, 64)
	if err != nil {
		w.n.t.Fatal(err)
	}
	return uint64(newest + 1)
}

// takeRoleLive makes n primary while w writes. marsd refuses that if n does not answer a new connection within 5 seconds,
// and a busy host can stall a machine for longer. Only that refusal is repeated, and the writer has to survive it.
func (n *Node) takeRoleLive(w *Writer) {
	n.t.Helper()
	n.WaitFor(2*waitTimeout, "it has taken the role under an open device", func() bool {
		r := n.TryAdm("primary", "r0", "--live", "--max-pause=1m") // emulated machines are slow
		if r.Code == 0 {
			return true
		}
		if !strings.Contains(r.Stderr, "which cannot reach "+n.name) {
			n.t.Fatalf("live handover to %s: exit code %d\n%s%s", n.name, r.Code, r.Stdout, r.Stderr)
		}
		n.t.Logf("the live handover is repeated: %s", r.Stderr)
		w.More(20)
		return false
	})
}

// TestHandover: a file system moves between two machines by planned handovers. While it is mounted they need --live.
// They lose no record. Afterwards each machine is rebooted and returns to its role. Last, they run a service.
func TestHandover(t *testing.T) {
	for _, fs := range filesystems[:short(1, 2)] {
		t.Run(fs, func(t *testing.T) {
			a, b := NewPair(t, pairSize(fs), withServices)
			a.MakeFS(fs)
			w := a.StartWriter()
			w.More(20)
			b.WaitSynced()
			from, to := a, b
			for range short(1, 3) {
				if r := to.TryAdm("primary", "r0", "--timeout=5"); r.Code == 0 {
					t.Fatalf("%s took the role over from a mounted file system: %s", to.name, r.Stdout)
				}
				w.More(20) // the file system still works
				w.Longest()
				for _, n := range []*Node{to, from} {
					n.takeRoleLive(w)
					w.More(20)
					t.Logf("live handover to %s: the slowest record took %v", n.name, w.Longest())
				}
				w.Stop()
				from.Umount()
				begin := time.Now()
				to.Adm("primary", "r0")
				to.WaitDevice()
				t.Logf("%s -> %s: the device is there %.1f s after the command", from.name, to.name, time.Since(begin).Seconds())
				from.WaitNoDevice()
				to.Mount(fs)
				w.MoveTo(to)
				w.Verify()
				to.Umount()
				to.CheckFS(fs)
				to.Mount(fs)
				w.start()
				w.More(20)
				from, to = to, from
			}
			w.Stop()
			from.Umount()
			to.WaitEqual()
			for _, n := range []*Node{to, from} {
				n.NoKernelErrors()
				n.StopMarsd()
				n.Run("/bin/busybox", "umount", "/mars")
				n.PowerOff()
				n.Boot()
				n.StartMarsd()
			}
			from.WaitDevice()
			to.WaitView("is-replay", "1")
			to.WaitFor(waitTimeout, "the nodes are connected again", func() bool {
				return strings.Contains(to.marsd.Output().Stderr, "connected to peer")
			})
			if to.Exists(device) {
				t.Errorf("%s, a secondary, has a device", to.name)
			}
			from.Mount(fs)
			w.Verify()
			from.Umount()
			tryServiceKeys(t, fs, from, to)
			from.NoKernelErrors()
			to.NoKernelErrors()
		})
	}
}

// TestFailover: the primary loses its power under load, and the other machine becomes primary by force. Its file system
// must be clean and have a prefix of the records. The old primary discards its own writes with `marsadm invalidate`,
// follows, and takes the role back.
func TestFailover(t *testing.T) {
	testutil.Soak(t)
	for _, fs := range filesystems {
		t.Run(fs, func(t *testing.T) {
			a, b := NewPair(t, pairSize(fs))
			a.MakeFS(fs)
			w := a.StartWriter()
			b.WaitSynced()
			w.More(100)
			a.PowerCut()
			if r := b.TryAdm("primary", "r0", "--timeout=5"); r.Code == 0 {
				t.Errorf("a planned handover from a dead primary was accepted: %s", r.Stdout)
			}
			b.Adm("pause-fetch", "r0")
			b.Adm("primary", "--force", "r0")
			b.WaitDevice()
			b.Mount(fs) // replays the journal
			acked := w.Acked()
			w.MoveTo(b)
			found := w.Found()
			t.Logf("%d records were acknowledged, the replica has %d", acked, found)
			if found == 0 || found > acked+inFlight {
				t.Errorf("the replica has %d records of %d", found, acked)
			}
			if r := w.verify(found); r.Code != 0 {
				t.Errorf("the replica is no prefix: %s%s", r.Stdout, r.Stderr)
			}
			b.Umount()
			b.CheckFS(fs)
			b.Mount(fs)
			b.Run("/bin/busybox", "rm", recordsFile)
			second := b.StartWriter()
			second.More(50)

			a.Boot()
			a.StartMarsd()
			b.Adm("up", "r0")
			a.WaitView("get-primary", "hostb") // it knows the new primary
			a.Adm("invalidate", "r0", "--yes")
			a.WaitSynced()
			a.WaitView("is-split-brain", "0")
			second.More(20)
			second.Stop()
			b.Umount()
			a.Adm("primary", "r0")
			a.WaitDevice()
			a.Mount(fs)
			second.MoveTo(a)
			second.Verify()
			a.Umount()
			a.CheckFS(fs)
			a.NoKernelErrors()
			b.NoKernelErrors()
		})
	}
}
