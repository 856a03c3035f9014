package status

import (
	"time"

	"mars/cluster/model/history"
	"mars/cluster/model/loss"
	"mars/internal/format/schema"
	"mars/logfile"
)

// This file has the loss of a failover: the estimate of the successor, and the measurement of the old primary.

// EstimateLoss completes the known loss of a failover from old by what this node knows of its contact. The successor
// lacks bytes of log, which were written within announced.
func (c *Context) EstimateLoss(old string, bytes int64, announced time.Duration) loss.Estimate {
	contact := c.Contact(old)
	e := loss.Estimate{Bytes: bytes, Announced: announced, Unwitnessed: contact.Missed != "" || !contact.Heard}
	switch {
	case !contact.Heard, contact.Missed == WasDown && c.stampsStall():
		e.Unseen = loss.Unknown
	case e.Unwitnessed: // it can have been started or promoted again, whatever its links say
		e.Unseen = max(contact.Silence, time.Millisecond)
	case contact.Ended, !c.is(schema.IsPrimary, old) && !c.recovers(old):
	default:
		e.Unseen = max(contact.Silence, time.Millisecond)
		e.Unwitnessed = c.LostAllWith(old)
	}
	return e
}

// recovers reports whether a member does not know the end of its own log, so that its links can show too little.
func (c *Context) recovers(host string) bool {
	return schema.LogRecovered.Of(c.Resource(), host).Is(c.Tree, false)
}

// MeasureLostWrites returns the writes of this node that a successor lacks, and the time between the first and the last
// of them. The successor has continued the log at fork. ok is false unless this node has recovered its whole log.
func (c *Context) MeasureLostWrites(successor string, fork logfile.Position) (bytes int64, span time.Duration, ok bool) {
	h, r := c.history(), c.Resource()
	stillWrites := c.is(schema.IsPrimary, c.Node)
	isIntact := c.Synced(c.Node) && !c.Unconfirmed(c.Node) && schema.ReplayCode.Of(r, c.Node).Get(c.Tree).Code >= 0
	isComplete := c.is(schema.LogRecovered, c.Node) && !h.HasUnlogged(c.Node, successor)
	if stillWrites || !isIntact || !isComplete {
		return 0, 0, false
	}
	relation := h.Relate(c.Node, successor)
	switch relation.Kind {
	case history.Equal, history.Behind:
		end, _ := h.Stands(c.Node)
		return 0, 0, end.Reached(fork) && h.Length(fork.Log) <= fork.Offset
	case history.Diverged:
	default:
		return 0, 0, false
	}
	bytes = h.WrittenBeyond(c.Node, successor)
	if bytes == 0 {
		return 0, 0, true
	}
	common := relation.Common // before fork, if the successor was on another branch of a split brain
	if common.Log.IsZero() {
		return 0, 0, false
	}
	first, isExact, hasFirst := c.writtenAt(common)
	last, hasLast := c.lastWritten(common, bytes)
	if !isExact || !hasFirst || !hasLast || last.Before(first) {
		return 0, 0, false
	}
	return bytes, max(last.Sub(first), time.Millisecond), true
}

// lastWritten returns the stamp of the last record that this node has written after a fork. ok is false if its logs lack
// any of the bytes since then, because a part of them would give too short a time.
func (c *Context) lastWritten(fork logfile.Position, bytes int64) (stamp time.Time, ok bool) {
	if c.Logs == nil || c.Written == nil {
		return stamp, false
	}
	var end logfile.Position
	var present int64
	for _, log := range c.Logs(c.Res) {
		switch {
		case log.Name.Host != c.Node || log.Name.Seq < fork.Log.Seq || log.Size == 0:
			continue
		case log.Name == fork.Log:
			present += max(0, log.Size-fork.Offset)
		default:
			present += log.Size
		}
		if log.Name.Seq > end.Log.Seq {
			end = logfile.Position{Log: log.Name, Offset: log.Size}
		}
	}
	if present < bytes {
		return stamp, false
	}
	return c.Written(c.Res, end)
}
