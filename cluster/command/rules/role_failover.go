package rules

import (
	"cmp"
	"fmt"
	"slices"
	"syscall"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/loss"
	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
	"mars/logfile"
	"mars/symlinktree"
)

// Method is the way in which a failover makes its host primary.
type Method string

// The methods of a failover.
const (
	Unchanged Method = "none"     // the host is primary already
	Handover  Method = "handover" // the old primary is demoted, and no write is lost
	Promotion Method = "takeover" // forced failover: without the old primary, with all writes that the other members have
)

// FailoverInput has what a failover depends on beside the tree.
type FailoverInput struct {
	Silent   []string           // the members that do not answer
	Force    bool               // bypass a primary that answers, and writes that a member cannot send
	MaxLoss  *time.Duration     // nil: no limit
	Restored *PreResyncSnapshot // by an earlier step of this failover; nil: none
	// SparesPrimary refuses to demote a primary that answers, by a handover or by force.
	SparesPrimary bool
}

// Failover is the plan for the failover of one resource. Only a forced failover has the fields after Old.
type Failover struct {
	Method Method
	Old    string // the old primary; empty if none is known
	Reach
	// PreResync is set if the host is promoted from its pre-resync snapshot. Restore is set if marsd still has to
	// restore that.
	PreResync *PreResyncSnapshot
	Restore   bool
	// FetchFirst is set if the host fetches up to End before it is designated. Otherwise marsd does so afterwards,
	// because the designated member has written no log, and the others do not follow beyond its position.
	FetchFirst bool
	LostTime   time.Duration // see LostTime
	Silence    time.Duration // of the old primary; 0 if it answers, or was never heard
	// Unknown has one sentence for each member that may have writes of which the tree does not tell.
	Unknown []string
	// Lacks has the volumes of which the host has no consistent copy. They leave the resource.
	Lacks []volume.Volume
	// WithSilent is the part of Lost, in bytes, that unreachable members other than the old primary have.
	WithSilent int64
	// SyncMode is set if the old primary was in synchronous mode. KeepsConfirmed is set if that guarantees that no
	// write is lost that a FLUSH has confirmed.
	SyncMode, KeepsConfirmed bool
	// Stale tells why the failover can lose more than the lag of a running replica; "" if it cannot, or if a limit or
	// synchronous mode bounds the loss. It needs consent.
	Stale string
	// needsConsent is set if the failover is stale without a limit, so that a hint has to name --yes.
	needsConsent bool
	// contact is the estimate of the loss as far as the contact with an unreachable old primary decides it.
	contact loss.Estimate
	// syncDoubt tells why the last known synchronous mode proves nothing; "" if it does, or the mode is another one.
	syncDoubt string
	// idleClients is set if the clients of the port were idle at the last contact with the old primary. idleLease is how
	// long they can still reconnect; it is not positive if they cannot.
	idleClients bool
	idleLease   time.Duration
	standbyOf   schema.RoleRecord    // the record whose limits bound the loss; zero if the host is no standby
	forced      bool                 // the claim also succeeds if standbyOf is outdated
	res         symlinktree.Resource // for the advised commands
	backupHint  string               // see backupHint
	attachments []string             // see describeAttachments
}

// Estimate returns the limits of the loss of a forced failover.
func (f Failover) Estimate() loss.Estimate {
	e := f.contact
	e.Bytes, e.Announced, e.KeepsFlushed = f.Lost, f.LostTime, f.KeepsFlushed()
	return e
}

// KnownLostTime returns LostTime. It is negative if that is unknown, as it is before a method was chosen.
func (f Failover) KnownLostTime() time.Duration {
	if f.Method == "" {
		return -1
	}
	return f.LostTime
}

