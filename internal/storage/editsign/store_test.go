package editsign

import (
	"encoding/hex"
	"log/slog"
	"math"
	"slices"
	"testing"

	"mars/internal/format/lineage"
	"mars/internal/format/logrecord"
	"mars/internal/storage/emptymap"
	"mars/internal/storage/scrubsums"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
)

const (
	recordPath = "/resource/local/record"
	tablePath  = "/resource/local/table"
)

// world is a member with a disk of two image files. It is the Disk of its Store.
type world struct {
	t     *testing.T
	fs    *crashfs.FS
	store *Store

	at       lineage.LogPoint
	identity string
	era      int64
	unlogged bool
	seal     emptymap.OfflineFingerprint
	images   []ImageTimes

	signs, edits int // calls of NoteEdit and of Edited
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, fs: crashfs.New(1), seal: emptymap.OfflineFingerprint{Heads: emptymap.Digest{1}}}
	if err := w.fs.MkdirAll("/resource/local"); err != nil {
		t.Fatal(err)
	}
	w.at.Log = logrecord.Name{Seq: 1, Host: "a"}
	w.images = []ImageTimes{{10, 10, "first"}, {20, 20, "second"}}
	return w
}

func (w *world) Identity() string                                         { return w.identity }
func (w *world) OfflineFingerprint() (emptymap.OfflineFingerprint, error) { return w.seal, nil }
func (w *world) Images() ([]ImageTimes, error)                            { return slices.Clone(w.images), nil }
func (w *world) FinalImages() ([]ImageTimes, error)                       { return w.Images() }
func (w *world) Edited()                                                  { w.edits++ }

func (w *world) start() {
	w.store = New(Config{FS: w.fs, Log: slog.New(slog.DiscardHandler), Record: recordPath, ScrubSums: []string{tablePath},
		Era: w.era, NoteEdit: func() { w.signs++ }})
	w.store.Attach(w, w.at, w.unlogged)
}

func (w *world) stop() { w.store.Detach(w, w.at, true) }

func (w *world) wantSigns(signs int) {
	w.t.Helper()
	if w.signs != signs || w.edits != signs {
		w.t.Errorf("the cluster has got %d signs and the disk %d, want %d", w.signs, w.edits, signs)
	}
}

// leaveScrubSums stores what an earlier version has left of a scrubbed disk.
func (w *world) leaveScrubSums(images *imageFingerprint) {
	table, _ := hex.DecodeString("4d41525373756d7301000000000002000000000005000000000000003700000000000000000000000000000000000000" +
		"000000000000000000000000353cb5fe020000000000000002000000fe6ca84a1f4dd52a889fdfad26ed0e9e82081256")
	stored := record{Version: 1, Ends: [2]string{"", w.at.String()}, Seal: w.seal, Images: images,
		Periods: []scrubsums.Period{{Mark: "7", Size: 2 * scrubsums.MinChunk}}}
	for path, content := range map[string][]byte{tablePath: table, recordPath: stored.encode()} {
		if err := vfs.WriteFile(w.fs, path, content, true); err != nil {
			w.t.Fatal(err)
		}
	}
}

func (w *world) wantScrubSums(kept bool) {
	w.t.Helper()
	_, err := w.fs.Lstat(tablePath)
	if counts := w.store.ScrubSums() != nil; counts != kept || (err == nil) != kept {
		w.t.Errorf("the scrub checksums count: %v, and their file gives %v; want them kept: %v", counts, err, kept)
	}
}

