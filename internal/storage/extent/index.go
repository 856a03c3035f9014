// Package extent is the index that maps ranges of a device to their newest content in logs, and reads through it. It
// starts no goroutine and writes nothing: an Index can be built from log files and read without an engine.
package extent

import (
	"sync"
	"sync/atomic"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/sys/wait"
)

// Log is a logfile whose records are in the index.
type Log struct {
	Name   logrecord.Name
	Writer atomic.Value // belongs to the engine that appends to the log
	Index  *Index       // gets its new records
}

// Memtable indexes the records [start, end) of one log. The newest memtable grows. The others are frozen: writeback
// reads them without a lock. A writeback cycle writes exactly one memtable, so afterwards the disk is exactly the log
// up to the end of that memtable, whatever clients have written since.
type Memtable struct {
	Log        *Log
	Start, End int64
	DirtySince time.Time // when it got its first record
	FrozenAt   time.Time // when it was frozen
	Barrier    string    // token of the barrier that is its last record; "": there is none
	Extents    Map
}

// Empty reports whether the memtable has no records.
func (l *Memtable) Empty() bool { return l.Start == l.End }

// EndPos is the position after the last record of the memtable.
func (l *Memtable) EndPos() logrecord.Position {
	return logrecord.Position{Log: l.Log.Name, Offset: l.End}
}

// Piece is a part of a device range, with the place of its newest content: a log, or the disk if Log is nil.
type Piece struct {
	Extent
	Log *Log
}

// Index knows where the newest content of each range is. It is a stack of memtables, newest last. A range that is in no
// memtable is on the disk.
type Index struct {
	mu      sync.RWMutex
	list    []*Memtable // at least one
	outline outline

	limit         int64
	ThrottleStart int64        // number of extents from which on writers are slowed down
	count         atomic.Int64 // extents held
	reserved      atomic.Int64 // extents that running writers may still add
	waiters       atomic.Int64 // callers that wait for room
	room          wait.Signal  // fires when writeback has made progress

	backlog      atomic.Int64 // bytes of log in all memtables
	backlogLimit atomic.Int64 // see LimitBacklog

	// See Throttle.
	oldestWritten atomic.Int64 // extents of the oldest memtable that are on the disk
	writtenBack   atomic.Int64 // extents written back since the start, times oneExtent
	writerTarget  atomic.Int64 // writtenBack at which the latest throttled writer may go on

	lastAdd atomic.Int64 // when the last record was added, as time since created
	created time.Time

	wakeBytes   int64 // log bytes in the newest memtable at which writeback starts
	wakeBulk    int64 // see Limits
	wakeExtents int   // extents in it at which writeback starts

	memtableBytes atomic.Int64 // see LimitMemtables
}

// Limits bound an Index. An index that is only built and read needs none.
type Limits struct {
	Extents   int   // writers wait when the index has so many
	WakeBytes int64 // log bytes in the newest memtable at which writeback starts
	// WakeBulk is the data in the newest memtable at which writeback starts earlier if its extents are large; 0: it
	// does not. Large writes gain little from waiting, and their log would leave the page cache meanwhile.
	WakeBulk int64
}

// bulkExtent is the average length of extents from which on they count as large, in bytes.
const bulkExtent = 16 << 10

// NewIndex returns an empty index of the records from a position on.
func NewIndex(from logrecord.Position, lim Limits) *Index {
	x := &Index{created: time.Now(), limit: int64(lim.Extents), ThrottleStart: int64(lim.Extents) * ThrottleStartPercent / 100,
		wakeBytes: lim.WakeBytes, wakeBulk: lim.WakeBulk, wakeExtents: lim.Extents / 8}
	x.list = []*Memtable{{Log: &Log{Name: from.Log}, Start: from.Offset, End: from.Offset}}
	return x
}

func (x *Index) newest() *Memtable { return x.list[len(x.list)-1] }

// End is the position after the newest record in the index.
func (x *Index) End() logrecord.Position {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.newest().EndPos()
}

// NoteAdd notes the time at which records are added.
func (x *Index) NoteAdd() { x.lastAdd.Store(int64(time.Since(x.created))) }

