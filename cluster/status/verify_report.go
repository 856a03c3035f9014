package status

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"mars/cluster/model/buildtag"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/internal/storage/extent"
	"mars/logfile"
	"mars/symlinktree"
)

// overdueIntervals is after how many intervals without a proof a copy is overdue.
const overdueIntervals = 2

// Verify returns when each copy was last proven equal, and the progress of a running scrub. It returns nil if no
// scrub of the resource was ever requested, and it has no interval of its own.
func (c *Context) Verify() *schema.VerifyReport {
	state, schedule := verifystate.Read(c.Tree, c.Resource()), schema.VerifyInterval.Of(c.Resource())
	interval := schedule.Get(c.Tree)
	hasOwnSchedule := interval > 0 && schedule.Exists(c.Tree)
	if state.Latest().Token == 0 && !hasOwnSchedule {
		return nil
	}
	r := &schema.VerifyReport{Phase: schema.PhaseIdle, Copies: []schema.VerifiedCopy{}}
	followsDefault := buildtag.AllHave(c.Tree, buildtag.Level08, c.designatedOrLast())
	if seconds := float64(interval); hasOwnSchedule || (interval > 0 && followsDefault) {
		r.Interval = &seconds
	}
	members := symlinktree.Members(c.Tree, c.Resource())
	verdicts := verifystate.Verdicts(c.Tree, c.Resource(), members)
	var scans []string
	for _, m := range members {
		v := verdicts[m]
		if v.Equal.Stamp().Time().Sub(c.Now.Time()) > time.Hour {
			v.Equal = 0 // a clock was far ahead, so the age of the proof is unknown
		}
		defect := defectReport(c.Tree, c.Resource(), v.Defect)
		one := schema.VerifiedCopy{Host: m, Outcome: v.Outcome, Reason: v.Reason, Text: verdictText(v, defect),
			Repaired: v.Repaired, Defect: defect, Order: int64(v.Order)}
		if v.Equal != 0 {
			one.EqualAge = wording.Seconds(c.Age(v.Equal.Stamp()))
		}
		// No scrub waits for a long replay delay, so a warning could not be ended.
		if r.Interval != nil && len(members) > 1 && one.Defect == nil && v.Reason != schema.ReasonDelayed {
			one.Overdue = unprovenFor(c, m, v) > overdueIntervals**r.Interval
		}
		if state.Running() {
			scan := schema.VerifyScanning.Of(c.Resource(), m).Get(c.Tree)
			if scan.Mark != state.Run.Mark {
				scan = schema.VerifyScan{}
			}
			if rest := max(0, scan.Total-scan.Read); scan.State == schema.ScanReads && scan.Total > 0 {
				one.Rest = &rest
			}
			scans = append(scans, m+" "+scanText(scan))
		}
		r.Copies = append(r.Copies, one)
	}
	switch {
	case state.Pending():
		r.Phase, r.Progress = schema.PhaseOrdered, "waiting for the primary to begin"
	case !state.Running():
	case state.Run.Phase == schema.PhaseRepair:
		r.Phase, r.Progress = string(state.Run.Phase), "repairing the ranges that differ"+logPassesText(state.Run.Order, verdicts)
		if members := schema.RepairWaits.Of(c.Resource(), schema.Primary.Of(c.Resource()).Get(c.Tree)).Get(c.Tree); members != "" {
			r.Progress += ": waiting for an answer of " + members
		}
	case state.Run.Phase == schema.PhaseRecheck:
		r.Phase, r.Progress = string(state.Run.Phase), "checking the repair: "+strings.Join(scans, ", ")
	default:
		r.Phase, r.Progress = string(state.Run.Phase), "comparing: "+strings.Join(scans, ", ")
	}
	return r
}

