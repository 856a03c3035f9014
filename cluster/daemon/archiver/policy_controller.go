package archiver

import (
	"cmp"
	"path/filepath"
	"time"

	"mars/cluster/daemon/pitr"
	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/snapshots"
	"mars/cluster/model/policy"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// This file applies the retention and backup policy of a resource to a replica, as package policy has chosen. So the
// settings continue when members come and go. It has no goroutine, and a timer only while a member is unreachable or
// about to begin.

// PolicyController brings the retention and the archive of one resource to their desired state. It belongs to the goroutine
// of the worker.
type PolicyController struct {
	*replica.Replica
	Storage  *snapshots.Storage
	Archiver *Archiver
	Silences func() map[string]status.Silence
	Scan     time.Duration

	chosen time.Time // since when this member has to begin; zero: it does not
	timer  *time.Timer
}

// settleScans is how long a choice has to last, in multiples of Scan. The links of a command or a peer arrive one by one.
const settleScans = 3

// Round begins or lengthens the settings that are due, and publishes which ones come from policies.
func (w *PolicyController) Round(s *symlinktree.Snapshot) {
	w.forgetEnded(s)
	var state schema.WishState
	var order schema.ArchiveWish
	if policy.Concerns(s, w.Res, w.Node) && w.Member() {
		state, order = w.meet(s)
	} else {
		w.Archiver.Relieve(policy.Relief{})
	}
	state.Problem = w.Archiver.Want(order)
	pitr.Publish(w.Replica, schema.Wishes.Of(w.Res, w.Node), state)
}

// meet sets the retention, and returns the archive that has to begin or to grow, if any.
func (w *PolicyController) meet(s *symlinktree.Snapshot) (state schema.WishState, order schema.ArchiveWish) {
	mayBegin := w.Archiver.IsBusy() // read before the setting, so that a beginning archive shows in one of them
	silences := w.Silences()
	res := policy.Read(s, w.Res, func(host string) time.Duration { return silences[host].For })
	own := res.Member(w.Node) // other nodes can delete what this one has published
	own.Retention, own.Protected = w.retention(), w.Storage.Protected()
	own.Archive = policy.ArchiveOf(s, w.Archiver.Setting(), res.Wanted.Archive.Target, own.Taken.Archive.Target)
	if res.Follows(policy.Retention, *own) {
		state.Retention = own.Retention
	}
	if res.Follows(policy.Archive, *own) || w.Archiver.IsFromPolicy() {
		state.Archive, own.Taken.Archive = own.Archive, own.Archive
	}
	own.Relieves = own.Relieves && (own.Has(policy.Archive) || mayBegin)
	state.Relieves = res.Relieves(*own)
	room := w.Archiver.Relieve(res.Relief(s, *own))
	state.Reserved = room.Reserved
	state.NoRoom = room.NoRoom
	state.Filled = room.Filled
	if room.Waits {
		own.HasTarget = false // so it is not chosen, and begins neither the archive nor the retention for that
	}
	if !w.settled(s, res) {
		return state, order
	}
	next := res.Next(*own)
	if next.Retention != own.Retention && w.setRetention(own.Retention, next.Retention) {
		state.Retention = next.Retention
	}
	if next.Archive != own.Archive {
		order = next.Archive
	}
	return state, order
}

// settled reports whether this member may act on the choice, and plans a round for the time when that can change.
func (w *PolicyController) settled(s *symlinktree.Snapshot, res policy.Resource) bool {
	_, incomplete := schema.CloneOf(s, w.Res)
	var rest time.Duration
	if incomplete || (res.Choose(policy.Retention) != w.Node && res.Choose(policy.Archive) != w.Node) {
		w.chosen = time.Time{}
	} else {
		if w.chosen.IsZero() || !w.Confirmed(s) {
			w.chosen = time.Now()
		}
		rest = max(0, settleScans*w.Scan-time.Since(w.chosen))
	}
	if w.timer != nil {
		w.timer.Stop()
	}
	if after := cmp.Or(rest, res.NextChange()); after > 0 {
		w.timer = time.AfterFunc(after, w.Wake)
	}
	return rest == 0 && !incomplete && !schema.Deleting.Of(w.Res).Exists(s) && !schema.Leaving.Of(w.Res, w.Node).Exists(s)
}

// retention returns the retention in force.
func (w *PolicyController) retention() schema.RetentionPolicy {
	if p, ok := schema.Retention.Of(w.Res, w.Node).Lookup(w.Tree); ok {
		return p
	}
	return schema.RetentionPolicy(snapshot.RecoveryWindowOf(w.Storage.Store).Timeline().Policy)
}

// setRetention replaces a retention, unless a command has just done that. It reports success.
func (w *PolicyController) setRetention(old, next schema.RetentionPolicy) bool {
	link := schema.Retention.Of(w.Res, w.Node)
	if _, err := w.Tree.Rescan(filepath.Dir(link.Path)); err != nil {
		w.Log.Warn("cannot read the tree", logkey.Err, err)
	} else if w.retention() == old {
		w.Put(link.To(next))
	}
	return link.Is(w.Tree, next)
}

// forgetEnded deletes the record of an ended setting that this member continues.
func (w *PolicyController) forgetEnded(s *symlinktree.Snapshot) {
	for _, k := range []policy.Kind{policy.Retention, policy.Archive} {
		link := policy.Ended(k, w.Res)
		if ended, ok := link.Lookup(s); ok && ended.Host != w.Node && policy.Continues(s, w.Res, k, ended, w.Node) {
			pitr.Publish(w.Replica, link, schema.EndedSetting{})
		}
	}
}