// PlanFailover decides how the host of c becomes primary, or refuses. For a handover the checks of CheckPrimary and
// CheckPositions remain to be made. The plan of a forced failover is also valid with the refusal of its loss.
func PlanFailover(c *status.Context, in FailoverInput) (Failover, error) {
	t := c.Tree
	r := c.Resource()
	host := c.Host
	f := Failover{Old: cmp.Or(silentHolder(t, r, in.Silent), OldPrimary(t, r))}
	if Serves(t, r, host) {
		f.Method = Unchanged
		return f, nil
	}
	besideRefused := CheckNoneRefused(c, f.Old, in.Silent)
	if besideRefused != nil && !in.Force {
		return f, besideRefused
	}
	if f, applies, err := planPreResyncSnapshot(c, in); applies {
		return f, err
	}
	reach := ReachOf(t, r, host, in.Silent)
	written := leaderHasWritten(t, r)
	if err := checkBranch(t, r, host, f.Old); err != nil {
		return f, err
	}
	oldWaits := !written && in.answers(c, f.Old) && !schema.IsPrimary.Of(r, f.Old).Get(t)
	if oldWaits && schema.Disk.Of(r, reach.Writer).Exists(t) {
		f.Old = reach.Writer // the designated member still waits for the writes of that one
		if err := checkBranch(t, r, host, f.Old); err != nil {
			return f, err
		}
	}
	oldAnswers := f.Old != host && in.answers(c, f.Old)
	if in.SparesPrimary && oldAnswers {
		return f, refusal.New("marsadm drain "+f.Old+" hands its primary roles over", "its primary %s answers", f.Old)
	}
	// No handover is possible in a split brain, but the last primary can go on with its own branch.
	resumes := f.Old == host && !status.DetectSplit(t, string(r)).Found
	if resumes || (oldAnswers && !in.Force) {
		f.Method = Handover
		return f, nil
	}
	if err := checkMayFailOver(c, in, reach); err != nil {
		return f, err
	}
	f.Method = Promotion
	f.Reach = reach
	f.FetchFirst = written
	f.LostTime = LostTime(c, reach)
	f.Lacks = diskstate.Lacks(t, r, host)
	f.forced = in.Force
	f.describeUnknown(c, in.Silent)
	if besideRefused != nil {
		f.Unknown = append(f.Unknown, besideRefused.Error())
	}
	f.describeStale(c, in)
	f.describeAttachments(c)
	return f, checkLossAccepted(t, r, host, f, in)
}

// answers reports whether a member is reachable, and its disk still counts as its replica.
func (in FailoverInput) answers(c *status.Context, member string) bool {
	return member != "" && !slices.Contains(in.Silent, member) && !status.Unconfirmed(c.Tree, c.Res, member)
}

// checkMayFailOver refuses a forced failover by the host of c for the reasons that do not depend on its loss.
func checkMayFailOver(c *status.Context, in FailoverInput, reach Reach) error {
	t := c.Tree
	r := c.Resource()
	host := c.Host
	for _, m := range status.Members(t, string(r)) {
		serves := m != host && in.answers(c, m) && schema.IsPrimary.Of(r, m).Get(t)
		passedOver := in.Force && m == reach.Writer
		if serves && !passedOver {
			return stillPrimary(r, m)
		}
	}
	ready := withoutStopAtDeletedLog(afterSyncEnd(t, r, host, in.Silent), r, host)
	if err := checkPromotion(ready, PrimaryInput{Res: r, Host: host, BypassesOld: true}); err != nil {
		return err
	}
	if refused := checkClaim(t, r, host, reach.End); refused != nil && !in.Force {
		if err := CheckVotersAnswer(t, r, host); err != nil {
			return err // force would not help without a quorum
		}
		return refused
	}
	delay := schema.ReplayDelay.Of(r, host).Get(t)
	goal := replayGoal(t, r, host, reach.Writer, reach.End)
	if delay != 0 && goal != "" {
		return refusal.New(fmt.Sprintf("marsadm set-replay-delay %s 0, then again", r),
			"%s has to replay past %s first, but replays only what is %d s old", host, goal, delay)
	}
	return nil
}

// checkLossAccepted refuses a forced failover whose plan loses more than the administrator has accepted.
func checkLossAccepted(t symlinktree.Reader, r symlinktree.Resource, host string, f Failover, in FailoverInput) error {
	if err := checkLack(t, r, host, f, in); err != nil {
		return err
	}
	if err := checkLeastLoss(t, r, host, f, in); err != nil {
		return err
	}
	bound := f.standbyOf.Limits.MaxLoss
	boundSuffices := bound > 0 && in.MaxLoss != nil && bound <= *in.MaxLoss
	if boundSuffices && !in.Force {
		return nil // the claim fails unless the host is still a standby
	}
	return checkLoss(r, f, in.MaxLoss)
}

// stillPrimary is the refusal of a forced failover beside a primary that answers.
func stillPrimary(r symlinktree.Resource, m string) error {
	return refusal.InUse.New(fmt.Sprintf("close its device; or, to go on with its data, on %s: marsadm failover %s", m, r),
		"%s answers and is still primary", m)
}

// CheckDrill refuses if a failover to host would be refused, or would serve content that is known to differ. On a
// backup node or a protected member it checks only the data.
func CheckDrill(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	if err := checkContent(t, r, host); err != nil {
		return err
	}
	if err := CheckDiskHasPosition(t, r, host); err != nil || Serves(t, r, host) {
		return err
	}
	if err := checkBranch(t, r, host, OldPrimary(t, r)); err != nil || CheckMayServe(t, r, host) != nil {
		return err
	}
	return checkPromotion(t, PrimaryInput{Res: r, Host: host})
}

