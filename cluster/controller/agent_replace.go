package controller

import (
	"context"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/rules"
	"mars/cluster/model/pool"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

const replaceInterval = 2 * time.Second

// replacer requests replicas for the missing copies of the resources of which this node is the primary.
type replacer struct {
	*agent
	standstills
	halfSince time.Time // since when this node has heard half of the cluster
}

func (x *replacer) round(ctx context.Context) {
	t := x.tree.Snapshot()
	own := slices.DeleteFunc(symlinktree.Resources(t), func(r symlinktree.Resource) bool {
		if !rules.Serves(t, r, x.node) {
			return true
		}
		mayGiveUp := func(m string) bool { return pool.MayGiveUp(t, r, m) }
		return !slices.ContainsFunc(symlinktree.Members(t, r), mayGiveUp) && rules.OverdueHosts(t, r) == nil
	})
	c := x.session("").Status()
	if !pool.HearsHalf(c.Tree, c.Silent) {
		x.halfSince = time.Now()
	}
	free := rules.MaxReplacements
	x.beginRound()
	for _, r := range own {
		x.judge(about(c, r))
		free -= len(rules.Replacements(about(c, r)))
	}
	for _, r := range own {
		if _, due, _ := rules.PlanReplacement(about(c, r), time.Since(x.halfSince), free, pool.NewID); len(due) == 0 {
			continue // the condition copies-missing tells why none is possible
		}
		ordered, err := x.replace(ctx, r, free)
		free -= ordered
		if err != nil && ctx.Err() == nil {
			x.log.Warn("cannot request a replica", logkey.Resource, string(r), logkey.Err, err)
		}
	}
}

// judge publishes which copies are overdue: the primary no longer waits for them.
func (x *replacer) judge(c *status.Context) {
	batch := rules.PlanOverdue(c, time.Since(x.halfSince), x.of(c.Resource()))
	for _, op := range batch {
		x.log.Info("changing the verdict on an overdue copy", logkey.Resource, c.Res, logkey.Path, op.Path, "verdict", op.Value)
	}
	if err := x.session(c.Resource()).Apply(batch); err != nil {
		x.log.Warn("cannot publish an overdue copy", logkey.Resource, c.Res, logkey.Err, err)
	}
}

// about returns the context for another resource.
func about(c *status.Context, r symlinktree.Resource) *status.Context {
	one := *c
	one.Res = string(r)
	return &one
}

// replace plans again with the latest links of the other nodes, and requests the replicas.
func (x *replacer) replace(ctx context.Context, r symlinktree.Resource, limit int) (ordered int, err error) {
	s, err := x.session(r).Reopen()
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, retryMax)
	defer cancel()
	s.AskRunning(ctx)
	err = s.Alone(ctx, func() error {
		p, added, err := rules.PlanReplacement(s.Status(), time.Since(x.halfSince), limit, pool.NewID)
		ordered = len(added)
		if ordered == 0 {
			return err
		}
		for _, replica := range added {
			x.log.Warn("requesting a replica on "+replica.Host, logkey.Because, "a copy is missing", logkey.Resource, string(r))
		}
		return x.session(r).Apply([]change.Op{change.Set(schema.Placed.Of(r).To(p))})
	})
	return ordered, err
}

// hasTurn reports whether this node may begin to receive one more replica for a missing copy.
func (r *replica) hasTurn() bool {
	c, running := r.s.Status(), 0
	for _, res := range symlinktree.Resources(c.Tree) {
		if res != r.s.Res && pool.IsMember(c.Tree, res, r.node) && slices.Contains(rules.Replacements(about(c, res)), r.node) {
			running++
		}
	}
	return running < rules.MaxReplacements
}
