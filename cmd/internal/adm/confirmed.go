package adm

import (
	"context"
	"fmt"

	"mars/cluster/status"
	"mars/symlinktree"
)

// A member is unconfirmed (symlinktree.Unconfirmed) after its machine was installed again, so that the disk may be empty, or restored, so
// that it may be old. The disk is not used until an operator says what it holds.

// joinCommand returns the command that makes the disk of an unconfirmed secondary a replica again.
func joinCommand(t status.Tree, r symlinktree.Resource, host string) string {
	disk, _ := t.Get(r.DataPath(host))
	return fmt.Sprintf("marsadm join-resource %s %s", r, disk)
}

// checkConfirmed refuses to use the disk of an unconfirmed member.
func checkConfirmed(t status.Tree, r symlinktree.Resource, host string) error {
	if !status.Unconfirmed(t, string(r), host) {
		return nil
	}
	hint := fmt.Sprintf("%s copies what differs; marsadm leave-resource %s ends the membership", joinCommand(t, r, host), r)
	if status.LostPrimary(t, r) == host {
		hint = fmt.Sprintf("marsadm why %s", r)
	}
	return refuse(hint, "the disk of %s is not known to be a replica: the machine was installed again or restored", host)
}

// replaceLostPrimary makes this host primary after the last primary has lost its disk. It refuses if this host lacks writes that the last
// primary has published.
func (j *job) replaceLostPrimary(ctx context.Context, lost string) error {
	disk, _ := j.tree.Get(j.r.DataPath(lost))
	err := j.awaitChecked(ctx, "everything is replayed here", func(t *symlinktree.Snapshot) (bool, string, error) {
		bytes, why := status.Lacks(t, j.r, j.host, lost)
		if bytes == 0 && why == "" {
			return true, "", nil
		}
		if c := j.context(string(j.r)).Report(j.host); c.Replay.Rest > 0 && c.Active.Replay {
			return false, status.HumanNumber(float64(c.Replay.Rest)) + " are not replayed yet", nil
		}
		if status.RestoredBehind(t, j.r, lost, j.host) {
			return false, "", refuse(fmt.Sprintf("marsadm pause-fetch %s; marsadm primary --force %s goes on without them", j.r, j.r),
				"%s lacks %s that the last primary %s had written before it was restored from an older state", j.host, status.MissingText(bytes, why), lost)
		}
		return false, "", refuse(fmt.Sprintf("if the disk %s of %s still exists, adopt it: on %s: marsadm primary --force %s. If it is lost: marsadm pause-fetch %s; marsadm primary --force %s",
			disk, lost, lost, j.r, j.r, j.r), "%s lacks %s that the last primary %s had written", j.host, status.MissingText(bytes, why), lost)
	})
	if err != nil {
		return err
	}
	if err := j.apply(planDesignate(j.tree.Snapshot(), j.r, j.host)); err != nil {
		return err
	}
	return j.takeOverWithServices(ctx)
}

// designateIfNone designates this host if no primary is designated, and waits until its marsd has seen that. Until then
// marsd resets the sync progress of an unconfirmed disk.
func (j *job) designateIfNone(ctx context.Context) error {
	t := j.snap()
	if get(t, j.r.PrimaryPath()) != symlinktree.NoHost {
		return nil
	}
	if err := j.apply(planDesignate(t, j.r, j.host)); err != nil {
		return err
	}
	return j.await(ctx, j.where(), "marsd knows the designation", []string{j.r.Dir(), j.r.ActualDir(j.host)}, func(t *symlinktree.Snapshot) (bool, string) {
		order, _ := t.Entry(j.r.PrimaryPath())
		return get(t, j.r.ActualPath(j.host, symlinktree.KnownOrder)) == order.Stamp.String(), "marsd has not read it yet"
	})
}

// adoptReinstalled lets a lost primary that was installed again use its old disk. Writes that were only in its lost logs are lost.
func (j *job) adoptReinstalled(ctx context.Context) error {
	disk, _ := j.tree.Get(j.r.DataPath(j.host))
	if _, err := j.measureDisk(diskArgs{disk: disk}); err != nil {
		return err
	}
	empty, err := j.env.DiskEmpty(disk)
	if err != nil {
		return err
	}
	if empty {
		return refuse(fmt.Sprintf("marsadm why %s", j.r), "the disk %s is empty, so it is not the one that %s was primary with", disk, j.host)
	}
	if best, _, _ := status.FullestCopy(j.tree, j.r, j.host); best != "" && status.RestoredBehind(j.tree, j.r, j.host, best) {
		j.warn("%s was restored from an older state: %s has newer data, which is given up. To keep it, on %s: marsadm pause-fetch %s; marsadm primary --force %s", j.host, best, best, j.r, j.r)
	}
	j.warn("the disk %s is accepted as the one with which %s was primary; what was only in its logs is lost", disk, j.host)
	size, _ := j.tree.Get(j.r.SizePath())
	batch := append([]op{set(j.r.SyncStatusPath(j.host), size), set(j.r.DataPath(j.host), disk)}, planSwitches(j.r, j.host, true)...)
	if err := j.designateIfNone(ctx); err != nil {
		return err
	}
	if err := j.apply(batch); err != nil {
		return err
	}
	err = j.await(ctx, j.where(), "the disk is open", []string{j.r.Dir(), j.r.ActualDir(j.host)}, func(t *symlinktree.Snapshot) (bool, string) {
		at, _ := status.OwnDamage(t, j.r, j.host)
		device, _ := t.Get(j.r.ActualPath(j.host, "if-on"))
		return at != "" || symlinktree.Switch(device), "marsd has not opened it yet"
	})
	if err != nil {
		return j.explain(err, "err-attach", "err-disk", "err-transition")
	}
	if err := j.giveUpDamage(); err != nil {
		return err
	}
	return j.takeOverWithServices(ctx)
}
