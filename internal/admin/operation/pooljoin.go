package operation

import (
	"context"
	"slices"

	"mars/internal/admin/control"
	"mars/internal/admin/refusal"
	"mars/internal/admin/rules"
	"mars/internal/pool"
	"mars/internal/schema"
)

// JoinInPool makes the host a member with new disks in one of its pools. The copy goes on after it has returned.
func JoinInPool(ctx context.Context, s *control.Session, poolName string) error {
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	s.AskRunning(ctx)
	if !schema.Size.Of(s.Res).Exists(s.Tree) {
		return refusal.NotFound.New(s.UnknownHint(), "there is no such resource")
	}
	if hasOpenDisk(s, poolName) {
		s.Done("%s is a member of %s already", s.Host, s.Res)
		return nil
	}
	if schema.Disk.Of(s.Res, s.Host).Exists(s.Tree) {
		return refusal.Exists.New("for new disks, first: marsadm down "+string(s.Res)+"; marsadm leave-resource "+string(s.Res),
			"%s is a member already", s.Host)
	}
	err := s.Alone(ctx, func() (err error) {
		if !slices.Contains(rules.HostsOf(pool.Replicas(s.Tree, s.Res)), s.Host) {
			_, err = beginMove(s, rules.Move{To: s.Host, Pool: poolName})
		}
		return err
	})
	if err != nil || s.DryRun {
		return err
	}
	replica, _ := schema.Placed.Of(s.Res).Get(s.Tree).On(s.Host)
	if err := awaitJoined(ctx, s, replica); err != nil {
		return err
	}
	if err := s.AwaitLinks(ctx, "the disk is open", control.Reads(schema.IsAttached.Of(s.Res, s.Host), true)); err != nil {
		return err
	}
	s.Done("%s copies resource %s to its pool %s; marsadm view %[2]s shows the progress", s.Host, s.Res, replica.Pool)
	return nil
}

// hasOpenDisk reports whether the host has a working replica in a pool; in any pool if poolName is empty.
func hasOpenDisk(s *control.Session, poolName string) bool {
	replica, _ := schema.Placed.Of(s.Res).Get(s.Tree).On(s.Host)
	return pool.IsMember(s.Tree, s.Res, s.Host) && (poolName == "" || poolName == replica.Pool) &&
		schema.IsAttached.Of(s.Res, s.Host).Get(s.Tree)
}
