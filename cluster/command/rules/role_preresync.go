package rules

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/logfile"
	"mars/symlinktree"
)

// A member that loses its source during a resync is promoted in two steps. First marsd restores the pre-resync
// snapshot. Then the member is promoted like any consistent replica.

// PreResyncSnapshot describes the pre-resync snapshot from which a member is promoted.
type PreResyncSnapshot struct {
	At    logfile.Position
	Age   time.Duration // of its last write
	Wrong bool          // a scrub had found its content different
	// Discarded is set unless the snapshot is known to be in the history of the old primary.
	Discarded bool
}

func (k PreResyncSnapshot) String() string {
	text := fmt.Sprintf("a pre-resync snapshot, whose last write is %s old (%v)", wording.SpanText(k.Age.Seconds()), k.At)
	if k.Discarded {
		text += ", and which can have the discarded writes of a split brain"
	}
	if k.Wrong {
		text += ", and in which a scrub had found wrong content"
	}
	return text
}

// preResyncSnapshotOf returns the pre-resync snapshot that a member keeps or has restored; nil if there is none.
// restore is set if its disk does not have that content now.
func preResyncSnapshotOf(c *status.Context, host string) (k *PreResyncSnapshot, restore bool) {
	link := schema.KeptState.Of(c.Resource(), host)
	v := link.Get(c.Tree)
	at, err := logfile.ParsePosition(v.At)
	restore = !member.Read(c.Tree, c.Resource(), host).HasContent()
	available := v.Phase == schema.StateRestored
	if restore {
		available = v.Restorable()
	}
	if err != nil || !available {
		return nil, false
	}
	discarded := !status.OnBranch(history.Read(c.Tree, c.Resource()), OldPrimary(c.Tree, c.Resource()), at)
	return &PreResyncSnapshot{at, max(time.Millisecond, c.Since(v.Time, link.Path)), v.Wrong, discarded}, restore
}

// planPreResyncSnapshot plans a forced failover with the pre-resync snapshot. applies is false if the ordinary rules
// decide.
func planPreResyncSnapshot(c *status.Context, in FailoverInput) (f Failover, applies bool, err error) {
	t := c.Tree
	r := c.Resource()
	host := c.Host
	f.Old = OldPrimary(t, r)
	kept, restore := preResyncSnapshotOf(c, host)
	if !restore {
		kept = cmp.Or(kept, in.Restored)
	}
	if err := checkStateLost(t, r, host, in.Silent); err != nil {
		return f, true, err
	}
	if kept == nil || (restore && reachesSyncEnd(t, r, host, in.Silent)) {
		return f, false, nil
	}
	better, has := betterCopy(t, r, host, *kept, in.Silent), "has a consistent replica"
	oldAnswers := better != "" && better == f.Old
	if better == "" && restore {
		better, has = betterSyncing(t, r, host, *kept, in.Silent)
	}
	switch {
	case better != "" && restore && !oldAnswers:
		return f, true, refusal.WouldLoseData.New("run it on "+better, "%v, and %s %s", status.Unsynced(t, r, host), better, has)
	case oldAnswers && !restore && in.Force:
		return f, true, refusal.New(fmt.Sprintf("marsadm why %s", r), "%s answers again, so no role has changed; %s has %v", better, host, kept)
	case better != "", !in.Force && !restore:
		return f, false, nil
	case !in.Force:
		return f, true, refusal.WouldLoseData.New(
			fmt.Sprintf("bring %s back; or marsadm failover --force %s restores that snapshot", OrMissing(f.Old), r),
			"%v, but %s keeps %v", status.Unsynced(t, r, host), host, kept)
	}
	if err := checkMayServePreResync(t, r, host, in.Silent); err != nil {
		return f, true, err
	}
	f.Method = Promotion
	f.PreResync = kept
	f.Restore = restore
	f.describePreResyncLoss(c, in.Silent)
	if in.MaxLoss != nil && kept.Age > *in.MaxLoss && in.Restored == nil {
		return f, true, refusal.WouldLoseData.New(
			fmt.Sprintf("bring %s back, or accept the loss: marsadm failover --force %s", OrMissing(f.Old), r),
			"%s has only %v, and the limit is %s", host, kept, *in.MaxLoss)
	}
	return f, true, checkLack(t, r, host, f, in)
}

