package disk

import (
	"errors"

	"mars/internal/storage/extent"
)

// BeginSync prepares a resync that writes nothing before offset first. It ends a freeze, and drops the entries of the
// change tracker, the samples and the checksums that the resync invalidates. EndSync follows, also after an
// error.
func (w *Writer) BeginSync(first int64) error {
	w.syncCursor.Store(first)
	w.fullSyncs.Add(1) // set before the rest: Freeze and stableEnd check it
	w.EndFreeze(errors.New("a resync begins"))
	w.CancelBlockRepairs()
	w.dev.revokeSplices()
	rest := extent.Ranges{extent.Between(first, w.cfg.Size())}
	return errors.Join(w.cfg.Regions.invalidateForFullSync(), w.cfg.Fingerprint.dropFrom(first), w.dev.sums.Load().forgetDurably(rest))
}

// ForgetEmpty removes a range from the map of empty ranges, because a resync assumes nothing about it.
func (w *Writer) ForgetEmpty(r extent.Range) error { return w.dev.emptyTracker().forget(r) }

// Syncing reports whether a resync runs.
func (w *Writer) Syncing() bool { return w.fullSyncs.Load() > 0 }

// EndSync is called when a resync writes no more.
func (w *Writer) EndSync() {
	w.fullSyncs.Add(-1)
	w.cfg.Wake()
}

// StepSynced is called when a step of a resync is flushed. It samples that range, unless the disk has a dirty zone.
func (w *Writer) StepSynced(off, length int64) error {
	w.syncCursor.Store(off + length)
	if w.cfg.Dirty() {
		return nil // the resync does not wait for a cycle of writeback, which can take long and collects samples itself
	}
	w.Turn.Lock()
	defer w.Turn.Unlock()
	if w.cfg.Dirty() {
		return nil
	}
	if empty := w.dev.emptyTracker(); empty.hasUnflushed() {
		_ = empty.learn(w.dev.Flush) // the next flush of the resync fails, too
	}
	return w.cfg.Fingerprint.collectSynced(w.dev, extent.Range{Off: off, Len: length}, w.stableEnd)
}

// Synced is called when a resync has copied everything between two addresses. If that covers a part that was lost by
// truncation, that part counts as present again.
func (w *Writer) Synced(from, to int64) error {
	return errors.Join(w.dev.forgetLoss(from, to), w.dev.sums.Load().sync())
}

// Write gives ranges of the chunk the content p, one after the other. nil stands for zeros, which are discarded. Write
// leaves out the bytes that replay or writeback has touched.
func (c *Chunk) Write(ranges extent.Ranges, p []byte) error {
	untouched, err := c.beginWrite(ranges)
	defer c.endWrite()
	if err != nil {
		return err
	}
	if err := c.w.announceAll(ByFullSync, untouched); err != nil {
		return err
	}
	empty, epoch := c.w.dev.emptyTracker(), c.w.dev.Epoch()
	if p != nil {
		if err := empty.forget(untouched...); err != nil {
			return err
		}
	}
	var at int64 // in p
	for _, r := range ranges {
		for part, write := range untouched.Split(r) {
			var err error
			switch {
			case !write:
			case p == nil:
				if err = c.w.dev.Discard(part.Off, part.Len); err == nil {
					empty.zeroed(epoch, part.Off, part.Len)
				}
			default:
				_, err = c.w.dev.WriteAt(p[at:at+part.Len], part.Off)
			}
			if err != nil {
				return err
			}
			at += part.Len
		}
	}
	return nil
}

// FoundZeroes notes that ranges of the chunk were read from the disk as zeroes.
func (c *Chunk) FoundZeroes(ranges extent.Ranges) {
	empty := c.w.dev.emptyTracker()
	if empty == nil || len(ranges) == 0 {
		return
	}
	defer c.endWrite()
	untouched, _ := c.beginWrite(ranges) // the map may lack empty ranges
	for _, r := range untouched {
		empty.zeroed(0, r.Off, r.Len) // after any failed flush, the page cache can show zeroes that the disk lacks
	}
}
