package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
)

// provision makes a new resource of new disks in pools. If a node cannot make its disk, Provision deletes the other
// disks, and starts over without that pool.
func provision(ctx context.Context, s *control.Session, q pool.Request) error {
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	s, q.Names = s.Quietly(), []string{string(s.Res)}
	// Asking waits for each node, so it is left out if the known links are current and suffice.
	_, err := pool.Choose(rules.Offers(s.Status()), q)
	if err != nil || !s.Follows(s.RunningPeers()) || rules.Exists(s.Tree, string(s.Res)) {
		s.AskRunning(ctx)
	}
	if err := rules.CheckRequest(s.Tree, q); err != nil {
		return err
	}
	if err := finishDeletion(s); err != nil {
		return err
	}
	if err := finishWithdrawal(ctx, s); err != nil {
		return err
	}
	q.Preferred = append(slices.Clone(q.Preferred), s.Host)
	var failed []*diskError
	for {
		err := s.Exclusively(ctx, "", func() error { return orderPlacement(s, q, failed) })
		if err != nil || s.DryRun {
			return err
		}
		replicas := pool.Replicas(s.Tree, s.Res)
		if s.NoWait {
			s.Done("resource %s is requested: %d bytes on %s", s.Res, q.Size, describeReplicas(replicas))
			return nil
		}
		var disk *diskError
		if err = awaitDisks(ctx, s, replicas, ""); !errors.As(err, &disk) || wasCreated(s, replicas) {
			return finishProvision(ctx, s, replicas, err)
		}
		s.Warn("%v", err)
		failed = append(failed, disk)
		if err := withdrawPlacement(ctx, s); err != nil {
			return err
		}
	}
}

// withdrawPlacement cancels the request for a resource that no node has created, and waits until its disks are deleted.
func withdrawPlacement(ctx context.Context, s *control.Session) error {
	settings := rules.DeleteAll(s.Tree, schema.WantedCopies.Of(s.Res).Path, schema.Activation.Of(s.Res).Path, schema.Incomplete.Of(s.Res).Path,
		schema.Unconfigured.Of(s.Res).Path, schema.Unformatted.Of(s.Res).Path, schema.ServiceHeld.Of(s.Res).Path,
		schema.Origin.Of(s.Res).Path)
	if err := s.Undoing().Apply(rules.PlanUnplace(s.Tree, s.Res, settings)); err != nil {
		return err
	}
	return awaitReleased(ctx, s)
}

// finishWithdrawal completes the withdrawPlacement of a killed command.
func finishWithdrawal(ctx context.Context, s *control.Session) error {
	replicas := schema.Placed.Of(s.Res).Get(s.Tree).Replicas
	released := func(r schema.PlacedReplica) bool { return schema.Release.Of(s.Res, r.ID).Exists(s.Tree) }
	if s.DryRun || schema.Size.Of(s.Res).Exists(s.Tree) || wasCreated(s, replicas) || !slices.ContainsFunc(replicas, released) {
		return nil
	}
	return withdrawPlacement(ctx, s)
}

func wasCreated(s *control.Session, replicas []schema.PlacedReplica) bool {
	return slices.ContainsFunc(replicas, func(r schema.PlacedReplica) bool { return pool.Joined(s.Tree, s.Res, r) })
}