// checkMayServePreResync refuses a host that may not become primary with its pre-resync snapshot, even by force.
func checkMayServePreResync(t symlinktree.Reader, r symlinktree.Resource, host string, silent []string) error {
	if err := CheckMayServe(t, r, host); err != nil {
		return err
	}
	if err := checkConfirmed(t, r, host); err != nil {
		return err
	}
	return checkNoPrimaryAnswers(t, r, host, silent)
}

// checkStateLost refuses a member that has lost both its pre-resync snapshot and the source of its resync. Waiting does
// not help it.
func checkStateLost(t symlinktree.Reader, r symlinktree.Resource, host string, silent []string) error {
	v, old := schema.KeptState.Of(r, host).Get(t), OldPrimary(t, r)
	if v.Phase != schema.StateLost || !slices.Contains(silent, old) || member.Read(t, r, host).HasContent() || reachesSyncEnd(t, r, host, silent) {
		return nil
	}
	return refusal.WouldLoseData.New(fmt.Sprintf("bring %s back, or run it on a consistent member", old),
		"%v, and %s has lost its pre-resync snapshot: %s", status.Unsynced(t, r, host), host, v.Why)
}

// reachesSyncEnd reports whether host has copied everything, and replays the rest without the unreachable members.
func reachesSyncEnd(t symlinktree.Reader, r symlinktree.Resource, host string, silent []string) bool {
	state := member.Read(t, r, host)
	end, copied := state.Progress().SyncEnd()
	if !copied || state.Disk() == member.Copying || state.Has(member.ReplayStopped) {
		return false
	}
	return ReachOf(t, r, host, silent).End.Reached(end.Start())
}

// otherCandidates returns the members beside host that answer, may become primary and have a working disk.
func otherCandidates(t symlinktree.Reader, r symlinktree.Resource, host string, silent []string) (list []string) {
	for _, s := range member.In(t, r).Others(host) {
		if slices.Contains(silent, s.Host) || s.Has(member.Unconfirmed) {
			continue
		}
		couldServe := !s.HasAny(member.BackupNode, member.Protected, member.OtherDisk) && !DiskFails(t, r, s.Host)
		if schema.IsPrimary.Of(r, s.Host).Get(t) || couldServe {
			list = append(list, s.Host)
		}
	}
	return list
}

// betterCopy returns a consistent member that should serve instead of kept, the old primary first; "" if there is none.
func betterCopy(t symlinktree.Reader, r symlinktree.Resource, host string, kept PreResyncSnapshot, silent []string) string {
	var better []member.Candidate
	for _, m := range otherCandidates(t, r, host, silent) {
		switch {
		case CheckSynced(t, r, m) != nil:
		case m == OldPrimary(t, r):
			return m
		case beatsPreResync(t, r, m, kept, silent):
			better = append(better, member.Candidate{State: member.Read(t, r, m)})
		}
	}
	if len(better) == 0 {
		return ""
	}
	return slices.MinFunc(better, member.CompareCandidates).Host
}

// betterSyncing is betterCopy for the members that are being copied. has completes a sentence about that member.
func betterSyncing(t symlinktree.Reader, r symlinktree.Resource, host string, kept PreResyncSnapshot, silent []string) (better, has string) {
	keepers := []string{host}
	for _, m := range otherCandidates(t, r, host, silent) {
		switch {
		case member.Read(t, r, m).HasContent():
		case reachesSyncEnd(t, r, m, silent):
			if beatsPreResync(t, r, m, kept, silent) {
				return m, "becomes consistent by replay"
			}
		case schema.KeptState.Of(r, m).Get(t).Why == "": // no restore has failed there
			keepers = append(keepers, m)
		}
	}
	if best := status.BestPreResync(t, r, history.Read(t, r), OldPrimary(t, r), keepers); best != host {
		return best, "keeps a better pre-resync snapshot"
	}
	return "", ""
}

