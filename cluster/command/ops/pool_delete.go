package ops

import (
	"context"
	"fmt"
	"slices"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/membership"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// DeletePooledResource deletes a resource. If it has replicas in pools, their nodes delete the disks.
func DeletePooledResource(ctx context.Context, s *control.Session, inUse bool) error {
	if end := membership.Deletion(s.Tree, s.Res); end.State == membership.Decided {
		if err := repeatEnd(ctx, s, end); err != nil || s.NoWait || !s.DaemonRuns() {
			return err
		}
		return awaitReleased(ctx, s)
	}
	if !schema.Placed.Of(s.Res).Exists(s.Tree) {
		return deleteResource(ctx, s, inUse)
	}
	s = s.Quietly()
	members := symlinktree.Members(s.Tree, s.Res)
	if !s.Follows(members) || rules.CheckDeviceClosed(s.Tree, s.Res, inUse) != nil {
		if err := askDeviceClosed(ctx, s, inUse); err != nil {
			return err
		}
	}
	if err := rules.CheckDeletePlaced(s.Tree, s.Res); err != nil && !s.Force {
		return err
	}
	for _, m := range members {
		if err := checkSnapshotsUnused(ctx, s.On(m)); err != nil {
			return err
		}
	}
	if err := confirmDeletion(s, members); err != nil {
		return err
	}
	if err := closeForDeletion(ctx, s, func() error { return askDeviceClosed(ctx, s, inUse) }); err != nil {
		return err
	}
	return deleteClosed(ctx, s)
}

// confirmDeletion needs consent to lose the data of a resource. An incomplete clone or restore has none of its own.
func confirmDeletion(s *control.Session, members []string) error {
	if _, incomplete := schema.CloneOf(s.Tree, s.Res); incomplete {
		return nil
	}
	return s.RequireConsent(control.Hazard{
		Effects:  append(lossSentences(s, deletionLoss(s)), lossOfMixedDisks(s, members)...),
		Question: fmt.Sprintf("Delete %s on all nodes?", s.Res),
	})
}

// lossOfMixedDisks names the pool disks of a resource that also has other disks. These stay, but can be behind.
func lossOfMixedDisks(s *control.Session, members []string) []string {
	stays := func(m string) bool {
		return !pool.IsMember(s.Tree, s.Res, m) || schema.Protected.Of(s.Res, m).Get(s.Tree)
	}
	if deleted, kept := slices.DeleteFunc(slices.Clone(members), stays), lists.Filter(members, stays); len(deleted) > 0 && len(kept) > 0 {
		return control.Effect("%s loses its pool disks on %s, with all writes that the disks on %s lack", s.Res, rules.Words(deleted), rules.Words(kept))
	}
	return nil
}

// deleteClosed deletes a resource whose deletion is announced, and waits until its pool disks are deleted.
func deleteClosed(ctx context.Context, s *control.Session) error {
	if err := DeleteClosed(ctx, s); err != nil {
		return err
	}
	if s.NoWait || s.DryRun || !s.DaemonRuns() {
		s.Done("deleted resource %s; marsd deletes its pool disks", s.Res)
		return nil
	}
	if err := awaitReleased(ctx, s); err != nil {
		return err
	}
	if _, err := s.Tree.Rescan(rules.ResourceDirs(s.Tree, s.Res)...); err != nil {
		return err
	}
	if !schema.Placed.Of(s.Res).Exists(s.Tree) && len(symlinktree.Members(s.Tree, s.Res)) == 0 {
		// The logs are left, and the links that members have published meanwhile.
		rest := rules.PlanDelete(s.Tree.Snapshot(), s.Res, deletableLogs(s))
		if err := sparingSuccessor(s).Apply(rest); err != nil {
			return err
		}
	}
	if len(pool.Releases(s.Tree, s.Res)) > 0 {
		s.Done("deleted resource %s", s.Res)
	} else {
		s.Done("deleted resource %s and its pool disks", s.Res)
	}
	return nil
}

// askDeviceClosed makes the primary count the users of its device. It refuses if there is one, or no answer.
func askDeviceClosed(ctx context.Context, s *control.Session, inUse bool) error {
	if primary := schema.Primary.Of(s.Res).Get(s.Tree); schema.Disk.Of(s.Res, primary).Exists(s.Tree) {
		switch silent, err := s.Ask(ctx, []string{primary}, string(s.Res), control.ExchangeChanges); {
		case s.Force:
		case err != nil:
			return err
		case slices.Contains(silent, primary):
			return refusal.New("bring it back, or --force",
				"its primary %s does not answer, and its device may be in use", primary)
		}
	}
	return rules.CheckDeviceClosed(s.Tree, s.Res, inUse)
}
