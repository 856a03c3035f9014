package snapshot

import (
	"bytes"
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"mars/internal/storage/timeline"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// replaceInCatalog edits both copies of the catalog while the Store is closed.
func (w *world) replaceInCatalog(old, text string) {
	must(w.t, w.Close())
	for _, name := range []string{catalogName, spareName} {
		b, err := w.fs.ReadFile(filepath.Join(stateDir, name))
		must(w.t, errors.Join(err, vfs.WriteFile(w.fs, filepath.Join(stateDir, name), bytes.Replace(b, []byte(old), []byte(text), 1), true)))
	}
	w.open()
}

// The files of a later release stay. That release opens them again, unless the disk was written meanwhile.
func TestStoreOfLaterRelease(t *testing.T) {
	const today, later = `"version": 3`, `"periods": "other", "version": 99`
	for _, then := range []string{"upgrade", "write and upgrade", "remove the catalog"} {
		w := newWorld(t, testutil.Seed(t))
		SetIndexMemory(w.Store, 1)
		_, want := w.take(Spec{Name: "a"})
		w.overwrite(0, 4)
		w.overwrite(8, 4)
		before := w.files()
		w.replaceInCatalog(today, later)
		must(t, w.window.SetPolicy(timeline.Policy{Keep: time.Hour}))
		must(t, w.window.AtRewindBarrier(BeginRewind, w.at, w.size(), nil))
		w.reopen()
		if _, err := w.Take(Spec{Name: "b"}, w.at, w.size()); !errors.Is(err, errVersion) || w.window.Rewinding() == nil || w.window.Timeline().Loss.Cause == "" {
			t.Fatalf("a new snapshot gives %v, or the rewind or the notice is missing", err)
		}
		if now := slices.DeleteFunc(w.files(), func(name string) bool { return name == interimName }); !slices.Equal(now, before) {
			t.Fatalf("files: %v, want %v", now, before)
		}
		switch then {
		case "upgrade":
			w.replaceInCatalog(later, today)
			must(t, hasContent(w.Get("a"), want))
		case "write and upgrade":
			w.overwrite(20, 1)
			w.at.Offset-- // a full sync writes without a new position
			w.replaceInCatalog(later, today)
			w.wantEnded("a", ByOtherDisk)
		default:
			must(t, w.fs.Remove(filepath.Join(stateDir, catalogName)))
			w.reopen()
			if len(w.files()) != 3 || w.window.Rewinding() == nil {
				t.Errorf("files are left, or the rewind is missing: %v", w.files())
			}
			w.take(Spec{Name: "b"})
		}
	}
}

// Each release learns of a rollback that another one has begun or ended.
func TestRewindAcrossReleases(t *testing.T) {
	const today, later = `"version": 3`, `"version": 99`
	for _, marks := range [][2]string{{BeginRewind, EndRewind}, {EndRewind, BeginRewind}} {
		w := newWorld(t, testutil.Seed(t))
		w.take(Spec{Name: "a"})
		for i, change := range [][2]string{{today, later}, {later, today}} {
			must(t, w.window.AtRewindBarrier(marks[i], w.at, w.size(), nil))
			w.replaceInCatalog(change[0], change[1])
			w.reopen()
			if (w.window.Rewinding() != nil) != (marks[i] == BeginRewind) {
				t.Errorf("after %s the catalog with %s gives %v", marks[i], change[1], w.List())
			}
		}
	}
}
