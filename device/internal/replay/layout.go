package replay

import (
	"errors"

	"mars/internal/format/volume"
)

// errAwaitsLayout: the next record is a layout record, and the engine does not have that layout yet.
var errAwaitsLayout = errors.New("the next record needs another layout")

// AnnounceLayout announces the size of l, as AnnounceGrowth does. From the first call on, replay also waits before each
// layout record until the engine has that layout. It passes records that only enlarge the device up to the size
// postponed.
func (r *Replayer) AnnounceLayout(l volume.Layout, postponed int64) {
	if r.postponed.Swap(postponed) < postponed {
		r.Wake()
	}
	r.obeysLayouts.Store(true)
	r.AnnounceGrowth(l.Size())
}

// AwaitedLayout returns the layout record before which replay waits; "" if there is none.
func (r *Replayer) AwaitedLayout() string {
	if record := r.layoutAwaited.Load(); record != nil && r.changesLayout(*record) {
		return *record
	}
	return ""
}

// changesLayout reports whether replay has to wait before a barrier. The disk has passed the records of a dirty zone,
// and those of a recovery.
func (r *Replayer) changesLayout(token string) bool {
	record := volume.ParseRecord(token)
	if record == nil || !r.obeysLayouts.Load() || !r.wb.Repaired() || r.cfg.Recovering() {
		return false
	}
	own := r.cfg.Layout()
	next := volume.AfterRecord(own, record)
	return !next.Same(own) && (next.Size() > r.postponed.Load() || !next.Reads(own))
}

// heldBarrier returns the token of the record that waits; "" if there is none.
func (r *Replayer) heldBarrier() string {
	r.Turn.Lock()
	defer r.Turn.Unlock()
	if r.held == nil {
		return ""
	}
	return r.held.barrier
}
