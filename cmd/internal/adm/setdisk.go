package adm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"mars/cluster/status"
	"mars/cmd/internal/macro"
	"mars/device"
	"mars/internal/machine"
	"mars/internal/procfd"
	"mars/logfile"
	"mars/symlinktree"
)

// setDisk changes the path of the disk of this node without copying anything: the disk has another name now, or the new one is a complete
// copy of it.
func setDisk(ctx context.Context, j *job) error {
	a, err := parseDiskArgs(string(j.r), j.args)
	t := j.snap()
	old := get(t, j.r.DataPath(j.host))
	switch {
	case err != nil:
		return err
	case a.file > 0:
		return usage("disk %q is no absolute path", a.disk)
	case j.host != j.node:
		return refuse("run it on "+j.host, "only %s itself can look at its disks", j.host)
	case old == a.disk:
		j.done("%s is the disk of %s on %s already\n", a.disk, j.r, j.host)
		return nil
	}
	a.device = get(t, j.r.DevicePath(j.host))
	if err := checkDiskUse(t, j.r, j.host, a); err != nil {
		return err
	}
	for _, name := range status.Resources(t) {
		if o := symlinktree.Resource(name); o != j.r && sameFile(get(t, o.DataPath(j.host)), a.disk) {
			return refuse("name another disk", "disk %s is used by resource %s", a.disk, o)
		}
	}
	if err := j.awaitDaemonIfLocked(ctx); err != nil {
		return err
	}
	back := planRestoreSwitches(j.snap(), j.r, j.host)
	renamed := sameFile(old, a.disk) || j.marsdHasOpen(a.disk)
	if j.hostRuns() {
		if err := j.closeDisk(ctx, "is-syncing", "is-attached"); err != nil {
			return err
		}
	}
	if err := j.checkContent(a, old, renamed); err != nil && !j.opt.dryRun { // in a dry run the disk is still open, so its content cannot be checked
		return errors.Join(err, j.apply(back))
	}
	if err := j.apply(append([]op{set(j.r.DataPath(j.host), a.disk)}, back...)); err != nil {
		return err
	}
	j.done("%s is the disk of %s on %s now\n", a.disk, j.r, j.host)
	if !j.hostRuns() || !symlinktree.Switch(get(t, j.r.TodoPath(j.host, symlinktree.SwitchAttach))) {
		return nil
	}
	return j.awaitAttached(ctx)
}

// marsdHasOpen reports whether marsd of this node has this file or block device open, even under an earlier name.
func (j *job) marsdHasOpen(path string) bool {
	marsd, ok := procfd.LockHolder(filepath.Join(j.tree.Root(), symlinktree.DaemonLock))
	real := machine.Resolve(path)
	return ok && real != "" && marsd.Has(real)
}

// checkContent returns an error unless the disk a has what marsd has written to the old one, which is closed. renamed is set if both are
// the same disk.
func (j *job) checkContent(a diskArgs, old string, renamed bool) error {
	have, err := j.measureDisk(a)
	if err != nil {
		return err
	}
	t := j.snap()
	if size := macro.Number(get(t, j.r.SizePath())); have < size {
		return refuse("use a bigger disk", "%s has %d bytes, but the resource has %d", a.disk, have, size)
	}
	if renamed {
		return nil
	}
	c, err := j.compareSamples(t, a.disk)
	copyAll := fmt.Sprintf("to copy everything to it: marsadm join-resource --force %s %s", j.r, a.disk)
	switch {
	case err != nil:
		return err
	case c.Differ > 0:
		return refuse(copyAll, "%s does not have the content of %s: %d of %d sampled places differ", a.disk, old, c.Differ, c.Places)
	case c.Places == 0 && !j.forced():
		return refuse("if it has: --force; "+copyAll, "marsd has no samples of %s, so it is not known whether %s has its content", old, a.disk)
	}
	return nil
}

// compareSamples compares a disk with the samples that marsd has stored of the disk of this node.
func (j *job) compareSamples(t *symlinktree.Snapshot, path string) (c device.Comparison, err error) {
	at, err := symlinktree.ParseReplay(get(t, j.r.ReplayPath(j.host)))
	if err != nil {
		return c, err
	}
	disk, err := device.OpenDisk(j.env.FS, path)
	if err != nil {
		return c, err
	}
	file := filepath.Join(j.tree.Root(), j.r.Path("local-"+j.host), "disk")
	pos := logfile.Position{Log: logfile.Name{Seq: at.Seq, Host: at.Origin}, Offset: at.Min}
	return device.OpenEvidence(j.env.FS, file, pos, at.End()).Check(disk), disk.Close()
}

// sameFile reports whether two paths name the same file or block device.
func sameFile(a, b string) bool {
	x, err := os.Stat(a)
	y, yerr := os.Stat(b)
	if err != nil || yerr != nil {
		return false
	}
	s, ok := x.Sys().(*syscall.Stat_t)
	u, uok := y.Sys().(*syscall.Stat_t)
	return os.SameFile(x, y) || ok && uok && x.Mode()&y.Mode()&os.ModeDevice != 0 && s.Rdev == u.Rdev
}
