package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/membership"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// joinRounds limits how often a join starts over because the primary has deleted the first log of the new replica.
const joinRounds = 5

// JoinResource makes a disk a replica.
func JoinResource(ctx context.Context, s *control.Session, a rules.Disk) error {
	if s.Host != s.Node {
		return refusal.New("run it on "+s.Host, "only %s itself can check its disk and make it a replica", s.Host)
	}
	if err := finishMembership(ctx, s); err != nil {
		return err
	}
	undo, err := makeDisks(s, &a)
	if err != nil {
		return err
	}
	if rules.SameMember(s.Tree, s.Res, s.Host, a) && !s.Force && !rules.MustStartOver(s.Tree, s.Res, s.Host, schema.JoinCommand) {
		if err := checkOrderable(s); err != nil {
			return err
		}
		return repeatedJoin(s)
	}
	if schema.Disk.Of(s.Res, s.Host).Exists(s.Tree) { // --force replaces the replica, or the command is repeated
		err = s.Alone(ctx, func() error { return joinWithDisk(ctx, s, a) })
	} else {
		err = joinWithDisk(ctx, s, a)
	}
	if schema.Disk.Of(s.Res, s.Host).Exists(s.Tree) {
		return err
	}
	return undo(err)
}

func joinWithDisk(ctx context.Context, s *control.Session, a rules.Disk) error {
	in := rules.JoinResourceInput{Res: s.Res, Host: s.Host, Disk: a, Logs: s.Logs().List(string(s.Res)), Force: s.Force,
		Now: s.Tree.Clock().Now()}
	var err error
	if in.DiskSize, err = measureUnused(s, a); err != nil {
		return err
	}
	if in.FurtherSizes, err = measureFurther(s, a); err != nil {
		return err
	}
	if !s.NoWait {
		if err := s.NeedDaemon(ctx); err != nil {
			return err
		}
		if err := s.FindResources(ctx, []string{string(s.Res)}); err != nil {
			return err
		}
	}
	if err := checkNotDeleted(s); err != nil {
		return err
	}
	if err := rules.CheckJoin(s.Tree, in); err != nil {
		return err
	}
	warnIfNotCallable(s)
	if err := confirmDisks(ctx, s, a); err != nil {
		return err
	}
	warnCopiesDefect(s)
	member := schema.Disk.Of(s.Res, s.Host).Exists(s.Tree) // with --force
	err = activateForJoin(ctx, s, in)
	if err == nil {
		err = checkNotDeleted(s)
	}
	if err == nil {
		err = rules.CheckJoin(s.Tree, in)
	}
	if err == nil && member {
		// marsd must stop using the old disk, and progress of its resync must not count for the new one.
		err = closeDisk(ctx, s, schema.IsSyncing, schema.IsAttached)
	}
	if err == nil {
		err = purgeLogs(s, s.Force)
	}
	if err != nil && !member {
		return errors.Join(err, removeGuest(ctx, s))
	}
	if err != nil {
		return err
	}
	for round := range joinRounds {
		if err := joinOnce(ctx, s, in, round == 0 && !member); !errors.Is(err, errRace) {
			return err
		}
		if err := s.Apply(rules.PlanSwitches(s.Res, s.Host, false)); err != nil {
			return err
		}
	}
	return fmt.Errorf("%w, %d times; try again: marsadm invalidate %s", errRace, joinRounds, s.Res)
}

// confirmDisks states what a join overwrites, and needs consent to overwrite other data than that of the resource.
func confirmDisks(ctx context.Context, s *control.Session, a rules.Disk) error {
	var unchecked []rules.Disk
	for _, d := range append([]rules.Disk{a}, a.Further...) {
		s.Summarize("overwrite %s on %s with a replica of %s, copied from %s",
			d.Path, s.Host, volume.DeviceName(s.Res, d.Volume), schema.Primary.Of(s.Res).Get(s.Tree))
		isKnown := rules.HasDisk(s.Tree, s.Res, s.Host, d)
		if isKnown && !status.Unconfirmed(s.Tree, string(s.Res), s.Host) { // a reinstalled machine can have another disk at that path
			continue
		}
		if !isKnown {
			warnSparse(s, d, "--pool")
		}
		unchecked = append(unchecked, d)
	}
	return confirmOverwrite(ctx, s, unchecked...)
}

