package events

import (
	"strings"
	"time"

	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/loss"
	"mars/cluster/status"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

func formerPrimary(t symlinktree.Reader, r symlinktree.Resource, log logfile.Name, link lineage.Link) string {
	previous := link.Prev.Log
	if other := bypassedPrimary(t, r, log.Host, previous); other != "" {
		return other
	}
	if previous.Host != log.Host {
		return previous.Host
	}
	return ""
}

// bypassedPrimary returns the last primary if it has writes that host lacks, which continues the log previous; else "".
// That need not be the writer of previous: host can have lagged behind a handover, or take the role back after a split brain.
func bypassedPrimary(t symlinktree.Reader, r symlinktree.Resource, host string, previous logfile.Name) string {
	other := schema.PrevPrimary.Of(r).Read(t)
	if other.V == host || other.Stamp <= schema.Lineage.For(r, previous).Read(t).Stamp {
		return ""
	}
	if _, isLost := lostOwnLog(history.Read(t, r), other.V, host); isLost {
		return other.V
	}
	return ""
}

// lostOwnLog returns the log in which a member stands. isLost tells that the member has written it, and has writes that
// the successor lacks.
func lostOwnLog(h *history.History, member, successor string) (log logfile.Name, isLost bool) {
	at, known := h.Stands(member)
	return at.Log, known && at.Log.Host == member && h.WrittenBeyond(member, successor) > 0
}

// promotion is the begin of the first log of a new primary.
type promotion struct {
	from     string // the old primary
	log      logfile.Name
	previous logfile.Position    // what the log continues
	measured schema.MeasuredLoss // the last loss that this node has measured; it can be of an earlier outage
	outageFacts
}

// describePromotion returns the record of a promotion. isFailover is false for a handover.
func describePromotion(c *status.Context, p promotion) (record schema.FailoverRecord, isFailover bool) {
	t, r := c.Tree, c.Resource()
	h := history.Read(t, r)
	record = schema.FailoverRecord{
		Log: p.log.String(), Fork: p.previous.String(), At: schema.Lineage.For(r, p.log).Read(t).Stamp, From: p.from,
	}
	takeover, isAutomatic := automaticFailover(t, r, p.log.Host, p.previous.Log)
	if _, isForced := failover.Accepted(t, r, p.log.Host, p.previous.Log); !isForced && !isAutomatic {
		return record, false
	}
	record.Bytes = h.WrittenBeyond(p.from, p.log.Host)
	if isAutomatic {
		record.Automatic = true
		record.Cause = status.TakeoverCauseText(takeover.Cause)
		record.Announced = takeover.MaxLoss
		record.KeepsFlushed = takeover.MaxLoss == 0
		record.Outage = p.outageUntil(c, record.At, c.Age(takeover.At)+p.detectionTime(c, takeover))
		return record, true
	}
	estimate := c.EstimateLoss(p.from, record.Bytes, lostTime(*c, h, p))
	designated := schema.Primary.Of(r).Read(t).Stamp
	lossless := schema.Lossless.Of(r, c.Node).Read(t)
	record.Cause = forcedCause(c.Contact(p.from))
	record.Announced = estimate.Announced
	record.Unseen = estimate.Unseen
	record.KeepsFlushed = lossless.V && lossless.Stamp > designated
	record.LostVolumes = lostVolumes(t, r, p.from, c.Node)
	record.Outage = p.outageUntil(c, record.At, c.Age(designated))
	return record, true
}

// lostVolumes lists the volumes of the old primary without which its successor was promoted.
func lostVolumes(t symlinktree.Reader, r symlinktree.Resource, old, successor string) string {
	kept := diskstate.Layout(t, r, successor)
	var names []string
	for _, v := range diskstate.Layout(t, r, old).Volumes() {
		if own, exists := kept.Find(v.Name); !exists || own.Start != v.Start {
			names = append(names, v.Name)
		}
	}
	return strings.Join(names, ", ")
}

// estimateOf returns the loss that a record states.
func estimateOf(record schema.FailoverRecord) loss.Estimate {
	if record.LostVolumes != "" { // the age of their data is unknown
		return loss.Estimate{Bytes: record.Bytes, Announced: loss.Unknown}
	}
	return loss.Estimate{Bytes: record.Bytes, Announced: record.Announced, Unseen: record.Unseen, KeepsFlushed: record.KeepsFlushed}
}

// automaticFailover returns the entry of the role record for a successor whose old primary has written the log previous.
func automaticFailover(t symlinktree.Reader, r symlinktree.Resource, to string, previous logfile.Name) (schema.Takeover, bool) {
	record := failover.RoleRecord(t, r, []string{to})
	last, ok := failover.AutomaticOf(record)
	return last, ok && record.Active() && last.To == to && last.At > schema.Lineage.For(r, previous).Read(t).Stamp
}

func forcedCause(old status.Contact) string {
	switch {
	case old.Ended:
		return "was stopped"
	case !old.Heard || old.Silence > status.FreshAge:
		return "was unreachable"
	}
	return "was still reachable"
}

// lostTime returns an upper limit for the time in which the old primary has made the writes that the new one lacks.
func lostTime(c status.Context, h *history.History, p promotion) time.Duration {
	if h.Relate(p.from, c.Node).Kind == history.Unknown {
		return loss.Unknown // the links do not tell what is lost
	}
	reach := rules.Reach{
		Has: p.previous, End: p.previous, Writer: p.from,
		Lost: h.WrittenBeyond(p.from, c.Node), Unlogged: h.HasUnlogged(p.from, c.Node),
	}
	if h.Length(p.previous.Log) <= p.previous.Offset {
		c.LogAge = nil // the new log has replaced the ages of the lost ones
	}
	span := rules.LostTime(&c, reach)
	if span > 0 && p.measured.From == p.previous.String() && p.measured.Until == c.StampOf(p.from, "fetch") {
		return min(span, p.measured.Span)
	}
	return span
}
