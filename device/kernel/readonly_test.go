package kernel

import (
	"os"
	"path/filepath"
	"testing"

	"mars/internal/format/nbdproto"
	"mars/internal/testkit/testutil"
)

// The read-only device of a snapshot exists beside that of its resource, and the next marsd tells them apart.
func TestDeviceOfSnapshot(t *testing.T) {
	w := newWorld(t)
	own := w.await(w.attach(-1))
	d := w.k.Attach(Spec{Resource: "r@old", Size: 8192, Index: -1, ReadOnly: true, Serve: w.server.serve})
	t.Cleanup(d.Leave)
	testutil.WaitFor(t, timeout, "the link of the snapshot", func() bool { return d.State().Link == filepath.Join(w.dir, "r@old") })
	const access = nbdproto.TransReadOnly | nbdproto.TransTrim | nbdproto.TransWriteZeroes
	for index, want := range map[int]uint16{own.Index: access &^ nbdproto.TransReadOnly, d.State().Index: nbdproto.TransReadOnly} {
		if kd, _ := w.kernel.get(index); kd.flags&access != want {
			t.Errorf("%s has the flags %#x, want %#x", kd.backend, kd.flags&access, want)
		}
	}
	if held, err := w.k.Held(nil); err != nil || len(held) != 2 || held["r"] != own.Index || held["r@old"] != d.State().Index {
		t.Errorf("held devices %v (%v), want r and r@old", held, err)
	}
}

// The loop device of a read-only export refuses writes.
func TestReadOnlyLoop(t *testing.T) {
	_, file := testutil.LoopDevice(t, 1<<20) // skips the test without loop devices
	f, err := OpenFuse(Config{Node: "a", Dir: t.TempDir()}, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, readOnly := range []bool{true, false} {
		loop, err := f.makeLoop(file, LargeBlock, readOnly)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(f.files.Node(loop), make([]byte, LargeBlock), 0o600); (err != nil) != readOnly {
			t.Errorf("read-only %v: a write returns %v", readOnly, err)
		}
		if _, err := f.freeLoop(loop); err != nil {
			t.Error(err)
		}
	}
}