// After a crash, only version 0.7 has left the times of the images.
func TestTimesRevealEdit(t *testing.T) {
	for name, c := range map[string]struct {
		now                   ImageTimes
		afterStop, afterCrash int
	}{
		"no change":                {ImageTimes{20, 20, "second"}, 0, 0},
		"write":                    {ImageTimes{30, 30, "second"}, 1, 1},
		"write, and time set back": {ImageTimes{20, 30, "second"}, 1, 1},
		"write and chmod":          {ImageTimes{30, 31, "other"}, 1, 1},
		"chmod, or exact copy":     {ImageTimes{20, 30, "other"}, 0, 0},
		"older copy restored":      {ImageTimes{5, 30, "other"}, 1, 1},
		"rollback, or a power cut": {ImageTimes{5, 5, "second"}, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			stopped, crashed := newWorld(t), newWorld(t)
			stopped.start()
			stopped.stop()
			crashed.leaveScrubSums(&imageFingerprint{Times: crashed.images})
			for w, signs := range map[*world]int{stopped: c.afterStop, crashed: c.afterCrash} {
				w.images[1] = c.now
				w.start()
				w.wantSigns(signs)
			}
		})
	}
}

// The writes of marsd are no sign, also not after a crash.
func TestOnlyEditIsSign(t *testing.T) {
	w := newWorld(t)
	w.start()
	for _, step := range []struct {
		stop, edit bool
		signs      int
	}{{true, false, 0}, {false, false, 0}, {true, true, 1}, {false, false, 1}, {true, false, 1}} {
		w.seal.Heads[0]++ // by writeback
		if step.stop {
			w.stop()
		}
		if step.edit {
			w.seal.Heads[0]++
		}
		w.start()
		w.wantSigns(step.signs)
	}
}

// Version 0.6 stores no times, so the age of its record decides.
func TestRecordWithoutTimes(t *testing.T) {
	for modified, signs := range map[int64]int{math.MinInt64: 0, math.MaxInt64: 1} {
		w := newWorld(t)
		w.leaveScrubSums(nil)
		w.images[1].Modified = modified
		w.start()
		w.wantSigns(signs)
		w.wantScrubSums(signs == 0)
	}
}

func TestGapVoidsScrubSums(t *testing.T) {
	for name, gap := range map[string]func(*world){
		"another position":  func(w *world) { w.at.Offset++ },
		"another branch":    func(w *world) { w.at.ID++ },
		"fake-sync":         func(w *world) { w.identity = "other" },
		"another release":   func(w *world) { w.era++ },
		"unfinished resync": func(w *world) { w.unlogged = true },
		"fsck":              func(w *world) { w.seal.Heads[0]++ },
		"crash":             (*world).start,
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.leaveScrubSums(&imageFingerprint{})
			w.start()
			w.at.Offset++
			w.stop()
			w.start()
			w.wantScrubSums(true)
			w.stop()
			gap(w)
			w.start()
			w.wantScrubSums(false)
		})
	}
}

const recordOfVersion1 = `a3416aed {"version":1,"periods":[{"mark":"7","size":131072,"written":"AQE="}]}` + "\n"

func TestLinesOfVersion1(t *testing.T) {
	r := parseRecord([]byte(recordOfVersion1 + recordOfVersion1 + "torn"))
	if len(r.Periods) != 2 || r.Periods[1].Mark != "7" || !slices.Equal(r.Periods[1].Written, []byte{1, 1}) {
		t.Errorf("the record is %+v", r)
	}
}

func FuzzRecord(f *testing.F) {
	f.Add([]byte(`{"version":1,"periods":[{"mark":"7","size":131072,"written":"AQE="}]}`))
	f.Fuzz(func(t *testing.T, line []byte) {
		r := parseRecord(withChecksum(line))
		if again := parseRecord(r.encode()); again.Ends != r.Ends || len(again.Periods) != len(r.Periods) {
			t.Errorf("%+v becomes %+v", r, again)
		}
	})
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, mutants.Group{
		Run: "^Test(Times|Only|Record|Gap)",
		Mutants: []mutants.Mutant{
			{Name: "the record outlasts a crash", In: "editsign.Store.Attach", Old: "s.remove(s.cfg.Record)", New: ""},
			{Name: "the position does not count",
				In: "editsign.Store.Attach", Old: "slices.Contains(stored.Ends[:], end.String())", New: `!slices.Contains(stored.Ends[:], "?")`},
			{Name: "an edited image goes unnoticed", In: "editsign.Store.showsEdit", Old: " || s.imagesEdited(disk, stored)", New: ""},
		},
	})
}
