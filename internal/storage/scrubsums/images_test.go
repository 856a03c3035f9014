package scrubsums

import (
	"math"
	"testing"
)

// newWorldWithImages returns an idle member with two volumes in image files.
func newWorldWithImages(t *testing.T) *world {
	w := newWorld(t)
	w.images = []ImageTimes{{Modified: 10, Changed: 10, Inode: "first"}, {Modified: 20, Changed: 20, Inode: "second"}}
	w.store.Idle()
	return w
}

func (w *world) wantEdited(edited bool) {
	w.t.Helper()
	if got := w.store.Edited(); got != edited {
		w.t.Errorf("the disk counts as edited: %v", got)
	}
	if hasDigests := w.known() != ""; hasDigests == edited {
		w.t.Errorf("the disk has digests: %v", hasDigests)
	}
}

func TestTimesRevealEdit(t *testing.T) {
	for name, c := range map[string]struct {
		now                     ImageTimes
		afterDetach, afterCrash bool
	}{
		"no change":                {ImageTimes{20, 20, "second"}, false, false},
		"write":                    {ImageTimes{30, 30, "second"}, true, true},
		"write, and time set back": {ImageTimes{20, 30, "second"}, true, true},
		"write and chmod":          {ImageTimes{30, 31, "other"}, true, true},
		"chmod, or exact copy":     {ImageTimes{20, 30, "other"}, false, false},
		"older copy restored":      {ImageTimes{5, 30, "other"}, true, true},
		"rollback, or a power cut": {ImageTimes{5, 5, "second"}, true, false},
	} {
		for stop, edited := range map[string]bool{"detach": c.afterDetach, "crash": c.afterCrash} {
			t.Run(name+" after "+stop, func(t *testing.T) {
				w := newWorldWithImages(t)
				if stop == "detach" {
					w.store.Detach(true)
				}
				w.images[1] = c.now
				w.start()
				w.wantEdited(edited)
			})
		}
	}
}

// The writes of marsd are no edit, also if it crashes during writeback and again during recovery.
func TestOwnWritesAreNoEdit(t *testing.T) {
	w := newWorldWithImages(t)
	w.write(0)
	for range 2 {
		w.images[0].Modified++
		w.images[0].Changed++
		w.start()
		w.wantEdited(false)
	}
}

// Version 0.6 stores no times, so the age of its record decides.
func TestRecordWithoutTimes(t *testing.T) {
	for modified, edited := range map[int64]bool{math.MinInt64: false, math.MaxInt64: true} {
		w := newWorldWithImages(t)
		w.store.record.Images = nil
		must(t, w.store.record.replaceFile(w.fs, w.store.cfg.Record))
		w.images[1].Modified = modified
		w.start()
		w.wantEdited(edited)
	}
}

// A member without scrub checksums notices an edit of its closed disk, too. Its own writes are no sign, also not after a
// crash.
func TestSignsWithoutChecksums(t *testing.T) {
	w := newWorld(t)
	w.images = []ImageTimes{{Modified: 1, Changed: 1}}
	w.store.WritingUnlogged(oneByte(0))
	change := func() {
		w.images[0].Modified++
		w.offlineFingerprint.Heads[0]++
	}
	for _, step := range []struct {
		name       string
		stop, edit bool
		signs      int
	}{
		{"a restart", true, false, 0},
		{"a crash", false, false, 0},
		{"an edit", true, true, 1},
		{"a crash after the edit", false, false, 1},
		{"a restart after the edit", true, false, 1},
	} {
		change() // by writeback
		if step.stop {
			w.store.Detach(true)
		}
		if step.edit {
			change()
		}
		w.start()
		if w.signs != step.signs {
			t.Fatalf("%d signs after %s, want %d", w.signs, step.name, step.signs)
		}
	}
}
