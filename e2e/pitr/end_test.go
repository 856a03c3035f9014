//go:build e2e

package pitr

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// hasEnded waits until a snapshot has ended by a cause. No client may get it then, and status has to give the reason.
func hasEnded(n *rig.Node, name, cause string) {
	n.T.Helper()
	n.WaitFor("has ended the snapshot "+name, func() bool { return n.Snapshots()[name].State == "ended" })
	s := n.Snapshots()[name]
	if s.EndCause != cause || s.Problem == "" {
		n.T.Errorf("snapshot %s has ended by %q (%s), want %q", name, s.EndCause, s.Problem, cause)
	}
	if c, err := n.DialSnapshot(name); err == nil {
		c.Close()
		n.T.Errorf("snapshot %s has ended, but a client can connect", name)
	}
	said, _, _ := n.Try("status")
	if words := strings.Join(strings.Fields(said), " "); !strings.Contains(words, s.Problem) {
		n.T.Errorf("status does not say %q:\n%s", s.Problem, said)
	}
}

// watchSnapshot reads a snapshot again and again. Each read has to return its content or an error. failed waits for
// the first error.
func watchSnapshot(n *rig.Node, name string, want []byte) (failed func()) {
	client, got, done := n.Dial("r0@"+name), make([]byte, len(want)), make(chan struct{})
	go func() {
		defer close(done)
		for client.Read(n.T.Context(), got, 0) == nil {
			if !bytes.Equal(got, want) {
				n.T.Errorf("a reader of snapshot %s has got wrong data", name)
				return
			}
		}
	}()
	n.T.Cleanup(func() { <-done })
	return func() {
		testutil.WaitFor(n.T, rig.WaitLimit, "the reader of "+name+" gets an error", func() bool {
			select {
			case <-done:
				return true
			default:
				return false
			}
		})
	}
}

