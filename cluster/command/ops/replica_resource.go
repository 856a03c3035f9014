package ops

import (
	"context"
	"fmt"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/membership"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// The code in replica*.go has the commands about the life of a replica: creating, joining, switches, invalidating, logs
// and leaving.

// createResource makes a new resource of a disk. The host becomes its primary.
func createResource(ctx context.Context, s *control.Session, a rules.Disk) error {
	if len(a.Further) > 0 {
		return &refusal.UsageError{Reason: "a new resource has one disk",
			Hint: fmt.Sprintf("afterwards: marsadm add-volume %s %s DISK", s.Res, a.Further[0].Volume)}
	}
	if err := finishDeletion(s); err != nil {
		return err
	}
	if err := finishMembership(ctx, s); err != nil {
		return err
	}
	if err := confirmNew(s, a); err != nil {
		return err
	}
	return s.Exclusively(ctx, "", func() error {
		undo, err := makeDisk(s, &a)
		if err != nil {
			return err
		}
		repeated := rules.MustStartOver(s.Tree, s.Res, s.Host, schema.CreateCommand)
		if !s.Force && !repeated && rules.ResourceCreated(s.Tree, s.Res, s.Host, a) {
			if err := cancelDeletion(s); err != nil {
				return err
			}
			s.Done("resource %s exists already, with %s on %s", s.Res, a.Path, s.Host)
			if _, unfinished := membership.Beginning(s.Tree, s.Res, s.Host); unfinished {
				return s.Apply(rules.PlanOpen(s.Tree, s.Res, s.Host))
			}
			return nil
		}
		return undo(createWithDisk(ctx, s, a, repeated))
	})
}

// confirmNew asks its questions before the tree is locked, so that other commands need not wait for the answer.
func confirmNew(s *control.Session, a rules.Disk) error {
	if !s.Force && rules.CheckNew(s.Tree, s.Res) != nil {
		return nil
	}
	warnSparse(s, a, "--size")
	return confirmContent(s, a)
}

func createWithDisk(ctx context.Context, s *control.Session, a rules.Disk, repeated bool) error {
	in := rules.CreateInput{Res: s.Res, Host: s.Host, Disk: a, Logs: s.Logs().List(string(s.Res)), Force: s.Force,
		Now: s.Tree.Clock().Now()}
	// The disk of an existing resource is in use, so it must not be opened before these checks.
	if !s.Force && !repeated {
		if err := rules.CheckNew(s.Tree, s.Res); err != nil {
			if memberErr := rules.CheckCreateByMember(s.Tree, s.Res, s.Host, a); memberErr != nil {
				return memberErr
			}
			return err
		}
	}
	var err error
	if in.DiskSize, err = measureUnused(s, a); err != nil {
		return err
	}
	if in.Block, err = blockSizeOf(s, a); err != nil {
		return err
	}
	p, err := rules.PlanCreate(s.Tree.Snapshot(), in)
	if err != nil {
		return err
	}
	if err := cancelDeletion(s); err != nil {
		return err
	}
	if disk := schema.Disk.Of(s.Res, s.Host); disk.Exists(s.Tree) && !disk.Is(s.Tree, a.Path) && !repeated && !s.DryRun {
		if err := leaveForOtherDisk(ctx, s); err != nil {
			return err
		}
		return createWithDisk(ctx, s, a, false)
	}
	for _, b := range p.Batches {
		if err := s.Apply(b); err != nil {
			return err
		}
	}
	if err := s.Trigger(control.ExchangeChanges); err != nil {
		return err
	}
	s.Summarize("create the resource %s of %s with the content of %s, and make %s its primary", s.Res, wording.SizeText(p.Size), a.Path, s.Host)
	tellUnusedRest(s, a, in.DiskSize)
	s.Done("created resource %s: %d bytes on %s, primary %s", s.Res, p.Size, a.Path, s.Host)
	if runs, err := s.FindDaemon(ctx); !runs && err == nil {
		s.Warn("marsd does not run on %s: the device appears when it is started", s.Node)
	}
	return nil
}

// leaveForOtherDisk ends the membership that create-resource --force replaces. marsd would go on with its disk.
func leaveForOtherDisk(ctx context.Context, s *control.Session) error {
	if s.HostRuns() {
		if err := awaitFree(ctx, s, s.Host, false); err != nil {
			return err
		}
	}
	if err := removeMember(ctx, s); err != nil {
		return err
	}
	return finishMembership(ctx, s)
}
