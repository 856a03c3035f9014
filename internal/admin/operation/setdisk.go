package operation

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"mars/cluster/status"
	"mars/device"
	"mars/internal/admin/change"
	"mars/internal/admin/control"
	"mars/internal/admin/refusal"
	"mars/internal/admin/rules"
	"mars/internal/machine"
	"mars/internal/procfd"
	"mars/internal/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// SetDisk changes the path of the disk of this node without copying anything: the disk has another name now, or the new one is a complete
// copy of it.
func SetDisk(ctx context.Context, s *control.Session, a rules.Disk) error {
	return s.Alone(ctx, func() error { return setDisk(ctx, s, a) })
}

func setDisk(ctx context.Context, s *control.Session, a rules.Disk) error {
	t := s.Tree.Snapshot()
	old := schema.Disk.Of(s.Res, s.Host).Get(t)
	switch {
	case a.FileSize > 0:
		return refusal.Usage("disk %q is no absolute path", a.Path)
	case s.Host != s.Node:
		return refusal.New("run it on "+s.Host, "only %s itself can look at its disks", s.Host)
	case old == a.Path:
		s.Done("%s is the disk of %s on %s already", a.Path, s.Res, s.Host)
		return nil
	}
	a.Device = schema.Device.Of(s.Res, s.Host).Get(t)
	if err := rules.CheckDiskUse(t, s.Res, s.Host, a); err != nil {
		return err
	}
	for _, name := range status.Resources(t) {
		if o := symlinktree.Resource(name); o != s.Res && sameFile(schema.Disk.Of(o, s.Host).Get(t), a.Path) {
			return refusal.InUse.New("name another disk", "disk %s is used by resource %s", a.Path, o)
		}
	}
	if err := s.AwaitDaemonIfLocked(ctx); err != nil {
		return err
	}
	back := rules.PlanRestoreSwitches(s.Tree.Snapshot(), s.Res, s.Host)
	renamed := sameFile(old, a.Path) || marsdHasOpen(s, a.Path)
	if s.HostRuns() {
		if err := closeDisk(ctx, s, schema.IsSyncing, schema.IsAttached); err != nil {
			return err
		}
	}
	if err := checkContent(s, a, old, renamed); err != nil && !s.DryRun { // in a dry run the disk is still open, so its content cannot be checked
		return errors.Join(err, s.Apply(back))
	}
	if err := s.Apply(append([]change.Op{change.Set(schema.Disk.Of(s.Res, s.Host).To(a.Path))}, back...)); err != nil {
		return err
	}
	s.Done("%s is the disk of %s on %s now", a.Path, s.Res, s.Host)
	if !s.HostRuns() || !schema.Attach.Of(s.Res, s.Host).Get(t) {
		return nil
	}
	return awaitAttached(ctx, s)
}

// marsdHasOpen reports whether marsd of this node has this file or block device open, even under an earlier name.
func marsdHasOpen(s *control.Session, path string) bool {
	marsd, ok := procfd.LockHolder(filepath.Join(s.Tree.Root(), symlinktree.DaemonLock))
	real := machine.Resolve(path)
	return ok && real != "" && marsd.Has(real)
}

// checkContent returns an error unless the disk a has what marsd has written to the old one, which is closed. renamed is set if both are
// the same disk.
func checkContent(s *control.Session, a rules.Disk, old string, renamed bool) error {
	have, err := measureDisk(s, a)
	if err != nil {
		return err
	}
	t := s.Tree.Snapshot()
	if size := schema.Size.Of(s.Res).Get(t); have < size {
		return refusal.New("use a bigger disk", "%s has %d bytes, but the resource has %d", a.Path, have, size)
	}
	if renamed {
		return nil
	}
	c, err := compareSamples(s, t, a.Path)
	copyAll := fmt.Sprintf("to copy everything to it: marsadm join-resource --force %s %s", s.Res, a.Path)
	switch {
	case err != nil:
		return err
	case c.Differ > 0:
		return refusal.New(copyAll, "%s does not have the content of %s: %d of %d sampled places differ", a.Path, old, c.Differ, c.Places)
	case c.Places == 0 && !s.Force:
		return refusal.New("if it has: --force; "+copyAll, "marsd has no samples of %s, so it is not known whether %s has its content", old, a.Path)
	}
	return nil
}

// compareSamples compares a disk with the samples that marsd has stored of the disk of this node.
func compareSamples(s *control.Session, t *symlinktree.Snapshot, path string) (c device.Comparison, err error) {
	at, ok := schema.Replay.Of(s.Res, s.Host).Lookup(t)
	if !ok {
		return c, errors.New(rules.Describe(t, schema.Replay.Of(s.Res, s.Host)))
	}
	disk, err := device.OpenDisk(s.Env.FS, path)
	if err != nil {
		return c, err
	}
	file := filepath.Join(s.Tree.Root(), schema.SamplesFile.Of(s.Res, s.Host).Path)
	pos := logfile.Position{Log: logfile.Name{Seq: at.Seq, Host: at.Origin}, Offset: at.Min}
	return device.OpenEvidence(s.Env.FS, file, pos, at.End()).Check(disk), disk.Close()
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
