package ops

import (
	"context"
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/model/job"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/logfile"
	"mars/symlinktree"
)

// CopySnapshot overwrites the session's resource with a snapshot that this node has of another one. Without Force the
// resource has to be an incomplete clone.
func CopySnapshot(ctx context.Context, s *control.Session, source, snapshot string) error {
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	if source == string(s.Res) || !schema.Snapshot.Of(symlinktree.Resource(source), s.Node, snapshot).Exists(s.Tree) {
		return refusal.NotFound.New("marsadm list snapshots", "%s@%s is no snapshot of another resource on %s", source, snapshot, s.Node)
	}
	return copySnapshot(ctx, s, schema.CloneOrder{Source: source, Snapshot: snapshot, Moment: source + "@" + snapshot}, s.Force)
}

// copySnapshot carries out a clone request. With overwrite the resource need not be an incomplete clone.
func copySnapshot(ctx context.Context, s *control.Session, order schema.CloneOrder, overwrite bool) error {
	c := newCopying(s)
	if err := c.run(ctx, order, overwrite); err != nil || s.DryRun {
		return err
	}
	return c.finish(ctx)
}

// whileReplicasLive returns a copy of the session whose waits end when a node of an incomplete clone is not alive.
func whileReplicasLive(s *control.Session) *control.Session {
	return s.Watching(func() error {
		if _, incomplete := schema.CloneOf(s.Tree, s.Res); !incomplete {
			return nil
		}
		for _, r := range pool.AllReplicas(s.Tree, s.Res) {
			if _, err := s.Tree.Rescan(schema.HostStatusDir.Of(r.Host).Path); err != nil {
				return err
			}
			if r.Host != s.Node && !s.Status().Alive(r.Host) {
				return refusal.New(fmt.Sprintf("repeat the command when %s is back; or marsadm delete-resource %s, and choose other nodes", r.Host, s.Res),
					"%s does not answer, so its replica of %s cannot get the data", r.Host, s.Res)
			}
		}
		return nil
	})
}

// copying is one attempt to complete a clone. A later attempt replaces its token, which cancels it.
type copying struct {
	*control.Session
	token      string
	designated symlinktree.Stamp // of the link primary; a failover can lose a part of the copy
	end        logfile.Position
	lost       extent.Ranges // the ranges that the source lacks

}

func newCopying(s *control.Session) *copying {
	return &copying{Session: whileReplicasLive(s), token: pool.NewID()}
}

// run lets marsd copy the source of a clone request to the primary.
func (c *copying) run(ctx context.Context, order schema.CloneOrder, overwrite bool) error {
	err := c.Alone(ctx, func() error {
		primary := schema.Primary.Of(c.Res).Read(c.Tree)
		order.Creator, order.Token = schema.Placed.Of(c.Res).Get(c.Tree).Creator, c.token
		c.designated = primary.Stamp
		switch _, incomplete := schema.CloneOf(c.Tree, c.Res); {
		case !incomplete && !overwrite:
			return refusal.WouldLoseData.New("choose another name", "%s is complete, and the copy would overwrite it", c.Res)
		case order.Creator == "" || primary.V != c.Node:
			return refusal.New("marsadm status", "%s is no resource in pools with the primary %s", c.Res, c.Node)
		}
		return c.Quietly().Apply([]change.Op{change.Set(schema.Incomplete.Of(c.Res).To(order))})
	})
	if err != nil || c.DryRun {
		return err
	}
	why := fmt.Sprintf("marsadm why %s", c.Res)
	filled, err := control.RunJob(ctx, c.Session, fmt.Sprintf("%s has the data", c.Res), job.Fill, job.FillArgs{Order: c.token},
		control.Advice{job.Failed: why, job.NotPrimary: why})
	c.end = filled.End
	c.lost = filled.BadBlocks
	return err
}

// finish declares the clone complete when all its disks have the copy, because a partial copy matches no point in time
// of the source. It returns when the device is there, with a lossError if the source lacks ranges.
func (c *copying) finish(ctx context.Context) error {
	err := c.awaitEachReplica(ctx, "has the data", func(host string) string {
		if at := schema.Replay.Of(c.Res, host).Get(c.Tree).Start(); extent.After(c.end, at) {
			return fmt.Sprintf("%s is at %v of %v", host, at, c.end)
		}
		return missingReplica(c.Session, host)
	})
	if err != nil {
		return err
	}
	if err := c.passOnLoss(ctx); err != nil {
		return err
	}
	batch := []change.Op{change.Delete(schema.Incomplete.Of(c.Res).Path)}
	if loss := schema.InheritedLoss.Of(c.Res); loss.Exists(c.Tree) {
		batch = append(batch, change.Delete(loss.Path))
	}
	if err := c.applyIfUnchanged(ctx, batch...); err != nil {
		return err
	}
	if err := c.AwaitLinks(ctx, "the device is present", control.Reads(schema.DeviceOn.Of(c.Res, c.Node), true)); err != nil {
		return err
	}
	return lossError(c.Res, c.lost.Bytes())
}

// awaitEachReplica waits until lacks returns "" for the host of each replica. state is what such a host has reached.
func (c *copying) awaitEachReplica(ctx context.Context, state string, lacks func(host string) string) error {
	missing := func(r schema.PlacedReplica) string {
		if r.ID == "" && !schema.Disk.Of(c.Res, r.Host).Exists(c.Tree) {
			return "" // it has left
		}
		return lacks(r.Host)
	}
	for done := map[string]bool{}; ; {
		all := pool.AllReplicas(c.Tree, c.Res) // a member can join during a wait
		i := slices.IndexFunc(all, func(r schema.PlacedReplica) bool { return !done[r.Host] })
		if i < 0 {
			return nil
		}
		r := all[i]
		done[r.Host] = true
		if err := awaitReplicas(ctx, c.Measuring(control.CatchUp(r.Host)), r.Host+" "+state, []schema.PlacedReplica{r}, missing); err != nil {
			return withHint(err, fmt.Sprintf("marsadm why %s", c.Res))
		}
	}
}

// applyIfUnchanged applies a batch unless another attempt has begun, or another primary was designated.
func (c *copying) applyIfUnchanged(ctx context.Context, batch ...change.Op) error {
	return c.ifUnchanged(ctx, func() error { return c.Quietly().Apply(batch) })
}

// ifUnchanged calls apply unless another attempt has begun, or another primary was designated.
func (c *copying) ifUnchanged(ctx context.Context, apply func() error) error {
	return c.Alone(ctx, func() error {
		if order, _ := schema.CloneOf(c.Tree, c.Res); order.Token != c.token || schema.Primary.Of(c.Res).Read(c.Tree).Stamp != c.designated {
			return refusal.New("repeat the command", "another command has changed %s meanwhile", c.Res)
		}
		return apply()
	})
}
