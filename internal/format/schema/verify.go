package schema

import (
	"fmt"
	"strconv"
	"strings"

	"mars/internal/format/logrecord"
	"mars/internal/format/value"
	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
)

// VerifyToken identifies a request or a barrier. It is a Lamport time, or higher if an earlier token was; 0 is none.
type VerifyToken int64

func (t VerifyToken) String() string { return strconv.FormatInt(int64(t), 10) }

// Stamp returns the time at which the token was made.
func (t VerifyToken) Stamp() value.Stamp { return value.Stamp(t) }

// VerifyMode tells what a request asks for.
type VerifyMode string

// The modes.
const (
	VerifyCompare VerifyMode = "compare"
	VerifyRepair  VerifyMode = "repair" // compare, then repair the sectors whose right content is known
	VerifyForce   VerifyMode = "force"  // as VerifyRepair, but the content of the host of the request always wins
	VerifyStop    VerifyMode = "stop"   // stop the scrub that runs
	// VerifyScheduled is the VerifyRepair that marsd requests by itself. It leaves each doubtful case to the administrator.
	VerifyScheduled VerifyMode = "scheduled"
)

// Repairs reports whether the mode allows writes.
func (m VerifyMode) Repairs() bool { return m.FollowsEvidence() || m == VerifyForce }

// FollowsEvidence reports whether the mode is a repair that prefers no member.
func (m VerifyMode) FollowsEvidence() bool { return m == VerifyRepair || m == VerifyScheduled }

// VerifyOrder asks the primary for a scrub.
type VerifyOrder struct {
	Token VerifyToken
	Mode  VerifyMode
	Host  string // with VerifyForce: the member whose content wins, also after a handover; empty if it FollowsEvidence
}

func (o VerifyOrder) String() string { return joinFields(o.Token, o.Mode, o.Host) }

func parseVerifyOrder(v string) (VerifyOrder, error) {
	f := fields{rest: v}
	return whole(f.order(), &f)
}

// VerifyPhase is the stage that a scrub has reached.
type VerifyPhase string

// The phases, in their order.
const (
	PhaseCompare VerifyPhase = "compare" // the members read their disks
	PhaseRepair  VerifyPhase = "repair"  // the primary logs the ranges that differ
	PhaseRecheck VerifyPhase = "recheck" // the members read these ranges again
	PhaseDone    VerifyPhase = "done"
)

// VerifyRun is the state of a request that the primary has begun.
type VerifyRun struct {
	Order VerifyOrder
	Phase VerifyPhase
	Began VerifyToken // the Lamport time of the barrier at which the whole disks are compared
	Mark  VerifyToken // the barrier of this phase
	Tries int64       // barriers that were written for this phase
	At    logrecord.Position
	Only  Spans // what the members read; empty: everything

	Key VerifyToken // selects the digests of version 0.7, if that has written the barrier; otherwise 0
}

func (r VerifyRun) String() string {
	at := ",0"
	if !r.At.Log.IsZero() {
		at = r.At.String()
	}
	text := joinFields(r.Order, r.Phase, r.Began, r.Mark, r.Tries, at, r.Only)
	if r.Key == 0 {
		return text
	}
	return joinFields(text, r.Key, hashesOnce)
}

func parseVerifyRun(v string) (VerifyRun, error) {
	f := fields{rest: v}
	r := VerifyRun{Order: f.order(), Phase: VerifyPhase(f.word()), Began: f.token(), Mark: f.token(), Tries: f.number(),
		At: f.position(), Only: f.spans()}
	optional := f // its errors do not count
	if key := optional.token(); key != 0 && optional.err == nil {
		r.Key = key
	}
	return whole(r, &f)
}

// VerifyReason tells why a copy was not compared, or not repaired. Package status has the words for each.
type VerifyReason string

