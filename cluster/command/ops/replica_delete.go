package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/membership"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
	"mars/logfile"
	"mars/symlinktree"
)

// Timeouts of a command that removes a replica. A broken disk or network must not prevent the removal.
const (
	closeTimeout   = 10 * time.Second // until disks are written back and closed
	catchUpTimeout = 5 * time.Second  // until secondaries have the last writes
	closeGrace     = 2 * time.Second  // until marsd has noticed that a client has closed the device
)

// deleteResource deletes the links and logs of a resource outside of pools. With inUse it does so even while the device
// is open.
func deleteResource(ctx context.Context, s *control.Session, inUse bool) error {
	if err := rules.CheckDelete(s.Tree, s.Res, s.Force); err != nil {
		return err
	}
	if len(symlinktree.Members(s.Tree, s.Res)) > 0 {
		askPrimaries(ctx, s)
		warnLoss(s, deletionLoss(s))
		s.WarnOfLoss("%s", rules.DeletionLoss(s.Tree, s.Res))
		if err := rules.CheckDeviceClosed(s.Tree, s.Res, inUse); err != nil {
			return err
		}
	}
	if err := closeForDeletion(ctx, s, func() error { return rules.CheckDeviceClosed(s.Tree, s.Res, inUse) }); err != nil {
		return err
	}
	return DeleteClosed(ctx, s)
}

// askPrimaries asks other hosts with a device of the resource for its present users.
func askPrimaries(ctx context.Context, s *control.Session) {
	hosts := lists.Filter(symlinktree.Members(s.Tree, s.Res), func(m string) bool {
		return schema.IsPrimary.Of(s.Res, m).Get(s.Tree) && m != s.Node
	})
	if len(hosts) == 0 || s.DryRun || !s.DaemonRuns() {
		return
	}
	ctx, cancel := s.Within(ctx, leaveGrace)
	defer cancel()
	if silent, err := s.Ask(ctx, hosts, string(s.Res), control.ExchangeChanges); err != nil || len(silent) > 0 {
		s.Warn("%s does not answer: its device may be in use", rules.Words(hosts))
	}
}

// closeForDeletion announces the deletion, lets the running members write back and close their disks, and names the
// writes that a disk lacks afterwards. marsd closes no disk under an open device, so this also finds a user that it has
// not published yet. If a disk stays open and checkUnused refuses, the members attach again.
func closeForDeletion(ctx context.Context, s *control.Session, checkUnused func() error) error {
	members := lists.Filter(symlinktree.Members(s.Tree, s.Res), func(m string) bool { return !schema.Protected.Of(s.Res, m).Get(s.Tree) })
	if !hasReplicas(s) {
		return nil
	}
	running := lists.Filter(members, func(m string) bool { return s.DaemonRuns() && !s.Status().Silent(m) })
	earlier := membership.Deletion(s.Tree, s.Res)
	end := schema.Ending{ID: schema.ResourceID.Of(s.Res).Get(s.Tree), Node: s.Node, Detached: lists.Filter(members, func(m string) bool {
		detachesNow := slices.Contains(running, m) && schema.Attach.Of(s.Res, m).Get(s.Tree)
		detachedEarlier := earlier.State == membership.Announced && slices.Contains(earlier.Detached, m)
		return detachesNow || detachedEarlier
	})}
	if err := s.Quietly().Apply([]change.Op{change.Set(schema.Deleting.Of(s.Res).To(end))}); err != nil {
		return err
	}
	if err := closeDisks(ctx, s, running); err != nil {
		s.Detail("not all disks are closed: %v", err)
		if err := errors.Join(checkUnused(), context.Cause(ctx)); err != nil {
			return errors.Join(err, s.Undoing().Apply(planCancelDeletion(s, end)))
		}
	}
	if _, err := s.Tree.Rescan(rules.ResourceDirs(s.Tree, s.Res)...); err != nil {
		return err
	}
	if schema.ResourceID.Of(s.Res).Get(s.Tree) > end.ID && end.ID > 0 {
		return refusal.New(fmt.Sprintf("marsadm status %s", s.Res), "another node has deleted it already, and has created a new resource of that name")
	}
	attached := func(m string) bool { return schema.Attach.Of(s.Res, m).Get(s.Tree) }
	if !s.DryRun && membership.Deletion(s.Tree, s.Res).State == membership.Obsolete && slices.ContainsFunc(end.Detached, attached) {
		return errors.Join(refusal.New("repeat the command", "another command has attached a disk again, which cancels the deletion"),
			s.Undoing().Apply(planCancelDeletion(s, end)))
	}
	for _, m := range members {
		wouldClose := s.DryRun && slices.Contains(running, m) && (schema.IsPrimary.Of(s.Res, m).Get(s.Tree) || follows(s, m))
		if text := rules.UnwrittenLoss(s.Status(), m); text != "" && keepsDisk(s, m) && !wouldClose {
			s.WarnOfLoss("%s", text)
		}
	}
	return nil
}

// hasReplicas reports whether the resource has members, guests or requested pool disks. Otherwise only links are left,
// and their deletion needs no announcement.
func hasReplicas(s *control.Session) bool {
	return len(status.Peers(s.Tree, string(s.Res))) > 0 || schema.Placed.Of(s.Res).Exists(s.Tree)
}

