package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/internal/admin/change"
	"mars/internal/admin/control"
	"mars/internal/admin/refusal"
	"mars/internal/admin/rules"
	"mars/internal/pool"
	"mars/internal/schema"
	"mars/symlinktree"
)

// Provision makes a new resource of new disks in pools. If a node cannot make its disk, Provision deletes the other
// disks, and starts over without that pool.
func Provision(ctx context.Context, s *control.Session, q pool.Request) error {
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	s = s.Quietly()
	askRunning(ctx, s)
	if err := rules.CheckRequest(s.Tree, q); err != nil {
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
			s.Done("resource %s is ordered: %d bytes on %s", s.Res, q.Size, describeReplicas(replicas))
			return nil
		}
		var disk *diskError
		if err = awaitDisks(ctx, s, replicas, ""); !errors.As(err, &disk) || wasCreated(s, replicas) {
			return finishProvision(ctx, s, replicas, err)
		}
		s.Warn("%v", err)
		failed = append(failed, disk)
		if err := s.Undoing().Apply(rules.PlanUnplace(s.Tree, s.Res, nil)); err != nil {
			return err
		}
		if err := awaitReleased(ctx, s); err != nil {
			return err
		}
	}
}

func wasCreated(s *control.Session, replicas []schema.PlacedReplica) bool {
	return slices.ContainsFunc(replicas, func(r schema.PlacedReplica) bool { return pool.Joined(s.Tree, s.Res, r) })
}

// askPatience is how long askRunning waits. A node that has just failed must not delay the others for longer.
const askPatience = 3 * time.Second

// askRunning fetches the latest links of the nodes that are not silent, or of all nodes if all are: then this one may
// have just started.
func askRunning(ctx context.Context, s *control.Session) {
	ctx, cancel := s.Within(ctx, askPatience)
	defer cancel()
	hosts := rules.PeersOf(s.Tree, "", s.Node)
	if running := slices.DeleteFunc(slices.Clone(hosts), s.Status().Silent); len(running) > 0 {
		hosts = running
	}
	if _, err := s.Ask(ctx, hosts, string(s.Res), control.ExchangeChanges); err != nil {
		s.Detail("going on with the links that are known: %v", err)
	}
}

// orderPlacement writes the placement unless it exists.
func orderPlacement(s *control.Session, q pool.Request, failed []*diskError) error {
	if err := rules.CheckSameRequest(s.Tree, s.Res, q); err != nil || schema.Placed.Of(s.Res).Exists(s.Tree) {
		return err
	}
	offers := rules.Offers(s.Status())
	for i, o := range offers {
		for _, f := range failed {
			if f.replica.Host == o.Host && f.replica.Pool == o.Name {
				offers[i].Problem = f.report.Problem
			}
		}
	}
	replicas, err := rules.ChooseReplicas(offers, q, pool.NewID)
	if err != nil {
		return err
	}
	p, err := rules.NewPlacement(s.Tree, s.Res, q, replicas)
	if err := cmp.Or(err, rules.CheckPlacementText(s.Res, p)); err != nil {
		return err
	}
	return s.Apply([]change.Op{change.Set(schema.Placed.Of(s.Res).To(p))})
}

// finishProvision waits for the replicas and the device. err is the result of the wait for the disks.
func finishProvision(ctx context.Context, s *control.Session, replicas []schema.PlacedReplica, err error) error {
	if err == nil {
		err = awaitReplicas(ctx, s, "all replicas are consistent", replicas, func(r schema.PlacedReplica) string {
			primary := schema.Primary.Of(s.Res).Is(s.Tree, r.Host)
			if primary && !(rules.Serves(s.Tree, s.Res, r.Host) && schema.DeviceOn.Of(s.Res, r.Host).Get(s.Tree)) {
				return r.Host + " has no device yet"
			}
			return missingReplica(s, r.Host)
		})
	}
	if err != nil {
		return withHint(err, fmt.Sprintf("marsd goes on: repeat the command to wait, or: marsadm delete-resource %s", s.Res))
	}
	s.Done("resource %s has %d bytes on %s; primary %s", s.Res, rules.PlacedSize(s.Tree, s.Res),
		describeReplicas(replicas), schema.Primary.Of(s.Res).Text(s.Tree))
	return nil
}

func describeReplicas(replicas []schema.PlacedReplica) string {
	var words []string
	for _, r := range replicas {
		words = append(words, fmt.Sprintf("%s (pool %s)", r.Host, r.Pool))
	}
	return strings.Join(words, ", ")
}

// deletePlaced is DeleteResource for a resource with replicas in pools. Their nodes delete the disks.
func deletePlaced(ctx context.Context, s *control.Session, inUse bool) error {
	s = s.Quietly()
	if err := askPrimary(ctx, s); err != nil && !s.Force {
		return err
	}
	if err := rules.CheckDeletePlaced(s.Tree, s.Res); err != nil && !s.Force {
		return err
	}
	if err := rules.CheckDeviceClosed(s.Tree, s.Res, inUse); err != nil {
		return err
	}
	links := func() []change.Op { return rules.PlanDelete(s.Tree.Snapshot(), s.Res, s.Logs().List(string(s.Res))) }
	if err := s.Apply(rules.PlanUnplace(s.Tree, s.Res, links())); err != nil {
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
		if err := s.Apply(links()); err != nil { // those that members have published meanwhile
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

// askPrimary makes the designated primary count the users of its device. It refuses if the primary does not answer.
func askPrimary(ctx context.Context, s *control.Session) error {
	primary := schema.Primary.Of(s.Res).Get(s.Tree)
	if !schema.Disk.Of(s.Res, primary).Exists(s.Tree) {
		return nil
	}
	silent, err := s.Ask(ctx, []string{primary}, string(s.Res), control.ExchangeChanges)
	if err == nil && len(silent) > 0 {
		return refusal.New("bring it back, or --force", "its primary %s does not answer, and its device may be in use", primary)
	}
	return err
}