// Idle is the time since records were added last. It is 0 while a writer has a reservation: a large write, or one
// to a slow log, is no pause of the clients.
func (x *Index) Idle() time.Duration {
	if x.reserved.Load() > 0 {
		return 0
	}
	return time.Since(x.created) - time.Duration(x.lastAdd.Load())
}

// add puts a record that ends at end into the newest memtable, and reports whether to wake writeback. mu is held.
func (x *Index) add(e Extent, end int64) (wake bool) {
	l := x.newest()
	wake = l.Empty()
	if wake {
		l.DirtySince = time.Now()
	}
	wasLarge := x.Large(l)
	x.outline.add(Section{l.Log.Name, l.End, end}, e.Range())
	x.backlog.Add(end - l.End)
	l.End = end
	if e.Len > 0 {
		before := l.Extents.Count
		l.Extents.insert(e)
		x.count.Add(int64(l.Extents.Count - before))
	}
	return wake || (!wasLarge && x.Large(l))
}

// freeze ends the newest memtable and starts another one at offset start of log. mu is held.
func (x *Index) freeze(log *Log, start int64) {
	x.newest().FrozenAt = time.Now()
	x.list = append(x.list, &Memtable{Log: log, Start: start, End: start})
}

// FreeOldest removes the extents of the oldest memtable, l, which are on the disk now. This comes before the new
// position is published: after that the log of l may be removed.
func (x *Index) FreeOldest(l *Memtable) {
	x.mu.Lock()
	x.count.Add(-int64(l.Extents.Count))
	x.writtenBack.Add(oneExtent * max(0, int64(l.Extents.Count)-x.oldestWritten.Swap(0)))
	l.Extents.reset()
	x.backlog.Add(l.Start - l.End)
	l.Start = l.End
	x.mu.Unlock()
	x.room.Fire()
}

// DropOldest removes the oldest memtable.
func (x *Index) DropOldest() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.list = append(x.list[:0:0], x.list[1:]...)
}

// Replace replaces all memtables by those of other, which is not used afterwards.
func (x *Index) Replace(other *Index) {
	fresh := other.list
	x.mu.Lock()
	defer x.mu.Unlock()
	n := 0
	var backlog int64
	for _, l := range fresh {
		n += l.Extents.Count
		backlog += l.End - l.Start
	}
	for _, l := range x.list {
		l.Extents.reset()
	}
	x.list = fresh
	x.count.Store(int64(n))
	x.backlog.Store(backlog)
	x.oldestWritten.Store(0)
	x.room.Fire()
}

// JoinTrims joins newer memtables to the oldest one, l, up to the last one that has discarded ranges. Memtables of a
// later log stay, because a dirty zone lies in one log. Barriers inside the joined memtable are dropped: the disk never
// is at their positions. So the joined memtable ends at the first barrier that must stay.
func (x *Index) JoinTrims(l *Memtable, stays func(barrier string) bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := 1 // length of the joined part of the list
	for i, y := range x.list {
		if i > 0 && y.Log == l.Log && y.Extents.hasDiscard() {
			n = i + 1
		}
		if stays(y.Barrier) {
			break
		}
	}
	if n == 1 {
		return
	}
	if n == len(x.list) {
		x.freeze(l.Log, x.newest().End)
	}
	for _, y := range x.list[1:n] {
		before := l.Extents.Count + y.Extents.Count
		for c := y.Extents.First(); y.Extents.At(c) != nil; c = y.Extents.Next(c) {
			l.Extents.insert(*y.Extents.At(c))
		}
		x.count.Add(int64(l.Extents.Count - before))
		l.End = y.End
		l.FrozenAt = y.FrozenAt
		l.Barrier = y.Barrier
		y.Extents.reset()
	}
	x.list = append([]*Memtable{l}, x.list[n:]...)
}

// LogAfter is the log that follows name in the index, zero if there is none.
func (x *Index) LogAfter(name logrecord.Name) logrecord.Name {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for i, l := range x.list[1:] {
		if x.list[i].Log.Name == name && l.Log.Name != name {
			return l.Log.Name
		}
	}
	return logrecord.Name{}
}

// Add puts the extent of a record that ends at log offset end into the newest memtable, and reports whether to wake
// writeback. barrier is BarrierOf the record: a barrier ends the memtable.
func (x *Index) Add(e Extent, barrier string, end int64) (wake bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	wake = x.add(e, end)
	ended := x.endAtBarrier(barrier)
	if !ended {
		ended = x.endIfLong()
	}
	return wake || ended
}

