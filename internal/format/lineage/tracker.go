package lineage

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"mars/internal/format/logrecord"
)

// RefusedError tells that a log does not continue what the disk has. Nothing of the log was applied.
type RefusedError struct {
	Log    logrecord.Name
	Reason string
}

func (e *RefusedError) Error() string { return e.Log.String() + " " + e.Reason }

// Tracker knows which logs an engine has applied, from the one at the position of its disk on. It checks the lineage of
// each further log, and makes the lineage of the logs that the engine writes. A nil *Tracker admits all logs and
// records nothing. All methods are safe for concurrent use.
type Tracker struct {
	// NewID returns the identity of the next log. Open sets it to a random source; a test may replace it before use.
	NewID func() ID

	chain Logs
	store Store

	mu       sync.Mutex
	logs     []entry        // oldest first; the disk's log is missing if nothing is known about it
	afterGap logrecord.Name // see ExpectGap
	unsaved  bool
	granted  logrecord.Name // see SetWriter
	writer   ID
}

// entry is a log that the engine has entered. Its identity is zero until its first record is read or prepared.
type entry struct {
	log logrecord.Name
	Record
	// unwritten: the identity is in no file yet, so it is not stored. After a downgrade, an older release can write the
	// log without it.
	unwritten bool
}

// Open returns the Tracker of a disk that is in a log. started: the disk has writes of that log. Without stored
// knowledge, as after an upgrade, the logfile counts as the one that was applied.
func Open(store Store, chain Logs, log logrecord.Name, started bool) *Tracker {
	t := &Tracker{NewID: randomID, chain: chain, store: store}
	r, known := store.load(log)
	if !started {
		r.ID = 0
	} else if r.ID == 0 {
		if first := ReadFirst(chain, log); first.ID != 0 {
			r = first.Record
			known = true
			t.unsaved = true
		}
	}
	if known {
		t.logs = []entry{{log: log, Record: r}}
	}
	return t
}

// Record returns the lineage of a log that the engine has entered; ok is false if nothing is known about it.
func (t *Tracker) Record(log logrecord.Name) (r Record, ok bool) {
	if t == nil {
		return r, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.record(log)
}

func (t *Tracker) record(log logrecord.Name) (r Record, ok bool) {
	if i := t.index(log); i >= 0 {
		return t.logs[i].Record, true
	}
	return r, false
}

func (t *Tracker) index(log logrecord.Name) int {
	return slices.IndexFunc(t.logs, func(e entry) bool { return e.log == log })
}

// Expect tells what the log at the position of the disk continues, if the Tracker does not know that: the disk is being
// copied, and replay begins with that log.
func (t *Tracker) Expect(log logrecord.Name, link Link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.logs) == 0 {
		link.ID = 0 // no record was read
		t.logs, t.unsaved = []entry{{log: log, Record: link.Record}}, true
	}
}

// Contradicts reports whether link describes another log than the one that the engine has entered under its name.
// started: the disk has writes of that log. An empty log is another one only if it continues something else.
func (t *Tracker) Contradicts(log logrecord.Name, link Link, started bool) bool {
	have, known := t.Record(log)
	if !known || link.ID == 0 {
		return false
	}
	otherID := started && have.ID.Differs(link.ID)
	return otherID || checkBase(log, have, link.Record) != nil
}

// Payload returns the first record of a log that the engine writes now; nil if the log gets none.
func (t *Tracker) Payload(log logrecord.Name) []byte {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	i := t.index(log)
	if i < 0 || t.logs[i].ID == 0 {
		return nil
	}
	t.logs[i].unwritten, t.unsaved = false, true
	text := t.logs[i].Record.String()
	return []byte(text + strings.Repeat(" ", -len(text)&7)) // later records keep the alignment that the kernel module writes
}

// ExpectGap tells that the disk gets writes that are in no log before the engine enters next.
func (t *Tracker) ExpectGap(next logrecord.Name) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.afterGap = next
}

