package scrub

import (
	"slices"

	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
)

// verdicts has a verdict for each member.
type verdicts = map[string]schema.VerifyVerdict

// judge returns the verdicts that a comparison changes. before are the published ones.
func judge(run schema.VerifyRun, c census, diffs differences, before verdicts) verdicts {
	if run.Phase == schema.PhaseRecheck {
		return judgeRecheck(run, c, diffs, before)
	}
	after := make(verdicts)
	names := c.names()
	oneSided := isOneSided(run.Order, c, before)
	proven := false
	for _, p := range c.participants {
		m := p.name
		v := schema.VerifyVerdict{Order: run.Order.Token, Equal: before[m].Equal, Repaired: p.scan.Healed}
		provesItself := p.scan.Checked && len(names) == 1 && len(c.absent) == 0
		switch defect, compared := defectOf(m, names, diffs, run.Mark); {
		case defect.Kind != "":
			v.Outcome = schema.CopyDifferent
			v.Defect = keepOdd(defect, before[m].Defect, c)
		case !(compared || provesItself) || oneSided:
			v.Outcome = schema.CopyUnproven
			v.Defect = before[m].Defect
			v.Reason = schema.ReasonAlone
		default:
			v.Outcome = intactOutcome(v.Repaired)
			v.Equal = run.Began
			proven = true
		}
		after[m] = v
	}
	for _, a := range c.absent {
		old := before[a.name]
		if proven && old.Defect.Kind == schema.DefectTie {
			old.Defect.Kind = schema.DefectOdd // the other side has a majority now
		}
		after[a.name] = schema.VerifyVerdict{Order: run.Order.Token, Outcome: schema.CopySkipped, Equal: old.Equal,
			Defect: old.Defect, Reason: a.reason, Detail: a.detail}
	}
	return after
}

// intactOutcome returns the outcome of a copy that is equal after so many bytes were repaired.
func intactOutcome(repaired int64) schema.VerifyOutcome {
	if repaired > 0 {
		return schema.CopyRepaired
	}
	return schema.CopyEqual
}

// withoutMost returns the differences, and turns each majority that depends on unverified copies into a tie.
func withoutMost(diffs differences) differences {
	return func(yield func(Difference) bool) {
		for d := range diffs {
			d.Most = nil
			if !yield(d) {
				return
			}
		}
	}
}

// isMinority reports whether most copies have differed from one with such a defect.
func isMinority(kind schema.DefectKind) bool {
	return kind == schema.DefectOdd || kind == schema.DefectOutnumbered
}

// isOneSided reports whether all participants have differed from copies that are absent now. Then they do not clear
// each other. If these copies have left the resource, a repair of the administrator accepts the remaining content.
func isOneSided(order schema.VerifyOrder, c census, before verdicts) bool {
	absentTie := slices.ContainsFunc(c.absent, func(a absentee) bool { return before[a.name].Defect.Kind == schema.DefectTie })
	accepts := len(c.absent) == 0 && order.Mode.Repairs() && order.Mode != schema.VerifyScheduled
	return !accepts && !slices.ContainsFunc(c.names(), func(m string) bool {
		kind := before[m].Defect.Kind
		lacksOtherSide := (kind == schema.DefectTie && absentTie) || (kind == schema.DefectChanged && len(c.absent) > 0)
		return !isMinority(kind) && !lacksOtherSide
	})
}

