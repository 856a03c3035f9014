package extent

import (
	"context"

	"mars/internal/sys/wait"
)

// maxNewExtents is the largest number of extents that n insertions add. Each adds one, and a second one if it splits
// another extent.
func maxNewExtents(n int) int64 { return 2 * int64(n) }

// TryReserve reserves room for n insertions. A request larger than the limit succeeds when the index is empty and
// nothing else is reserved.
func (x *Index) TryReserve(n int) bool { return x.tryReserveIn(n, x.limit) }

func (x *Index) tryReserveIn(n int, limit int64) bool {
	for w := maxNewExtents(n); ; {
		// Load them in this order, because a writer raises count before it lowers reserved.
		r := x.reserved.Load()
		held := x.count.Load()
		if r+w+held > limit && r+held > 0 {
			return false
		}
		if x.reserved.CompareAndSwap(r, r+w) {
			return true
		}
	}
}

// Reserve waits until TryReserve succeeds. See awaitRoom for full.
func (x *Index) Reserve(ctx context.Context, n int, full func() error) error {
	if x.TryReserve(n) {
		return nil
	}
	return x.awaitRoom(ctx, func() bool { return x.TryReserve(n) }, full)
}

// awaitRoom waits until ready returns true. It calls full before each wait, and returns its error.
func (x *Index) awaitRoom(ctx context.Context, ready func() bool, full func() error) error {
	x.waiters.Add(1)
	defer x.waiters.Add(-1)
	for {
		room := x.room.Wait()
		if ready() {
			return nil
		}
		if err := full(); err != nil {
			return err
		}
		if err := wait.For(ctx, room); err != nil {
			return err
		}
	}
}

// Writers are slowed down when the index is filled to ThrottleStartPercent of its limit. At
// throttleFullPercent they are as fast as the disk, and beyond it slower.
const (
	ThrottleStartPercent = 25
	throttleFullPercent  = 40
)

// oneExtent is the unit of writtenBack and writerTarget, because costs are fractions of an extent.
const oneExtent = 1 << 10

// ThrottleCost is how much must be written back before a writer of n extents may go on, in units of 1/oneExtent. It is
// 0 while there is plenty of room.
func (x *Index) ThrottleCost(n int) int64 {
	held := x.count.Load() - x.oldestWritten.Load()
	over := held + int64(n) - x.ThrottleStart
	if held == 0 || over <= 0 {
		return 0
	}
	return int64(n) * oneExtent * over / (x.limit*(throttleFullPercent-ThrottleStartPercent)/100 + 1)
}

// LimitBacklog slows writers down while the disk lacks more than so many bytes of log, because that log cannot be
// deleted; 0: it does not.
func (x *Index) LimitBacklog(bytes int64) {
	x.backlogLimit.Store(bytes)
	if x.waiters.Load() > 0 {
		x.room.Fire()
	}
}

// Backlog returns how many bytes of log the disk lacks.
func (x *Index) Backlog() int64 { return x.backlog.Load() }

// BacklogExceeded reports whether the disk lacks more log than LimitBacklog allows.
func (x *Index) BacklogExceeded() bool {
	limit := x.backlogLimit.Load()
	return limit > 0 && x.Backlog() > limit
}

// BacklogCost is ThrottleCost for a writer of so many bytes of log. At one and a half times the limit of LimitBacklog
// writers are as fast as the disk, and from twice the limit on half as fast.
func (x *Index) BacklogCost(bytes int64) int64 {
	limit := float64(x.backlogLimit.Load())
	backlog := float64(x.backlog.Load())
	extents := x.count.Load()
	if limit == 0 || backlog <= limit {
		return 0
	}
	// Overwrites make the log longer, but give the disk no more work. So the backlog itself tells what a byte costs.
	extentsPerByte := float64(extents) / backlog
	slowdown := min(2, 2*(backlog-limit)/limit)
	return 1 + int64(float64(bytes)*extentsPerByte*slowdown*oneExtent)
}

// Throttle delays a writer until writeback has made as much progress as cost returns, or cost has fallen to 0. So
// writers become as fast as the disk. Otherwise the index would fill up to its limit, where all writers wait until a
// whole memtable is written. See awaitRoom for full.
func (x *Index) Throttle(ctx context.Context, cost func() int64, full func() error) error {
	price := cost()
	target := int64(0)
	for {
		last := x.writerTarget.Load()
		target = max(last, x.writtenBack.Load()) + price
		if x.writerTarget.CompareAndSwap(last, target) {
			break
		}
	}
	err := x.awaitRoom(ctx, func() bool { return x.writtenBack.Load() >= target || cost() == 0 }, full)
	if err != nil {
		x.writerTarget.Add(-price) // later writers must not pay for one that has not waited
	}
	return err
}

// AddWrittenBack counts n more extents of the oldest memtable as written back.
func (x *Index) AddWrittenBack(n int) {
	x.oldestWritten.Add(int64(n))
	x.writtenBack.Add(int64(n) * oneExtent)
	if x.waiters.Load() > 0 {
		x.room.Fire()
	}
}

// Release ends a reservation for n insertions.
func (x *Index) Release(n int) {
	x.reserved.Add(-maxNewExtents(n))
	if x.waiters.Load() > 0 {
		x.room.Fire()
	}
}

// TryOverdraw reserves room like TryReserve, with a limit that is a quarter higher.
func (x *Index) TryOverdraw(n int) bool { return x.tryReserveIn(n, x.limit+x.limit/4) }

// Waiters is the number of callers that wait for room.
func (x *Index) Waiters() int64 { return x.waiters.Load() }

// WakeWaiters makes the callers that wait for room check again whether to go on waiting.
func (x *Index) WakeWaiters() { x.room.Fire() }

// BeginWriteback notes that the oldest memtable is written from its start.
func (x *Index) BeginWriteback() { x.oldestWritten.Store(0) }

// WrittenBack grows with each extent that is written back.
func (x *Index) WrittenBack() int64 { return x.writtenBack.Load() }
