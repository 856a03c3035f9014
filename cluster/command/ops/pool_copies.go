package ops

import (
	"context"
	"math"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// SetCopies changes the policy of the resource, and requests the replicas that are missing.
func SetCopies(ctx context.Context, s *control.Session, edit func(*schema.CopyPolicy)) error {
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	s.AskRunning(ctx)
	return s.Alone(ctx, func() error {
		old := pool.PolicyOf(s.Tree, s.Res)
		policy := old
		edit(&policy)
		policy.Exact = true
		if err := rules.CheckPolicy(policy); err != nil {
			return err
		}
		otherPools := policy.Spread != old.Spread || policy.Pool != old.Pool
		if err := rules.CheckPolicyPools(s.Tree, policy); err != nil && otherPools && !s.Force {
			return err
		}
		batch := []change.Op{change.Set(schema.WantedCopies.Of(s.Res).To(policy))}
		c := s.Status()
		c.Tree = change.After(c.Tree, batch...)
		limit := policy.Copies
		if policy.Copies < old.Copies {
			limit = 0
		}
		p, added, unmet := rules.PlanCopies(*c, 0, limit, pool.NewID)
		if unmet != nil && (policy.Copies > old.Copies || otherPools) && !s.Force {
			return refusal.New("marsadm status shows the pools and the problems; --force stores the setting nevertheless", "%v", unmet)
		}
		if len(added) > 0 {
			batch = append(batch, change.Set(schema.Placed.Of(s.Res).To(p)))
		}
		if err := s.Apply(batch); err != nil {
			return err
		}
		s.Done("copies wanted of %s: %d", s.Res, policy.Copies)
		if len(added) > 0 {
			s.Done("new replicas are requested on %s; marsadm status %s shows the progress", describeReplicas(added), s.Res)
		}
		switch have := rules.CensusOf(c).Counted(0); {
		case unmet != nil:
			s.Warn("%s still lacks a copy: %v", s.Res, unmet)
		case len(have)+len(added) < policy.Copies:
			s.Warn("%s still lacks a copy; repeat the command to add it", s.Res)
		case len(have) > policy.Copies:
			s.Done("%s keeps its %d replicas. To remove one, on its node: marsadm down %[1]s; marsadm leave-resource %[1]s", s.Res, len(have))
		}
		return nil
	})
}

// dropReplaced takes the replica of a host out that is no member or is dead, if the other copies fulfil the policy. A
// disk that may have data stays.
func dropReplaced(ctx context.Context, s *control.Session, host string, silent bool) (done bool, err error) {
	member := schema.Disk.Of(s.Res, host).Exists(s.Tree)
	moves := slices.ContainsFunc(schema.Placed.Of(s.Res).Get(s.Tree).Replicas, func(x schema.PlacedReplica) bool { return x.Replaces != "" })
	census := rules.CensusOf(s.Status())
	alive := member && !silent
	if alive || moves || !census.Exact || !census.Spare(host) {
		return false, nil
	}
	old, placed := schema.Placed.Of(s.Res).Get(s.Tree).On(host)
	neverUsed := !member && !pool.WasUsed(s.Tree, s.Res, old)
	if member {
		warnReplaced(s, host)
		if err := s.Apply(rules.PlanKeepMoved(s.Tree, s.Res, host)); err != nil {
			return true, err
		}
		if err := LeaveResource(ctx, s.On(host)); err != nil {
			return true, err
		}
	}
	if err := s.Alone(ctx, func() error { return s.Apply(rules.PlanEndMove(s.Tree, s.Res, host, neverUsed)) }); err != nil {
		return true, err
	}
	s.Done("%s has no replica of %s any more; the other copies suffice", host, s.Res)
	if placed && !neverUsed {
		tellUnused(s, old)
	}
	return true, nil
}

// SetEvacuated keeps new replicas away from a host, or lifts that.
func SetEvacuated(s *control.Session, host string, on bool) error {
	if err := rules.CheckKnownHost(s.Tree, host); err != nil {
		return err
	}
	if on {
		return s.Apply([]change.Op{change.Set(schema.Evacuated.Of(host).To(true))})
	}
	err := s.Apply([]change.Op{change.Delete(schema.Evacuated.Of(host).Path)})
	if err == nil {
		s.Done("%s can get new replicas", host)
	}
	return err
}

func warnEvacuated(s *control.Session, replicas ...schema.PlacedReplica) {
	for _, r := range replicas {
		if host := r.Host; schema.Evacuated.Of(host).Get(s.Tree) {
			s.Warn("%s is evacuated, and gets this replica only because you name it or no other node fits; "+
				"marsadm evacuate %[1]s --lift ends that state", host)
		}
	}
}

// ResetPool makes marsd accept the storage that has replaced a broken pool.
func ResetPool(ctx context.Context, s *control.Session, name string) error {
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	if _, offered := pool.OfferOf(s.Tree, s.Node, name); !offered || s.Host != s.Node {
		return refusal.NotFound.New("run the command on the node of the pool; marsadm status shows the pools", "this node has no pool %q", name)
	}
	known, broken := schema.KnownPool.Of(s.Node, name), schema.Pool.Of(s.Node, name).Get(s.Tree).Problem
	if err := s.Apply([]change.Op{change.Set(known.To(schema.PoolIdentity{}))}); err != nil || s.NoWait {
		return err
	}
	dirs := []string{schema.LocalDir.Of(s.Node).Path, schema.HostStatusDir.Of(s.Node).Path}
	for _, r := range symlinktree.Resources(s.Tree) {
		dirs = append(dirs, r.Dir())
	}
	err := s.Await(ctx, s.Where(), "marsd has accepted the pool", dirs, func(t *symlinktree.Snapshot) (bool, string) {
		problem := schema.Pool.Of(s.Node, name).Get(t).Problem
		for _, r := range symlinktree.Resources(t) { // join-resource needs the report of a lost disk
			if report := schema.PoolReport.Of(r, s.Node).Get(t); broken != "" && report.Problem == broken {
				problem = broken
			}
		}
		return known.Get(t).ID != "" && problem == "", problem
	})
	if err == nil {
		s.Done("the pool %s works. To replace a disk that it has lost: marsadm join-resource RESOURCE --pool %[1]s", name)
	}
	return err
}

// CopiesChange is a change of the number of copies. The settings that are nil stay as they are.
type CopiesChange struct {
	Copies       int
	Pool, Spread *string
	ReplaceAfter *time.Duration
}

// Edit is the argument of SetCopies for the change.
func (c CopiesChange) Edit(w *schema.CopyPolicy) {
	w.Copies = c.Copies
	if c.Pool != nil {
		w.Pool = *c.Pool
	}
	if c.Spread != nil {
		w.Spread = *c.Spread
	}
	if c.ReplaceAfter != nil {
		w.ReplaceAfter = WholeSeconds(*c.ReplaceAfter)
	}
}

// WholeSeconds rounds a duration up, as the links of pools store it.
func WholeSeconds(d time.Duration) int64 { return int64(math.Ceil(d.Seconds())) }
