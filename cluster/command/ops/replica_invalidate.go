package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/loss"
	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// scope has the options that tell how much an invalidation compares. Without any, the state of the replica decides.
type scope struct{ full, skipLog bool }

// Invalidate discards the replica and copies what differs. With full it compares everything.
func Invalidate(ctx context.Context, s *control.Session, full bool) error {
	return s.Alone(ctx, func() error { return invalidate(ctx, s, scope{full: full}, Unattended{}) })
}

// SkipLog resyncs a replica that is far behind instead of replaying its backlog. No other program may have written to
// its disk.
func SkipLog(ctx context.Context, s *control.Session) error {
	return s.Alone(ctx, func() error { return invalidate(ctx, s, scope{skipLog: true}, Unattended{}) })
}

// ConfirmHealthy needs consent to Invalidate a replica that does not need it.
func ConfirmHealthy(s *control.Session) error {
	if !rules.IsHealthySecondary(s.Status()) {
		return nil
	}
	return s.RequireConsent(control.Hazard{
		Effects: control.Effect("the replica of %s on %s has no known fault: invalidate makes it inconsistent until its resync "+
			"has finished, and can delete its snapshots", s.Res, s.Host),
		Question: fmt.Sprintf("Invalidate %s, too?", s.Res),
		Remedy:   "name only the resources that need it",
	})
}

// Unattended has what differs for an invalidation that marsd runs by itself.
type Unattended struct {
	// Close makes marsd close the disk, and is nil for marsadm. With it the invalidation writes no switch, and its
	// caller has to open the disk again.
	Close func() error
	Begun symlinktree.Stamp // when the interrupted invalidation has begun that this one completes; 0: there is none
	// Lossless makes the invalidation fail with ErrLossy where marsadm would need consent to a loss.
	Lossless bool
	// NeedsKept reports whether it is a loss if the replica cannot keep a pre-resync snapshot. Lossless requires it.
	NeedsKept func() bool
	// SaveLost is set for a rejoin. It saves the writes that the primary lacks, right before the replica is discarded.
	SaveLost func(context.Context) error
}

// ask fetches the latest links of the members, and returns the dead ones. A rejoin asks only the primary, and only
// before it discards the replica: all members keep the logs from a fork on.
func (u Unattended) ask(ctx context.Context, s *control.Session, discards bool) (dead []string, err error) {
	switch {
	case u.SaveLost == nil:
		return s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges)
	case discards:
		return s.Ask(ctx, []string{schema.Primary.Of(s.Res).Get(s.Tree)}, string(s.Res), control.ExchangeChanges)
	}
	_, err = s.Tree.Rescan(s.Res.Dir())
	return nil, err
}

// resync asks marsd what can differ. If an interrupted invalidation has discarded the position, its map counts instead.
func (u Unattended) resync(ctx context.Context, s *control.Session, full, lacks bool) (resync, error) {
	token := schema.Resync.Of(s.Res, s.Host).Read(s.Tree)
	if u.Begun != 0 && !full && token.State == schema.Present && token.Stamp > u.Begun {
		return resync{ResyncOffer: schema.ResyncOffer{Token: token.Text}}, nil
	}
	return askResync(ctx, s, full, lacks)
}

// Invalidate discards the replica and copies what differs.
func (u Unattended) Invalidate(ctx context.Context, s *control.Session) error {
	s = s.Consenting() // Lossless refuses each loss, unless this completes a discard that has happened already
	return s.Alone(ctx, func() error { return invalidate(ctx, s, scope{}, u) })
}

