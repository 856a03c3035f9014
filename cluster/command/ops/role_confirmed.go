package ops

import (
	"context"
	"fmt"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// replaceLostPrimary makes this host primary after the last primary has lost its disk. It refuses if this host lacks
// writes that the last primary has published.
func replaceLostPrimary(ctx context.Context, s *control.Session, lost string) error {
	disk := schema.Disk.Of(s.Res, lost).Get(s.Tree)
	err := s.AwaitChecked(ctx, "everything is replayed here", func(t *symlinktree.Snapshot) (bool, string, error) {
		bytes, why := status.Lacks(t, s.Res, s.Host, lost)
		if bytes == 0 && why == "" {
			return true, "", nil
		}
		if c := s.Status().Report(s.Host); c.Replay.Rest > 0 && c.Active.Replay {
			return false, wording.HumanNumber(float64(c.Replay.Rest)) + " are not replayed yet", nil
		}
		if status.RestoredBehind(t, s.Res, lost, s.Host) {
			return false, "", refusal.WouldLoseData.New(
				fmt.Sprintf("marsadm pause-fetch %s; marsadm primary --force %s goes on without them", s.Res, s.Res),
				"%s lacks %s that the last primary %s had written before it was restored from an older state",
				s.Host, status.MissingText(bytes, why), lost)
		}
		return false, "", refusal.WouldLoseData.New(fmt.Sprintf("if the disk %s of %s still exists, adopt it: on %s: "+
			"marsadm primary --force %s. If it is lost: marsadm pause-fetch %s; marsadm primary --force %s",
			disk, lost, lost, s.Res, s.Res, s.Res), "%s lacks %s that the last primary %s had written",
			s.Host, status.MissingText(bytes, why), lost)
	})
	if err != nil {
		return err
	}
	if err := s.Apply(rules.PlanDesignate(s.Tree.Snapshot(), s.Res, s.Host)); err != nil {
		return err
	}
	return failOverWithServices(ctx, s)
}

// designateIfNone designates this host if no primary is designated, and waits until its marsd has seen that. Until then
// marsd resets the resync progress of an unconfirmed disk.
func designateIfNone(ctx context.Context, s *control.Session) error {
	t := s.Tree.Snapshot()
	if schema.Primary.Of(s.Res).Get(t) != symlinktree.NoHost {
		return nil
	}
	if err := s.Apply(rules.PlanDesignate(t, s.Res, s.Host)); err != nil {
		return err
	}
	return s.Await(ctx, s.Where(), "marsd knows the designation",
		[]string{s.Res.Dir(), schema.StatusDir.Of(s.Res, s.Host).Path}, func(t *symlinktree.Snapshot) (bool, string) {
			order, _ := t.Entry(schema.Primary.Of(s.Res).Path)
			return schema.KnownOrder.Of(s.Res, s.Host).Is(t, order.Stamp), "marsd has not read it yet"
		})
}

// adoptReinstalled lets a lost primary that was installed again use its old disk. Writes that were only in its lost
// logs are lost.
func adoptReinstalled(ctx context.Context, s *control.Session) error {
	disk := schema.Disk.Of(s.Res, s.Host).Get(s.Tree)
	if err := rules.CheckAllDisks(s.Tree, s.Res, s.Host); err != nil {
		return err
	}
	for _, u := range rules.DisksOf(s.Tree, s.Res, s.Host) {
		if _, err := measureDisk(s, rules.Disk{Path: u.Path}); err != nil {
			return err
		}
	}
	empty, err := s.Env.DiskEmpty(disk)
	if err != nil {
		return err
	}
	if empty {
		return refusal.New(fmt.Sprintf("marsadm why %s", s.Res),
			"the disk %s is empty, so it is not the one that %s was primary with", disk, s.Host)
	}
	if best, _, _ := status.FullestCopy(s.Tree, s.Res, s.Host); best != "" && status.RestoredBehind(s.Tree, s.Res, s.Host, best) {
		s.Warn("%s was restored from an older state: %s has newer data, which is discarded. "+
			"To keep it, on %s: marsadm pause-fetch %s; marsadm primary --force %s", s.Host, best, best, s.Res, s.Res)
	}
	s.Warn("the disk %s is accepted as the one with which %s was primary; what was only in its logs is lost", disk, s.Host)
	size := schema.Size.Of(s.Res).Get(s.Tree)
	batch := append([]change.Op{change.Set(schema.SyncStatus.Of(s.Res, s.Host).To(size)),
		change.Set(schema.Disk.Of(s.Res, s.Host).To(disk))}, rules.PlanSwitches(s.Res, s.Host, true)...)
	if err := designateIfNone(ctx, s); err != nil {
		return err
	}
	if err := s.Apply(batch); err != nil {
		return err
	}
	err = whileDesignated(s).WhileSwitched(true, schema.Attach).Await(ctx, s.Where(), "the disk is open",
		[]string{s.Res.Dir(), schema.StatusDir.Of(s.Res, s.Host).Path}, func(t *symlinktree.Snapshot) (bool, string) {
			at, _ := status.OwnDamage(t, s.Res, s.Host)
			return at != "" || schema.DeviceOn.Of(s.Res, s.Host).Get(t), "marsd has not opened it yet"
		})
	if err != nil {
		return s.Explain(err, "err-attach", "err-disk", "err-transition")
	}
	if err := giveUpDamage(s); err != nil {
		return err
	}
	return failOverWithServices(ctx, s)
}
