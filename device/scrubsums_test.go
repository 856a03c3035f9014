package device

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"testing"

	"mars/device/nbd"
	"mars/internal/storage/extent"
	"mars/internal/storage/scrubsums"
	"mars/internal/storage/snapshot"
)

const agreedSize = 6 * scrubsums.MinChunk

// agreedWorld is a primary with scrub checksums. It is the scrubsums.Cluster of their store, with a member that stays
// at the last scrub.
type agreedWorld struct {
	*world
	scrubSums *scrubsums.Store
	verified  []byte
}

func newAgreedWorld(t *testing.T) *agreedWorld {
	w := &agreedWorld{world: newWorld(t, 1, agreedSize, bytes.Repeat([]byte{'A'}, agreedSize), nil)}
	w.close()
	const dir = logDir + "/local-a"
	log := slog.New(slog.DiscardHandler)
	store := snapshot.Open(snapshot.Config{FS: w.fs, StateDir: dir, Log: log})
	t.Cleanup(func() { store.Close() })
	w.scrubSums = scrubsums.New(scrubsums.Config{FS: w.fs, Log: log, Cluster: w,
		Record: dir + "/writes", Remembered: dir + "/agreed", Scanned: dir + "/scan", Temporary: dir + "/new"})
	w.tune = func(c *EngineConfig) {
		lazyWriteback(c)
		c.Snapshots = store
		c.ScrubSums = w.scrubSums
		c.AtMark = func(token string) (snapshot.Spec, bool) { return snapshot.Spec{Name: token}, true }
	}
	w.open()
	w.primary()
	return w
}

func (w *agreedWorld) MayJudge() bool { return false }

func (w *agreedWorld) NoteEdit() {}

func (w *agreedWorld) Overrule(extent.Range) bool { return false }

func (w *agreedWorld) Replace(_ context.Context, p []byte, off int64, isRight func() bool) bool {
	copy(p, w.verified[off:])
	return isRight()
}

func (w *agreedWorld) verify() {
	_, err := w.e.Mark(w.t.Context(), "m")
	must(w.t, errors.Join(err, w.e.WriteBack(w.t.Context())))
	w.verified = w.diskContent()
	sums := w.scrubSums.Scan("m", 1, agreedSize)
	for r := range (extent.Ranges{{Len: agreedSize}}).Pieces(scrubsums.MinChunk) {
		sums.Add(r, scrubsums.NewHasher(1).SumOf(w.verified[r.Off:r.End()], r.Off))
	}
	must(w.t, errors.Join(sums.Close(), w.scrubSums.Adopt("m", nil, false)))
}

func (w *agreedWorld) synced() []byte {
	data := make([]byte, agreedSize)
	must(w.t, w.e.syncSource(w.t.Context()).ReadAt(data, 0))
	return data
}

// A resync gets each write since the scrub and no flipped bit, also after another log, a restart and a kill.
func TestSyncSourceIsChecked(t *testing.T) {
	w := newAgreedWorld(t)
	w.verify()
	want := w.content()
	w.flip(agreedSize - 1)
	for i, stop := range []func(){w.close, func() { w.e.abandon(); w.close() }} {
		off := int64(2*i) * scrubsums.MinChunk
		for _, op := range []nbd.Op{write(off, 1, 512), {Kind: nbd.OpTrim, Off: off + scrubsums.MinChunk, Len: 4096}} {
			w.rotate()
			apply(want, &op)
			must(t, w.e.Submit([]nbd.Op{op}))
			must(t, diff(w.synced(), want))
		}
		stop()
		w.open()
		w.primary()
		must(t, w.e.WriteBack(t.Context()))
		must(t, diff(w.synced(), want))
	}
}

// A logged write to the superblock does not look like an fsck.
func TestCrashKeepsDigests(t *testing.T) {
	w := newAgreedWorld(t)
	w.verify()
	w.writeBack(write(1024, 1, 512))
	want := w.content()
	w.e.abandon()
	w.close()
	w.flip(agreedSize - 1)
	w.open()
	must(t, diff(w.synced(), want))
}

func TestUnloggedWritesVoidDigests(t *testing.T) {
	for cause, change := range map[string]func(*agreedWorld){
		"emergency mode": func(w *agreedWorld) {
			must(t, w.e.StartBypass(t.Context(), name(gapSeq, "a"), func() error { return nil }))
			must(t, w.e.Submit([]nbd.Op{write(0, 1, 512)}))
		},
		"fsck after a crash": func(w *agreedWorld) {
			w.writeBack(write(0, 1, 512))
			w.e.abandon()
			w.close()
			w.flip(1024)
			w.flip(agreedSize - 1)
			w.open()
		},
		"fsck": func(w *agreedWorld) {
			w.close()
			w.flip(1024)
			w.flip(agreedSize - 1)
			w.open()
		},
	} {
		w := newAgreedWorld(t)
		w.verify()
		change(w)
		if err := diff(w.synced(), w.diskContent()); err != nil {
			t.Errorf("a digest has reverted the writes of %s: %v", cause, err)
		}
	}
}

// The digests correct a snapshot only where it has the content of the disk.
func TestSnapshotIsChecked(t *testing.T) {
	w := newAgreedWorld(t)
	want := w.content()
	snap, err := w.e.TakeSnapshot(t.Context(), snapshot.Spec{Name: "s", Writable: true})
	must(t, err)
	own := want[scrubsums.MinChunk+8192:][:4096]
	own[0] = 'W'
	must(t, snap.WriteAt(own, scrubsums.MinChunk+8192))
	must(t, w.e.Submit([]nbd.Op{write(8192, 1, 512)}))
	w.verify()
	w.flip(agreedSize - 1)
	got := make([]byte, agreedSize)
	must(t, w.scrubSums.CheckSnapshot(t.Context(), snap, nil).ReadAt(got, 0))
	must(t, diff(got, want))
}
