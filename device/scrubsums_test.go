package device

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"mars/internal/storage/editsign"
	"mars/internal/storage/extent"
	"mars/internal/storage/scrubsums"
	"mars/internal/sys/vfs"
)

const (
	closedDiskPath = logDir + "/local-a/agreed-writes"
	scrubSumsPath  = logDir + "/local-a/agreed"
)

// watched is a member whose engine looks for signs of an edit.
type watched struct {
	*world
	signs   int
	changed extent.Ranges
}

// watch closes the disk of a member so that it has a record.
func watch(w *world) *watched {
	x := &watched{world: w}
	signs := editsign.New(editsign.Config{
		FS: w.fs, Log: slog.New(slog.DiscardHandler), Record: closedDiskPath, ScrubSums: []string{scrubSumsPath},
		NoteEdit: func() { x.signs++ }, NoteChange: func(chunk extent.Range) { x.changed.Add(chunk) },
	})
	tune := w.tune
	w.tune = func(c *EngineConfig) {
		tune(c)
		c.EditSigns = signs
	}
	w.close()
	w.open()
	w.close()
	return x
}

// leaveScrubSums turns the files of a closed disk into those of version 0.7, whose scrub has found a content.
func (x *watched) leaveScrubSums(content []byte) {
	le, castagnoli := binary.LittleEndian, crc32.MakeTable(crc32.Castagnoli)
	const key, barrier = 5, "7"
	header := le.AppendUint64(le.AppendUint64(le.AppendUint32([]byte("MARSsums"), 1), uint64(len(content))), key)
	header = append(append(header, barrier...), make([]byte, 31)...)
	seed := crc32.Checksum(header, castagnoli)
	chunks := (len(content) + scrubsums.MinChunk - 1) / scrubsums.MinChunk
	frame := le.AppendUint32(le.AppendUint64(nil, uint64(chunks)), uint32(chunks))
	for r := range (extent.Ranges{{Len: int64(len(content))}}).Pieces(scrubsums.MinChunk) {
		frame = le.AppendUint64(frame, uint64(scrubsums.NewHasher(key).SumOf(content[r.Off:r.End()], r.Off)))
	}
	table := slices.Concat(le.AppendUint32(header, seed), le.AppendUint32(frame, crc32.Update(seed, castagnoli, frame)))
	must(x.t, vfs.WriteFile(x.fs, scrubSumsPath, table, true))

	stored, err := x.fs.ReadFile(closedDiskPath)
	must(x.t, err)
	_, line, _ := strings.Cut(strings.TrimSpace(string(stored)), " ")
	line = strings.Replace(line, `"periods":null`, fmt.Sprintf(`"periods":[{"mark":%q,"size":%d}]`, barrier, len(content)), 1)
	must(x.t, vfs.WriteFile(x.fs, closedDiskPath, fmt.Appendf(nil, "%08x %s\n", crc32.Checksum([]byte(line), castagnoli), line), true))
	must(x.t, x.fs.Remove(checksumsPath+"-index"))
}

// upgrade returns a pair whose primary has scrub checksums, and no block checksums yet.
func upgrade(t *testing.T) (*pair, *watched, []byte) {
	p, want := newCheckedPair(t)
	x := watch(p.a)
	x.leaveScrubSums(want)
	x.open()
	x.primary()
	return p, x, want
}

// The first checksums of a disk do not cover a bit that has flipped since the last scrub of version 0.7.
func TestScrubSumsHealOlderCorruption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, x, want := upgrade(t)
		x.flip(rottenByte)
		must(t, x.e.DropChecksums("no space at first"))
		x.fillChecksums()
		x.wantCounts(1, 0)
		must(t, diff(x.diskContent(), want))
		if _, err := x.fs.Lstat(scrubSumsPath); err == nil || x.changed != nil {
			t.Errorf("the scrub checksums still exist, or %v count as changed", x.changed)
		}
	})
}

// A write to a part of a block leaves its checksum unknown. The replica that lacks this write must not revert it.
func TestScrubSumsRevertNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, x, _ := upgrade(t)
		x.writeBack(write(rottenBlock, 2, 512))
		want := x.content()
		x.fillChecksums()
		x.wantCounts(0, 0)
		must(t, diff(x.content(), want))
		if x.changed != nil {
			t.Errorf("%v count as changed", x.changed)
		}
	})
}

// A chunk that no member has as it was verified is reported, and stays readable.
func TestScrubSumsReportUnhealableChunk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, x, _ := upgrade(t)
		must(t, p.b.e.DropChecksums("test"))
		x.flip(rottenByte)
		p.b.flip(rottenByte)
		x.fillChecksums()
		must(t, diff(x.content(), x.diskContent()))
		if !x.changed.Overlaps(extent.Range{Off: rottenByte, Len: 1}) {
			t.Errorf("only %v count as changed", x.changed)
		}
	})
}

// An edit is reverted as a whole if each block has a checksum. Otherwise it stays as a whole.
func TestEditIsNeverHalfReverted(t *testing.T) {
	for _, isComplete := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			p, want := newCheckedPair(t)
			if !isComplete {
				p.a.e.diskWriter.ForgetChecksums(func(yield func(int64, int64) bool) { yield(0, 4096) })
			}
			x := watch(p.a)
			x.flip(1024)
			x.flip(rottenByte)
			if !isComplete {
				want = x.diskContent()
			}
			x.open()
			x.primary()
			if err := diff(x.content(), want); err != nil || x.signs != 1 {
				t.Errorf("with complete checksums (%v) there are %d signs, and the content is: %v", isComplete, x.signs, err)
			}
		})
	}
}

// Only a block that no member can heal is accepted as it is.
func TestAcceptBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, want := newCheckedPair(t)
		p.a.flip(100)
		p.a.flip(rottenByte)
		p.b.flip(rottenByte + 1)
		wantErr(t, p.a.e.ReadAt(make([]byte, 1), rottenByte), syscall.EIO, "does not match its checksum")
		want[rottenByte] = p.a.diskContent()[rottenByte]
		if !p.a.e.AcceptBlocks(extent.Range{Len: p.a.e.Size()}) || p.a.e.BadBlocks() != nil {
			t.Errorf("no block was accepted, or %v stay bad", p.a.e.BadBlocks())
		}
		must(t, diff(p.a.content(), want))
	})
}
