package disk

import (
	"bytes"
	"errors"
	"flag"
	"iter"
	"math/rand/v2"
	"os"
	"testing"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/logfile"
)

// ranges returns an iterator over pairs of offset and length.
func ranges(list ...int64) iter.Seq2[int64, int64] {
	return func(yield func(off, length int64) bool) {
		for i := 0; i < len(list) && yield(list[i], list[i+1]); i += 2 {
		}
	}
}

// The ChangeTracker's file of a device with 70 regions has its golden format.
func TestGoldenChangeTracker(t *testing.T) {
	fs := crashfs.New(1)
	must(t, fs.MkdirAll(logDir))
	w := OpenChangeTracker(fs, writtenPath, 70*testRegion-512, testRegion, logfile.Position{Log: name(7, "host-a"), Offset: 1}, nil)
	must(t, w.setLog(name(7, "host-a"), name(8, "host-b")))
	must(t, w.mark(InLog, 8, ranges(testRegion-512, 1024, 68*testRegion, 512)))
	must(t, w.mark(InGap, 0x01020304, ranges(69*testRegion, 512)))
	got, err := fs.ReadFile(writtenPath)
	must(t, err)
	const golden = "testdata/written"
	if *update {
		must(t, os.WriteFile(golden, got, 0o644))
	}
	want, err := os.ReadFile(golden)
	must(t, err)
	if !bytes.Equal(got, want) {
		t.Errorf("the file differs from %s; a new format needs a new version number", golden)
	}
}

var update = flag.Bool("update", false, "rewrite the golden files")

// A file that is damaged, missing, or of another version, device or history does not cover earlier writes, and the error
// names the reason. The new file that replaces it covers later writes.
func TestChangeTrackerRejectsFile(t *testing.T) {
	const size = 4 << 20
	at := logfile.Position{Log: name(5, "a"), Offset: 512}
	half := func(yield func(int64, int64) bool) { yield(0, size/2) }
	file := func(fs vfs.FS) vfs.File {
		f, err := fs.OpenFile(writtenPath, os.O_RDWR, 0)
		must(t, err)
		return f
	}
	for _, c := range []struct {
		why      string
		size     int64
		at       logfile.Name
		distrust error
		spoil    func(fs vfs.FS)
	}{
		{"", size, at.Log, nil, func(vfs.FS) {}},
		{"", size, name(6, "b"), nil, func(vfs.FS) {}}, // the next log
		{"no record", size, at.Log, nil, func(fs vfs.FS) { must(t, fs.Remove(writtenPath)) }},
		{"damaged in sector 1", size, at.Log, nil, func(fs vfs.FS) { file(fs).WriteAt([]byte{0xff}, 700) }},
		{"damaged in sector 0", size, at.Log, nil, func(fs vfs.FS) { file(fs).WriteAt([]byte("{ "), 0) }},
		{"entries for", size, at.Log, nil, func(fs vfs.FS) { must(t, file(fs).Truncate(1024)) }},
		{"has 7 bytes", size, at.Log, nil, func(fs vfs.FS) { must(t, file(fs).Truncate(7)) }},
		{"version 2", size, at.Log, nil, func(fs vfs.FS) {
			b, err := (&changeTable{changeTableHeader: changeTableHeader{Version: 2, Size: size, Region: size}}).sector(0)
			must(t, err)
			file(fs).WriteAt(b, 0)
		}},
		{"size of the device", size / 2, at.Log, nil, func(vfs.FS) {}},
		{"without replay", size, name(9, "a"), nil, func(vfs.FS) {}},
		{"declared equal", size, at.Log, errors.New("declared equal"), func(vfs.FS) {}},
	} {
		t.Run(c.why, func(t *testing.T) {
			fs := crashfs.New(1)
			must(t, fs.MkdirAll(logDir))
			w := OpenChangeTracker(fs, writtenPath, size, 8<<10, logfile.Position{Log: name(1, "a")}, nil)
			must(t, w.setLog(name(4, "a"), at.Log))
			must(t, w.mark(InLog, 5, half))
			must(t, w.setLog(at.Log, name(6, "b")))
			c.spoil(fs)
			m := NewDirtyBitmap(c.size, 0)
			if c.distrust == nil {
				err := ReadChangeTracker(fs, writtenPath, c.size, c.at).AddSince(InLog, 5, m)
				if (err == nil) != (c.why == "") || c.why != "" {
					wantErr(t, err, ErrChangesUnknown, c.why)
				}
			}
			w = OpenChangeTracker(fs, writtenPath, c.size, 8<<10, logfile.Position{Log: c.at, Offset: 512}, c.distrust)
			if c.why == "" {
				must(t, w.AddSince(InLog, 5, m))
				return
			}
			wantErr(t, w.AddSince(InLog, c.at.Seq, m), ErrChangesUnknown, c.why)
			must(t, w.AddSince(InLog, c.at.Seq+1, m))
			if m.Bytes() != 0 {
				t.Errorf("%d bytes are marked in a new file, want 0", m.Bytes())
			}
			must(t, w.mark(InLog, c.at.Seq+1, half))
			must(t, ReadChangeTracker(fs, writtenPath, c.size, c.at).AddSince(InLog, c.at.Seq+1, m))
			if m.Bytes() != size/2 {
				t.Errorf("%d bytes are marked, want half of the device", m.Bytes())
			}
		})
	}
}

