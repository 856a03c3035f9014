package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/membership"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The code in pool*.go has the commands about pools: placement, moves and the number of copies.

// MoveReplica adds a replica in a pool, waits until it has caught up, and then removes the replica of m.From. The new member
// is promoted if m.From is the primary.
func MoveReplica(ctx context.Context, s *control.Session, m rules.Move) error {
	if err := symlinktree.ValidName(m.From); err != nil {
		return refusal.Usage("host %q: %v", m.From, err)
	}
	if m.From == m.To {
		return &refusal.UsageError{Reason: fmt.Sprintf("a replica cannot move from %s to the same node", m.From),
			Hint: fmt.Sprintf("for new disks, leave the resource there, and run: marsadm join-resource %s --pool POOL", s.Res)}
	}
	if err := rules.CheckLive(m); err != nil {
		return err
	}
	s.AskRunning(ctx)
	silent, err := askMovable(ctx, s, m.From)
	if err != nil {
		return err
	}
	if !rules.HasReplica(s.Tree, s.Res, m.From) {
		return repeatedMove(s, m)
	}
	if err := checkArchiveHandOver(s, m.From); err != nil {
		return err
	}
	if other := rules.OppositeRemoval(s.Tree, s.Res, m); other != "" {
		if err := reverseRemoval(ctx, s, other, m.From, silent); err != nil {
			return err
		}
	}
	if m.To == "" {
		if done, err := dropReplaced(ctx, s, m.From, slices.Contains(silent, m.From)); done {
			return err
		}
	}
	err = s.Alone(ctx, func() (err error) {
		m.To, err = beginMove(s, m)
		return err
	})
	switch {
	case err != nil:
		return err
	case s.DryRun:
		s.ChangeSet.NoteChange()
		s.Plan("would remove the replica of %s on %s as soon as %s has a complete one", s.Res, m.From, m.To)
		planSettings(s, m)
		return nil
	case s.NoWait:
		s.Done("%s gets a replica of %s; repeat the command without --no-wait to remove that of %s", m.To, s.Res,
			m.From)
		return nil
	}
	keeper := rules.Keeper(s.Tree, s.Res, m, s.Force)
	if rules.CancelsUnusable(s.Tree, s.Res, m) {
		err = finishMove(ctx, s, m, "")
	} else if rules.HasClosed(s.Tree, s.Res, m.From) && missingReplica(s, keeper) == "" { // it can have the replay delay by now
		err = finishMove(ctx, s, m, keeper)
	} else if err = awaitTarget(ctx, s, keeper); err == nil {
		err = finishMove(ctx, s, m, keeper)
	}
	return withHint(err, fmt.Sprintf("repeat the command; marsadm move %s %s %s cancels the move", s.Res, m.To, m.From))
}

// reverseRemoval handles the replica of host, which an interrupted command has begun to remove in favour of keeper. A
// member gets its switches back. If it has left, that command is completed, so that a new move can follow.
func reverseRemoval(ctx context.Context, s *control.Session, host, keeper string, silent []string) error {
	if !rules.HasLeft(s.Tree, s.Res, host) {
		return s.Alone(ctx, func() error { return s.Apply(rules.PlanReopen(s.Tree, s.Res)) })
	}
	s.Inform("%s has left %s already, so the interrupted command is completed first", host, s.Res)
	if rules.CheckReplacement(s.Tree, s.Res, keeper, silent) != nil {
		if err := s.Apply(rules.PlanKeepMoved(s.Tree, s.Res, host)); err != nil {
			return err
		}
	}
	_, err := endMove(ctx, s, host, slices.Contains(silent, host))
	return err
}

// askMovable fetches the latest links of the members, and refuses unless the replica of host can be removed.
func askMovable(ctx context.Context, s *control.Session, host string) (silent []string, err error) {
	if silent, err = s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges); err != nil {
		return nil, err
	}
	return silent, rules.CheckMovable(s.Tree, s.Res, host, s.Node, slices.Contains(silent, host), s.Force)
}

// repeatedMove handles a move from a host that has no replica, as when the command is repeated.
func repeatedMove(s *control.Session, m rules.Move) error {
	if err := rules.CheckKnownHost(s.Tree, m.From); err != nil {
		return err
	}
	if m.To != "" && !schema.Disk.Of(s.Res, m.To).Exists(s.Tree) {
		return refusal.NotFound.New("members: "+rules.Words(symlinktree.Members(s.Tree, s.Res)), "%s has no replica",
			m.From)
	}
	s.Done("%s has no replica of %s", m.From, s.Res)
	return nil
}