// The reasons. They are stored in links and shown in JSON: never change one.
const (
	ReasonOldRelease   VerifyReason = "old-release" // only in results of the versions up to 0.7
	ReasonUnreachable  VerifyReason = "unreachable"
	ReasonDetached     VerifyReason = "detached"
	ReasonInconsistent VerifyReason = "inconsistent"
	ReasonSplitBrain   VerifyReason = "split-brain"
	ReasonBeforeGap    VerifyReason = "before-gap"
	ReasonPaused       VerifyReason = "paused"
	ReasonDelayed      VerifyReason = "delayed"
	ReasonMissedMark   VerifyReason = "missed-mark"
	ReasonEnded        VerifyReason = "snapshot-ended"
	ReasonOtherSize    VerifyReason = "other-size"
	ReasonStalled      VerifyReason = "stalled"
	ReasonFailed       VerifyReason = "failed"
	ReasonReplaced     VerifyReason = "replaced"
	ReasonCopied       VerifyReason = "copied"
	ReasonAlone        VerifyReason = "alone"
	ReasonNotRepaired  VerifyReason = "not-repaired"
)

// ScanState tells how far a member is with reading its disk.
type ScanState string

// The states.
const (
	ScanWaits  ScanState = "wait" // the disk has not reached the barrier
	ScanReads  ScanState = "read"
	ScanDone   ScanState = "done"
	ScanFailed ScanState = "no"
)

// VerifyScan is the progress of one member at a barrier.
type VerifyScan struct {
	Mark        VerifyToken
	State       ScanState
	Read, Total int64 // bytes

	// The result, if the state is ScanDone.
	Size, Unreadable int64 // bytes
	Digest           string

	// What the checksums have shown so far, unless the state is ScanFailed.
	Checked bool  // each block that was read had a checksum
	Healed  int64 // bytes that were corrupt or unreadable, and have been rewritten

	// The cause, if the state is ScanFailed.
	Reason VerifyReason
	Detail string
}

// scanChecked is the text of VerifyScan.Checked.
const scanChecked = "checked"

// String gives the last two fields another meaning unless the scan has failed. Version 0.7 ignores them then.
func (s VerifyScan) String() string {
	common := joinFields(s.Mark, s.State, s.Read, s.Total, s.Size, s.Unreadable, s.Digest)
	if s.State == ScanFailed {
		return joinFields(common, s.Reason, shortLine(s.Detail))
	}
	var checked, healed string
	if s.Checked {
		checked = scanChecked
	}
	if s.Healed > 0 {
		healed = strconv.FormatInt(s.Healed, 10)
	}
	return joinFields(common, checked, healed)
}

func parseVerifyScan(v string) (VerifyScan, error) {
	f := fields{rest: v}
	s := VerifyScan{Mark: f.token(), State: ScanState(f.word()), Read: f.number(), Total: f.number(),
		Size: f.number(), Unreadable: f.number(), Digest: f.word()}
	if s.State == ScanFailed {
		s.Reason, s.Detail = VerifyReason(f.word()), f.tail()
		return whole(s, &f)
	}
	s.Checked = f.word() == scanChecked
	if healed := f.word(); healed != "" {
		s.Healed = f.parseNumber(healed)
	}
	return whole(s, &f)
}

// VerifyOutcome is what one scrub has shown about a copy.
type VerifyOutcome string

// The outcomes.
const (
	CopyEqual     VerifyOutcome = "equal"     // it agrees with the majority everywhere, or the only copy matches its checksums
	CopyRepaired  VerifyOutcome = "repaired"  // it differed or was damaged, and is equal now
	CopyDifferent VerifyOutcome = "different" // it differs, or cannot be read
	CopyUnproven  VerifyOutcome = "unproven"  // it was read, but no intact copy was there to compare it with
	CopySkipped   VerifyOutcome = "skipped"   // the member did not take part
)

// DefectKind tells how a copy is wrong.
type DefectKind string

// The kinds, the strongest first. A copy with several has the strongest.
const (
	DefectUnreadable  DefectKind = "unreadable"  // the disk cannot read a part
	DefectOdd         DefectKind = "odd"         // it differs from the majority
	DefectChanged     DefectKind = "changed"     // it contradicts the scrub checksums; only up to version 0.7
	DefectOutnumbered DefectKind = "outnumbered" // it differs from a majority that needs the vote of an unverified copy
	DefectTie         DefectKind = "tie"         // it differs from another copy, and there is no majority
)

// MaxDefectSpans is the number of ranges that a Defect lists.
const MaxDefectSpans = 8

