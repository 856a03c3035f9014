package archive

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/storage/timeline"
)

var badBlock = extent.Range{Off: blockSize, Len: blockSize}

// baseWithLoss stores the tip as a base without badBlock.
func (w *author) baseWithLoss(kind Kind) {
	b := NewBuilder(w.key)
	b.AddBlocks(0, w.tip.data[:badBlock.Off])
	b.AddBlocks(badBlock.End(), w.tip.data[badBlock.End():])
	w.put(b, Name{State: w.tip.State, Kind: kind, Time: w.tip.Time, At: w.tip.At}, Header{Lost: extent.Ranges{badBlock}})
}

// nextDay makes the tip a later state with the same content.
func (w *author) nextDay() {
	w.now = w.now.Add(testDay)
	w.tip.Name = Name{State: w.id(), Kind: Log, Parent: w.tip.State, Time: w.now, At: w.tip.At}
	w.tip.At.Offset += 100
}

// The sample of format 3 needs a salvage, which names the lost block. A view fails only there.
func TestStoredSampleWithLoss(t *testing.T) {
	const sample = "testdata/format-3"
	w := newAuthor(t, 1, 4*blockSize)
	w.baseWithLoss(Backup)
	w.note(Facts{})
	w.open()
	if *writeSample {
		must(t, os.CopyFS(sample, os.DirFS(w.root)))
	}
	stored := t.TempDir()
	must(t, os.CopyFS(stored, os.DirFS(sample)))
	for _, w.root = range []string{w.root, stored} {
		if err := restore(t, w.open(), timeline.PointInTime{}, nil); !errors.Is(err, errBadBlocks) {
			t.Fatalf("a plain restore gives %v", err)
		}
		p, err := w.open().Search(t.Context(), Query{WithLoss: true})
		must(t, err)
		if version := p.newestImage().Version; version != badBlocksVersion {
			t.Errorf("older releases accept the format %d", version)
		}
		view, err := p.View(t.Context())
		must(t, err)
		must(t, view.ReadAt(t.Context(), make([]byte, blockSize), 0))
		if view.ReadAt(t.Context(), make([]byte, blockSize), 1) == nil {
			t.Error("a view reads the lost block")
		}
		disk := memoryDisk(bytes.Repeat([]byte{1}, len(w.tip.data)))
		missing, err := p.Salvage(t.Context(), map[string]Disk{"": disk}, false, noProgress)
		want := slices.Clone(w.tip.data)
		clear(want[badBlock.Off:badBlock.End()])
		if err != nil || !slices.Equal(missing, extent.Ranges{badBlock}) || !bytes.Equal(disk, want) {
			t.Errorf("the salvage names %v, or has wrong content: %v", missing, err)
		}
	}
}

func TestLogOverwritesLoss(t *testing.T) {
	w := newAuthor(t, 1, 4*blockSize)
	w.baseWithLoss(Day)
	w.nextDay()
	b := NewBuilder(w.key)
	b.AddWrite(badBlock, w.tip.data[badBlock.Off:badBlock.End()], w.now, w.tip.At.Offset)
	w.put(b, w.tip.Name, Header{})
	must(t, restore(t, w.open(), timeline.PointInTime{}, w.tip.data))
}

func TestEarlierImageHasBadBlock(t *testing.T) {
	w := newAuthor(t, 1, 4*blockSize)
	w.image(Day, pointInTime{})
	for range 2 {
		w.log(time.Hour)
		w.baseWithLoss(Day)
	}
	must(t, restore(t, w.open(), timeline.PointInTime{}, w.tip.data))
}

func TestPruneSparesBadBlock(t *testing.T) {
	w := newAuthor(t, 1, 4*blockSize)
	w.note(Facts{})
	pruneTo := func(backups int) {
		t.Helper()
		_, err := w.open().Prune(t.Context(), Pruning{Now: w.now, Policy: schema.ArchiveRetention{Keep: time.Hour}, AtOnce: true})
		if left := w.files("*.backup.*"); err != nil || len(left) != backups {
			t.Fatalf("%q are left, want %d: %v", left, backups, err)
		}
	}
	whole := w.image(Backup, pointInTime{})
	for range 2 {
		w.nextDay()
		w.baseWithLoss(Backup)
	}
	pruneTo(2)
	must(t, restore(t, w.open(), timeline.PointInTime{At: whole.At}, whole.data))
	w.nextDay()
	w.image(Backup, pointInTime{})
	pruneTo(1)
}

// A salvage is not advised while a target has nothing to salvage.
func TestNothingToSalvage(t *testing.T) {
	w := newAuthor(t, 1, 4*blockSize)
	w.note(Facts{})
	for _, salvage := range []bool{false, true} {
		_, err := w.open().Search(t.Context(), Query{Damaged: salvage})
		if err == nil || !strings.Contains(err.Error(), "has no data") {
			t.Errorf("salvage %v: the search gives %v", salvage, err)
		}
	}
}
