package badblocks

import (
	"errors"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

const testPath = "/resource/local/lost"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sectors(first, count int64) extent.Ranges {
	return extent.Ranges{{Off: first * Sector, Len: count * Sector}}
}

// member has a Record in which the sectors 2 to 5 are missing.
type member struct {
	*Record
	t    *testing.T
	fs   *crashfs.FS
	disk []byte
}

func newMember(t *testing.T) *member {
	m := &member{t: t, fs: crashfs.New(1), disk: make([]byte, 16*Sector)}
	m.Record = m.open(m.fs)
	must(t, m.AddMissing(sectors(2, 4), m.read))
	return m
}

func (m *member) read(p []byte, off int64) error {
	copy(p, m.disk[off:])
	return nil
}

func (m *member) config(fs *crashfs.FS) Config {
	return Config{FS: fs, Path: testPath, Changed: func() {}}
}

func (m *member) open(fs *crashfs.FS) *Record {
	r, err := Open(m.config(fs), m.read)
	must(m.t, err)
	return r
}

func (m *member) flush() { must(m.t, m.Flush(func() error { return nil })) }

func (m *member) wantAfterPowerCut(want extent.Ranges) {
	m.t.Helper()
	left := m.fs.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(1, 1)))
	if got := m.open(left).State().Missing; !slices.Equal(got, want) {
		m.t.Fatalf("%v are missing after a power cut, want %v", got, want)
	}
}

func TestLossEndsWithDurableWrite(t *testing.T) {
	m := newMember(t)
	if err := m.Check(sectors(0, 3)[0]); !errors.Is(err, syscall.EIO) {
		t.Fatalf("a read gives %v", err)
	}
	m.Written(sectors(0, 3)[0])
	must(t, m.Check(sectors(0, 3)[0]))
	_ = m.Flush(func() error { return syscall.EIO })
	m.wantAfterPowerCut(sectors(2, 4))
	must(t, m.Flush(func() error {
		m.Written(sectors(3, 3)[0]) // too late for this flush
		return nil
	}))
	m.wantAfterPowerCut(sectors(3, 3))
	m.flush()
	m.wantAfterPowerCut(nil)
}

func TestWriteOfAnotherProgram(t *testing.T) {
	m := newMember(t)
	m.disk[2*Sector]++
	must(t, m.BeforeWrite(extent.Range{Off: 5 * Sector, Len: 1})) // marsd's own write leaves the rest of its sector lost
	m.disk[5*Sector]++
	m.wantAfterPowerCut(sectors(3, 3))
}

func TestFullFileSystem(t *testing.T) {
	m := newMember(t)
	m.fs.SetCapacity(2 * Block) // the size of the file
	m.Written(sectors(3, 1)[0])
	m.flush()
	m.wantAfterPowerCut(sectors(2, 1).Union(sectors(4, 2)))
}

func TestUnreadableRangeStopsNoRead(t *testing.T) {
	m := newMember(t)
	m.AddUnreadable(sectors(5, 2))
	must(t, m.Check(sectors(6, 1)[0]))
	if got := m.open(m.fs).State().All(); !slices.Equal(got, sectors(2, 5)) {
		t.Errorf("%v are lost after a restart", got)
	}
	m.FoundReadable(sectors(0, 16))
	if got := m.State().All(); !slices.Equal(got, sectors(2, 4)) {
		t.Errorf("%v are lost after the disk has recovered", got)
	}
}

func TestPowerCutDuringChange(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	m := newMember(t)
	var images []*crashfs.FS
	m.fs.OnOp(func(cut *crashfs.Cut) {
		for _, policy := range crashfs.Policies {
			images = append(images, cut.Crash(policy, rng))
		}
	})
	must(t, m.AddMissing(sectors(6, 10), m.read))
	for _, image := range images {
		got := m.open(image).State().Missing
		if !slices.Equal(got, sectors(2, 4)) && !slices.Equal(got, sectors(2, 14)) {
			t.Fatalf("%v are missing", got)
		}
	}
}

func TestFlippedBitsInFile(t *testing.T) {
	m := newMember(t)
	flip := func(offsets ...int) {
		content, err := m.fs.ReadFile(testPath)
		must(t, err)
		for _, off := range offsets {
			content[off] ^= 1
		}
		must(t, vfs.WriteFile(m.fs, testPath, content, true))
	}
	for _, off := range []int{36, Block + 36} {
		flip(off)
		m.open(m.fs) // it repairs that half
		m.wantAfterPowerCut(sectors(2, 4))
	}
	flip(36, Block+36)
	if _, err := Open(m.config(m.fs), m.read); err == nil {
		t.Error("a damaged file counts as one without ranges")
	}
}

func TestStoredFormat(t *testing.T) {
	const text = `{"version":1,"missing":[{"Off":1024,"Len":512}],"unreadable":[{"Off":0,"Len":512}],"sums":{"1024":7}}`
	half := encodeHalf([]byte(text), Block)
	doc, err := decode(append(half, half...))
	must(t, err)
	if !slices.Equal(doc.Missing, sectors(2, 1)) || !slices.Equal(doc.Unreadable, sectors(0, 1)) || doc.Sums[1024] != 7 {
		t.Errorf("read %+v", doc)
	}
}

func TestFind(t *testing.T) {
	bad := sectors(3, 1).Union(sectors(5000, 1))
	failures := 0
	var none *Record
	got, err := Find(t.Context(), sectors(1, 8000), none.State, func(r extent.Range) (bool, error) {
		if bad.Overlaps(r) {
			failures++
		}
		return !bad.Overlaps(r), nil
	})
	if err != nil || !slices.Equal(got, bad) || failures != 6 {
		t.Errorf("found %v with %d failed reads: %v", got, failures, err)
	}
	nothing := func(extent.Range) (bool, error) { return false, nil }
	if _, err := Find(t.Context(), sectors(0, 1<<30), none.State, nothing); err != ErrTooMuch {
		t.Errorf("a disk without a readable sector gives %v", err)
	}
}