// Defect describes where a copy is wrong. Its Kind is empty if nothing is known to be wrong.
type Defect struct {
	Kind              DefectKind
	Found             VerifyToken // the barrier
	Bytes, Unreadable int64       // of all ranges, and of those that cannot be read
	Count             int64       // of all ranges
	Spans             Spans       // the first ones
}

// VerifyVerdict is what is known about one copy. Equal and Defect stay when a later scrub skips the member.
type VerifyVerdict struct {
	Order    VerifyToken
	Outcome  VerifyOutcome
	Equal    VerifyToken // VerifyRun.Began of the last scrub that has proven the copy equal
	Repaired int64       // bytes
	Defect   Defect
	Reason   VerifyReason
	Detail   string
}

func (v VerifyVerdict) String() string {
	d := v.Defect
	return joinFields(v.Order, v.Outcome, v.Equal, v.Repaired, d.Kind, d.Found, d.Bytes, d.Unreadable, d.Count, d.Spans,
		v.Reason, shortLine(v.Detail))
}

func parseVerifyVerdict(v string) (VerifyVerdict, error) {
	f := fields{rest: v}
	return whole(VerifyVerdict{f.token(), VerifyOutcome(f.word()), f.token(), f.number(),
		Defect{DefectKind(f.word()), f.token(), f.number(), f.number(), f.number(), f.spans()}, VerifyReason(f.word()), f.tail()}, &f)
}

// MaxSpans is the number of Spans that fit into a link beside the other fields.
const MaxSpans = 20

// Spans is a list of parts in ascending order: OFFSET+LENGTH, separated by spaces.
type Spans []extent.Range

func (l Spans) String() string {
	return strings.Join(lists.Map(l, func(s extent.Range) string { return fmt.Sprintf("%d+%d", s.Off, s.Len) }), " ")
}

// shortLine returns a text that fits into a link beside the other fields of a scrub.
func shortLine(text string) string {
	const most = 400
	text = oneLine(text)
	return strings.TrimSpace(strings.ToValidUTF8(text[:min(len(text), most)], ""))
}

func joinFields(values ...any) string {
	return strings.Join(lists.Map(values, func(v any) string { return fmt.Sprint(v) }), ",")
}

// fields reads a value whose fields are separated by commas. Fields that a later release has added are ignored.
type fields struct {
	rest  string
	ended bool
	err   error // the first one
}

// whole returns v if all its fields could be read, else the zero value and the error.
func whole[T any](v T, f *fields) (T, error) {
	if f.err != nil {
		var zero T
		return zero, f.err
	}
	return v, nil
}

func (f *fields) check(ok bool, format, v string) {
	if f.err == nil {
		f.err = want(ok, format, v)
	}
}

func (f *fields) word() string {
	f.check(!f.ended, "a field is missing%s", "")
	word, rest, more := strings.Cut(f.rest, ",")
	f.rest, f.ended = rest, !more
	return word
}

// tail returns the last field, which can contain commas.
func (f *fields) tail() string {
	f.check(!f.ended, "a field is missing%s", "")
	return f.rest
}

func (f *fields) parseNumber(word string) int64 {
	n, err := strconv.ParseUint(word, 10, 63)
	f.check(err == nil, "%.40q is not a number", word)
	return int64(n)
}

func (f *fields) number() int64      { return f.parseNumber(f.word()) }
func (f *fields) token() VerifyToken { return VerifyToken(f.number()) }
func (f *fields) order() VerifyOrder { return VerifyOrder{f.token(), VerifyMode(f.word()), f.word()} }

func (f *fields) position() logrecord.Position {
	log, offset := f.word(), f.number()
	if log == "" {
		return logrecord.Position{}
	}
	name, err := logrecord.ParseName(log)
	f.check(err == nil, "%.80q is not a log", log)
	return logrecord.Position{Log: name, Offset: offset}
}

func (f *fields) spans() (list Spans) {
	for word := range strings.FieldsSeq(f.word()) {
		off, length, _ := strings.Cut(word, "+")
		list = append(list, extent.Range{Off: f.parseNumber(off), Len: f.parseNumber(length)})
	}
	return list
}