// logPassesText tells how often a repair without a majority reads the logs; "" if it does so at most once.
func logPassesText(order schema.VerifyOrder, verdicts map[string]schema.VerifyVerdict) string {
	var passes int64
	for _, v := range verdicts {
		if v.Outcome == schema.CopyDifferent && v.Defect.Kind == schema.DefectTie {
			passes = max(passes, (v.Defect.Bytes+logfile.MaxLastWrite-1)/logfile.MaxLastWrite)
		}
	}
	if passes < 2 || order.Mode == schema.VerifyForce {
		return ""
	}
	return fmt.Sprintf(" (without a majority that reads the logs at least %d times; --from HOST does not read them)", passes)
}

// copyDiffers reports whether a scrub has found the copy of a member different or unreadable.
func copyDiffers(c *Context, host string) bool {
	return defectReport(c.Tree, c.Resource(), c.Member(host).Verdict().Defect) != nil
}

// unprovenFor returns for how many seconds a scheduled scrub could have proven a copy equal, and has not.
func unprovenFor(c *Context, member string, v schema.VerifyVerdict) float64 {
	r := c.Resource()
	since := max(v.Equal.Stamp(), c.Stamp(schema.VerifyInterval.Of(r).Path), c.Stamp(schema.Disk.Of(r, member).Path),
		c.Stamp(schema.SkipCheck.Of(r, member).Path))
	if !schema.VerifyInterval.Of(r).Exists(c.Tree) { // the default can have come with the last upgrade
		since = max(since, c.Stamp(schema.Buildtag.Of(c.designatedOrLast()).Path))
	}
	return c.Age(since).Seconds()
}

// defectReport describes a defect by volumes. It leaves out ranges in removed volumes, and returns nil if no other one
// is known.
func defectReport(t schema.Reader, res symlinktree.Resource, d schema.Defect) *schema.VerifiedDefect {
	if d.Kind == "" {
		return nil
	}
	r := &schema.VerifiedDefect{Kind: d.Kind, Bytes: d.Bytes, Unreadable: d.Unreadable, Count: d.Count, Ranges: []schema.VerifiedRange{}}
	if d.Kind == schema.DefectOutnumbered { // scripts know such a copy as odd
		r.Kind = schema.DefectOdd
	}
	l := schema.Layout.Of(res).Get(t)
	for _, s := range d.Spans {
		if l.IsPlain() || s.Off >= l.Size() { // the link with the layout can arrive later
			r.Ranges = append(r.Ranges, schema.VerifiedRange{Off: s.Off, Len: s.Len})
			continue
		}
		for p := range l.Pieces(s.Off, s.Len) {
			if p.Hole {
				r.Bytes = max(0, r.Bytes-p.Len)
			} else {
				r.Ranges = append(r.Ranges, schema.VerifiedRange{Off: p.Off, Len: p.Len, Device: volume.DeviceName(res, p.Volume)})
			}
		}
	}
	r.Count, r.Unreadable = r.Count+int64(len(r.Ranges)-len(d.Spans)), min(r.Unreadable, r.Bytes)
	if r.Count == 0 && len(d.Spans) > 0 {
		return nil
	}
	return r
}

// scanText describes the progress of a member.
func scanText(s schema.VerifyScan) string {
	switch s.State {
	case schema.ScanWaits:
		return "catches up"
	case schema.ScanReads:
		return fmt.Sprintf("%.0f %%", 100*float64(s.Read)/float64(max(1, s.Total)))
	case schema.ScanDone:
		return "done"
	case schema.ScanFailed:
		return "cannot take part"
	}
	return "has not answered"
}