// beginMove requests the new replica unless an earlier command has done so, and returns its host.
func beginMove(s *control.Session, m rules.Move) (string, error) {
	if to, err := rules.MoveTarget(s.Tree, s.Res, m); err != nil || to != "" {
		return to, err
	}
	p, err := rules.PlanMove(s.Tree, s.Res, rules.Offers(s.Status()), m, pool.NewID)
	if err != nil {
		return "", err
	}
	added := p.Replicas[len(p.Replicas)-1]
	if err := checkMoveLoss(s, added); err != nil {
		return "", err
	}
	to := added.Host
	warnEvacuated(s, added)
	if earlier, placed := schema.Placed.Of(s.Res).Get(s.Tree).On(to); placed {
		tellUnused(s, earlier)
	}
	return to, s.Apply([]change.Op{change.Set(schema.Placed.Of(s.Res).To(p))})
}

// awaitJoined waits until the host of a new replica is a member. It withdraws a replica whose disks cannot be made.
func awaitJoined(ctx context.Context, s *control.Session, r schema.PlacedReplica) error {
	err := awaitDisks(ctx, s, []schema.PlacedReplica{r}, "")
	if failed := (*diskError)(nil); errors.As(err, &failed) {
		withdraw := rules.PlanEndMove(s.Tree, s.Res, r.Host, !pool.WasUsed(s.Tree, s.Res, r))
		if undoErr := s.Undoing().Apply(withdraw); undoErr != nil {
			return undoErr
		}
	}
	return err
}

// awaitTarget waits until host is consistent, and has replayed as much as the primary had when the wait began.
func awaitTarget(ctx context.Context, s *control.Session, host string) error {
	target, placed := schema.Placed.Of(s.Res).Get(s.Tree).On(host)
	if placed && !schema.Disk.Of(s.Res, host).Exists(s.Tree) {
		if err := awaitJoined(ctx, s, target); err != nil {
			return err
		}
	}
	goal := schema.Replay.Of(s.Res, rules.OldPrimary(s.Tree, s.Res)).Get(s.Tree)
	goal.Len, target.Host = 0, host
	s = s.Watching(func() error {
		if !schema.CopyStopped.Of(s.Res, host).Get(s.Tree) || !rules.NeedsSync(s.Tree, s.Res, host) {
			return nil
		}
		return refusal.NoSpace.New(fmt.Sprintf("enlarge the pool, and repeat the command; marsadm move %s %s %s cancels the move", s.Res, host, target.Replaces),
			"%s has stopped the copy, because the other disks of its pool %s need the remaining space", host, target.Pool)
	})
	return awaitReplicas(ctx, s.Measuring(control.CatchUp(host)), host+" has caught up", []schema.PlacedReplica{target}, func(schema.PlacedReplica) string {
		missing := missingReplica(s, host)
		if missing == "" && symlinktree.CompareReplay(schema.Replay.Of(s.Res, host).Get(s.Tree), goal) < 0 {
			return host + " replays the log"
		}
		return missing
	})
}

// finishMove removes the old replica. Its pool disks are deleted only if they are known to have no writes of their own.
// keeper is the member that takes its place; "" if the replica is not usable.
func finishMove(ctx context.Context, s *control.Session, m rules.Move, keeper string) error {
	if err := compareMoved(ctx, s, m); err != nil {
		return err
	}
	if err := transferRecoveryWindow(ctx, s, m); err != nil {
		return err
	}
	if to, moving := schema.Placed.Of(s.Res).Get(s.Tree).Replacing(m.From); moving {
		if err := handOverArchive(ctx, s, m.From, to.Host); err != nil {
			return err
		}
	}
	silent, err := askMovable(ctx, s, m.From)
	if err != nil {
		return err
	}
	if keeper != "" {
		if err := rules.CheckReplacement(s.Tree, s.Res, keeper, silent); err != nil {
			return err
		}
	}
	disks := schema.Disk.Of(s.Res, m.From).Get(s.Tree)
	old, _ := schema.Placed.Of(s.Res).Get(s.Tree).On(m.From)
	if err := prepareRemoval(ctx, s, m, slices.Contains(silent, m.From)); err != nil {
		return err
	}
	released, err := endMove(ctx, s, m.From, slices.Contains(silent, m.From))
	if err != nil {
		return err
	}
	if err := awaitProtection(ctx, s, m.To); err != nil {
		return err
	}
	if old.Replaces == m.To {
		s.Done("cancelled the move of %s from %s to %s", s.Res, m.To, m.From)
		if old.Protect {
			s.Warn("the move had ended the protection; on %s: marsadm set-protection %s on", m.To, s.Res)
		}
	} else {
		s.Done("moved %s from %s to %s", s.Res, m.From, m.To)
	}
	if !released && disks != "" {
		s.Done("the disk %s on %s stays as it is", disks, m.From)
	} else if !released {
		tellUnused(s, old)
	}
	return nil
}