// beatsPreResync reports whether the replica of m, with the logs that it can replay, is at least as good as kept.
func beatsPreResync(t symlinktree.Reader, r symlinktree.Resource, m string, kept PreResyncSnapshot, silent []string) bool {
	h, old := history.Read(t, r), OldPrimary(t, r)
	if h.Relate(m, old).Kind == history.Diverged {
		return false
	}
	end, _ := h.Stands(m)
	if ReplayError(t, r, m) == "" {
		end = ReachOf(t, r, m, silent).End
	}
	keptIsNewer := status.OnBranch(h, old, kept.At) && kept.At.Passed(end)
	if !keptIsNewer {
		return true
	}
	return kept.Wrong && !member.Read(t, r, m).Has(member.WrongContent)
}

// checkNoPrimaryAnswers refuses if another member is primary and answers.
func checkNoPrimaryAnswers(t symlinktree.Reader, r symlinktree.Resource, host string, silent []string) error {
	for _, m := range status.Members(t, string(r)) {
		if m != host && !slices.Contains(silent, m) && !status.Unconfirmed(t, string(r), m) && schema.IsPrimary.Of(r, m).Get(t) {
			return stillPrimary(r, m)
		}
	}
	return nil
}

// describePreResyncLoss fills in what the forced failover loses. Before the restore that is all after the pre-resync
// snapshot. Afterwards the logs count that are here or can be fetched, because marsd replays them before it becomes
// primary.
func (f *Failover) describePreResyncLoss(c *status.Context, silent []string) {
	t := c.Tree
	r := c.Resource()
	host := c.Host
	if at := f.PreResync.At; f.Restore {
		t = change.After(t, change.Set(schema.Replay.Of(r, host).To(symlinktree.Replay{Seq: at.Log.Seq, Origin: at.Log.Host, Min: at.Offset})))
	} else {
		f.Lacks = diskstate.Lacks(t, r, host)
	}
	h := history.Read(t, r)
	rel := h.Relate(host, f.Old)
	f.End, _ = h.Stands(host)
	f.Lost = rel.ExtraB
	f.Unlogged = f.Old != "" && h.HasUnlogged(f.Old, host)
	if rel.Kind == history.Behind && !f.Restore {
		f.Lost = ReachOf(t, r, host, status.Members(t, c.Res)).Lost
		replays := schema.ReplayDelay.Of(r, host).Get(t) == 0 && ReplayError(t, r, host) == ""
		if reach := ReachOf(t, r, host, silent); reach.Fetch > 0 && replays && leaderHasWritten(t, r) {
			f.Reach, f.FetchFirst = reach, true
		}
	}
	switch {
	case f.Unlogged || rel.Kind == history.Diverged || rel.Kind == history.Unknown:
		f.LostTime = -1
	case f.Lost > 0:
		f.LostTime = f.PreResync.Age
	}
	f.describeUnknown(c, silent)
	f.KeepsConfirmed = false
	f.WithSilent = 0
	f.backupHint = ""
	f.standbyOf = schema.RoleRecord{}
	if rel.Kind == history.Unknown {
		f.Unknown = append(f.Unknown, "how much was written after that snapshot")
	}
	f.describeAttachments(c)
}

// PlanRestore requests the restore of the pre-resync snapshot. An interrupted invalidate may have left the switches
// off.
func PlanRestore(t symlinktree.Reader, r symlinktree.Resource, host string) []change.Op {
	return append([]change.Op{
		change.Set(schema.KeptStateOrder.Of(r, host).To(schema.RestoreState)), change.Set(schema.Attach.Of(r, host).To(true)),
	}, PlanResume(t, r, host)...)
}