func invalidate(ctx context.Context, s *control.Session, asked scope, u Unattended) error {
	if err := u.admit(ctx, s); err != nil {
		return err
	}
	now := s.Status().Report(s.Host) // first, because a closed disk has no current state
	links := s.Tree.Snapshot()
	skipsLog := rules.SkipsLog(links, s.Res, s.Host, now, asked.skipLog)
	src, err := rules.FindSyncSource(s.Tree, s.Res, s.Host)
	if err == nil && !s.Force {
		err = rules.CheckNewLog(now, src)
	}
	if err != nil {
		return err
	}
	discarded := loss.RightBlocks
	if asked.full { // an outdated member needs the other kind of resync to bring lost sectors back
		discarded |= loss.BadBlocks
	}
	if err := RefuseLoss(s, lossOn(s, discarded, s.Host), nil); err != nil {
		return err
	}
	if err := u.refuseLossOfContent(s); err != nil {
		return err
	}
	if err := u.confirmLoss(s); err != nil {
		return err
	}
	if err := confirmLossOfEdit(s); err != nil {
		return err
	}
	hasOtherDisk := member.Read(s.Tree, s.Res, s.Host).Has(member.OtherDisk)
	if hasOtherDisk {
		if err := confirmUnknownDisks(ctx, s); err != nil {
			return err
		}
	}
	mayBeExchanged := !hasOtherDisk && !schema.IsAttached.Of(s.Res, s.Host).Get(s.Tree)
	until := []schema.Flag{schema.IsSyncing, schema.IsCopying, schema.IsReplaying, schema.IsAttached}
	if s.Force {
		// a running resync would publish how much it has copied, and replay its position
		until = []schema.Flag{schema.IsSyncing, schema.IsAttached}
	}
	volumesDiffer := rules.VolumesDiffer(s.Tree, s.Res, s.Host, src.Host)
	exported := s.Status().Snapshots(s.Host)
	reopen, err := u.closeDisk(ctx, s, until)
	if err != nil {
		return err
	}
	x, err := u.resync(ctx, s, asked.full || volumesDiffer, skipsLog || rules.LacksLog(now))
	if err == nil {
		err = u.secureReplica(ctx, s, src.Host)
	}
	if err == nil && mayBeExchanged && lacksPreResyncSnapshot(s) { // marsd keeps one only of a disk that it recognises
		err = confirmUnknownDisks(ctx, s)
	}
	if err != nil {
		return errors.Join(err, s.Apply(reopen)) // the replica is still intact
	}
	if asked.skipLog && !skipsLog && x.base == "" {
		x.Why = rules.WhyNotSkipped(links, s.Res, s.Host, now)
	}
	if volumesDiffer && !asked.full {
		x.Why = "its volumes may differ from those of the primary"
	}
	s.Summarize("discard the replica of %s on %s, and copy what differs from %s", s.Res, s.Host, src.Host)
	x.printAmounts(s, rules.DataSize(s.Tree, s.Res))
	for range joinRounds {
		again, err := u.invalidateOnce(ctx, s, x, asked.full)
		if err != nil {
			return err
		}
		if again {
			continue
		}
		if u.Close == nil { // marsd does not wait for the devices after its own invalidation
			awaitExportsAgain(ctx, s, exported)
		}
		return nil
	}
	return fmt.Errorf("%w, %d times; try again", errRace, joinRounds)
}

// admit returns an error unless the replica may be invalidated now.
func (u Unattended) admit(ctx context.Context, s *control.Session) error {
	if err := errors.Join(s.NeedDaemon(ctx), s.NeedHost()); err != nil {
		return err
	}
	if rules.CheckInvalidate(s.Tree, s.Res, s.Host, s.Force) != nil {
		s.AskRunning(ctx) // a failover or the end of emergency mode may not be known here yet
	}
	if err := checkInvalidate(s); err != nil {
		return err
	}
	if err := u.confirmSource(ctx, s, false); err != nil {
		return err
	}
	if s.Force {
		return nil
	}
	return admit(ctx, s, exclusion.Sync)
}

// checkInvalidate refuses an invalidation that the links on this node forbid.
func checkInvalidate(s *control.Session) error {
	if err := checkOrderable(s); err != nil {
		return err
	}
	return rules.CheckInvalidate(s.Tree, s.Res, s.Host, s.Force)
}

// confirmLoss needs consent if the invalidation discards data that no other member has. It also tells what is at risk.
func (u Unattended) confirmLoss(s *control.Session) error {
	blocks := lossOn(s, loss.RightBlocks|loss.TiedBlocks|loss.OutnumberedBlocks, s.Host)
	hazard := control.Hazard{Effects: lossSentences(s, blocks), Question: invalidateQuestion(s)}
	if u.SaveLost == nil {
		hazard.Effects = append(hazard.Effects, lossOnlyHere(s, "")...)
	}
	if err := s.RequireConsent(hazard); err != nil {
		return err
	}
	if u.SaveLost == nil {
		warnStopsConfirming(s, []change.Op{change.Set(schema.SyncStatus.Of(s.Res, s.Host).To(0))})
	}
	warnCopiesDefect(s)
	return nil
}