// removeGuest deletes the guest links of a join that has failed, unless another marsadm has made this host a member
// meanwhile.
func removeGuest(ctx context.Context, s *control.Session) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveGrace)
	defer cancel()
	return s.Exclusively(ctx, "", func() error {
		if schema.Disk.Of(s.Res, s.Host).Exists(s.Tree) {
			return nil
		}
		return s.Apply([]change.Op{change.Delete(schema.Device.Of(s.Res, s.Host).Path),
			change.Delete(schema.DeviceOn.Of(s.Res, s.Host).Path), change.Delete(schema.MemberID.Of(s.Res, s.Host).Path)})
	})
}

// activateForJoin makes the host a guest, and waits until all members have sent their latest links.
func activateForJoin(ctx context.Context, s *control.Session, in rules.JoinResourceInput) error {
	err := s.Exclusively(ctx, "", func() error {
		batch := rules.PlanActivate(in)
		if !schema.Disk.Of(s.Res, s.Host).Exists(s.Tree) {
			batch = slices.Insert(batch, 1, rules.PlanBeginJoin(s.Tree, in)) // after its directory
		}
		return s.Apply(batch)
	})
	if err != nil {
		return err
	}
	if p := schema.Primary.Of(s.Res).Get(s.Tree); p != "" && p != symlinktree.NoHost {
		if err := s.Pull(p); err != nil {
			return err
		}
	}
	if s.NoWait {
		return nil
	}
	_, err = s.WaitCluster(ctx, string(s.Res), control.ExchangeTrees)
	return err
}

// joinOnce makes the disk a replica. first is set if the host is not a member yet.
func joinOnce(ctx context.Context, s *control.Session, in rules.JoinResourceInput, first bool) error {
	err := s.Exclusively(ctx, "", func() error {
		if first {
			if err := rules.CheckJoin(s.Tree, in); err != nil {
				return err
			}
		}
		batch, err := rules.PlanJoin(s.Tree.Snapshot(), in)
		if err != nil {
			return err
		}
		return s.Apply(batch)
	})
	if err != nil {
		return err
	}
	if err := s.Trigger(control.ExchangeChanges); err != nil {
		return err
	}
	src := schema.Primary.Of(s.Res).Get(s.Tree)
	var dead []string
	if !s.NoWait {
		if dead, err = s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges); err != nil {
			// The host is a member already: the disk is attached even if the peers have not answered.
			return errors.Join(pendingError(s, err, src), s.Apply(rules.PlanOpen(s.Tree, s.Res, s.Host)))
		}
	}
	if err := checkRace(s); err != nil {
		return err
	}
	if err := s.Apply(rules.PlanOpen(s.Tree, s.Res, s.Host)); err != nil {
		return err
	}
	if slices.Contains(dead, src) && !s.DryRun {
		s.Warn("%s, the primary to copy from, does not answer: %s is a member from now on, but nothing is copied, "+
			"and its replica is of no use, until %s does; marsadm why %s tells; to take it back: marsadm down %s; "+
			"marsadm leave-resource %s",
			src, s.Host, src, s.Res, s.Res, s.Res)
	}
	s.Done("%s joins resource %s, copying from %s; marsadm view %s shows the progress", s.Host, s.Res, src, s.Res)
	return nil
}

// pendingError adds to the error of a command that marsd will finish its work later.
func pendingError(s *control.Session, err error, src string) error {
	return fmt.Errorf("%w; all requests are stored: %s copies %s as soon as %s answers", err, s.Host, s.Res, src)
}

// repeatedJoin handles a join-resource of a host that is a member with these arguments already. It finishes an earlier
// command that ended before its last step.
func repeatedJoin(s *control.Session) error {
	if _, unfinished := membership.Beginning(s.Tree, s.Res, s.Host); !unfinished && !rules.JoinUnfinished(s.Tree, s.Res, s.Host) {
		s.Done("%s is a member of %s already, with this disk", s.Host, s.Res)
		return nil
	}
	s.Done("%s is a member of %s already; its disk is opened now", s.Host, s.Res)
	return s.Apply(rules.PlanOpen(s.Tree, s.Res, s.Host))
}

// checkRace returns errRace if the first log of the new replica was deleted before the other members knew that this
// host needs it.
func checkRace(s *control.Session) error {
	if !s.DryRun && rules.FirstLogDeleted(s.Tree, s.Res, s.Host) {
		return errRace
	}
	return nil
}

// errRace is the error of a join whose first log was deleted meanwhile.
var errRace = errors.New("the primary went on to another log meanwhile")