// TestSnapshotShortSpace: when /mars of a secondary fills, writes to a snapshot fail, and then the oldest snapshot ends.
// The newer one and the replication continue. A snapshot in --snapshot-dir stays.
func TestSnapshotShortSpace(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, reserve = 8 * rig.MiB, rig.MiB
	c := rig.NewCluster(t, 2, rig.WithArgs(append([]string{"--space-reserve", "1M,1M,1M,1M"}, rig.FastArgs...)...), rig.WithMars(0, 64*rig.MiB))
	a, b := c.Nodes[0], c.Nodes[1]
	_, disks := rig.Replicate(a, b, size)
	a.OverwriteAll(size, 'A')
	rig.Settle(a, b)
	failed := watchSnapshot(b, "old", b.TakeSnapshot("old"))
	image := a.OverwriteAll(size, 'B')
	rig.Settle(a, b)
	b.Adm("snapshot", "r0", "new", "--writable")
	b.WaitFor("lists the space of the snapshot", func() bool { return b.Snapshots()["old"].UsedBytes >= size })
	rig.WriteAt(t, a, 0, 'B') // an empty log is not rotated
	a.Rotate()
	rig.Settle(a, b)
	rig.OnlyOneLog(b) // marsd would free the other logs first
	statfs := func() (st syscall.Statfs_t) {
		if err := syscall.Statfs(b.Root(), &st); err != nil {
			t.Fatal(err)
		}
		return st
	}
	b.WaitFor("has freed the space of the deleted logs", func() bool {
		st := statfs()
		return int64(st.Blocks-st.Bfree)*st.Bsize < size+reserve
	})
	foreign := &rig.Fill{N: b}
	leave := func(bytes int64) {
		st := statfs()
		foreign.Set(foreign.Size + int64(st.Bavail)*st.Bsize - bytes)
	}

	leave(5 * reserve)
	scratch := b.Dial("r0@new")
	if err := scratch.Write(t.Context(), image[:4*rig.MiB], 0); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a write to the snapshot that does not fit returns %v, want ENOSPC", err)
	}
	scratch.Close()
	b.HasSnapshot("after a write that does not fit", "old", bytes.Repeat([]byte{'A'}, size))

	leave(reserve * 5 / 2)
	failed()
	hasEnded(b, "old", "space")
	rig.WriteAt(t, a, 0, 'C')
	rig.Settle(a, b)
	b.HasSnapshot("after the end of an older one", "new", image)
	operator.Finds(b, "snapshot-ended", nil)
	copy(image, bytes.Repeat([]byte{'C'}, 4096))

	b.Stop()
	rig.SmallFS(t, mkdir(t, b.Path("snapshots")), 32*rig.MiB)
	t.Cleanup(b.End) // before the file system is unmounted
	b.Args = append(b.Args, "--snapshot-dir", b.Path("snapshots"))
	b.Start()
	b.Adm("snapshot", "r0", "elsewhere")
	leave(reserve * 5 / 2)
	hasEnded(b, "new", "space")
	foreign.Remove()
	last := a.OverwriteAll(size, 'D')
	rig.Settle(a, b)
	b.HasSnapshot("in another file system", "elsewhere", image)
	b.Adm("snapshot-delete", "r0", "old", "new", "elsewhere")
	hasNoSnapshots(b)
	rig.EqualDisks(t, last, a, disks)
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
// the secondary outlast its full sync. Their readers get errors, never wrong data.
func TestSnapshotEmergency(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 2 * rig.MiB
	c := rig.NewCluster(t, 2, rig.WithArgs(append([]string{"--emergency-hold", "500ms"}, rig.FastArgs...)...), rig.WithMars(64*rig.MiB, 0))
	a, b := c.Nodes[0], c.Nodes[1]
	a.Stop()
	a.Args = append(a.Args, "--snapshot-dir", mkdir(t, a.Path("snapshots")))
	a.Start()
	_, disks := rig.Replicate(a, b, size)
	a.ResyncByHand()
	old := a.OverwriteAll(size, 'A')
	rig.Settle(a, b)
	failed := map[*rig.Node]func(){}
	for _, n := range c.Nodes {
		n.Adm("snapshot", "r0", "old")
		failed[n] = watchSnapshot(n, "old", old)
	}
	foreign := &rig.Fill{N: a}
	foreign.Set(40 * rig.MiB)
	a.Adm("set-emergency-limit", "r0", "50")
	a.WaitUnlogged()
	image := a.OverwriteAll(size, 'B')
	failed[a]()
	hasEnded(a, "old", "emergency")
	if _, said, code := a.Try("snapshot", "r0", "new"); code == 0 || !strings.Contains(said, "emergency") {
		t.Errorf("snapshot in emergency mode: exit code %d, want an error that names the mode: %s", code, said)
	}
	foreign.Remove()
	a.WaitView("is-emergency", "0")
	b.HasSnapshot("after emergency mode of the primary", "old", old)

	b.Adm("invalidate", "r0", "--force")
	failed[b]()
	b.Adm("wait-resource", "r0", "is-consistent")
	b.HasSnapshot("after the full sync", "old", old)
	rig.Settle(a, b)
	for _, n := range c.Nodes {
		n.Adm("snapshot-delete", "r0", "old")
		rig.Same(t, "a new snapshot on "+n.Name, n.TakeSnapshot("old"), image)
	}
	rig.EqualDisks(t, image, a, disks)
}

// TestSnapshotLostFile: a snapshot whose file was removed while marsd was stopped has ended. The resource works.
func TestSnapshotLostFile(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := rig.NewCluster(t, 1, rig.WithArgs(rig.FastArgs...)).Nodes[0]
	a.CreateResource(a.RandomDisk("disk", rig.MiB))
	a.Adm("snapshot", "r0", "old")
	image := a.OverwriteAll(rig.MiB, 'A')
	a.Stop()
	files, _ := filepath.Glob(a.Path("mars/resource-r0/local-hosta/snapshot-*.old"))
	if len(files) != 1 || os.Remove(files[0]) != nil {
		t.Fatalf("files of the snapshot: %q", files)
	}
	a.Start()
	hasEnded(a, "old", "file-error")
	rig.Same(t, "a new snapshot", a.TakeSnapshot("new"), image)
}