// endMove takes host out of the resource and of the placement. released: its node deletes its pool disks. Force applies
// only to an unreachable host.
func endMove(ctx context.Context, s *control.Session, host string, silent bool) (released bool, err error) {
	old, _ := schema.Placed.Of(s.Res).Get(s.Tree).On(host)
	member := schema.Disk.Of(s.Res, host).Exists(s.Tree) || membership.Leave(s.Tree, s.Res, host).State == membership.Decided
	if member {
		from := s.On(host).Consenting() // the move has refused each loss that was not accepted
		from.Force = silent
		if err := LeaveResource(ctx, from); err != nil {
			return false, err
		}
	}
	neverUsed := !member && !pool.WasUsed(s.Tree, s.Res, old)
	released = neverUsed || schema.Release.Of(s.Res, old.ID).Exists(s.Tree)
	if err := s.Alone(ctx, func() error { return s.Apply(rules.PlanEndMove(s.Tree, s.Res, host, released)) }); err != nil {
		return false, err
	}
	return released, awaitReleased(ctx, s)
}

// tellUnused names the disks of a replica that has left the placement without a release.
func tellUnused(s *control.Session, r schema.PlacedReplica) {
	s.Done("marsd does not delete the earlier disk %s in the pool %s on %s, if it still exists",
		pool.Name{Res: s.Res, ID: r.ID}, r.Pool, r.Host)
}

// prepareRemoval demotes m.From, closes its disks, and decides whether they are deleted.
func prepareRemoval(ctx context.Context, s *control.Session, m rules.Move, silent bool) error {
	from, to := s.On(m.From), s.On(m.To)
	from.Force, to.Force = false, false
	if !schema.Disk.Of(s.Res, m.From).Exists(s.Tree) {
		return s.Apply(rules.PlanRemoval(s.Tree, s.Res, m))
	}
	if silent || status.Unconfirmed(s.Tree, string(s.Res), m.From) {
		return s.Apply(slices.Concat(rules.PlanRemoval(s.Tree, s.Res, m), rules.PlanKeepMoved(s.Tree, s.Res, m.From),
			planSettings(s, m)))
	}
	// An interrupted handover leaves no primary.
	if p := schema.Primary.Of(s.Res).Get(s.Tree); (p == m.From || p == m.To || p == symlinktree.NoHost) &&
		!rules.CancelsUnusable(s.Tree, s.Res, m) {
		if err := takeRoleForCopy(ctx, to, m); err != nil {
			return err
		}
	}
	if err := s.Apply(rules.PlanRemoval(s.Tree, s.Res, m)); err != nil {
		return err
	}
	err := closeDisk(ctx, from, schema.IsSyncing, schema.IsCopying, schema.IsReplaying, schema.IsAttached)
	if err == nil {
		_, err = askMovable(ctx, from, m.From) // it has published the end of its log now
	}
	if err == nil {
		err = transferRecoveryWindow(ctx, s, m) // the snapshots cannot change any more
	}
	if err != nil {
		if undoErr := s.Undoing().Apply(rules.PlanReopen(s.Tree, s.Res)); undoErr != nil {
			return undoErr
		}
		return err
	}
	if err := passProtection(ctx, s, m); err != nil {
		return err
	}
	return s.Apply(append(planOldDisks(s, m), planSettings(s, m)...))
}

// takeRoleForCopy makes the host primary. The resync of a third member must not keep the move from finishing.
func takeRoleForCopy(ctx context.Context, s *control.Session, m rules.Move) error {
	if m.Live {
		return liveHandover(ctx, s, m.MaxPause, true)
	}
	return primary(ctx, s, true)
}

// Evacuate moves all replicas of m.From to other nodes, and keeps new ones away. After a failure it
// goes on with the other resources. It uses no evacuated node, which may be about to be wiped.
func Evacuate(ctx context.Context, s *control.Session, m rules.Move) error {
	if err := rules.CheckLive(m); err != nil {
		return err
	}
	host := m.From
	s.AskRunning(ctx)
	if rules.CheckKnownHost(s.Tree, host) == nil { // a removed node can still have entries in placements
		if err := SetEvacuated(s, host, true); err != nil {
			return err
		}
	}
	var errs []error
	for _, res := range rules.Known(s.Tree) {
		if s := s.For(res); rules.HasReplica(s.Tree, s.Res, host) {
			errs = append(errs, s.Named(MoveReplica(ctx, s, m)))
			if ctx.Err() != nil {
				return cmp.Or(refusal.Join(errs), context.Cause(ctx))
			}
		}
	}
	if len(errs) == 0 {
		errs = append(errs, rules.CheckKnownHost(s.Tree, host))
	}
	if err := refusal.Join(errs); err != nil {
		return err
	}
	s.Done("%s has no replica any more", host)
	return nil
}
