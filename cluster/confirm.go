package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"mars/cluster/internal/model/auto"
	"mars/cluster/internal/model/message"
	"mars/cluster/internal/model/takeover"
	"mars/cluster/internal/model/trust"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
	"mars/transport"
)

// Sync modes: a FLUSH on the primary waits until enough members have the log. Members report how much of it their
// copies have, and the engine of the primary holds its answers back until then.

// msgDegraded is published while too few members have everything that a FLUSH has confirmed.
const msgDegraded = "wrn-sync-degraded"

// msgWaiting is published while a FLUSH has had no answer for waitScans x Config.Scan.
const (
	msgWaiting = "wrn-sync-waiting"
	waitScans  = 5
)

// Received handles the report of a member that its copy of a log has length bytes.
func (h *handler) Received(_ context.Context, peer, resource, log string, length int64) error {
	w, err := h.resource(resource)
	if err != nil {
		return err
	}
	name, err := logfile.ParseName(log)
	if err != nil {
		return err
	}
	eng := w.Engine()
	if !trust.MayRead(w.Links(), w.Res, peer) || eng == nil {
		// The membership or the engine may appear in a moment: ErrBusy makes the member repeat its report.
		return fmt.Errorf("resource %s: %s does not wait for reports of %s: %w", resource, h.n.cfg.Node, peer, transport.ErrBusy)
	}
	return eng.Received(peer, logfile.Position{Log: name, Offset: length})
}

// configureEngine passes the settings in the tree on to the engine: sync mode, members and replay delay.
func (w *worker) configureEngine(s *symlinktree.Snapshot) {
	eng := w.Engine()
	if eng == nil {
		return
	}
	mode := w.keepPromise(s, eng)
	byStandbys := w.auto.Confirms()
	if byStandbys {
		mode = symlinktree.SyncMode{} // the guard adds the standbys to each FLUSH
	}
	w.fetch.Report(!byStandbys && takeover.AwaitsReports(s, w.Res))
	changed := eng.SetConfirm(device.Confirm{Members: mode.Members, Patience: mode.Patience})
	if changed && !byStandbys {
		w.Log.Info("what FLUSH waits for", "mode", mode.String())
	}
	eng.KeepMembers(symlinktree.Members(s, w.Res))
	eng.SetReplayDelay(replayDelay(s, w.Res, w.Node))
}

// promise is what this node has promised its clients in mode sync.
type promise struct {
	schema.Promise
	successor string // the member because of which FLUSH fails; "": none
}

// keepPromise returns the sync mode of this node. In mode sync it lets each FLUSH fail once the node has a successor. A
// FLUSH that waited instead would keep the device open for ever. An opener repeats it at the successor.
func (w *worker) keepPromise(s *symlinktree.Snapshot, eng *device.Engine) symlinktree.SyncMode {
	mode := schema.SyncMode.Of(w.Res).Get(s)
	var next promise
	if mode.Members == 0 && w.promise == next {
		return mode
	}
	if w.mayAnswerFlush(s, eng.Status().Current) {
		mode, next.Promise = takeover.ModeOf(s, w.Res, w.Node, w.promise.Promise)
	}
	var refusal error
	if next.Members > 0 && next.Ended == 0 {
		next.successor = takeover.Successor(s, w.Res, w.Node)
	}
	if next.successor != "" {
		refusal = fmt.Errorf("resource %s: %s has taken over, and does not get these writes: %w", w.Res, next.successor, syscall.ESHUTDOWN)
		if w.promise.successor == "" && w.device.Exists() && !w.remote.IsOpener() {
			w.Log.Warn("another member has taken over: in mode sync each FLUSH fails; close the device", logkey.Peer, next.successor)
		}
	}
	device.RefuseConfirm(eng, refusal)
	if link := schema.SyncPromise.Of(w.Res, w.Node); link.Get(s) != next.Promise && w.Member() {
		w.Put(link.To(next.Promise)) // not synced: no device outlasts a power cut
	}
	w.promise = next
	return mode
}

// mayAnswerFlush reports whether this node is designated, or was primary and does not follow another one yet. After a
// restart its device can be open while the engine is still in an older log.
func (w *worker) mayAnswerFlush(s *symlinktree.Snapshot, current logfile.Name) bool {
	hasOwnDevice := w.device.Exists() && !w.remote.IsOpener()
	return current.Host == w.Node || schema.Primary.Of(w.Res).Is(s, w.Node) || hasOwnDevice
}