// closeDisks detaches members. A secondary whose disk stays gets some time for the last writes of the primary.
func closeDisks(ctx context.Context, s *control.Session, members []string) error {
	later := lists.Filter(members, func(m string) bool { return follows(s, m) && !pool.IsMember(s.Tree, s.Res, m) })
	if err := detach(ctx, s, lists.Filter(members, func(m string) bool { return !slices.Contains(later, m) })); err != nil || len(later) == 0 {
		return err
	}
	short, cancel := s.Within(ctx, catchUpTimeout)
	defer cancel()
	err := s.Await(short, s.Where(), "the secondaries have all writes", []string{s.Res.Dir()}, func(*symlinktree.Snapshot) (bool, string) {
		behind := lists.Filter(later, func(m string) bool { return s.Status().Amounts(m).WorkRest() > 0 })
		return len(behind) == 0, "behind: " + rules.Words(behind)
	})
	if err != nil {
		s.Detail("going on: %v", err)
	}
	return detach(ctx, s, later)
}

// follows reports whether a member is a secondary that replays the writes of the primary at once.
func follows(s *control.Session, m string) bool {
	on := func(flag schema.Flag) bool { return flag.Of(s.Res, m).Get(s.Tree) }
	replays := on(schema.IsAttached) && on(schema.Attach) && on(schema.Connect) && on(schema.AllowReplay)
	secondary := !on(schema.IsPrimary) && !schema.Primary.Of(s.Res).Is(s.Tree, m)
	return replays && secondary && !rules.NeedsSync(s.Tree, s.Res, m)
}

func detach(ctx context.Context, s *control.Session, members []string) error {
	var off []change.Op
	var closed []control.LinkIs
	for _, m := range members {
		off = append(off, change.Set(schema.Attach.Of(s.Res, m).To(false)))
		if attached := schema.IsAttached.Of(s.Res, m); attached.Get(s.Tree) {
			closed = append(closed, control.Reads(attached, false), control.Reads(schema.DeviceOn.Of(s.Res, m), false))
		}
		closed = append(closed, s.DiskClosed(m))
	}
	if err := s.Apply(off); err != nil || control.Unmet(s.Tree, closed) == "" {
		return err
	}
	short, cancel := s.Within(ctx, closeTimeout)
	defer cancel()
	whileUnused := s.Watching(func() error { return rules.CheckDeviceClosed(s.Tree, s.Res, false) })
	return whileUnused.AwaitLinks(short, "the disks are closed", closed...)
}

func planCancelDeletion(s *control.Session, end schema.Ending) (batch []change.Op) {
	for _, m := range end.Detached {
		if schema.Disk.Of(s.Res, m).Exists(s.Tree) {
			batch = append(batch, change.Set(schema.Attach.Of(s.Res, m).To(true)))
		}
	}
	return append(batch, change.Delete(schema.Deleting.Of(s.Res).Path))
}

// DeleteClosed decides the deletion, deletes the links, and releases the pool disks. A marsd that has a replica deletes
// its logs itself, after it has closed the disk.
func DeleteClosed(ctx context.Context, s *control.Session) error {
	logs := s.Logs().List(string(s.Res))
	unheld := logs
	if holdsLogs(s) {
		unheld = nil
	}
	var t symlinktree.Reader = s.Tree.Snapshot()
	if s.DryRun && hasReplicas(s) {
		t = change.After(t, change.Set(schema.Deleting.Of(s.Res).To(schema.Ending{})))
	}
	if err := sparingSuccessor(s).Apply(rules.PlanDeletion(t, s.Res, unheld)); err != nil {
		return err
	}
	letRelease(ctx, s)
	var rest []change.Op // marsd may have released the replica before the links of the other members were deleted
	for _, l := range deletableLogs(s) {
		if unheld == nil && slices.ContainsFunc(logs, func(old logfile.Info) bool { return old.Name == l.Name }) {
			rest = append(rest, change.Delete(schema.Log.For(s.Res, l.Name).Path))
		}
	}
	return s.Apply(rest)
}

// letRelease gives marsd some time to close a membership that the command has ended, so that its disk is free
// afterwards.
func letRelease(ctx context.Context, s *control.Session) {
	ctx, cancel := s.Within(ctx, closeTimeout)
	defer cancel()
	if s.NoWait {
		return
	}
	if err := awaitRelease(ctx, s); err != nil {
		s.Warn("marsd on %s still uses its disk of %s: it writes back and closes it as soon as the device is closed", s.Node, s.Res)
	}
}

// keepsDisk reports whether a member has a disk outside of pools, which outlasts the resource.
func keepsDisk(s *control.Session, member string) bool {
	return !pool.IsMember(s.Tree, s.Res, member) || slices.ContainsFunc(diskstate.Layout(s.Tree, s.Res, member).Volumes(), func(v volume.Volume) bool {
		path := diskstate.VolumeDisk(s.Tree, s.Res, member, v).Path
		_, inPool := pool.NameOf(path)
		return path != "" && !inPool
	})
}