// LimitMemtables makes a memtable end when it has so many bytes of log; 0: it does not. The disk is at a log position
// only between two memtables.
func (x *Index) LimitMemtables(bytes int64) { x.memtableBytes.Store(bytes) }

// endIfLong ends the newest memtable at the limit of LimitMemtables, and reports that. mu is held.
func (x *Index) endIfLong() bool {
	l, limit := x.newest(), x.memtableBytes.Load()
	if limit == 0 || l.End-l.Start < limit {
		return false
	}
	x.freeze(l.Log, l.End)
	return true
}

// servedMemtables is the number of memtables from which on AddPlaced ignores LimitMemtables: each one makes the reads
// of clients slower.
const servedMemtables = 16

// AddPlaced adds the records that a logfile.Writer has appended. It also returns their length in the log.
func (x *Index) AddPlaced(placed []logrecord.Placed) (logged int64, wake bool) {
	x.mu.Lock()
	from := x.newest().End
	for i := range placed {
		wake = x.add(placedExtent(&placed[i]), placed[i].End) || wake
		if placed[i].Code == logrecord.CodeMark {
			wake = x.endAtBarrier(parseBarrier(placed[i].Mark)) || wake
		}
	}
	to := x.newest().End
	if len(x.list) < servedMemtables {
		wake = x.endIfLong() || wake
	}
	x.mu.Unlock()
	x.NoteAdd()
	return to - from, wake
}

// BeginLog starts a memtable at the start of another log.
func (x *Index) BeginLog(log *Log) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.freeze(log, 0)
}

// ContinueIn makes log the log of the newest memtable, which is a new one if necessary.
func (x *Index) ContinueIn(log *Log) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if top := x.newest(); top.Log.Name == log.Name {
		top.Log = log // the memtable is empty, so no piece refers to the old Log
	} else {
		x.freeze(log, 0)
	}
}

// Oldest returns the oldest memtable, frozen. If that is the newest one, too, due decides whether it is frozen now; if
// not, Oldest returns nil. due runs under the lock of the index.
func (x *Index) Oldest(due func(*Memtable) bool) *Memtable {
	x.mu.Lock()
	defer x.mu.Unlock()
	l := x.list[0]
	if len(x.list) == 1 {
		if !due(l) {
			return nil
		}
		x.freeze(l.Log, l.End)
	}
	return l
}

// Large reports whether a memtable has reached the size at which writeback starts.
func (x *Index) Large(l *Memtable) bool {
	bulk := x.wakeBulk > 0 && l.Extents.Bytes >= max(x.wakeBulk, int64(l.Extents.Count)*bulkExtent)
	return bulk || l.End-l.Start >= x.wakeBytes || l.Extents.Count >= x.wakeExtents
}

// AfterOldest is the position after the oldest memtable, which is frozen. After the last memtable of a log, that is the
// start of the next log.
func (x *Index) AfterOldest() logrecord.Position {
	x.mu.RLock()
	defer x.mu.RUnlock()
	l, next := x.list[0], x.list[1]
	if next.Log != l.Log {
		return logrecord.Position{Log: next.Log.Name, Offset: next.Start}
	}
	return l.EndPos()
}

// Stats describe an Index at one instant.
type Stats struct {
	End       logrecord.Position // after the newest record
	Memtables int
	Extents   int
	DataBytes int64 // device bytes of the extents that have data
	LogBytes  int64 // length of the indexed records in their logs
}

// Stats returns the sums of all memtables.
func (x *Index) Stats() Stats {
	x.mu.RLock()
	defer x.mu.RUnlock()
	s := Stats{End: x.newest().EndPos(), Memtables: len(x.list)}
	for _, l := range x.list {
		s.Extents += l.Extents.Count
		s.DataBytes += l.Extents.Bytes
		s.LogBytes += l.End - l.Start
	}
	return s
}

// After reports whether a is after b in one history, in which each log has another number.
func After(a, b logrecord.Position) bool {
	return a.Log.Seq > b.Log.Seq || (a.Log.Seq == b.Log.Seq && a.Offset > b.Offset)
}
