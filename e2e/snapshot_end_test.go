package e2e

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"mars/internal/testkit/testutil"
)

// hasEnded waits until a snapshot has ended by a cause. No client may get it then, and status has to give the reason.
func (n *Node) hasEnded(name, cause string) {
	n.t.Helper()
	n.WaitFor("has ended the snapshot "+name, func() bool { return n.snapshots()[name].State == "ended" })
	s := n.snapshots()[name]
	if s.EndCause != cause || s.Problem == "" {
		n.t.Errorf("snapshot %s has ended by %q (%s), want %q", name, s.EndCause, s.Problem, cause)
	}
	if c, err := n.dialSnapshot(name); err == nil {
		c.Close()
		n.t.Errorf("snapshot %s has ended, but a client can connect", name)
	}
	said, _, _ := n.Try("status")
	if words := strings.Join(strings.Fields(said), " "); !strings.Contains(words, s.Problem) {
		n.t.Errorf("status does not say %q:\n%s", s.Problem, said)
	}
}

// watchSnapshot reads a snapshot again and again. Each read has to return its content or an error. failed waits for
// the first error.
func (n *Node) watchSnapshot(name string, want []byte) (failed func()) {
	client, got, done := n.dial("r0@"+name), make([]byte, len(want)), make(chan struct{})
	go func() {
		defer close(done)
		for client.Read(n.t.Context(), got, 0) == nil {
			if !bytes.Equal(got, want) {
				n.t.Errorf("a reader of snapshot %s has got wrong data", name)
				return
			}
		}
	}()
	n.t.Cleanup(func() { <-done })
	return func() {
		testutil.WaitFor(n.t, waitLimit, "the reader of "+name+" gets an error", func() bool {
			select {
			case <-done:
				return true
			default:
				return false
			}
		})
	}
}

// overwriteAll writes a byte to the whole device of the primary n.
func (n *Node) overwriteAll(size int, b byte) []byte {
	n.t.Helper()
	c, image := n.Client(), bytes.Repeat([]byte{b}, size)
	if err := errors.Join(c.Write(n.t.Context(), image, 0), c.Flush(n.t.Context()), c.Close()); err != nil {
		n.t.Fatal(err)
	}
	return image
}

// TestSnapshotShortSpace: when /mars of a secondary fills, writes to a snapshot fail, and then the oldest snapshot ends.
// The newer one and the replication continue. A snapshot in --snapshot-dir stays.
func TestSnapshotShortSpace(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, reserve = 8 * mib, mib
	c := NewCluster(t, 2, WithArgs(append([]string{"--space-reserve", "1M,1M,1M,1M"}, fastArgs...)...), WithMars(0, 64*mib))
	a, b := c.Nodes[0], c.Nodes[1]
	_, disks := replicate(a, b, size)
	a.overwriteAll(size, 'A')
	Settle(a, b)
	failed := b.watchSnapshot("old", b.takeSnapshot("old"))
	image := a.overwriteAll(size, 'B')
	Settle(a, b)
	b.Adm("snapshot", "r0", "new", "--writable")
	b.WaitFor("lists the space of the snapshot", func() bool { return b.snapshots()["old"].UsedBytes >= size })
	foreign := &fill{n: b}
	leave := func(bytes int64) {
		var st syscall.Statfs_t
		if err := syscall.Statfs(b.Root(), &st); err != nil {
			t.Fatal(err)
		}
		foreign.set(foreign.size + int64(st.Bavail)*st.Bsize - bytes)
	}

	leave(5 * reserve)
	scratch := b.dial("r0@new")
	if err := scratch.Write(t.Context(), image[:4*mib], 0); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a write to the snapshot that does not fit returns %v, want ENOSPC", err)
	}
	scratch.Close()
	b.hasSnapshot("after a write that does not fit", "old", bytes.Repeat([]byte{'A'}, size))

	leave(reserve * 5 / 2)
	failed()
	b.hasEnded("old", "space")
	writeAt(t, a, 0, 'C')
	Settle(a, b)
	b.hasSnapshot("after the end of an older one", "new", image)
	b.finds("snapshot-ended", nil)
	copy(image, bytes.Repeat([]byte{'C'}, 4096))

	b.Stop()
	smallFS(t, mkdir(t, b.Path("snapshots")), 32*mib)
	t.Cleanup(b.end) // before the file system is unmounted
	b.Args = append(b.Args, "--snapshot-dir", b.Path("snapshots"))
	b.Start()
	b.Adm("snapshot", "r0", "elsewhere")
	leave(reserve * 5 / 2)
	b.hasEnded("new", "space")
	foreign.remove()
	last := a.overwriteAll(size, 'D')
	Settle(a, b)
	b.hasSnapshot("in another file system", "elsewhere", image)
	b.Adm("snapshot-delete", "r0", "old", "new", "elsewhere")
	b.hasNoSnapshots()
	equalDisks(t, last, a, disks)
}

