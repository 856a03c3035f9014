package events

import (
	"time"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/failover"
	"mars/cluster/model/loss"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file finds the begin of the outage that a failover ends. In doubt it takes the earlier time.

// outageFacts has what the tree does not tell about an outage.
type outageFacts struct {
	silentFrom, silentUntil       time.Time     // see Peers.EndedSilence
	diskGracePeriod, diskDeadline time.Duration // of this node, for lack of those of the old primary
}

// returnMargin is how long before the decision for a failover the old primary can be heard again, without having served.
const returnMargin = 2 * status.FreshAge

// outageUntil returns how long the resource had been down at a stamp, or loss.Unknown. decided is the least age of the
// outage that follows from the decision for the failover.
func (p promotion) outageUntil(c *status.Context, until symlinktree.Stamp, decided time.Duration) time.Duration {
	if c.EstimateLoss(p.from, 0, 0).Unseen == loss.Unknown {
		return loss.Unknown
	}
	age := max(decided, c.Silence(p.from))
	isJustBack := !p.silentUntil.IsZero() && time.Since(p.silentUntil) <= decided+returnMargin
	hasJustStarted := c.Age(schema.Alive.Of(p.from).Read(c.Tree).Stamp) <= decided+returnMargin
	device := schema.DeviceOn.Of(c.Resource(), p.from).Read(c.Tree)
	hasNoDevice := !device.V
	// A start after a crash resets that link, so it is younger than the silence only if a device has appeared again.
	hasNotServedSince := hasNoDevice && device.State == schema.Present && p.isNearSilence(c.Age(device.Stamp))
	switch {
	case (isJustBack || hasNotServedSince) && !p.silentFrom.IsZero():
		age = max(age, time.Since(p.silentFrom))
	case isJustBack && hasJustStarted && hasNoDevice: // this node was down when the outage began
		return loss.Unknown
	}
	if disk := diskstate.Of(c.Tree, c.Resource(), p.from); disk.Since != 0 && !disk.Lasting {
		age = max(age, c.Age(disk.Since))
	}
	return max(0, age-c.Age(until))
}

// isNearSilence reports whether something of that age has happened during the last silence, or just before or after it.
func (f outageFacts) isNearSilence(age time.Duration) bool {
	return age >= time.Since(f.silentUntil)-status.FreshAge && age <= time.Since(f.silentFrom)+status.FreshAge
}

// detectionTime returns how long the failure of the old primary can have lasted before an automatic failover began.
func (p promotion) detectionTime(c *status.Context, takeover schema.Takeover) time.Duration {
	switch takeover.Cause {
	case schema.CauseDisk:
		return p.diskDeadline + p.diskGracePeriod
	case schema.CauseLog:
		return max(p.diskDeadline, p.diskGracePeriod)
	}
	return failover.Limits(c.Tree, c.Resource()).After
}
