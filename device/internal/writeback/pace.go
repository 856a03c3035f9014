package writeback

import (
	"context"
	"time"

	"mars/device/internal/logio"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
)

// pacer spreads the disk writes of a writeback cycle over the time in which the next memtable fills, so that FLUSH and
// reads of clients find the disk free most of the time. It does not delay the cycle when a caller waits for it, or when
// clients are idle.
type pacer struct {
	w        *Writeback
	start    time.Time
	duration time.Duration // intended duration of the cycle; 0: as short as possible
	total    int           // extents of the memtable
	done     int           // of these, those that were handed to the jobs
}

// paceFraction is the part of the time in which a memtable filled that its writeback may take. The rest is a reserve.
const paceFraction = 3.0 / 4

// fewExtents is the size of a batch whose writes are not worth the wake-ups of spreading them.
const fewExtents = 32

func (w *Writeback) newPacer(l *extent.Memtable) *pacer {
	p := &pacer{w: w, start: time.Now(), total: l.Extents.Count}
	if l.Barrier != "" {
		return p // a scrub waits for this memtable
	}
	if p.total <= fewExtents && w.Batching() {
		return p
	}
	filled := l.FrozenAt.Sub(l.DirtySince)
	p.duration = time.Duration(float64(min(filled, maxAgeFactor*w.cfg.Age)) * paceFraction)
	return p
}

// Bounds of one pause. A shorter one costs more than it saves; after a longer one the
// pacer would notice too late that the cycle has become urgent.
const (
	minPause = time.Millisecond
	maxPause = 10 * time.Millisecond
)

// pause waits until the next extents are due.
func (p *pacer) pause(ctx context.Context) {
	p.w.cfg.Yield(ctx)
	for p.duration > 0 && ctx.Err() == nil {
		due := time.Duration(float64(p.duration) * float64(p.done) / float64(p.total))
		ahead := due - time.Since(p.start)
		if ahead < minPause {
			return
		}
		if p.urgent() {
			return
		}
		wait.Sleep(ctx, min(ahead, maxPause))
	}
}

// urgent reports whether the cycle must not be delayed, or clients leave the disk idle.
func (p *pacer) urgent() bool {
	w := p.w
	if w.forced.Load() > 0 || w.hurried.Load() || w.idx.Idle() >= w.idleAge() {
		return true
	}
	return w.idx.Stats().Memtables > 2
}

// Under load a primary delays writeback: clients get the processors and the disk, and data that is overwritten meanwhile
// is never written to the disk.
const (
	CheapExtents = 4096 // a memtable of this size is written after Config.Age: that costs next to nothing
	maxAgeFactor = 10   // larger memtables wait longer in proportion, at most this many times Config.Age
)

// dirtyAge is the age at which a memtable is written back.
func (w *Writeback) dirtyAge(l *extent.Memtable) time.Duration {
	if logio.WriterOf(l.Log) == nil {
		return w.cfg.Age // a secondary stays close to its primary
	}
	return time.Duration(float64(w.cfg.Age) * min(max(1, float64(l.Extents.Count)/CheapExtents), maxAgeFactor))
}

// idleAge is how long no records must have been added until dirty data is written back before dirtyAge.
func (w *Writeback) idleAge() time.Duration { return w.cfg.Age / 10 }

// untilPause returns how long it takes at least until a pause of the clients starts the cycle of the newest memtable.
func (w *Writeback) untilPause(l *extent.Memtable) time.Duration {
	idle := w.idx.Idle()
	paused := idle >= w.idleAge()
	batches := w.cfg.Batch && w.trickle.judge(l, paused)
	if batches && paused {
		return min(BatchPause-idle, w.idleAge()) // the next pause has to be seen, too
	}
	return w.idleAge() - idle
}

// MinIdle is how long no records must have been added for HurryIfIdle.
const MinIdle = 200 * time.Millisecond

// HurryIfIdle starts a cycle at once, unless records are being added.
func (w *Writeback) HurryIfIdle() {
	if w.idx.Idle() >= MinIdle {
		w.Hurry()
	}
}