// confirmUnknownDisks needs consent to overwrite disks that marsd does not recognise, unless they are empty, or have the
// data of the resource.
func confirmUnknownDisks(ctx context.Context, s *control.Session) error {
	if s.Host == s.Node {
		return confirmOverwrite(ctx, s, disksOfReplica(s)...)
	}
	return s.RequireConsent(control.Hazard{
		Effects:  control.Effect("%s can have another disk than that of its replica, and the resync overwrites it", s.Host),
		Question: invalidateQuestion(s),
		Remedy:   "run the command on " + s.Host + ", which checks the content of that disk",
	})
}

func invalidateQuestion(s *control.Session) string {
	return fmt.Sprintf("Discard the replica of %s on %s?", s.Res, s.Host)
}

// secureReplica takes the last steps before the closed replica is discarded. It takes the pre-resync snapshot, confirms
// that source is still the source of the resync, and saves the lost writes.
func (u Unattended) secureReplica(ctx context.Context, s *control.Session, source string) error {
	if err := u.keepState(ctx, s); err != nil {
		return err
	}
	if !s.Force && !s.DryRun {
		if err := u.confirmSameSource(ctx, s, source); err != nil {
			return err
		}
	}
	if u.SaveLost == nil {
		return nil
	}
	return u.SaveLost(ctx)
}

// confirmSource asks the members for their latest links, and refuses if the replica cannot be copied again from the
// primary. With --force an unreachable primary causes only a warning.
func (u Unattended) confirmSource(ctx context.Context, s *control.Session, discards bool) error {
	dead, err := u.ask(ctx, s, discards)
	if err != nil {
		return err
	}
	if err := checkInvalidate(s); err != nil {
		return err
	}
	if p := schema.Primary.Of(s.Res).Get(s.Tree); slices.Contains(dead, p) {
		const silent = "%s, the primary to copy from, does not answer: "
		if !s.Force {
			return refusal.WouldLoseData.New(fmt.Sprintf("marsadm why %s; --force discards the replica anyway", s.Res),
				silent+"the replica on %s is unchanged", p, s.Host)
		}
		s.Warn(silent+"until it does the replica on %s is not consistent", p, s.Host)
	}
	return nil
}

// confirmSameSource repeats confirmSource right before the replica is discarded: closeDisk and askResync can take
// minutes. It also refuses if another host has become primary, because that host may lack writes of the replica.
func (u Unattended) confirmSameSource(ctx context.Context, s *control.Session, source string) error {
	if err := u.confirmSource(ctx, s, true); err != nil {
		return err
	}
	if p := schema.Primary.Of(s.Res).Get(s.Tree.Snapshot()); p != source {
		return refusal.New(fmt.Sprintf("marsadm why %s", s.Res),
			"the primary has changed from %s to %s; the replica on %s is unchanged", source, p, s.Host)
	}
	return nil
}

// closeDisk turns off all switches of the resource, and waits until these links are 0. If that fails, it restores the
// switches. With --force it does not wait for a dead host.
func closeDisk(ctx context.Context, s *control.Session, until ...schema.Flag) error {
	if s.HostRuns() {
		if err := awaitFree(ctx, s, s.Host, false); err != nil {
			return err // --force does not apply here: the device has users
		}
	}
	if err := checkSnapshotsUnused(ctx, s); err != nil {
		return err
	}
	back := rules.PlanRestoreSwitches(s.Tree, s.Res, s.Host)
	var off []change.Op
	for _, sw := range rules.CloseOrder {
		off = append(off, change.Set(sw.Of(s.Res, s.Host).To(false)))
	}
	if err := s.Apply(off); err != nil {
		return err
	}
	if s.Force && !s.DryRun && !s.HostRuns() {
		return nil
	}
	if err := awaitOff(ctx, s, until...); err != nil {
		return errors.Join(err, s.Apply(back))
	}
	return nil
}

// closeDisk closes the disk until these links are 0. reopen undoes that for marsadm.
func (u Unattended) closeDisk(ctx context.Context, s *control.Session, until []schema.Flag) (reopen []change.Op, err error) {
	if u.Close == nil {
		reopen = rules.PlanRestoreSwitches(s.Tree, s.Res, s.Host)
		return reopen, closeDisk(ctx, s, until...)
	}
	// marsd closes only the disk of a secondary, which no device needs.
	if err := checkSnapshotsUnused(ctx, s); err != nil {
		return nil, err
	}
	if err := u.Close(); err != nil {
		return nil, err
	}
	return nil, s.AwaitLinks(ctx, "the disk is closed", statesOff(s, until)...)
}