// judgeRecheck returns the verdicts after a repair. Only the repaired ranges were read, so a copy is equal only if the
// first comparison has covered the rest of it.
func judgeRecheck(run schema.VerifyRun, c census, diffs differences, before verdicts) verdicts {
	after := make(verdicts)
	names := c.names()
	for _, m := range names {
		v := before[m]
		if v.Order != run.Order.Token || v.Outcome == schema.CopySkipped {
			continue
		}
		switch defect, compared := defectOf(m, names, diffs, run.Mark); {
		case defect.Kind != "":
			v.Outcome = schema.CopyDifferent
			v.Defect = keepOdd(defect, v.Defect, c)
			v.Reason = schema.ReasonNotRepaired
		case !compared:
			continue
		case v.Outcome == schema.CopyDifferent:
			v = schema.VerifyVerdict{Order: v.Order, Outcome: schema.CopyRepaired, Equal: run.Began, Repaired: v.Repaired + v.Defect.Bytes}
		case v.Outcome == schema.CopyUnproven:
			v = schema.VerifyVerdict{Order: v.Order, Outcome: intactOutcome(v.Repaired), Equal: run.Began, Repaired: v.Repaired}
		}
		after[m] = v
	}
	for _, a := range c.absent {
		if v := before[a.name]; v.Order == run.Order.Token && v.Outcome == schema.CopyDifferent {
			v.Reason, v.Detail = a.reason, a.detail
			after[a.name] = v
		}
	}
	return after
}

// keepOdd returns the defect now. A copy that has differed from the majority stays odd while a part of that majority is
// absent. A changed copy does not become odd, because it has lost its vote only by a digest.
func keepOdd(now, before schema.Defect, c census) schema.Defect {
	if now.Kind == schema.DefectTie && isMinority(before.Kind) && len(c.absent) > 0 {
		now.Kind = before.Kind
	}
	if now.Kind == schema.DefectOdd && before.Kind == schema.DefectChanged {
		now.Kind = schema.DefectChanged
	}
	return now
}

// defectOf sums up where the copy of m is wrong. compared is false if a part of it was compared with no other copy.
func defectOf(m string, participants []string, diffs differences, barrier schema.VerifyToken) (_ schema.Defect, compared bool) {
	compared = len(participants) > 1
	var d defectBuilder
	for diff := range diffs {
		kind := schema.DefectOdd
		switch {
		case slices.Contains(diff.Unreadable, m):
			kind = schema.DefectUnreadable
			d.Unreadable += diff.Len
		case len(participants)-len(diff.Unreadable) < 2:
			compared = false
			continue
		case slices.Contains(diff.Good, m), slices.Contains(diff.Most, m):
			continue
		case len(diff.Most) > 0:
			kind = schema.DefectOutnumbered
		case len(diff.Good) == 0:
			kind = schema.DefectTie
		}
		d.add(kind, barrier, diff.Range)
	}
	return d.Defect, compared
}

// defectBuilder sums up ranges in ascending order.
type defectBuilder struct {
	schema.Defect
	end int64 // of the last range
}

func (d *defectBuilder) add(kind schema.DefectKind, found schema.VerifyToken, r extent.Range) {
	strength := []schema.DefectKind{
		"", schema.DefectTie, schema.DefectOutnumbered, schema.DefectChanged, schema.DefectOdd, schema.DefectUnreadable,
	}
	d.Kind = strength[max(slices.Index(strength, d.Kind), slices.Index(strength, kind))]
	d.Found = found
	d.Bytes += r.Len
	if d.Count == 0 || r.Off != d.end {
		d.Count++
		if d.Count <= schema.MaxDefectSpans {
			d.Spans = append(d.Spans, extent.Range{Off: r.Off})
		}
	}
	d.end = r.End()
	if d.Count <= schema.MaxDefectSpans {
		d.Spans[d.Count-1].Len += r.Len
	}
}