func modeOf(c device.Confirm) symlinktree.SyncMode {
	return symlinktree.SyncMode{Members: c.Members, Patience: c.Patience}
}

// replayDelay returns the age from which on this node replays a record. The designated primary replays everything at
// once.
func replayDelay(s *symlinktree.Snapshot, r symlinktree.Resource, node string) time.Duration {
	if schema.Primary.Of(r).Get(s) == node {
		return 0
	}
	return time.Duration(max(0, schema.ReplayDelay.Of(r, node).Get(s))) * time.Second
}

// unansweredFlush returns the message about a FLUSH that waits for members.
func (w *worker) unansweredFlush(s *symlinktree.Snapshot, c device.ConfirmStatus) string {
	missing := slices.DeleteFunc(symlinktree.Members(s, w.Res), func(m string) bool { return m == w.Node || slices.Contains(c.Have, m) })
	cause := "these do not have it: " + strings.Join(missing, ", ")
	if len(missing) == 0 {
		cause = "there are too few"
	}
	advice := fmt.Sprintf("marsadm set-sync-mode %s async ends that", w.Res)
	if auto.Enabled(s, w.Res) {
		advice = fmt.Sprintf("marsadm why %s tells how to end that", w.Res)
	} else if !schema.Primary.Of(w.Res).Is(s, w.Node) {
		advice += " once " + w.Node + " is designated again"
	}
	return fmt.Sprintf("FLUSH of %s on %s is not answered until %d of the other members have the log (%s); %s",
		w.Res, w.Node, c.Members, advice, cause)
}

// syncStatus completes the status of the engine, which does not know the standbys.
func (w *worker) syncStatus(engine device.ConfirmStatus) device.ConfirmStatus {
	switch {
	case w.auto.Confirms():
		c := w.auto.ConfirmStatus()
		c.Waiting = engine.Waiting
		c.Oldest = engine.Oldest
		return c
	case engine.Members == 0: // a FLUSH that waits for the lease does not wait because of the mode
		return device.ConfirmStatus{Confirm: engine.Confirm}
	}
	return engine
}

// publishSyncMode publishes the sync mode in force, and since when members lack confirmed writes. A resource whose sync
// mode was never set gets no such links.
func (w *worker) publishSyncMode(s *symlinktree.Snapshot, msgs message.Set, st device.Status) {
	if !schema.SyncMode.Of(w.Res).Exists(s) && !schema.SyncModeInForce.Of(w.Res, w.Node).Exists(s) {
		return
	}
	c := w.syncStatus(st.Confirm)
	show(w, schema.SyncWaiting, int64(c.Waiting))
	if !c.Oldest.IsZero() && time.Since(c.Oldest) > waitScans*w.cfg.Scan {
		msgs.Say(msgWaiting, w.unansweredFlush(s, c))
	}
	recovering := st.Mode != device.Logging && !w.own.endKnown(s)
	switch {
	case st.Current.IsZero(), recovering:
		// The state is unknown, so an earlier warning stays.
		if m := w.messages().Current(msgDegraded); m.Text != "" {
			msgs[msgDegraded] = m.Message
		}
		// In mode near the last run may have degraded, and a power cut may have lost the link that said so.
		if schema.SyncMode.Of(w.Res).Get(s).Patience > 0 && !w.own.endKnown(s) && schema.SyncDegraded.Of(w.Res, w.Node).Get(s) == 0 {
			show(w, schema.SyncDegraded, symlinktree.Stamp(time.Now().UnixNano()))
		}
		return
	case st.Current.Host != w.Node:
		c.Since = time.Time{} // another primary answers FLUSH now
	}
	mode := func() { show(w, schema.SyncModeInForce, modeOf(c.Confirm)) }
	if c.Since.IsZero() {
		mode()
		if c.Members > 0 {
			show(w, schema.SyncMembers, symlinktree.Members(s, w.Res))
		}
		show(w, schema.SyncDegraded, 0)
		return
	}
	// In this order: no node may see the new mode together with an old state.
	show(w, schema.SyncDegraded, symlinktree.Stamp(c.Since.UnixNano()))
	mode()
	text := "fewer than %d members have all that FLUSH of %s on %s has confirmed: until they have caught up it may be on this node alone"
	if c.Degraded {
		text += ", and FLUSH waits for none of them"
	}
	msgs.Say(msgDegraded, fmt.Sprintf(text, c.Members, w.Res, w.Node))
}