// AsPrimary returns the changes of the tree by which host has become the only primary.
func AsPrimary(t symlinktree.Reader, r symlinktree.Resource, host string) []change.Op {
	batch := []change.Op{change.Set(schema.Primary.Of(r).To(host))}
	for _, m := range status.Members(t, string(r)) {
		batch = append(batch, change.Set(schema.IsPrimary.Of(r, m).To(m == host)))
	}
	return batch
}

// WhyFlushWaits returns why too few members can confirm a FLUSH on primary once batch has been applied; "" if enough can.
// It asks the conditions of package status about that future tree, so it agrees with what why will show.
func WhyFlushWaits(c status.Context, primary string, batch []change.Op) string {
	if primary == "" || !schema.SyncMode.Of(c.Resource()).Exists(c.Tree) {
		return ""
	}
	c.Tree, c.Host = change.After(c.Tree, batch...), primary
	for _, f := range c.Findings(c.Report(primary)) {
		if f.Is(status.CondFlushWillWait, status.CondFlushWaits) {
			return f.Problem
		}
	}
	return ""
}

// checkBranch refuses a replica on a branch that has lost an earlier failover. No force overrides this.
func checkBranch(t symlinktree.Reader, r symlinktree.Resource, host, old string) error {
	rel := history.Read(t, r).Relate(host, old)
	if old == "" || rel.Kind != history.Diverged {
		return nil
	}
	byHand := fmt.Sprintf("run it on a member that follows %s; marsadm invalidate %s makes %s one. "+
		"To go back to this branch instead: %s", old, r, host, ForceHint(r))
	return refusal.WouldLoseData.New(splitHint(t, r, byHand, host),
		"%s is on another branch than %s, and a failover would discard the branch of %s: %s", host, old, old, rel.Reason)
}

// checkPromotion refuses a host that cannot serve the history of the resource. Paused fetch and replay are resumed.
func checkPromotion(t symlinktree.Reader, in PrimaryInput) error {
	r, host := in.Res, in.Host
	in.IgnoreSync = true
	in.AcceptLack = true
	resumed := change.After(t, PlanResume(t, r, host)...)
	if err := CheckPrimary(resumed, in); err != nil {
		return err
	}
	if err := checkUsable(t, r, host, true); err != nil {
		return err
	}
	if why := ReplayError(t, r, host); why != "" {
		return replayStopped(host, why, elsewhereOrForce(r)) // CheckPrimary has let this pass, so no other primary is left
	}
	return nil
}

// PlanResume turns on fetch and replay of host, where they are off.
func PlanResume(t symlinktree.Reader, r symlinktree.Resource, host string) []change.Op {
	fetch, _ := PlanSetSwitch(t, r, host, schema.Connect, true, false)
	replay, _ := PlanSetSwitch(t, r, host, schema.AllowReplay, true, false)
	return append(fetch, replay...)
}

// PlanPromotion designates host, accepts the loss of all writes after the end of f, and lets the services follow. marsd
// acts on the link accept-loss, so lossless comes before it.
func PlanPromotion(t symlinktree.Reader, r symlinktree.Resource, host string, f Failover) []change.Op {
	batch := slices.Concat(PlanHome(t, r, host), planRevoke(t, r, host), PlanDesignate(t, r, host))
	if f.KeepsFlushed() {
		batch = append(batch, change.Set(schema.Lossless.Of(r, host).To(true)))
	}
	batch = append(batch, change.Set(schema.AcceptLoss.Of(r, host).To(f.End)))
	if TemplatesMove(t, r) {
		batch = append(batch, change.Set(schema.SystemdWant.Of(r).To(host)))
	}
	return batch
}

// PlanHome records the member to which failback returns the primary role, before a failover or a drain moves the role
// to host. An earlier record stays.
func PlanHome(t symlinktree.Reader, r symlinktree.Resource, host string) []change.Op {
	old := OldPrimary(t, r)
	if old == "" || old == host {
		return nil
	}
	return []change.Op{change.Set(schema.Home.Of(r).To(schema.RoleHome{Node: cmp.Or(failover.HomeOf(t, r), old), Holders: []string{old, host}}))}
}

// PlanForce is the batch of primary --force. With fetch paused it accepts the loss of all logs that are not here. With
// fetch on, the force is about a damaged own log or another disk, and marsd still waits for the other members.
func PlanForce(t symlinktree.Reader, r symlinktree.Resource, host string) []change.Op {
	batch := append(planRevoke(t, r, host), PlanDesignate(t, r, host)...)
	if at, known := history.Read(t, r).Stands(host); known && !schema.Connect.Of(r, host).Get(t) {
		batch = append(batch, change.Set(schema.AcceptLoss.Of(r, host).To(at)))
	}
	return batch
}