// sources returns the members whose content repairs a range, in the order in which node, the primary, asks them. They
// all have the same content. The list is empty if neither the request nor the comparison tells which content is right.
func sources(order schema.VerifyOrder, node string, participants []string, d Difference) []string {
	preferred := slices.Contains(participants, order.Host) && !slices.Contains(d.Unreadable, order.Host)
	switch {
	case preferred && order.Mode == schema.VerifyForce && !slices.Contains(d.Good, order.Host):
		return []string{order.Host}
	case order.Mode == schema.VerifyForce && !slices.Contains(participants, order.Host):
		return nil // the others must not overwrite the member that was named as right
	case order.Mode == schema.VerifyScheduled && len(d.Unreadable) > 0 && len(d.Good) < 2:
		return nil // healing has refused that copy, perhaps because it fails the checksum of the unreadable one
	case slices.Contains(d.Good, node):
		return append([]string{node}, slices.DeleteFunc(slices.Clone(d.Good), func(m string) bool { return m == node })...)
	case len(d.Good) > 0:
		return d.Good
	case order.Mode == schema.VerifyScheduled:
		return nil // the outnumbered copy can be the right one
	}
	return d.Most
}

// cover returns at most schema.MaxSpans parts that contain all differences. It leaves out the widest gaps.
func cover(diffs differences) (list schema.Spans) {
	gap := func(i int) int64 { return list[i].Off - list[i-1].End() }
	for d := range diffs {
		list = append(list, d.Range)
		narrowest := len(list) - 1
		for i := narrowest - 1; i > 0; i-- {
			if gap(i) < gap(narrowest) {
				narrowest = i
			}
		}
		if narrowest > 0 && (gap(narrowest) == 0 || len(list) > schema.MaxSpans) {
			list[narrowest-1].Len += gap(narrowest) + list[narrowest].Len
			list = slices.Delete(list, narrowest, narrowest+1)
		}
	}
	return list
}

// A verdict belongs to the content. It passes to each copy that is made from that content, and counts in the next
// scrub.

// votesOf returns how the copy of m counts among the participants. A verdict has one kind for all its ranges, also for
// its ties. So no copy counts as wrong in a range in which all participants have differed.
func votesOf(m string, participants []string, before verdicts, copied bool) func(extent.Range) Vote {
	vote := voteOf(before[m], copied)
	return func(r extent.Range) Vote {
		wasRight := func(other string) bool {
			return !verifystate.HasWrongContent(before[other]) || !verifystate.Touches(before[other].Defect, r)
		}
		if !slices.ContainsFunc(participants, wasRight) {
			return SharedVote
		}
		return vote(r)
	}
}

// voteOf returns how a copy with a verdict counts. copied: a move has just made it from another copy or the reverse,
// or fake-sync has declared it equal without a proof.
func voteOf(before schema.VerifyVerdict, copied bool) func(extent.Range) Vote {
	listed := schema.Defect{Spans: before.Defect.Spans} // after these it is not known where the copy has differed
	wasWrong := before.Defect.Kind == schema.DefectOdd || before.Defect.Kind == schema.DefectChanged
	return func(r extent.Range) Vote {
		switch differed := verifystate.HasWrongContent(before) && verifystate.Touches(before.Defect, r); {
		case differed && wasWrong && verifystate.Touches(listed, r):
			return SuspectVote
		case differed && before.Defect.Kind == schema.DefectOutnumbered && verifystate.Touches(listed, r):
			return OutnumberedVote
		case differed || copied:
			return SharedVote
		}
		return IndependentVote
	}
}

// copiedByMove reports whether m is the new replica of an unfinished move, or the primary from which that was copied.
func copiedByMove(p schema.Placement, m, primary string) bool {
	return slices.ContainsFunc(p.Replicas, func(r schema.PlacedReplica) bool { return r.Replaces != "" && (m == r.Host || m == primary) })
}

// inherited returns the verdict of a node that copies all of source; false if nothing is known to be wrong with that. A
// tie ends when the node is its only other side.
func inherited(all verdicts, node, source string) (schema.VerifyVerdict, bool) {
	from := all[source]
	stays := from.Defect.Kind != schema.DefectTie
	for m, v := range all {
		if m != node && m != source && v.Defect.Kind != "" {
			stays = true
		}
	}
	return schema.VerifyVerdict{Order: from.Order, Outcome: schema.CopyUnproven, Defect: from.Defect, Reason: schema.ReasonCopied},
		stays && verifystate.HasWrongContent(from)
}