// The file takes about 1 MiB at most, however large the device is.
func TestChangeTrackerFileSize(t *testing.T) {
	fs := crashfs.New(1)
	must(t, fs.MkdirAll(logDir))
	for size, region := range map[int64]int64{1 << 20: 4 << 20, 1 << 39: 4 << 20, 1<<39 + 1: 8 << 20, 1 << 50: 8 << 30} {
		w := OpenChangeTracker(fs, writtenPath, size, 0, logfile.Position{Log: name(1, "a")}, nil)
		st, err := fs.Lstat(writtenPath)
		must(t, err)
		if w.table.Region != region || st.Size() > 1<<20+32<<10 {
			t.Errorf("device of %d bytes: regions of %d bytes, want %d; file of %d bytes, want about 1 MiB at most", size, w.table.Region, region, st.Size())
		}
		must(t, ReadChangeTracker(fs, writtenPath, size, name(1, "a")).AddSince(InLog, 1, NewDirtyBitmap(size, 0)))
	}
}

// A power cut while a new file replaces a damaged one never leaves a mixture of both.
func TestPowerCutWhileFileIsReplaced(t *testing.T) {
	const size = 200 * testRegion
	for seed := range uint64(30) {
		fs, r := crashfs.New(seed), rand.New(rand.NewPCG(seed, 17))
		must(t, fs.MkdirAll(logDir))
		open := func() *ChangeTracker {
			return OpenChangeTracker(fs, writtenPath, size, testRegion, logfile.Position{Log: name(1, "a")}, nil)
		}
		must(t, open().mark(InLog, 1, ranges(0, size)))
		f, err := fs.OpenFile(writtenPath, os.O_RDWR, 0)
		must(t, err)
		_, err = f.WriteAt([]byte{7}, 700)
		must(t, errors.Join(err, f.Datasync(), f.Close()))
		fs.OnOp(func(c *crashfs.Cut) {
			m := NewDirtyBitmap(size, testRegion)
			left := ReadChangeTracker(c.Crash(crashfs.Policies[r.IntN(len(crashfs.Policies))], r), writtenPath, size, name(1, "a"))
			if err := left.AddSince(InLog, 1, m); err == nil && m.Bytes() > 0 && m.Bytes() < size {
				t.Errorf("seed %d, before %v: a mixture of both files marks %d bytes", seed, c.Op.Kind, m.Bytes())
			}
		})
		open()
		fs.OnOp(nil)
	}
}