// openDisk turns all switches on for marsadm, that of the resync last.
func (u Unattended) openDisk(s *control.Session) error {
	if u.Close != nil {
		return nil
	}
	var on []change.Op
	if own := schema.Resyncing.Of(s.Res, s.Host); own.Get(s.Tree) { // this command has replaced an invalidation by marsd
		on = append(on, change.Delete(own.Path))
	}
	for _, sw := range []schema.Flag{schema.Attach, schema.Connect, schema.AllowReplay} {
		on = append(on, change.Set(sw.Of(s.Res, s.Host).To(true)))
	}
	if err := s.Apply(on); err != nil {
		return err
	}
	return s.Apply([]change.Op{change.Set(schema.AllowSync.Of(s.Res, s.Host).To(true))})
}

// withoutPositionBetween reorders the batches that discard a replica and start it over, so that it has no position
// while its other links change. marsd does not open such a disk.
func withoutPositionBetween(position string, discard, start []change.Op) (newDiscard, newStart []change.Op) {
	isPosition := func(o change.Op) bool { return o.Path == position }
	isOther := func(o change.Op) bool { return o.Path != position }
	cursor, rest := discard[:1], discard[1:]
	newDiscard = slices.Concat(cursor, lists.Filter(rest, isPosition), lists.Filter(rest, isOther))
	newStart = slices.Concat(lists.Filter(start, isOther), lists.Filter(start, isPosition))
	return newDiscard, newStart
}

// invalidateOnce discards the replica and starts a new copy at the fork, or at the present log of the primary. again is
// true if that log was deleted meanwhile.
func (u Unattended) invalidateOnce(ctx context.Context, s *control.Session, x resync, full bool) (again bool, err error) {
	src, err := rules.FindSyncSource(s.Tree, s.Res, s.Host)
	if err != nil {
		return false, err
	}
	src = rules.FromFork(s.Tree.Snapshot(), s.Res, src, x.ResyncOffer)
	// This can fail, so it comes before anything is discarded.
	start, err := rules.PlanStartOver(s.Tree.Snapshot(), s.Res, s.Host, src)
	if err != nil {
		return false, err
	}
	if u.Close == nil { // marsd sets the link itself when it closes the disk
		start = append(start, planSparing(s)...)
	}
	discard := rules.PlanDiscardReplica(s.Tree.Snapshot(), s.Res, s.Host, src)
	if u.Close != nil {
		discard, start = withoutPositionBetween(schema.Replay.Of(s.Res, s.Host).Path, discard, start)
	}
	// The resync reads at its start what it has to compare.
	if err := s.Apply(append(x.ops(s.Tree, s.Res, s.Host), discard...)); err != nil {
		return false, err
	}
	if err := purgeUnrecorded(s); err != nil {
		return false, err
	}
	if err := s.Apply(start); err != nil {
		return false, err
	}
	_, late := u.ask(ctx, s, false)
	if late == nil && checkRace(s) != nil {
		return true, nil
	}
	// The old replica is discarded already, so the new one is started even if the peers have not answered.
	if err := u.openDisk(s); err != nil {
		return false, err
	}
	if late != nil {
		return false, pendingError(s, late, src.Host)
	}
	s.Done("%s copies what differs of resource %s from %s; marsadm view %s shows the progress", s.Host, s.Res, src.Host, s.Res)
	if err := rules.CheckAllDisks(s.Tree, s.Res, s.Host); err != nil {
		s.Warn("%v; %s", err, refusal.Hint(err))
	}
	return false, nil
}

// confirmLossOfEdit needs consent to overwrite a disk that is closed because of an offline edit.
func confirmLossOfEdit(s *control.Session) error {
	hazard := control.Hazard{Question: invalidateQuestion(s)}
	if _, isEdited := verifystate.ClosingEdit(s.Tree, s.Res, s.Host); isEdited {
		hazard.Effects = control.Effect("%s loses the changes that were made to its disk while it was closed", s.Host)
	}
	return s.RequireConsent(hazard)
}
