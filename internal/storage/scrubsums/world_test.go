package scrubsums

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"mars/internal/format/lineage"
	"mars/internal/format/logrecord"
	"mars/internal/storage/emptymap"
	"mars/internal/storage/extent"
	"mars/internal/testkit/crashfs"
)

const (
	testChunks = 6
	testSize   = (testChunks-1)*MinChunk + 4096
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// world is a member with its disk, and a second one whose copy stays right. It is the Disk, Content and Cluster of its
// Ledger.
type world struct {
	t     *testing.T
	fs    *crashfs.FS
	store *Store

	own, other         []byte
	at                 lineage.LogPoint // as published
	logged             extent.Ranges
	key                Key
	identity           string
	era                int64
	offlineFingerprint emptymap.OfflineFingerprint
	images             []ImageTimes
	unlogged           bool

	judges    bool
	overrules bool
	asked     int // calls of Replace
	signs     int // calls of NoteEdit
}

// newWorld returns a member whose copy was verified.
func newWorld(t *testing.T) *world {
	w := &world{t: t, fs: crashfs.New(1), own: make([]byte, testSize), offlineFingerprint: emptymap.OfflineFingerprint{Heads: emptymap.Digest{1}}}
	rand.NewChaCha8([32]byte{}).Read(w.own)
	w.other = bytes.Clone(w.own)
	w.at.Log = logrecord.Name{Seq: 1, Host: "a"}
	must(t, w.fs.MkdirAll("/resource/local"))
	w.start()
	w.verify(false)
	return w
}

func (w *world) start() {
	const dir = "/resource/local/"
	w.store = New(Config{FS: w.fs, Log: slog.New(slog.DiscardHandler), Cluster: w, Era: w.era,
		Record: dir + "writes", Remembered: dir + "agreed", Scanned: dir + "scan", Temporary: dir + "new"})
	w.store.Attach(w, w.at, w.unlogged)
}

func (w *world) Identity() string { return w.identity }
func (w *world) OfflineFingerprint() (emptymap.OfflineFingerprint, error) {
	return w.offlineFingerprint, nil
}
func (w *world) Heads() extent.Ranges           { return extent.Ranges{{Off: 1024, Len: 512}} }
func (w *world) HasPresent(r extent.Range) bool { return !w.logged.Overlaps(r) }
func (w *world) MayJudge() bool                 { return w.judges }
func (w *world) NoteEdit()                      { w.signs++ }
func (w *world) Overrule(extent.Range) bool     { return w.overrules }

func (w *world) Images() ([]ImageTimes, error)      { return slices.Clone(w.images), nil }
func (w *world) FinalImages() ([]ImageTimes, error) { return w.Images() }

func (w *world) Replace(_ context.Context, p []byte, off int64, isRight func() bool) bool {
	w.asked++
	copy(p, w.other[off:])
	return isRight()
}

func (w *world) ReadAt(p []byte, off int64) error {
	copy(p, w.own[off:])
	return nil
}

func (w *world) Extent(off, end int64) (length int64, zero bool, err error) {
	return end - off, extent.AllZero(w.own[off:end]), nil
}

func oneByte(off int64) iter.Seq2[int64, int64] {
	return func(yield func(int64, int64) bool) { yield(off, 1) }
}

// publish moves the position as writeback does, and reports whether the power has lasted.
func (w *world) publish() bool {
	next := w.at
	next.Offset++
	w.store.Move(next)
	if !w.fs.Frozen() {
		w.at = next
	}
	return w.at == next
}

// write changes a byte on both members.
func (w *world) write(off int64) {
	w.store.Writing(oneByte(off))
	if w.publish() {
		w.other[off]++
		w.own[off] = w.other[off]
	}
}

// scan reads the disk at a new barrier. After a power cut it has no effect.
func (w *world) scan() (barrier string) {
	w.publish()
	barrier = fmt.Sprint(w.at.Offset)
	g := gridOf(int64(len(w.own)))
	w.store.Barrier(barrier, w.at, g.size)
	sums := w.store.Scan(barrier, w.key, g.size)
	for i := range g.count() {
		r := g.rangeOf(i)
		sums.Add(r, NewHasher(w.key).SumOf(w.own[r.Off:r.End()], r.Off))
	}
	w.check(sums.Close())
	return barrier
}

func (w *world) check(err error) {
	w.t.Helper()
	if !w.fs.Frozen() {
		must(w.t, err)
	}
}

// conclude reviews and adopts a scan, and returns the numbers of the changed chunks as digits.
func (w *world) conclude(barrier string, disputed extent.Ranges, accept bool) (changed string) {
	w.check(w.store.Review(barrier, nil, func(r extent.Range) { changed += fmt.Sprint(r.Off / MinChunk) }))
	w.check(w.store.Adopt(barrier, disputed, accept))
	return changed
}

func (w *world) verify(accept bool) (changed string) { return w.conclude(w.scan(), nil, accept) }

// known returns the numbers of the chunks that have a digest, as digits. Each has to be that of the right content.
func (w *world) known() (chunks string) {
	w.t.Helper()
	for d := range (checked{Store: w.store}).digests(extent.Range{Len: int64(len(w.own))}, false) {
		if !d.matches(w.other[d.Off:d.End()]) {
			w.t.Fatalf("the digest of %v is wrong", d.Range)
		}
		chunks += fmt.Sprint(d.Off / MinChunk)
	}
	return chunks
}

func (w *world) wantKnown(want string) {
	w.t.Helper()
	if got := w.known(); got != want {
		w.t.Fatalf("the chunks %q have digests, want %q", got, want)
	}
}

// copyOf reads a content in pieces, as a sync does.
func (w *world) copyOf(source Content, piece int64) []byte {
	data := make([]byte, testSize)
	for off := int64(0); off < testSize; {
		length, zero, err := source.Extent(off, min(off+piece, testSize))
		must(w.t, err)
		if !zero {
			must(w.t, source.ReadAt(data[off:][:length], off))
		}
		off += length
	}
	return data
}

func (w *world) synced(piece int64) []byte {
	return w.copyOf(w.store.CheckDevice(w.t.Context(), w), piece)
}
