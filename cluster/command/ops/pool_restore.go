package ops

import (
	"context"
	"errors"
	"fmt"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/archive"
	"mars/internal/sys/lists"
)

// RestoreAs creates the session's resource as a clone of a recovery point in an archive. q tells where the replicas go;
// its first node is this one. An incomplete restore of the same recovery point is continued.
func RestoreAs(ctx context.Context, s *control.Session, src RestoreSource, q pool.Request) error {
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	begun, err := src.Unfinished(s)
	if err == nil && !begun.IsRestore() && (rules.Exists(s.Tree, string(s.Res)) || schema.Placed.Of(s.Res).Exists(s.Tree)) {
		err = cloneExists(s)
	}
	if err != nil {
		return err
	}
	if err := checkClonePrimary(s, begun); err != nil {
		return err
	}
	return src.Continuing(s, begun).ForResource(ctx, s, func(p *archive.Place) error {
		q.Clone = src.Order(s, p.At.String(), p.Chain.Name)
		q.Origin = src.Origin(p)
		if begun.IsRestore() && !q.Clone.Continues(begun) {
			return refusal.Exists.New(fmt.Sprintf("marsadm why %s shows the command that continues it; or choose another name", s.Res),
				"%s is an incomplete restore of another point in time", s.Res)
		}
		return restorePlace(ctx, s, p, q, begun.IsRestore())
	})
}

// restorePlace carries out the request q.Clone.
func restorePlace(ctx context.Context, s *control.Session, p *archive.Place, q pool.Request, begun bool) (err error) {
	volumes := lists.Map(p.Layout.Volumes(), func(v volume.Volume) cloneVolume { return cloneVolume{v.Name, v.Size, p.BlockSizes[v.Name]} })
	q.Size = volumes[0].size
	q.Block = volumes[0].block
	if s.DryRun {
		if !begun {
			err = provision(ctx, s, q)
		}
		if err == nil {
			s.ChangeSet.NoteChange()
			s.Plan("would restore %s", DescribeSource(s, p))
			tellUnrestored(s, q)
		}
		return err
	}
	if err = provisionClone(ctx, whileReplicasLive(s), q, volumes[1:]); err == nil {
		c := newCopying(s)
		c.Timeout = control.NoTimeout // the feed limits each pause instead
		err = withFeed(ctx, s, c.token, archiveContent(p, begun), func(ctx context.Context) error {
			if err := c.run(ctx, q.Clone, false); err != nil {
				return err
			}
			c.lost = translated(p.BadBlocks(), p.Layout, schema.Layout.Of(s.Res).Get(s.Tree))
			c.Timeout = s.Timeout
			return c.finish(ctx)
		})
	}
	if refusal.IsFinished(err) {
		s.Reached(p.At.String())
		s.Done("restored %s, as the resource %s", DescribeSource(s, p), s.Res)
		tellUnrestored(s, q)
		return err
	}
	warnIncomplete(s)
	if _, faulty := errors.AsType[*archive.ObjectError](err); faulty {
		return refusal.Failed.New("bring the object back and repeat the command, or restore another point in time", "the restore is incomplete: %v", err)
	}
	return err
}
