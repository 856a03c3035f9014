package device

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"mars/device/internal/disk"
	"mars/device/nbd"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

const fingerprintPath = logDir + "/local-a/disk"

// compareDisk compares the disk with the fingerprint that is stored on fsys.
func compareDisk(fsys vfs.FS, jour *memCheckpointer) (Comparison, error) {
	disk, err := OpenDisk(fsys, diskPath)
	if err != nil {
		return Comparison{}, err
	}
	defer disk.Close()
	at, end := jour.get()
	return OpenFingerprint(fsys, fingerprintPath, at, end).Check(disk), nil
}

// recognised checks that after a crash the disk matches its fingerprint, and that the fingerprint belongs to the
// position of the disk.
func recognised(s crashState) error {
	c, err := compareDisk(s.fs.KillState(), s.jour)
	at, end := s.jour.get()
	switch {
	case err != nil:
		return err
	case c.Differ > 0:
		return fmt.Errorf("%d of %d places of the disk differ from the evidence", c.Differ, c.Places)
	case end == at.Offset && disk.Outdated(OpenFingerprint(s.fs.KillState(), fingerprintPath, at, end)):
		return fmt.Errorf("the evidence belongs to another position than that of the disk, %v", at)
	}
	return nil
}

// rewriteDisk replaces the content of the disk.
func (w *world) rewriteDisk(p []byte) {
	w.t.Helper()
	disk, err := OpenDisk(w.fs, diskPath)
	must(w.t, err)
	_, err = disk.WriteAt(p, 0)
	must(w.t, err)
	must(w.t, disk.Close())
}

// The fingerprint detects another disk, an empty one and an older state of the same disk, and accepts the disk that was
// left.
func TestFingerprint(t *testing.T) {
	seed := testutil.Seed(t)
	r := rand.New(rand.NewPCG(seed, 3))
	base := make([]byte, crashSize)
	fill(r, base)
	w := newWorld(t, seed, crashSize, base, nil)
	w.primary()
	write := func(text byte) []byte {
		must(t, w.e.Submit([]nbd.Op{{Off: 8192, Len: 512, Data: bytes.Repeat([]byte{text}, 512)}}))
		must(t, w.e.WriteBack(t.Context()))
		return w.diskContent()
	}
	older := write('a')
	want := write('b')
	w.close()
	other := make([]byte, crashSize)
	fill(r, other)
	for _, tc := range []struct {
		name string
		disk []byte
		all  bool // all places differ
		same bool
	}{
		{"the same disk", want, false, true},
		{"another disk", other, true, false},
		{"an empty disk", make([]byte, crashSize), true, false},
		{"an older state", older, false, false},
	} {
		w.rewriteDisk(tc.disk)
		c, err := compareDisk(w.fs, w.jour)
		must(t, err)
		if c.Places < 10 || (c.Differ == 0) != tc.same || (c.Differ == c.Places) != tc.all {
			t.Errorf("%s: %+v, want same: %v, all differ: %v", tc.name, c, tc.same, tc.all)
		}
	}
	// If another release, which does not know the fingerprint file, has changed the dirty zone or the position, the
	// fingerprint is not used.
	for range 2 {
		w.jour.end++
		if c, err := compareDisk(w.fs, w.jour); err != nil || c.Places > 0 {
			t.Errorf("at another position: %+v, %v", c, err)
		}
		w.jour.pos.Offset = w.jour.end
	}
}

// Emergency mode discards the fingerprint before the first write to the disk. Afterwards samples are collected again,
// without further writes.
func TestFingerprintIsDiscarded(t *testing.T) {
	seed := testutil.Seed(t)
	w := newWorld(t, seed, crashSize, bytes.Repeat([]byte("mars"), crashSize/4), nil)
	known := func() int {
		c, err := compareDisk(w.fs.KillState(), w.jour)
		must(t, err)
		if c.Differ > 0 {
			t.Errorf("evidence differs from the disk: %+v", c)
		}
		return c.Places
	}
	collected := func() bool { return known() > 10 }
	w.primary()
	testutil.WaitFor(t, time.Minute, "evidence at the start", collected)
	must(t, w.e.StartBypass(t.Context(), name(2, "a"), func() error { return nil }))
	must(t, w.e.Submit([]nbd.Op{{Off: 0, Len: 512, Data: make([]byte, 512)}}))
	if n := known(); n > 0 {
		t.Errorf("%d places of evidence in emergency mode, want none", n)
	}
	must(t, w.e.StartLogging(name(2, "a")))
	testutil.WaitFor(t, time.Minute, "evidence after emergency mode", collected)
}

