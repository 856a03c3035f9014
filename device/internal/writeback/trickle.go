package writeback

import (
	"sync"
	"time"

	"mars/internal/storage/extent"
)

// A cycle costs several syncs and links, however little it writes. If each short pause of the clients started one, a
// steady trickle of writes would cost more than a heavy load. So small cycles have a budget. When that is used up, only a
// longer pause or Config.Age starts a cycle, which then takes a batch of writes.
//
// A script that writes, waits for the disk and writes again also uses up the budget. It differs from a trickle in that
// nothing arrives while writeback waits. Batching then saves nothing, and the budget is restored.
const (
	// TrickleBudget is for how long small memtables may be dirty in all, before writes are batched.
	TrickleBudget = 8 * time.Second
	// BatchPause is the pause of the clients that starts a cycle while writes are batched.
	BatchPause = 800 * time.Millisecond
	// TrickleGap is the pause of the clients that ends a trickle.
	TrickleGap = 2 * time.Second
	// PromptTime is for how long SuspendBatching has an effect.
	PromptTime = 5 * time.Second
	// TrickleBytes is the most log that a memtable of a trickle has.
	TrickleBytes = 2 << 20

	refillFactor = 10 // the budget comes back this many times more slowly than it is spent

	delayCost = 3             // how many saved cycles make up for one that was delayed during a pause
	maxGain   = 2 * delayCost // bounds trickle.gain in both directions
)

// trickle decides whether writes are batched. It is safe for concurrent use.
type trickle struct {
	mu          sync.Mutex
	fullAt      time.Time // when the budget is complete again
	promptUntil time.Time // nothing is batched before
	batches     bool      // the last result of judge
	pausedAt    int64     // end of the memtable when a pause was last seen in it; 0: none was
	gain        int       // cycles that batching has saved, less delayCost for each that it has delayed
}

// judge reports whether the newest memtable, which has records, is a batch. paused: clients have paused for long enough
// to start a cycle without batching.
func (t *trickle) judge(l *extent.Memtable, paused bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	exhausted := t.fullAt.Sub(l.DirtySince) > refillFactor*TrickleBudget
	t.batches = exhausted && isSmall(l) && !time.Now().Before(t.promptUntil)
	if t.pausedAt != 0 && t.pausedAt != l.End {
		t.gain = min(t.gain+1, maxGain)
		t.pausedAt = 0
	}
	if t.batches && paused {
		t.pausedAt = l.End
	}
	return t.batches
}

// charge accounts for the cycle of the memtable that was judged last.
func (t *trickle) charge(l *extent.Memtable) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pausedAt != 0 {
		t.gain -= delayCost
		t.pausedAt = 0
	}
	now := time.Now()
	switch {
	case t.gain <= -maxGain:
		t.fullAt = now
		t.gain = 0
		t.batches = false
	case isSmall(l):
		debt := max(0, t.fullAt.Sub(l.DirtySince)) + (refillFactor-1)*now.Sub(l.DirtySince)
		t.fullAt = now.Add(min(debt, refillFactor*TrickleBudget+TrickleGap))
	}
}

func isSmall(l *extent.Memtable) bool { return l.End-l.Start <= TrickleBytes }

// Batching reports whether clients or replay cause a steady trickle of writes, which is written back in batches.
func (w *Writeback) Batching() bool {
	w.trickle.mu.Lock()
	defer w.trickle.mu.Unlock()
	return w.trickle.batches && w.idx.Idle() < TrickleGap
}

// SuspendBatching lets each pause start a cycle for PromptTime, because a caller is likely to wait for the position.
func (w *Writeback) SuspendBatching() {
	t := &w.trickle
	t.mu.Lock()
	defer t.mu.Unlock()
	t.promptUntil = time.Now().Add(PromptTime)
	t.pausedAt = 0
	if t.batches {
		t.batches = false
		w.Wake()
	}
}