// remove removes the file.
func (f *fill) remove() {
	f.n.t.Helper()
	if err := os.Remove(f.path()); err != nil {
		f.n.t.Fatal(err)
	}
}

// mkdir creates a directory and returns its path.
func mkdir(t testing.TB, dir string) string {
	t.Helper()
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestSnapshotEmergency: emergency mode ends the snapshots of the primary, also those in another file system. Those of
// the secondary stay until its full sync. Their readers get errors, never wrong data.
func TestSnapshotEmergency(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 2 * mib
	c := NewCluster(t, 2, WithArgs(append([]string{"--emergency-hold", "500ms"}, fastArgs...)...), WithMars(64*mib, 0))
	a, b := c.Nodes[0], c.Nodes[1]
	a.Stop()
	a.Args = append(a.Args, "--snapshot-dir", mkdir(t, a.Path("snapshots")))
	a.Start()
	_, disks := replicate(a, b, size)
	old := a.overwriteAll(size, 'A')
	Settle(a, b)
	failed := map[*Node]func(){}
	for _, n := range c.Nodes {
		n.Adm("snapshot", "r0", "old")
		failed[n] = n.watchSnapshot("old", old)
	}
	foreign := &fill{n: a}
	foreign.set(40 * mib)
	a.Adm("set-emergency-limit", "r0", "50")
	a.WaitView("is-emergency", "1")
	image := a.overwriteAll(size, 'B')
	failed[a]()
	a.hasEnded("old", "emergency")
	if _, said, code := a.Try("snapshot", "r0", "new"); code == 0 || !strings.Contains(said, "emergency") {
		t.Errorf("snapshot in emergency mode: exit code %d, want an error that names the mode: %s", code, said)
	}
	foreign.remove()
	a.WaitView("is-emergency", "0")
	b.hasSnapshot("after emergency mode of the primary", "old", old)

	b.Adm("invalidate", "r0", "--force")
	failed[b]()
	b.hasEnded("old", "full-sync")
	b.Adm("wait-resource", "r0", "is-consistent")
	Settle(a, b)
	for _, n := range c.Nodes {
		n.Adm("snapshot-delete", "r0", "old")
		same(t, "a new snapshot on "+n.Name, n.takeSnapshot("old"), image)
	}
	equalDisks(t, image, a, disks)
}

// TestSnapshotAndReleasedVersion: a released marsd does not save old data. If it has written the disk, as primary or
// as secondary, the snapshots have ended after the upgrade. Meanwhile marsadm refuses to take one.
func TestSnapshotAndReleasedVersion(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, version := range olderReleases {
		t.Run(version, func(t *testing.T) {
			c := NewCluster(t, 2, WithArgs(fastArgs...))
			a, b := c.Nodes[0], c.Nodes[1]
			_, disks := replicate(a, b, mib)
			a.overwriteAll(mib, 'A')
			Settle(a, b)
			for _, n := range c.Nodes {
				n.Adm("snapshot", "r0", "old")
				n.Stop()
			}
			c.run(version)
			a.Adm("wait-resource", "r0", "is-device")
			image := a.overwriteAll(mib, 'B')
			Settle(a, b)
			for _, n := range c.Nodes {
				n.Bin = bin
				if _, said, code := n.Try("snapshot", "r0", "new", "--timeout=60"); code != 1 || !strings.Contains(said, "cannot") {
					t.Errorf("snapshot with marsd %s: exit code %d, want 1: %s", version, code, said)
				}
				n.Stop()
			}
			c.run("")
			for _, n := range c.Nodes {
				n.hasEnded("old", "other-disk")
				same(t, "a new snapshot on "+n.Name, n.takeSnapshot("new"), image)
			}
			equalDisks(t, image, a, disks)
		})
	}
}

// TestSnapshotLostFile: a snapshot whose file was removed while marsd was stopped has ended. The resource works.
func TestSnapshotLostFile(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := NewCluster(t, 1, WithArgs(fastArgs...)).Nodes[0]
	a.CreateResource(a.RandomDisk("disk", mib))
	a.Adm("snapshot", "r0", "old")
	image := a.overwriteAll(mib, 'A')
	a.Stop()
	files, _ := filepath.Glob(a.Path("mars/resource-r0/local-hosta/snapshot-*.old"))
	if len(files) != 1 || os.Remove(files[0]) != nil {
		t.Fatalf("files of the snapshot: %q", files)
	}
	a.Start()
	a.hasEnded("old", "file-error")
	same(t, "a new snapshot", a.takeSnapshot("new"), image)
}
