package disk

import (
	"context"
	"iter"
	"sync/atomic"

	"mars/device/internal/request"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
)

// Cause says why the disk is overwritten.
type Cause int

// The causes of an overwrite.
const (
	ByWriteback Cause = iota // a cycle writes one memtable of the index
	ByEmergency              // a request of a client bypasses the log
	ByFullSync               // a chunk is copied from another member
	ByGrowth                 // the part after the end of the device is zeroed
)

// Hook is called before ranges of the disk (offset and length in bytes, in order) are written, zeroed or discarded. It
// may read the disk and may block. If it returns an error, these ranges stay as they are.
//
// Calls can be concurrent. Writeback makes one call for a whole memtable. A range is announced again when its write is
// repeated after an error, or continued after a pause: then the disk may have a part of the new content already.
type Hook func(why Cause, ranges iter.Seq2[int64, int64]) error

// WriterConfig has the parts of a Writer, and what it needs to know about its engine. No function may block.
type WriterConfig struct {
	Disk            *Disk
	Regions         *ChangeTracker // may be nil
	Fingerprint     *Fingerprint   // may be nil
	BeforeOverwrite Hook           // may be nil

	Size     func() int64 // of the device
	Unlogged func() bool  // emergency mode is on or about to begin
	Dirty    func() bool  // the disk has a dirty zone
	Wake     func()       // called when a freeze or a resync has ended
}

// Writer is the only way by which an engine changes its disk. It calls the Hook, and keeps freezes, the change tracker,
// the fingerprint, the map of empty ranges and the overwriteFilter in step with each write. It is safe for concurrent
// use.
type Writer struct {
	// Turn is held during a writeback cycle, and by callers that need no cycle to run.
	Turn wait.Mutex

	cfg      WriterConfig
	dev      *Disk
	freeze   *Freeze // while it is set, no cycle begins; guarded by Turn
	filter   overwriteFilter
	bypassed bypassWrites
	hangs    wait.Signal

	zeroedWith atomic.Pointer[table] // that of the last ZeroNewPart

	fullSyncs  atomic.Int32 // number of running ones
	syncCursor atomic.Int64 // a running resync writes nothing before this offset
}

// NewWriter returns the Writer of a disk.
func NewWriter(cfg WriterConfig) *Writer {
	cfg.Disk.setDeviceSize(cfg.Size())
	cfg.Disk.forgetBadBlocksInHoles(cfg.Size())
	cfg.Regions.dropSavedSectors()
	w := &Writer{cfg: cfg, dev: cfg.Disk}
	w.filter.writeEnded.L = &w.filter.mu
	return w
}

// HangChanged is called when the result of Hang has changed. It wakes the callers that wait for a Cycle.
func (w *Writer) HangChanged() {
	w.hangs.Fire()
	w.dev.sums.Load().hangChanged()
	w.filter.mu.Lock()
	defer w.filter.mu.Unlock()
	w.filter.writeEnded.Broadcast()
}

// HasDirtyZone reports whether a cycle has begun, and its end is not published yet.
func (w *Writer) HasDirtyZone() bool { return w.cfg.Dirty() }

// NextHangChange returns a channel that the next HangChanged closes.
func (w *Writer) NextHangChange() <-chan struct{} { return w.hangs.Wait() }

// announce calls the hook for one range.
func (w *Writer) announce(why Cause, off, length int64) error {
	return w.announceAll(why, extent.Ranges{{Off: off, Len: length}})
}

// announceAll calls the hook once for all ranges.
func (w *Writer) announceAll(why Cause, ranges extent.Ranges) error {
	if w.cfg.BeforeOverwrite == nil || len(ranges) == 0 {
		return nil
	}
	return w.cfg.BeforeOverwrite(why, offsetsAndLengths(ranges))
}

// offsetsAndLengths yields ranges as the hook and the ChangeTracker take them.
func offsetsAndLengths(ranges []extent.Range) iter.Seq2[int64, int64] {
	return func(yield func(int64, int64) bool) {
		for _, r := range ranges {
			if !yield(r.Off, r.Len) {
				return
			}
		}
	}
}

// stableEnd returns the end of the part of the disk that can be sampled: nothing but writeback writes to it, and no part
// of the disk was lost by truncation.
func (w *Writer) stableEnd() int64 {
	switch {
	case w.cfg.Unlogged(), w.dev.TruncatedFrom() < w.cfg.Size():
		return 0
	case w.Syncing():
		return w.syncCursor.Load()
	}
	return w.cfg.Size()
}

// wholeDevice returns the size of the device, and a function that reports whether all of that can be sampled.
func (w *Writer) wholeDevice() (size int64, quiet func() bool) {
	size = w.cfg.Size()
	return size, func() bool { return w.stableEnd() >= size }
}

// SampleWide samples the whole device if too few samples are left, and the superblocks that have none. It does nothing
// unless the disk has everything. Turn is held.
func (w *Writer) SampleWide() {
	v := w.cfg.Fingerprint
	needsWide := v.needsWide(w.dev)
	if !needsWide && !v.needsSuperblocks() {
		return
	}
	size, quiet := w.wholeDevice()
	if w.cfg.Dirty() || !quiet() || w.dev.FlushSince(w.dev.Epoch()) != nil {
		return
	}
	if needsWide {
		v.collectWide(w.dev, size, quiet)
	}
	if v.collectSuperblocks(w.dev, size, quiet) {
		v.saveCollected()
	}
}

// ZeroNewPart makes the disk read as zeroes from the end of the device up to size, and flushes it. It keeps the
// allocation of an image file as it is, sparse or not, and lets a thin volume stay thin. It calls between after each
// step of a long range, with the start of the next one.
func (w *Writer) ZeroNewPart(ctx context.Context, size int64, between func(at int64) error) error {
	epoch := w.dev.Epoch()
	w.zeroedWith.Store(w.dev.table.Load())
	for off := w.cfg.Size(); off < size; {
		n, state := w.dev.ShownState(off, size)
		if state&request.StateZero == 0 {
			if err := w.announce(ByGrowth, off, n); err != nil {
				return err
			}
			if err := w.dev.zeroIf(ctx, off, n, func(b *backing) bool { return b.block }, between); err != nil {
				return err
			}
		}
		off += n
	}
	return w.dev.FlushSince(epoch)
}

// Resize records that the device gets another size. It calls change, after which WriterConfig.Size must return it.
// zeroed is the size for which the last ZeroNewPart has succeeded, or 0.
func (w *Writer) Resize(size, zeroed int64, change func()) {
	if size != w.cfg.Size() {
		w.cfg.Regions.resize(size)
		w.bypassed.resize(size)
	}
	w.dev.emptyTracker().grown(extent.Between(w.cfg.Size(), min(size, zeroed)), w.zeroedWith.Swap(nil))
	w.dev.forgetBadBlocksInHoles(size)
	w.dev.sums.Load().resize(size)
	change()
	w.cfg.Fingerprint.allowWide()
	w.dev.setDeviceSize(size)
}
