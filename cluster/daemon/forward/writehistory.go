package forward

import (
	"errors"
	"math"
	"slices"
)

// Point is a position in a log with an identity.
type Point struct {
	Log    uint64 `json:"log,string"` // 0 in emergency mode: the writes lie before the log with this number
	Seq    int64  `json:"seq"`
	Offset int64  `json:"offset"`
}

// after compares two points of one history.
func (p Point) after(q Point) bool { return p.Seq > q.Seq || (p.Seq == q.Seq && p.Offset > q.Offset) }

// nowhere is the point of a write that no history has.
var nowhere = Point{Seq: math.MaxInt64}

// MaxHistory is the number of logs that a primary names, and that a Client remembers.
const MaxHistory = 64

// maxKept is the memory for unflushed writes at which a Client flushes, in bytes.
const maxKept = 32 << 20

// keptOverhead is the memory of a kept write beside its payload.
const keptOverhead = 128

// keptWrite is a write that was answered and not flushed.
type keptWrite struct {
	number  uint64 // in the order of the answers
	payload []byte
	at      Point // a history that reaches this point has the write
}

// writeHistory knows what the history of a primary must have, so that the device does not go back in time. It has no I/O.
type writeHistory struct {
	memory
	seen      []uint64 // the latest logs of the history that the device has seen
	kept      []*keptWrite
	keptBytes int
	answered  uint64 // number of the last kept write
	writer    uint64 // the writer that the last primary has named
	fromEpoch int64  // see resumption
}

// restore returns the write history of a marsd that has started again, and so has no kept writes.
func restore(m memory) writeHistory {
	return writeHistory{memory: m, fromEpoch: m.epoch, seen: []uint64{m.needed.Log, m.newest.Log}}
}

// summary is the argument for restore.
func (l *writeHistory) summary() memory {
	m := l.memory
	if n := len(l.kept); n > 0 {
		m.needed = l.kept[n-1].at
	}
	return m
}

// see notes a point of the present primary.
func (l *writeHistory) see(at Point) {
	identifiesLog := at.Seq == l.newest.Seq && l.newest.Log == 0 && at.Log != 0
	if at.Seq > l.newest.Seq || identifiesLog {
		l.newest = at
		l.seen = append(l.seen[max(0, len(l.seen)-MaxHistory):], at.Log)
	}
}

func (l *writeHistory) keep(payload []byte, at Point) {
	l.answered++
	l.kept, l.keptBytes = append(l.kept, &keptWrite{l.answered, payload, at}), l.keptBytes+cap(payload)+keptOverhead
}

// release forgets the kept writes up to a number. From now on each history has to have them.
func (l *writeHistory) release(number uint64) {
	for len(l.kept) > 0 && l.kept[0].number <= number {
		l.need(l.kept[0].at)
		l.keptBytes -= cap(l.kept[0].payload) + keptOverhead
		l.kept[0], l.kept = nil, l.kept[1:]
	}
}

func (l *writeHistory) need(at Point) {
	if at.after(l.needed) {
		l.needed = at
	}
}

// common returns how far a primary has the history that the device has seen; zero if nothing proves that.
func (l *writeHistory) common(w *welcome) Point {
	for _, end := range w.History {
		if end.Log != 0 && slices.Contains(l.seen, end.Log) {
			return end
		}
	}
	oldest := w.History[len(w.History)-1]
	afterGap := oldest.Seq > l.newest.Seq || (oldest.Seq == l.newest.Seq && l.newest.Log == 0)
	if afterGap && w.Boot == l.primaryBoot && w.Epoch == l.epoch && l.needed != nowhere {
		return l.needed // no log leads across emergency mode, but this primary has lost nothing
	}
	return Point{}
}

// endsAt reports whether a history reaches a point, and has no write after it.
func endsAt(history []Point, p Point) bool {
	for _, end := range history {
		if end == p || end.Log == 0 || end.Offset > 0 {
			return end == p && p.Log != 0
		}
	}
	return false
}

// awaitsWriter reports whether a successor has to wait, because the primary can still lack answered writes of the source.
func (l *writeHistory) awaitsWriter(w *welcome) bool {
	return w.AwaitsWriter && w.Writer < l.attachment && !l.held && l.primaryBoot != 0
}

// continueWith checks a primary. It returns the kept writes that this primary lacks, or why the device is stale.
func (l *writeHistory) continueWith(w *welcome) (lacking []*keptWrite, err error) {
	common := l.common(w)
	// A primary can lack the log of the grant. The attachment gets the right again if no other device has written
	// meanwhile.
	regrant := l.held && !l.superseded && w.Writer < l.attachment && endsAt(w.History, l.needed)
	if err := l.checkPrimary(w, common, regrant); err != nil {
		return nil, err
	}
	for _, k := range l.kept {
		if k.at.after(common) {
			k.at = nowhere
			lacking = append(lacking, k)
		}
	}
	l.follow(w, regrant)
	return lacking, nil
}

// checkPrimary returns why the device cannot continue with a primary that has its history up to common.
func (l *writeHistory) checkPrimary(w *welcome, common Point, regrant bool) error {
	writes := w.Writer == l.attachment
	// Only the writer knows all flushed writes, so a successor accepts a new epoch only after the writer has accepted it.
	staysWriter := (l.held && writes) || regrant
	writerAccepted := !l.held && l.writer != 0 && w.Resumed == resumption{l.writer, l.epoch}
	newEpoch := l.primaryBoot != 0 && w.Epoch != l.epoch
	switch {
	case l.needed.after(common):
		return errors.New("the primary may lack writes that were flushed or answered here")
	case l.superseded && writes:
		return errors.New("the primary has lost the writes of the successor")
	case l.regrant && w.Writer <= l.attachment && !endsAt(w.History, l.needed):
		return errors.New("a failover has lost the right to write, and another device has written since")
	case newEpoch && !staysWriter && !writerAccepted:
		return errors.New("the primary may have lost writes, or was rolled back")
	}
	return nil
}

// follow takes the history, the epoch and the writer of a primary that checkPrimary has accepted.
func (l *writeHistory) follow(w *welcome, regrant bool) {
	writes := w.Writer == l.attachment
	l.seen = l.seen[:0]
	for _, end := range slices.Backward(w.History) {
		if writes && !l.held && (end.Offset > 0 || len(l.seen) == 0) { // a later history need not have an empty log
			l.needed = end
		}
		l.seen = append(l.seen, end.Log)
	}
	if l.primaryBoot == 0 {
		l.fromEpoch = w.Epoch
	} else if l.epoch != w.Epoch {
		l.fromEpoch = l.epoch
	}
	l.superseded = l.held && !writes && !regrant
	l.regrant = regrant
	l.writer = w.Writer
	l.newest = w.History[0]
	l.held = l.held || writes
	l.epoch = w.Epoch
	l.primaryBoot = w.Boot
}
