package disk

import (
	"math/rand/v2"
	"testing"

	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// scatteredLog returns a ChangeTracker without a bitmap, in log 10, whose log 5 has written to many sectors of that.
func scatteredLog(t *testing.T) *gapRecord {
	const size = 4 << 30
	g := &gapRecord{t: t, files: crashfs.New(1), written: NewDirtyBitmap(size, 0)}
	must(t, g.files.MkdirAll(logDir))
	g.ChangeTracker = OpenChangeTracker(g.files, writtenPath, size, 0, logfile.Position{Log: name(1, "a")}, nil)
	for off := int64(0); off < size; off += 256 << 20 {
		g.writeBack(5, off)
	}
	must(t, g.setLog(name(5, "a"), name(10, "a")))
	return g
}

func (g *gapRecord) writeBack(seq int, off int64) {
	must(g.t, g.mark(InLog, seq, ranges(off, 4096)))
	g.written.Add(off, 4096)
}

// No power cut during an extension loses a write. Afterwards the record is exact, also under another primary.
func TestExtendBitmap(t *testing.T) {
	r := rand.New(rand.NewPCG(testutil.Seed(t), 1))
	g := scatteredLog(t)
	before := *g
	before.written = g.written.resized(g.written.size, 0)
	var crashed []*crashfs.FS
	g.files.OnOp(func(c *crashfs.Cut) {
		for _, policy := range crashfs.Policies {
			crashed = append(crashed, c.Crash(policy, r))
		}
	})
	must(t, g.ChangeTracker.ExtendBitmap(5, func(m *DirtyBitmap, _ int) error {
		m.addAll(g.written)
		g.writeBack(10, 1<<20) // during the scan
		return nil
	}))
	g.files.OnOp(nil)
	for _, files := range crashed {
		before.want(files, InLog, 5, 64<<20)
	}
	g.want(g.files.Crash(crashfs.LoseAll, r), InLog, 5, 0)

	g.reopen()
	must(t, g.setLog(name(10, "a"), name(11, "b")))
	g.writeBack(11, 2<<20)
	g.want(g.files.Crash(crashfs.LoseAll, r), InLog, 5, 0)
	if regions, bitmap := g.ChangeTracker.Coverage(); regions != 1 || bitmap != 5 {
		t.Errorf("regions from log %d and the bitmap from log %d, want 1 and 5", regions, bitmap)
	}
}

// A bitmap that has ended during the scan lacks writes, even if emergency mode has begun another one.
func TestExtendEndedBitmap(t *testing.T) {
	g := scatteredLog(t)
	err := g.ChangeTracker.ExtendBitmap(5, func(m *DirtyBitmap, _ int) error {
		m.addAll(g.written)
		must(t, g.update(g.endBitmap))
		g.writeBack(10, 1<<20)
		return g.beginLogGap(20)
	})
	wantErr(t, err, errBitmapEnded, "was dropped")
	g.want(g.files, InLog, 5, 64<<20)
}