// NotFetched returns what host lacks for a forced failover that ends at end, "" if it has all. That includes its
// replayGoal.
func NotFetched(t symlinktree.Reader, r symlinktree.Resource, host string, end logfile.Position, silent []string) string {
	x := ReachOf(t, r, host, silent)
	if end.Passed(x.Has) {
		return fmt.Sprintf("%s are still to be fetched from %s", wording.SizeText(x.Fetch), Words(x.Sources))
	}
	if goal := replayGoal(t, r, host, x.Writer, end); goal != "" {
		return "replay has not passed " + goal
	}
	return ""
}

// replayGoal returns what the replay of host has to pass before a forced failover designates it; "" if there is
// nothing. As the designated member it would stop at a fork.
func replayGoal(t symlinktree.Reader, r symlinktree.Resource, host, writer string, end logfile.Position) string {
	switch {
	case beforeFork(t, r, host, writer, end):
		return "the fork of a split brain"
	case !member.Read(t, r, host).HasContent():
		return "the end of its resync"
	}
	return ""
}

// afterSyncEnd returns the tree with host as a consistent member, if only replay is missing for that.
func afterSyncEnd(t symlinktree.Reader, r symlinktree.Resource, host string, silent []string) symlinktree.Reader {
	if member.Read(t, r, host).HasContent() || !reachesSyncEnd(t, r, host, silent) {
		return t
	}
	return change.After(t, change.Delete(schema.SyncPos.Of(r, host).Path))
}

// withoutStopAtDeletedLog returns the tree without the error at which an outdated copy stops when it has replayed all
// of its logs. That does not prevent a forced failover, which counts the deleted logs as lost.
func withoutStopAtDeletedLog(t symlinktree.Reader, r symlinktree.Resource, host string) symlinktree.Reader {
	stop := schema.ReplayCode.Of(r, host)
	if stop.Get(t).Code != -int(syscall.ENOENT) || !pool.Outdated(t, r, host) {
		return t
	}
	return change.After(t, change.Delete(stop.Path))
}

// beforeFork reports whether a branch leaves the history of writer between the position of host and end.
func beforeFork(t symlinktree.Reader, r symlinktree.Resource, host, writer string, end logfile.Position) bool {
	h := history.Read(t, r)
	at, _ := h.Stands(host)
	return at.Log.Seq < end.Log.Seq && slices.ContainsFunc(h.Hosts(), func(m string) bool {
		fork := h.Relate(m, writer)
		return fork.Kind == history.Diverged && at.Log.Seq <= fork.Common.Log.Seq
	})
}

// checkLack refuses a forced failover without some volumes if the loss has a limit. Unless forced, it also refuses if a
// member that answers has all volumes.
func checkLack(t symlinktree.Reader, r symlinktree.Resource, host string, f Failover, in FailoverInput) error {
	if len(f.Lacks) == 0 {
		return nil
	}
	lacks := deviceNames(r, f.Lacks)
	better := lists.Filter(WithAllVolumes(t, r, in.Silent...), func(m string) bool {
		return member.Read(t, r, m).Allows(member.Primary) && checkBranch(t, r, m, f.Old) == nil
	})
	switch {
	case len(better) > 0 && !in.Force:
		return refusal.WouldLoseData.New(fmt.Sprintf("run it on %s; marsadm failover --force %s goes on without that volume", better[0], r),
			"%s lacks the volume %s, which %s has", host, lacks, better[0])
	case in.MaxLoss != nil:
		return refusal.WouldLoseData.New(f.acceptHint(r),
			"it would lose all of the volume %s, which %s lacks, and the limit is %s", lacks, host, *in.MaxLoss)
	}
	return nil
}

// revokedDisklessClient returns the primary that host bypasses, if that node has a remote attachment; else "".
func revokedDisklessClient(t symlinktree.Reader, r symlinktree.Resource, host string) string {
	if old := OldPrimary(t, r); old != host && schema.OpenOrder.Of(r, old).Exists(t) {
		return old
	}
	return ""
}

// planRevoke closes the remote attachment of the bypassed primary, so that the application can start elsewhere.
func planRevoke(t symlinktree.Reader, r symlinktree.Resource, host string) []change.Op {
	if old := revokedDisklessClient(t, r, host); old != "" {
		return []change.Op{change.Delete(schema.OpenOrder.Of(r, old).Path)}
	}
	return nil
}