// Enter notes that the engine leaves a log at from, and continues in next. It does not read that log.
func (t *Tracker) Enter(from logrecord.Position, next logrecord.Name) {
	if t == nil || from.Log == next {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.append(from.Log, entry{log: next, Record: t.following(from, next)})
}

// following returns the lineage, without an identity, of a log that continues from.
func (t *Tracker) following(from logrecord.Position, next logrecord.Name) Record {
	r := Record{Prev: LogPoint{Position: from}, Gap: t.afterGap == next && !from.Log.IsZero()}
	prev, known := t.record(from.Log)
	r.writer = prev.writer
	switch {
	case from.Offset > 0:
		r.Prev.ID = prev.ID
	case known && !r.Gap:
		r.Data = prev.base(from.Log)
	}
	return r
}

// append adds the log that follows prev. It replaces a log that the engine has failed to create.
func (t *Tracker) append(prev logrecord.Name, e entry) {
	t.logs, t.unsaved = append(t.logs[:t.index(prev)+1], e), true
}

// Begin enters a log that the engine is going to write, and gives it an identity. If the engine is at the start of that
// log already and does not know what it continues, the log gets no record.
func (t *Tracker) Begin(from logrecord.Position, next logrecord.Name) {
	if t == nil {
		return
	}
	t.Enter(from, next)
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := t.index(next); i >= 0 {
		t.logs[i].ID, t.logs[i].unwritten = t.NewID(), true
		if t.granted == next {
			t.logs[i].writer = t.writer
		}
	}
}

// SetWriter gives a log another writer than its predecessor, if the engine begins it before the call of done.
func SetWriter(t *Tracker, log logrecord.Name, writer ID) (done func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.granted, t.writer = log, writer
	return func() { SetWriter(t, logrecord.Name{}, 0) }
}

// Continue enters a log that the engine is going to read. If the first record of the log is here and does not continue
// from, it returns a *RefusedError and changes nothing.
func (t *Tracker) Continue(from logrecord.Position, next logrecord.Name) error {
	if t == nil {
		return nil
	}
	got := ReadFirst(t.chain, next).Record
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.following(from, next)
	if got.ID != 0 {
		if err := checkBase(next, r, got); err != nil {
			return err
		}
		r = got
	}
	t.append(from.Log, entry{log: next, Record: r})
	return nil
}

// Admit checks the first record of the log that the engine is in, before the engine applies it. started: the disk has
// writes of that log already, so the file must be the same log. The error is a *RefusedError.
func (t *Tracker) Admit(log logrecord.Name, first *logrecord.Record, started bool) error {
	if t == nil {
		return nil
	}
	return t.admit(log, recordIn(log, first), started)
}

// Resume checks the first record, as Admit does, when the engine continues in the middle of a log. A first record that
// cannot be read is no reason to refuse the log: the disk has its writes already.
func (t *Tracker) Resume(log logrecord.Name) error {
	if t == nil {
		return nil
	}
	if first := ReadFirst(t.chain, log); first.readable() {
		return t.admit(log, first.Record, true)
	}
	return nil
}

func (t *Tracker) admit(log logrecord.Name, got Record, started bool) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := t.index(log)
	if i < 0 {
		if got.ID != 0 {
			t.logs, t.unsaved = []entry{{log: log, Record: got}}, true
		}
		return nil
	}
	have := t.logs[i].Record
	switch {
	case started && have.ID != 0 && have.ID != got.ID:
		return &RefusedError{log,
			fmt.Sprintf("has the identity %s, but the disk has writes of another log of this name (%s)", got.ID, have.ID)}
	case got.ID == 0:
		got = have
		got.ID, got.writer = 0, 0
	default:
		if err := checkBase(log, have, got); err != nil {
			return err
		}
	}
	t.logs[i].Record, t.unsaved = got, t.unsaved || got != have
	return nil
}

// checkBase refuses a log whose record, got, continues something else than the disk has by the record want. Where one
// of them does not know what precedes an empty log, both must name the same empty log.
func checkBase(log logrecord.Name, want, got Record) error {
	has, needs := want.base(log), got.base(log)
	if !has.known() || !needs.known() {
		has, needs = want.Prev, got.Prev
		if got.Gap {
			needs = got.base(log)
		}
	}
	if has.Position == needs.Position && !has.ID.Differs(needs.ID) {
		return nil
	}
	switch {
	case needs.Log == log || !needs.known():
		return &RefusedError{log, fmt.Sprintf("continues no log, but the disk has %s up to %d", has.Log, has.Offset)}
	case has.Position == needs.Position:
		return &RefusedError{log,
			fmt.Sprintf("continues %s with the identity %s, but the disk has another log of that name (%s)",
				needs.Log, needs.ID, has.ID)}
	}
	return &RefusedError{log, fmt.Sprintf("continues %s at %d, but the disk has %s up to %d", needs.Log, needs.Offset, has.Log, has.Offset)}
}

// Save makes durable what is known about the log at the position of the disk and about later ones, and forgets older
// logs. The engine calls it before it writes to the disk or moves the position, never from two goroutines. After an
// error the stored knowledge is incomplete, but not wrong, and the next call tries again.
func (t *Tracker) Save(disk logrecord.Name) error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	t.logs = slices.Delete(t.logs, 0, max(t.index(disk), 0))
	if !t.unsaved {
		t.mu.Unlock()
		return nil
	}
	list := slices.Clone(t.logs)
	t.unsaved = false
	t.mu.Unlock()
	err := t.store.save(list)
	if err != nil {
		t.mu.Lock()
		t.unsaved = true
		t.mu.Unlock()
	}
	return err
}
