package events

import (
	"fmt"
	"math"
	"time"

	"mars/cluster/command/rules"
	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/status"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/logfile"
	"mars/symlinktree"
)

// formerPrimary returns the node that was primary before the writer of a log began it; "" if that was the writer itself.
func formerPrimary(t symlinktree.Reader, r symlinktree.Resource, log logfile.Name, link lineage.Link) string {
	previous := link.Prev.Log
	if previous.Host != log.Host {
		return previous.Host
	}
	// After a split brain a node can take the primary role back, and continue its own branch.
	other := schema.PrevPrimary.Of(r).Read(t)
	if other.V == log.Host || other.Stamp <= schema.Lineage.For(r, previous).Read(t).Stamp {
		return ""
	}
	h := history.Read(t, r)
	if at, known := h.Stands(other.V); known && at.Log.Host == other.V && h.WrittenBeyond(other.V, log.Host) > 0 {
		return other.V
	}
	return ""
}

// promotion is the begin of the first log of a new primary.
type promotion struct {
	from     string // the old primary
	log      logfile.Name
	previous logfile.Position    // what the log continues
	measured schema.MeasuredLoss // the last loss that this node has measured; it can be of an earlier outage
}

// describePromotion returns the event of a promotion. For a failover it also returns how long the outage has lasted so
// far, which is negative if that is unknown.
func describePromotion(c *status.Context, p promotion) (e eventlog.Event, lasted time.Duration) {
	t, r := c.Tree, c.Resource()
	h := history.Read(t, r)
	from, log, previous := p.from, p.log, p.previous
	change := &eventlog.RoleChange{From: from, To: log.Host}
	begun := schema.Lineage.For(r, log).Read(t).Stamp
	e = eventlog.Event{Kind: eventlog.Failover, Time: c.Real.Add(-c.Age(begun)), Resources: []string{c.Res}, Host: log.Host, Failover: change}
	takeover, isAutomatic := automaticFailover(t, r, change, previous.Log)
	if _, isForced := failover.Accepted(t, r, log.Host, previous.Log); !isForced && !isAutomatic {
		e.Kind, e.Text = eventlog.Handover, fmt.Sprintf("handover from %s to %s", from, log.Host)
		return e, 0
	}
	lostBytes := h.WrittenBeyond(from, log.Host)
	contact := c.Contact(from)
	if lostBytes > 0 {
		change.LossBytes = &lostBytes
	}
	if isAutomatic {
		change.Automatic = true
		change.Cause = status.TakeoverCauseText(takeover.Cause)
		change.LossSeconds = seconds(takeover.MaxLoss)
		e.Text = fmt.Sprintf("automatic failover from %s to %s, because %[1]s %[3]s. %s", from, log.Host, change.Cause, lossText(takeover.MaxLoss))
		if takeover.Cause == schema.CauseSilence {
			return e, max(contact.Silence, c.Age(takeover.At))
		}
		return e, c.Age(takeover.At)
	}
	loss := forcedLossOf(c, h, p)
	change.Cause, change.LossSeconds = forcedCause(contact), loss.limit()
	e.Text = fmt.Sprintf("forced failover from %s to %s; %[1]s %[3]s. %s", from, log.Host, change.Cause, loss.text(from))
	if !contact.Heard {
		return e, -1
	}
	return e, max(contact.Silence, c.Age(schema.Primary.Of(r).Read(t).Stamp))
}

// automaticFailover returns the entry of the role record for a change whose old primary has written the log previous.
func automaticFailover(t symlinktree.Reader, r symlinktree.Resource, change *eventlog.RoleChange, previous logfile.Name) (schema.Takeover, bool) {
	record := failover.RoleRecord(t, r, []string{change.To})
	last, ok := failover.AutomaticOf(record)
	return last, ok && record.Active() && last.To == change.To && last.At > schema.Lineage.For(r, previous).Read(t).Stamp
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

// forcedLoss is what the new primary knows of the loss of a forced failover.
type forcedLoss struct {
	known   time.Duration // the writes that the old primary has reported, and the new one lacks; negative: of unknown age
	unknown time.Duration // the time in which it can have written without a report
}

func forcedLossOf(c *status.Context, h *history.History, p promotion) (loss forcedLoss) {
	t, r, from := c.Tree, c.Resource(), p.from
	if lossless := schema.Lossless.Of(r, c.Node).Read(t); lossless.V && lossless.Stamp > schema.Primary.Of(r).Read(t).Stamp {
		return loss
	}
	loss.known = lostTime(*c, h, p)
	switch contact := c.Contact(from); {
	case !contact.Heard:
		loss.known = -1
	case !contact.Ended && schema.IsPrimary.Of(r, from).Get(t):
		loss.unknown = max(contact.Silence, time.Millisecond)
	}
	return loss
}

// lostTime returns an upper limit for the time in which the old primary has made the writes that the new one lacks.
func lostTime(c status.Context, h *history.History, p promotion) time.Duration {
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

// limit returns the upper limit of the loss until the failover, in seconds; nil if there is none.
func (l forcedLoss) limit() *float64 {
	if l.known < 0 {
		return nil
	}
	return seconds(l.known + l.unknown)
}

func (l forcedLoss) text(from string) string {
	if l.known < 0 {
		return "Writes were lost, and their age is unknown"
	}
	if l.unknown == 0 {
		return lossText(l.known)
	}
	unknown := fmt.Sprintf("anything that %s has written since the last contact, %s earlier", from, roundedUp(l.unknown))
	if l.known == 0 {
		return "No loss is known, except " + unknown
	}
	return lossText(l.known) + ", and " + unknown
}

func lossText(most time.Duration) string {
	if most == 0 {
		return "No flushed write was lost"
	}
	return "At most " + roundedUp(most) + " of writes were lost"
}

// withRTO completes the event of a failover. If that is in the log already, it returns the event that follows it.
func withRTO(e eventlog.Event, rto time.Duration, isRecorded bool) eventlog.Event {
	change := *e.Failover
	change.RTO = seconds(rto)
	e.Failover = &change
	if isRecorded {
		e.Kind, e.Time = eventlog.Recovered, time.Time{}
		e.Text = fmt.Sprintf("back in service on %s after an outage of %s", change.To, roundedUp(rto))
	} else {
		e.Text += ". Back in service after an outage of " + roundedUp(rto)
	}
	return e
}

func seconds(d time.Duration) *float64 {
	s := math.Ceil(d.Seconds()*1000) / 1000
	return &s
}

// roundedUp returns a duration in whole seconds, so that the failovers of one incident read the same.
func roundedUp(d time.Duration) string {
	if whole := max(1, math.Ceil(d.Seconds())); whole < 600 {
		return fmt.Sprintf("%.0f s", whole)
	}
	return fmt.Sprintf("%.0f min", math.Ceil(d.Minutes()))
}
