package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file has the waits for the nodes that carry out requests about pools.

// diskError is the refusal of a node that cannot make or enlarge a disk.
type diskError struct {
	error
	replica schema.PlacedReplica
	report  schema.DiskReport
}

func (e *diskError) Unwrap() error { return e.error }

func newDiskError(r schema.PlacedReplica, report schema.DiskReport) error {
	code := refusal.Precondition
	if report.NoSpace {
		code = refusal.NoSpace
	}
	return &diskError{code.New(rules.PoolHint, "pool %s on %s: %s", r.Pool, r.Host, report.Problem), r, report}
}

// awaitReplicas waits until missing returns "" for all replicas. It ends when one of them is not placed any more.
func awaitReplicas(ctx context.Context, s *control.Session, what string, replicas []schema.PlacedReplica,
	missing func(schema.PlacedReplica) string) error {
	dirs := []string{s.Res.Dir()}
	for _, r := range replicas {
		dirs = append(dirs, rules.MemberDirs(s.Res, r.Host)...)
	}
	s = s.Watching(func() error {
		for _, r := range replicas {
			if now, _ := schema.Placed.Of(s.Res).Get(s.Tree).On(r.Host); now.ID != r.ID {
				return refusal.New("marsadm status", "another command has withdrawn the replica on %s meanwhile",
					r.Host)
			}
		}
		return nil
	})
	return s.Await(ctx, s.Where(), what, dirs, func(t *symlinktree.Snapshot) (bool, string) {
		for _, r := range replicas {
			if text := missing(r); text != "" {
				if report, _ := pool.Report(t, s.Res, r); report.Problem != "" {
					text += ": " + report.Problem
				}
				return false, text
			}
		}
		return true, ""
	})
}

// awaitDisks waits until the replicas have the disks of the request with a token, or without one until their hosts have
// joined. It returns a *diskError if one of them cannot.
func awaitDisks(ctx context.Context, s *control.Session, replicas []schema.PlacedReplica, token string) error {
	answer := func(r schema.PlacedReplica) (report schema.DiskReport, done bool) {
		if token == "" && pool.Joined(s.Tree, s.Res, r) {
			return report, true
		}
		report, _ = pool.Report(s.Tree, s.Res, r)
		if report.Token != token {
			return schema.DiskReport{}, false
		}
		return report, token != "" && report.Problem == ""
	}
	watching := s.Watching(func() error {
		if token != "" && schema.DiskOrder.Of(s.Res).Get(s.Tree).Token != token {
			return refusal.New("repeat the command", "another command has requested disks meanwhile")
		}
		for _, r := range replicas {
			if report, _ := answer(r); report.Problem != "" {
				return newDiskError(r, report)
			}
		}
		return nil
	})
	return awaitReplicas(ctx, watching, "all nodes have their disks", replicas, func(r schema.PlacedReplica) string {
		if _, done := answer(r); done {
			return ""
		}
		for _, other := range replicas { // the first replicas wait for each other
			if _, reported := pool.Report(s.Tree, s.Res, other); !reported {
				r = other
			}
		}
		return r.Host + " is not ready"
	})
}

// missingReplica describes why host has no open and consistent replica; "" if it has one.
func missingReplica(s *control.Session, host string) string {
	switch {
	case !schema.IsAttached.Of(s.Res, host).Get(s.Tree):
		return host + " has not opened its disk"
	case rules.NeedsSync(s.Tree, s.Res, host):
		synced, size := member.Read(s.Tree, s.Res, host).Copied(), schema.Size.Of(s.Res).Get(s.Tree)
		return fmt.Sprintf("%s has copied %d of %d bytes", host, synced, size)
	case !s.Status().Consistent(host, false):
		return host + " is not consistent yet"
	}
	return ""
}

// awaitReleased waits until the nodes have deleted the released disks. It warns of those that cannot do so now.
func awaitReleased(ctx context.Context, s *control.Session) error {
	obstacle := func(order pool.Release) string {
		if _, offered := pool.OfferOf(s.Tree, order.Host, order.Pool); !offered {
			return "it does not offer the pool " + order.Pool
		}
		if s.Status().Silent(order.Host) {
			return cmp.Or(order.Problem, "it does not answer")
		}
		return order.Problem
	}
	dirs := []string{s.Res.Dir(), schema.ResourceDefaultsDir.Of(s.Res).Path}
	for _, order := range pool.Releases(s.Tree, s.Res) {
		dirs = append(dirs, schema.HostStatusDir.Of(order.Host).Path)
	}
	var open []pool.Release
	err := s.Await(ctx, s.Where(), "the pool disks are deleted", dirs, func(t *symlinktree.Snapshot) (bool, string) {
		// The disk of a removed volume stays until replay has reached the removal.
		open = slices.DeleteFunc(pool.Releases(t, s.Res), func(order pool.Release) bool {
			return pool.IsMember(t, s.Res, order.Host)
		})
		if i := slices.IndexFunc(open, func(order pool.Release) bool { return obstacle(order) == "" }); i >= 0 {
			return false, open[i].Host + " still has its disk"
		}
		return true, ""
	})
	if err != nil {
		return withHint(err, "marsd goes on, and deletes them")
	}
	for _, order := range open {
		s.Warn("%s deletes its disk of %s later: %s", order.Host, s.Res, obstacle(order))
	}
	return nil
}
