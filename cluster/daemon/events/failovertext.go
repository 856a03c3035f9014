package events

import (
	"fmt"
	"math"
	"time"

	"mars/cluster/model/loss"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
)

// This file makes the events of a change of the primary from its record.

// handoverEvent returns the event of a planned promotion of this node.
func handoverEvent(c *status.Context, record schema.FailoverRecord) eventlog.Event {
	return eventlog.Event{
		Kind: eventlog.Handover, Time: c.Real.Add(-c.Age(record.At)), Resources: []string{c.Res}, Host: c.Node,
		Text:     fmt.Sprintf("handover from %s to %s", record.From, c.Node),
		Failover: &eventlog.RoleChange{From: record.From, To: c.Node},
	}
}

// failoverEvent returns the event of a failover to this node, without its RTO.
func failoverEvent(c *status.Context, record schema.FailoverRecord) eventlog.Event {
	estimate := estimateOf(record)
	change := &eventlog.RoleChange{From: record.From, To: c.Node, Automatic: record.Automatic, Cause: record.Cause, Log: record.Log}
	if estimate.Bytes > 0 {
		change.LossBytes = &estimate.Bytes
	}
	if most := estimate.AtMost(); most != loss.Unknown {
		change.LossSeconds = seconds(most)
	}
	lost := estimateText(estimate, record.From)
	if record.LostVolumes != "" {
		lost = "All of the volume " + record.LostVolumes + " was lost, and the further loss is unknown"
	}
	format := "forced failover from %s to %s; %[1]s %[3]s. %s"
	if record.Automatic {
		format = "automatic failover from %s to %s, because %[1]s %[3]s. %s"
	}
	return eventlog.Event{
		Kind: eventlog.Failover, Time: c.Real.Add(-c.Age(record.At)), Resources: []string{c.Res}, Host: c.Node,
		Text:     fmt.Sprintf(format, record.From, c.Node, record.Cause, lost),
		Failover: change,
	}
}

func estimateText(e loss.Estimate, from string) string {
	switch most := e.AtMost(); {
	case most == loss.Unknown && e.Bytes > 0:
		return "Writes were lost, and their age is unknown"
	case most == loss.Unknown:
		return "The loss is unknown"
	case e.Unseen > 0 && most == 0:
		return lossText(0) + ", unless " + from + " has left synchronous mode since the last contact"
	case e.Unseen == 0:
		return lossText(most)
	}
	unseen := fmt.Sprintf("anything that %s has written since the last contact, %s earlier", from, roundedUp(e.Unseen))
	if e.Announced == 0 {
		return "No loss is known, except " + unseen
	}
	return lossText(e.Announced) + ", and " + unseen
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

// measuredEvent returns the event by which this node, the old primary, states what a failover to a successor has lost.
func measuredEvent(c *status.Context, successor string, record schema.FailoverRecord, lost lostWrites) eventlog.Event {
	change := &eventlog.RoleChange{
		From: c.Node, To: successor, Automatic: record.Automatic, Log: record.Log,
		LossSeconds: seconds(lost.span), LossBytes: &lost.bytes, Measured: true,
	}
	return eventlog.Event{
		Kind: eventlog.LossMeasured, Resources: []string{c.Res}, Host: c.Node, Failover: change,
		Text: fmt.Sprintf("%s is back, and has measured the loss of the failover to %s. %s", c.Node, successor, lossText(lost.span)),
	}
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