// The part that an interrupted full sync has compared is recognised, also if the sync had nothing to copy. A resumed sync
// keeps these samples, and one that starts over drops them.
func TestFingerprintOfUnfinishedSync(t *testing.T) {
	seed := testutil.Seed(t)
	r := rand.New(rand.NewPCG(seed, 4))
	const size, step = 1 << 20, 64 << 10
	base, other := make([]byte, size), make([]byte, size)
	fill(r, base)
	fill(r, other)
	src := newWorld(t, seed, size, base, nil)
	src.primary()
	w := newWorld(t, seed+1, size, base, func(c *EngineConfig) { c.FullSync = SyncSizes{Chunk: step, Window: step, Step: step} })
	// firstStep syncs one step, and returns the state after a kill at that point.
	firstStep := func(from int64) (killed *crashfs.FS) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		holdLater := func(off int64) {
			if off > from {
				<-ctx.Done()
			}
		}
		_, err := w.e.FullSync(ctx, asked(&engineSource{e: src.e, hook: holdLater}), nil, from, size, func(SyncProgress) {
			if killed == nil {
				killed = w.fs.KillState()
			}
			cancel()
		})
		if killed == nil {
			t.Fatal("the sync has made no progress:", err)
		}
		return killed
	}
	compare := func(fsys *crashfs.FS, content []byte) Comparison {
		disk, err := OpenDisk(fsys, diskPath)
		must(t, err)
		_, err = disk.WriteAt(content, 0)
		must(t, errors.Join(err, disk.Close()))
		c, err := compareDisk(fsys, w.jour)
		must(t, err)
		return c
	}
	for _, from := range []int64{0, step, 0} {
		killed := firstStep(from)
		if c := compare(killed, slices.Concat(base[:from+step], other[from+step:])); c.Places == 0 || c.Differ > 0 {
			t.Errorf("sync from %d, other data after the cursor: %+v, want samples that all match", from, c)
		}
		if c := compare(killed, other[:step]); c.Differ == 0 {
			t.Errorf("sync from %d, other data in the first step: %+v, want a difference", from, c)
		}
	}
}

// If clients keep writing to the same places, enough samples of the other places remain.
func TestFingerprintBesideHotPlaces(t *testing.T) {
	w := newWorld(t, testutil.Seed(t), crashSize, bytes.Repeat([]byte("mars"), crashSize/4), nil)
	w.primary()
	known := func() int {
		c, err := compareDisk(w.fs.KillState(), w.jour)
		must(t, err)
		return c.Places
	}
	testutil.WaitFor(t, time.Minute, "evidence at the start", func() bool { return known() > 10 })
	least := crashSize
	for i := range 30 {
		must(t, w.e.Submit([]nbd.Op{{Off: 0, Len: 16384, Data: bytes.Repeat([]byte{byte(i)}, 16384)}}))
		must(t, w.e.WriteBack(t.Context()))
		least = min(least, known())
	}
	if least < 5 {
		t.Errorf("the evidence fell to %d places, want at least 5", least)
	}
}

// A mount from a rescue system changes the superblock of a file system in a partition. The fingerprint has a sample of
// it, also after clients have created or rewritten it, and have written much else.
func TestFingerprintCoversSuperblocks(t *testing.T) {
	const size, adopted, created = 64 << 20, 1 << 20, 40 << 20
	superblock := func(mounts byte) []byte {
		block := make([]byte, 4096)
		block[1024+0x34] = mounts
		copy(block[1024+0x38:], "\x53\xef")
		return block
	}
	base := make([]byte, size)
	copy(base[adopted:], superblock(1))
	w := newWorld(t, testutil.Seed(t), size, base, nil)
	write := func(off int64, p []byte) {
		must(t, w.e.Submit([]nbd.Op{{Off: off, Len: int64(len(p)), Data: p}}))
		must(t, w.e.WriteBack(t.Context()))
	}
	noticesMount := func(off int64) bool {
		killed := w.fs.KillState()
		if c, err := compareDisk(killed, w.jour); err != nil || c.Differ > 0 {
			t.Fatalf("without an edit: %+v, %v", c, err)
		}
		disk, err := OpenDisk(killed, diskPath)
		must(t, err)
		_, err = disk.WriteAt(superblock(99), off)
		must(t, errors.Join(err, disk.Close()))
		c, err := compareDisk(killed, w.jour)
		must(t, err)
		return c.Differ > 0
	}
	w.primary()
	testutil.WaitFor(t, time.Minute, "a sample of the adopted superblock", func() bool { return noticesMount(adopted) })

	table := make([]byte, 512)
	table[446+4] = 0x83
	binary.LittleEndian.PutUint32(table[446+8:], created/512)
	copy(table[510:], "\x55\xaa")
	write(0, table)
	write(created, superblock(1))
	write(adopted, superblock(2))
	for i := range int64(200) {
		write(8<<20+i*4096, bytes.Repeat([]byte("mars"), 1024))
	}
	for _, off := range []int64{adopted, created} {
		if !noticesMount(off) {
			t.Errorf("the superblock at %d has no sample", off)
		}
	}
}
