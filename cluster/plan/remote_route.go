package plan

import (
	"fmt"

	"mars/cluster/model/remote"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file decides where the requests of this node go, and whether it admits those of other nodes.

// router is a planner with the facts about the writer lock and the route.
type router struct {
	remotePlanner
	*RouteFacts
}

// changeRoute returns the next change of the writer lock or of this node's remote attachment; nil if they fit the links
// and the role of this node.
func changeRoute(d *Decision) preliminaryAction {
	if d.Facts.Route == nil {
		return nil
	}
	r := router{newRemotePlanner(d), d.Facts.Route}
	if change := r.changeWriterLock(); change != nil {
		return change
	}
	switch {
	case r.handsOver && !r.leads():
		return AbandonHandover{}
	case r.Own == nil:
		return r.beginAttachment()
	}
	return r.revokeAttachment()
}

// MayServe reports whether this node is an actual primary whose content remote attachments may use.
func MayServe(s *symlinktree.Snapshot, r symlinktree.Resource, f *Facts) bool {
	_, incomplete := schema.CloneOf(s, r)
	hidden := (f.Withheld || incomplete) && !f.Exported
	lostRole := f.Deposed || f.Fenced()
	return f.Mode == ModeLogging && !lostRole && !hidden
}

// changeWriterLock opens the writer lock of a designated primary. During a handover it stays open until the demotion
// closes it.
func (r *router) changeWriterLock() preliminaryAction {
	mayServe := MayServe(r.Tree, r.Res, &r.Facts)
	upToDate := r.WriterLockOpen && !r.LayoutChanged
	switch {
	case r.Busy:
		return nil
	case r.Unused && !r.HasDevice && !r.Claimed:
		return ForgetUsers{}
	case !mayServe && r.WriterLockOpen:
		return CloseWriterLock{}
	case mayServe && r.leads() && !upToDate:
		return OpenWriterLock{}
	}
	return nil
}

// beginAttachment gives the devices of this node the attachment that they need.
func (r *router) beginAttachment() preliminaryAction {
	id, needed := r.neededAttachment()
	if !needed || r.OpenTried || !r.mayOpen() || r.awaitsClaim() {
		return nil
	}
	order := schema.OpenOrder.Of(r.Res, r.node).Get(r.Tree)
	otherWrites := r.logging && r.Writer != 0
	return BeginAttachment{ID: id, ReadOnly: order.ReadOnly || (order.Auto && otherWrites)}
}

func (r *router) mayOpen() bool { return !r.Busy && !r.Facts.Closing }

// neededAttachment returns BeginAttachment.ID.
func (r *router) neededAttachment() (id uint64, needed bool) {
	ordered := r.order.ID != 0
	earlier := schema.Opened.Of(r.Res, r.node).Get(r.Tree).ID
	switch {
	case earlier != 0 && (r.HasDevice || !ordered):
		return earlier, true // the users of a device that marsd has left belong to that attachment
	case r.Facts.Deposed && r.HasDevice:
		return 0, true // an attachment that was withdrawn is stale, and its users do not keep this node primary
	}
	return r.order.ID, ordered
}

// awaitsClaim reports whether a new attachment on the primary would give the right to write to outdated users, or take
// it from users that have it.
func (r *router) awaitsClaim() bool {
	if !r.logging || r.Facts.Deposed || r.order.Auto || r.Opened {
		return false
	}
	provenUnused := r.Unused && r.Claimed
	return r.Outdated || (r.order.ReadOnly && !provenUnused)
}

// revokeAttachment fails the I/O of an attachment that was withdrawn, or that has lost the source of its migration.
func (r *router) revokeAttachment() preliminaryAction {
	switch {
	case r.Revoked:
		return nil
	case r.order.ID != r.Own.ID:
		return RevokeAttachment{Reason: "a forced command or a failover has closed the device"}
	case r.AwaitsWriter:
		if source, _ := remote.Writer(r.Tree, r.Res); source.State.Stale {
			return RevokeAttachment{Reason: fmt.Sprintf("the source of the migration on %s is stale", source.Host)}
		}
	}
	return nil
}

// followPrimary routes the requests of this node to the primary, and prepares for the live handover that it announces.
func followPrimary(d *Decision) {
	if d.Facts.Route == nil {
		return
	}
	r := router{newRemotePlanner(d), d.Facts.Route}
	if r.Own == nil {
		r.useEngine()
	} else {
		r.forward()
	}
	announced := remote.Serving(r.Tree, r.Res)
	r.hurry(announced)
	r.probe(announced)
}

func (r *router) useEngine() {
	if r.order.Closing && r.mayOpen() && r.awaitsClaim() {
		r.Emit(DropOpenOrder{})
	}
	r.Emit(UseEngine{})
}

func (r *router) forward() {
	if r.Unused {
		r.Emit(ForgetFailures{})
	}
	primary, ok := schema.Primary.Of(r.Res).Lookup(r.Tree)
	if ok && r.IsPrimary(primary) && !trust.IsBackup(r.Tree, primary) {
		r.Emit(ForwardTo{Primary: primary})
	}
}

// hurry speeds the writeback up while this node is the next primary.
func (r *router) hurry(announced schema.ServingState) {
	replays := r.Facts.Mode == ModeReplaying && !r.Facts.Closing
	isNext := replays && r.Peers.Alive[r.Self.Primary] && announced.To == r.node
	if isNext != r.Hurries {
		r.Emit(HurryHandover{On: isNext})
	}
}

// probe starts one probe for each handover to another node.
func (r *router) probe(announced schema.ServingState) {
	if r.Probed == announced.Began {
		return
	}
	if r.Probed != 0 {
		r.Emit(StopProbe{})
	}
	if r.Own != nil && announced.Began != 0 && announced.To != r.node {
		r.Emit(StartProbe{To: announced.To, Handover: announced.Began})
	}
}
