package archiveops

import (
	"cmp"
	"context"
	"fmt"

	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/archive"
	"mars/cluster/internal/remote"
	"mars/cluster/internal/role/roleops"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/nbdclient"
	"mars/symlinktree"
)

// RestoreAs writes a moment to a new resource. provision makes that, with this node as its primary; it can be repeated.
func RestoreAs(ctx context.Context, s *control.Session, src Source, provision func(*archive.Place) error) error {
	typed, exists := src, rules.Exists(s.Tree, string(s.Res)) || schema.Placed.Of(s.Res).Exists(s.Tree)
	m, resumed := resume(cachePath(s.Tree.Root()+"/"+string(s.Res)), &src, schema.UUID.Get(s.Tree))
	switch {
	case !exists:
		src, resumed = typed, false
	case !resumed || m.Owner != schema.Placed.Of(s.Res).Get(s.Tree).Creator:
		return refusal.Exists.New("choose another name", "the resource %s exists", s.Res)
	case schema.OpenCount.Of(s.Res, s.Node).Get(s.Tree) > 0, len(remote.Openings(s.Tree, s.Res)) > 0:
		return refusal.InUse.New("close it, and repeat the command", "the restore of %s is incomplete, and its device is in use", s.Res)
	}
	return src.WithPlace(ctx, s, func(p *archive.Place) error {
		err := provision(p)
		if s.DryRun && err == nil {
			s.Plan("would restore %s", Describe(s, p))
		}
		if m.Owner = schema.Placed.Of(s.Res).Get(s.Tree).Creator; s.DryRun || m.Owner == "" {
			return err
		}
		err = m.during(s, p, func() error {
			if err != nil {
				return err
			}
			return writeResource(ctx, s, p, resumed)
		})
		if err == nil {
			s.Reached(p.At.String())
			s.Done("restored %s, as the resource %s", Describe(s, p), s.Res)
		}
		return err
	})
}

// writeResource writes the devices. A part of a restore is no moment, so the last FLUSH waits for all replicas.
func writeResource(ctx context.Context, s *control.Session, p *archive.Place, resumed bool) (err error) {
	members := len(symlinktree.Members(s.Tree, s.Res))
	mode, status := symlinktree.SyncMode{Members: members - 1}, schema.StatusDir.Of(s.Res, s.Node).Path
	if err := roleops.SetSyncMode(s, mode); err != nil {
		return err
	}
	restoring := schema.Restoring.Of(s.Res, s.Node)
	if err := s.Apply(append(change.Mkdirs(schema.MemberLocalDir.Of(s.Res, s.Node)), change.Set(restoring.To(true)))); err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, s.Tree.Unlink(restoring.Path)) }()
	disks, log := make(map[string]archive.Disk), &logSpace{s: s}
	for _, v := range p.Layout.Volumes() {
		var socket string
		err := s.Await(ctx, s.Where(), "the device takes writes", []string{status}, func(t *symlinktree.Snapshot) (bool, string) {
			if socket = schema.Socket.Of(s.Res, s.Node).Get(t); v.Name != volume.First {
				socket = schema.Volume.Of(s.Res, s.Node, v.Name).Get(t).Socket
			}
			return socket != "" && schema.SyncModeInForce.Of(s.Res, s.Node).Get(t) == mode, fmt.Sprintf("%s is not its primary", s.Node)
		})
		if err != nil {
			return err
		}
		client, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: socket})
		if err != nil {
			return err
		}
		defer client.Close()
		disks[v.Name] = export{client, ctx, log}
	}
	progress, done := s.Progress("all replicas have the moment")
	defer done()
	if err := p.Restore(ctx, disks, resumed, progress); err != nil {
		return err
	}
	return cmp.Or(disks[volume.First].(export).Flush(ctx), roleops.SetSyncMode(s, symlinktree.SyncMode{}))
}
