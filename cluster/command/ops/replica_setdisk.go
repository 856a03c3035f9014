package ops

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/device"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/linux"
	"mars/symlinktree"
)

// SetDisk changes the path of a disk of this node without copying anything: the disk has another name now, or the new
// one is a complete copy of it.
func SetDisk(ctx context.Context, s *control.Session, a rules.Disk) error {
	return s.Alone(ctx, func() error { return setDisk(ctx, s, a) })
}

func setDisk(ctx context.Context, s *control.Session, a rules.Disk) error {
	t := s.Tree.Snapshot()
	v, err := rules.FindVolume(t, s.Res, a.Volume)
	old, name := diskstate.VolumeDisk(t, s.Res, s.Host, v).Path, volume.DeviceName(s.Res, a.Volume)
	switch {
	case err != nil:
		return err
	case v.Name != volume.First && member.Read(t, s.Res, s.Host).Copied() <= v.Start && old == "":
		return refusal.New(fmt.Sprintf("marsadm add-volume %s %s %s", s.Res, v.Name, input.ShellWord(a.Path)),
			"%s has no disk for the volume %s", s.Host, v.Name)
	case a.FileSize > 0:
		return refusal.Usage("disk %q is no absolute path", a.Path)
	case s.Host != s.Node:
		return refusal.New("run it on "+s.Host, "only %s itself can look at its disks", s.Host)
	case old == a.Path:
		s.Done("%s is the disk of %s on %s already", a.Path, name, s.Host)
		return nil
	}
	a.Device = schema.Device.Of(s.Res, s.Host).Get(t)
	if err := checkDiskUse(s, a); err != nil {
		return err
	}
	if err := s.AwaitDaemonIfLocked(ctx); err != nil {
		return err
	}
	back := rules.PlanRestoreSwitches(s.Tree.Snapshot(), s.Res, s.Host)
	renamed := control.SameFile(old, a.Path) || marsdHasOpen(s, a.Path)
	if s.HostRuns() {
		if err := closeDisk(ctx, s, schema.IsSyncing, schema.IsAttached); err != nil {
			return err
		}
	}
	// in a dry run the disk is still open, so its content cannot be checked
	if err := checkContent(s, a, old, renamed); err != nil && !s.DryRun {
		return errors.Join(err, s.Apply(back))
	}
	if err := s.Apply(append([]change.Op{rules.PlanDisk(s.Res, s.Host, v, a.Path)}, back...)); err != nil {
		return err
	}
	s.Done("%s is the disk of %s on %s now", a.Path, name, s.Host)
	if !s.HostRuns() || !schema.Attach.Of(s.Res, s.Host).Get(t) {
		return nil
	}
	return awaitAttached(ctx, s)
}

// marsdHasOpen reports whether marsd of this node has this file or block device open, even under an earlier name.
func marsdHasOpen(s *control.Session, path string) bool {
	marsd, ok := linux.LockHolder(filepath.Join(s.Tree.Root(), symlinktree.DaemonLock))
	real := control.ResolveDisk(path)
	return ok && real != "" && marsd.Has(real)
}

// checkContent returns an error unless the new disk, a.Path, has the data that marsd has written to the old disk, which
// is closed. renamed is set if both paths lead to the same disk.
func checkContent(s *control.Session, a rules.Disk, old string, renamed bool) error {
	have, err := measureDisk(s, a)
	if err != nil {
		return err
	}
	t := s.Tree.Snapshot()
	if err := rules.CheckDiskSize(t, s.Res, a, have); err != nil || renamed {
		return err
	}
	v, _ := rules.FindVolume(t, s.Res, a.Volume)
	c, err := compareSamples(s, t, a)
	copyAll := fmt.Sprintf("to copy everything to it: marsadm join-resource --force %s %s",
		s.Res, rules.DiskWords(change.After(t, rules.PlanDisk(s.Res, s.Host, v, a.Path)), s.Res, s.Host))
	switch {
	case err != nil:
		return err
	case c.Differ > 0:
		return refusal.New(copyAll, "%s does not have the content of %s: %d of %d sampled places differ", a.Path, old, c.Differ, c.Places)
	case c.Places == 0 && !s.Force:
		return refusal.New("if it has: --force; "+copyAll,
			"marsd has no samples of %s, so it is not known whether %s has its content", old, a.Path)
	}
	return nil
}

// compareSamples spot-checks a new disk against the samples of the content that marsd has stored for the present disk
// of this node.
func compareSamples(s *control.Session, t *symlinktree.Snapshot, a rules.Disk) (c device.Comparison, err error) {
	at, ok := schema.Replay.Of(s.Res, s.Host).Lookup(t)
	if !ok {
		return c, errors.New(rules.Describe(t, schema.Replay.Of(s.Res, s.Host)))
	}
	file := filepath.Join(s.Tree.Root(), schema.SamplesFile.Of(s.Res, s.Host).Path)
	pos := at.Start()
	samples := device.OpenFingerprint(s.Env.FS, file, pos, at.End())
	layout := diskstate.Layout(t, s.Res, s.Host)
	path := a.Path
	if a.Volume != volume.First {
		path = schema.Disk.Of(s.Res, s.Host).Get(t)
	}
	first, err := device.OpenDisk(s.Env.FS, path)
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, first.Close()) }()
	if !layout.IsPlain() {
		if err := device.SetVolumes(first, layout, nil); err != nil {
			return c, err
		}
	}
	c = samples.Check(first)
	if a.Volume == volume.First {
		return c, nil
	}
	// The disk of an additional volume can only be read together with the first disk, so subtract the result
	// for that one.
	further, err := device.OpenDisk(s.Env.FS, a.Path)
	if err != nil {
		return c, err
	}
	if err := device.SetVolumes(first, layout, map[string]*device.Disk{a.Volume: further}); err != nil {
		return c, errors.Join(err, further.Close())
	}
	both := samples.Check(first)
	return device.Comparison{Places: both.Places - c.Places, Differ: both.Differ - c.Differ}, nil
}