// orderPlacement writes the placement unless it exists.
func orderPlacement(s *control.Session, q pool.Request, failed []*diskError) error {
	if err := rules.CheckSameRequest(s.Tree, s.Res, q); err != nil {
		return err
	}
	if err := cancelDeletion(s); err != nil {
		return err
	}
	if schema.Placed.Of(s.Res).Exists(s.Tree) {
		return s.Apply(rules.PlanRepeatedRequest(s.Tree, s.Res, q))
	}
	offers := rules.Offers(s.Status())
	for i, o := range offers {
		for _, f := range failed {
			if f.replica.Host == o.Host && f.replica.Pool == o.Name {
				offers[i].Problem = f.report.Problem
			}
		}
	}
	q.OrEvacuated = s.Script
	replicas, err := rules.ChooseReplicas(offers, q, pool.NewID)
	if err != nil {
		return err
	}
	p, err := rules.NewPlacement(s.Tree, s.Res, q, replicas)
	if err != nil {
		return err
	}
	if err := rules.CheckPlacementText(s.Res, p); err != nil {
		return err
	}
	warnEvacuated(s, replicas...)
	s.Summarize("create the resource %s of %s on %s", s.Res, wording.SizeText(q.Size), describeReplicas(replicas))
	policy := schema.CopyPolicy{Copies: q.Copies, Pool: q.Pool, Spread: q.Spread, ReplaceAfter: q.ReplaceAfter, Exact: q.ReplaceAfter > 0}
	batch := rules.DeleteAll(s.Tree, schema.Unconfigured.Of(s.Res).Path)
	if q.Unconfigured != "" {
		batch = []change.Op{change.Set(schema.Unconfigured.Of(s.Res).To(q.Unconfigured))}
	}
	batch = append(batch, planNewService(s, q, p)...)
	if q.Origin != nil {
		origin := *q.Origin
		origin.Creator = p.Creator
		batch = append(batch, change.Set(schema.Origin.Of(s.Res).To(origin)))
	}
	q.Clone.Creator = p.Creator
	if q.Clone.Source != "" {
		batch = append(batch, change.Set(schema.Incomplete.Of(s.Res).To(q.Clone)))
	}
	return s.Apply(append(batch,
		change.Set(schema.WantedCopies.Of(s.Res).To(policy)), change.Set(schema.Activation.Of(s.Res).To(false)),
		change.Set(schema.Placed.Of(s.Res).To(p)),
	))
}

// planNewService returns the hold and the request to format with which a resource begins.
func planNewService(s *control.Session, q pool.Request, p schema.Placement) []change.Op {
	hold := schema.ServiceHeld.Of(s.Res)
	batch := rules.DeleteAll(s.Tree, hold.Path)
	if q.Hold.Reason != "" {
		batch = []change.Op{change.Set(hold.To(q.Hold))}
	}
	if q.Format {
		order := schema.FormatOrder{Disk: pool.Name{ID: p.Creator}.Key(), Log: p.FirstLog}
		batch = append(batch, change.Set(schema.Unformatted.Of(s.Res).To(order)))
	}
	return batch
}

// finishProvision waits for the replicas and the device. err is the result of the wait for the disks.
func finishProvision(ctx context.Context, s *control.Session, replicas []schema.PlacedReplica, err error) error {
	if err == nil {
		err = awaitReplicas(ctx, s, "all replicas are consistent", replicas, func(r schema.PlacedReplica) string {
			primary := schema.Primary.Of(s.Res).Is(s.Tree, r.Host)
			_, incomplete := schema.CloneOf(s.Tree, s.Res)
			if primary && !(rules.Serves(s.Tree, s.Res, r.Host) && (incomplete || schema.DeviceOn.Of(s.Res, r.Host).Get(s.Tree))) {
				return r.Host + " has no device yet"
			}
			return missingReplica(s, r.Host)
		})
	}
	if err != nil {
		return withHint(err, fmt.Sprintf("marsd goes on: repeat the command to wait; marsadm why %s names the obstacle",
			s.Res))
	}
	s.Done("resource %s has %d bytes on %s; primary %s", s.Res, rules.PlacedSize(s.Tree, s.Res),
		describeReplicas(replicas), schema.Primary.Of(s.Res).Text(s.Tree))
	return nil
}

func describeReplicas(replicas []schema.PlacedReplica) string {
	words := lists.Map(replicas, func(r schema.PlacedReplica) string { return fmt.Sprintf("%s (pool %s)", r.Host, r.Pool) })
	return strings.Join(words, ", ")
}
