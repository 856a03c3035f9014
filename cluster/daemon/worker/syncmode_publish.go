package worker

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/message"
	"mars/device"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The keys of the messages.
const (
	msgDegraded = "wrn-sync-degraded" // too few members have everything that a FLUSH has confirmed
	msgWaiting  = "wrn-sync-waiting"  // a FLUSH has had no answer for long
)

// WaitScans is after how long a FLUSH without an answer is reported, in multiples of Config.Scan.
const WaitScans = 5

// Publish publishes the sync mode in force, and since when members lack confirmed writes. A resource whose sync
// mode was never set gets no such links.
func (p *syncModePart) Publish(s *symlinktree.Snapshot, msgs message.Set, st device.Status) {
	if link := schema.ConfirmsDurably.Of(p.Res, p.Node); p.durable || link.Exists(s) {
		p.Put(link.To(p.durable))
	}
	if !schema.SyncMode.Of(p.Res).Exists(s) && !schema.SyncModeInForce.Of(p.Res, p.Node).Exists(s) {
		return
	}
	c := p.status(st.Confirm)
	p.Put(schema.SyncWaiting.Of(p.Res, p.Node).To(int64(c.Waiting)))
	if !c.Oldest.IsZero() && time.Since(c.Oldest) > WaitScans*p.Scan {
		msgs.Say(msgWaiting, p.unansweredFlush(s, c))
	}
	recovering := st.Mode != device.Logging && !p.EndKnown(s)
	switch {
	case st.Current.IsZero(), recovering:
		// The state is unknown, so an earlier warning stays.
		if m := p.Messages.Current(msgDegraded); m.Text != "" {
			msgs[msgDegraded] = m.Message
		}
		// In semi-synchronous mode the last run may have degraded, and a power cut may have lost the link that said so.
		if schema.SyncMode.Of(p.Res).Get(s).Patience > 0 && !p.EndKnown(s) && schema.SyncDegraded.Of(p.Res, p.Node).Get(s) == 0 {
			p.Put(schema.SyncDegraded.Of(p.Res, p.Node).To(symlinktree.Stamp(time.Now().UnixNano())))
		}
		return
	case st.Current.Host != p.Node:
		c.Since = time.Time{} // another primary answers FLUSH now
	}
	mode := func() { p.Put(schema.SyncModeInForce.Of(p.Res, p.Node).To(modeOf(c.Confirm))) }
	if c.Since.IsZero() {
		mode()
		if c.Members > 0 {
			p.Put(schema.SyncMembers.Of(p.Res, p.Node).To(symlinktree.Members(s, p.Res)))
		}
		p.Put(schema.SyncDegraded.Of(p.Res, p.Node).To(0))
		return
	}
	// In this order: no node may see the new mode together with an old state.
	p.Put(schema.SyncDegraded.Of(p.Res, p.Node).To(symlinktree.Stamp(c.Since.UnixNano())))
	mode()
	text := "flushed writes of %s may exist only on %s, until %d of the other members have caught up"
	if c.Degraded {
		text += ". Meanwhile, a FLUSH does not wait for them"
	}
	msgs.Say(msgDegraded, fmt.Sprintf(text, p.Res, p.Node, c.Members))
}

// status completes the status of the engine, which does not know the standbys.
func (p *syncModePart) status(engine device.ConfirmStatus) device.ConfirmStatus {
	switch {
	case p.standbys > 0:
		return device.ConfirmStatus{
			Confirm:  device.Confirm{Members: p.standbys},
			Since:    p.tooFewSince,
			Degraded: !p.tooFewSince.IsZero() && !p.Fencing.AwaitsStandbys(),
			Waiting:  engine.Waiting,
			Oldest:   engine.Oldest,
		}
	case engine.Members == 0: // a FLUSH that waits for the lease does not wait because of the mode
		return device.ConfirmStatus{Confirm: engine.Confirm}
	}
	return engine
}

func modeOf(c device.Confirm) symlinktree.SyncMode {
	return symlinktree.SyncMode{Members: c.Members, Patience: c.Patience}
}

// unansweredFlush returns the message about a FLUSH that waits for members.
func (p *syncModePart) unansweredFlush(s *symlinktree.Snapshot, c device.ConfirmStatus) string {
	missing := slices.DeleteFunc(symlinktree.Members(s, p.Res), func(m string) bool { return m == p.Node || slices.Contains(c.Have, m) })
	cause := "these do not have it: " + strings.Join(missing, ", ")
	if len(missing) == 0 {
		cause = "there are too few"
	}
	advice := fmt.Sprintf("marsadm set-sync-mode %s async stops the wait", p.Res)
	if failover.IsAutomatic(s, p.Res) {
		advice = fmt.Sprintf("marsadm why %s tells how to stop the wait", p.Res)
	} else if !schema.Primary.Of(p.Res).Is(s, p.Node) {
		advice += " once " + p.Node + " is designated again"
	} else if !failover.WaitsFor(schema.SyncMode.Of(p.Res).Get(s), c.Members) {
		advice = "the new sync mode " + failover.LeaseDelay
	}
	return fmt.Sprintf("FLUSH of %s on %s is not answered until %d of the other members have the log (%s); %s",
		p.Res, p.Node, c.Members, advice, cause)
}
