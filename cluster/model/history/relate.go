package history

import (
	"fmt"

	"mars/internal/format/schema"
	"mars/logfile"
)

// Kind tells how the history of A relates to that of B.
type Kind int

const (
	Unknown   Kind = iota // a version link is missing
	Equal                 // same writes
	Behind                // A lacks writes of B, and can replay them
	Ahead                 // B lacks writes of A, and can replay them
	BeforeGap             // A lacks writes that are in no log: only a full resync brings them
	AfterGap              // B lacks writes that are in no log
	Diverged              // each has writes that the other one lacks
)

func (k Kind) String() string {
	return [...]string{"unknown", "equal", "behind", "ahead", "before a gap", "after a gap", "diverged"}[k]
}

// reverse returns the relation of B to A.
func (k Kind) reverse() Kind {
	return [...]Kind{Unknown, Equal, Ahead, Behind, AfterGap, BeforeGap, Diverged}[k]
}

// Relation is the result of comparing the histories of two members, A and B.
type Relation struct {
	Kind Kind
	// Common is the end of their common history. Zero: no common log is known.
	Common logfile.Position
	// ExtraA and ExtraB are the bytes of log that each has after Common.
	ExtraA, ExtraB int64
	// Gap is the end of the logs before the gap between them. Its offset is 0 if only the number of the gap is
	// known.
	Gap logfile.Position
	// Reason tells why they have diverged, or why the relation is unknown.
	Reason string
	// Missing is the version link without which the relation is unknown.
	Missing string
}

func (r Relation) swap() Relation {
	r.Kind = r.Kind.reverse()
	r.ExtraA, r.ExtraB = r.ExtraB, r.ExtraA
	return r
}

// Relate compares the histories of two hosts up to their positions.
func (h *History) Relate(a, b string) Relation {
	if b < a {
		return h.Relate(b, a).swap()
	}
	_, okA := h.positions[a]
	_, okB := h.positions[b]
	switch {
	case !okA:
		return Relation{Missing: schema.Replay.Of(h.r, a).Path, Reason: a + " has no replay position"}
	case !okB:
		return Relation{Missing: schema.Replay.Of(h.r, b).Path, Reason: b + " has no replay position"}
	}
	return h.relate(h.ancestry(a), h.ancestry(b))
}

func (h *History) relate(a, b ancestry) Relation {
	for i, s := range a.sections {
		if j := b.find(s.log); j >= 0 {
			return h.relateInLog(a, b, i, j)
		}
	}
	r := Relation{ExtraA: totalBytes(a.sections), ExtraB: totalBytes(b.sections)}
	for _, s := range a.sections {
		for _, o := range b.sections {
			if s.log.Seq == o.log.Seq {
				r.Kind, r.Reason = Diverged, fmt.Sprintf("both wrote a log number %d", s.log.Seq)
				return r
			}
		}
	}
	switch {
	case a.gapSeq > b.sections[0].log.Seq:
		r.Kind, r.Gap.Log.Seq = AfterGap, a.gapSeq
	case b.gapSeq > a.sections[0].log.Seq:
		r.Kind, r.Gap.Log.Seq = BeforeGap, b.gapSeq
	case a.missing == "", b.missing != "" && b.oldest().Seq > a.oldest().Seq:
		r.setMissing(b.missing)
	default:
		r.setMissing(a.missing)
	}
	return r
}

func totalBytes(parts []section) (n int64) {
	for _, s := range parts {
		n += s.end
	}
	return n
}

// relateInLog compares two histories whose newest common log is section i of a and section j of b.
func (h *History) relateInLog(a, b ancestry, i, j int) Relation {
	sa, sb := a.sections[i], b.sections[j]
	end := min(sa.end, sb.end)
	r := Relation{
		Common: logfile.Position{Log: sa.log, Offset: end},
		ExtraA: totalBytes(a.sections[:i+1]) - end, ExtraB: totalBytes(b.sections[:j+1]) - end,
	}
	sameEnd := sa.end == sb.end && !sa.atLeast && !sb.atLeast
	switch {
	case sameEnd && sa.digest != sb.digest && h.digestIsComplete(sa) && h.digestIsComplete(sb):
		r.Kind, r.Reason = Diverged, fmt.Sprintf("the histories before %s differ", r.Common)
		r.Common = logfile.Position{}
		r.ExtraA += end
		r.ExtraB += end
	case i > 0 && j > 0:
		r.Kind = Diverged
	case i > 0:
		r.Kind, r.Gap = ahead(a, i, sb.end)
	case j > 0:
		r.Kind, r.Gap = ahead(b, j, sa.end)
		r.Kind = r.Kind.reverse()
	case sa.end > sb.end:
		r.Kind = Ahead
	case sa.end < sb.end:
		r.Kind = Behind
	default:
		r.Kind = Equal
	}
	switch r.Kind {
	case Diverged:
		if r.Reason == "" && (r.ExtraA == 0 || r.ExtraB == 0) {
			r.Reason = fmt.Sprintf("the histories fork at %s", r.Common)
		} else if r.Reason == "" {
			r.Reason = fmt.Sprintf("both have written after %s", r.Common)
		}
	case Unknown: // the late link is the one of the host that has left the log
		s := a.sections[max(i-1, 0)]
		if j > 0 {
			s = b.sections[j-1]
		}
		r.setMissing(schema.Version.Of(h.r, s.log.Seq, s.log.Host).Path)
	}
	return r
}

// setMissing records the version link without which the relation is unknown.
func (r *Relation) setMissing(link string) {
	r.Missing, r.Reason = link, fmt.Sprintf("the version link %s is missing", link)
}

// ahead relates a history that has left a log, its section i, to a host that is at offset at of that log. If there is a
// gap after that log, the host can replay up to gap.
func ahead(l ancestry, i int, at int64) (k Kind, gap logfile.Position) {
	switch s := l.sections[i]; {
	case at > s.end && s.atLeast:
		return Unknown, gap
	case at > s.end:
		return Diverged, gap
	}
	for j := i; j > 0; j-- {
		if l.sections[j-1].afterGap {
			return AfterGap, logfile.Position{Log: l.sections[j].log, Offset: l.sections[j].end}
		}
	}
	return Ahead, gap
}