// verdictText describes the outcome of the last scrub of a copy, and the defect that it is known to have.
func verdictText(v schema.VerifyVerdict, d *schema.VerifiedDefect) string {
	why := cmp.Or(verifyReasons[v.Reason], string(v.Reason))
	if v.Detail != "" {
		why += ": " + v.Detail
	}
	defect := defectText(d)
	if d != nil && v.Defect.Kind == schema.DefectOutnumbered {
		defect += "; it can still be right, because a copy of that majority has not been scrubbed since its resync"
	}
	switch {
	case v.Outcome == "":
		return "not verified"
	case v.Outcome == schema.CopyEqual:
		return "equal"
	case v.Outcome == schema.CopyRepaired:
		return "equal after the repair of " + wording.SizeText(v.Repaired)
	case v.Outcome == schema.CopyDifferent && defect == "" && v.Defect.Kind != "":
		return "differed only in a volume that has been removed"
	case v.Outcome == schema.CopyDifferent && defect == "":
		return "differed from a copy that has been replaced"
	case v.Outcome == schema.CopyDifferent && v.Reason == "":
		return defect
	case v.Outcome == schema.CopyDifferent && v.Reason == schema.ReasonNotRepaired:
		return defect + "; " + why
	case v.Outcome == schema.CopyDifferent:
		return defect + "; the repair was not checked: " + why
	case defect != "":
		return "not compared: " + why + "; an earlier scrub found that it " + defect
	}
	return "not compared: " + why
}

// defectText describes a defect in a phrase whose subject is the copy; "" for nil.
func defectText(d *schema.VerifiedDefect) string {
	switch {
	case d == nil:
		return ""
	case d.Kind == schema.DefectUnreadable && d.Unreadable < d.Bytes:
		return "is unreadable or differs in " + rangesText(d)
	case d.Kind == schema.DefectUnreadable:
		return "is unreadable in " + rangesText(d)
	case d.Kind == schema.DefectChanged:
		return "differs from the content that was verified last in " + rangesText(d)
	case d.Kind == schema.DefectTie:
		return "differs from another copy in " + rangesText(d)
	}
	return "differs from the majority in " + rangesText(d)
}

// SpansText returns the amount of some ranges of a resource, and their offsets in its volumes.
func SpansText(t schema.Reader, res symlinktree.Resource, spans schema.Spans) string {
	all := schema.Defect{Kind: schema.DefectChanged, Bytes: extent.Ranges(spans).Bytes(), Count: int64(len(spans)), Spans: spans}
	if d := defectReport(t, res, all); d != nil {
		return rangesText(d)
	}
	return "a removed volume"
}

// rangesText returns the amount of a defect, and the offsets of its first ranges.
func rangesText(d *schema.VerifiedDefect) string {
	const most = 4
	var offsets []string
	for _, r := range d.Ranges[:min(len(d.Ranges), most)] {
		offset := fmt.Sprint(r.Off)
		if r.Device != "" {
			offset += " of " + r.Device
		}
		offsets = append(offsets, offset)
	}
	if len(offsets) == 0 { // the listed ranges were in removed volumes
		return wording.SizeText(d.Bytes)
	}
	text := wording.SizeText(d.Bytes) + " at offset " + strings.Join(offsets, ", ")
	if more := d.Count - int64(len(offsets)); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// verifyReasons has the words for each reason why a copy was not compared or not repaired.
var verifyReasons = map[schema.VerifyReason]string{
	schema.ReasonOldRelease:   "its marsd is of an older release",
	schema.ReasonUnreachable:  "its marsd was stopped or unreachable",
	schema.ReasonDetached:     "its disk was detached",
	schema.ReasonInconsistent: "it had not finished syncing",
	schema.ReasonSplitBrain:   "it is in a split brain with the primary",
	schema.ReasonBeforeGap:    "it needs a resync after a gap in the log",
	schema.ReasonPaused:       "its fetch or replay was paused",
	schema.ReasonDelayed:      "its replay is delayed",
	schema.ReasonMissedMark:   "its disk passed the position of the comparison without a snapshot",
	schema.ReasonEnded:        "its snapshot was lost",
	schema.ReasonOtherSize:    "its size differed during a resize",
	schema.ReasonStalled:      "it made no progress",
	schema.ReasonFailed:       "an error occurred",
	schema.ReasonReplaced:     "its disk was accepted without a comparison",
	schema.ReasonCopied:       "it was copied from a copy that differs",
	schema.ReasonAlone:        "no other healthy copy took part",
	schema.ReasonNotRepaired:  "the repair has failed",
}
