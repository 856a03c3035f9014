package ops

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/device"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// This file has the checks of a new disk that need the file system.

// checkDiskUse refuses a disk that is in use already. Unlike the rule, it also finds a disk under another of its names.
func checkDiskUse(s *control.Session, a rules.Disk) error {
	if err := rules.CheckDiskUse(s.Tree, s.Res, s.Host, a); err != nil || s.Host != s.Node {
		return err
	}
	for _, u := range rules.OtherDisks(s.Tree, s.Res, s.Host, a.Volume) {
		if control.SameFile(u.Path, a.Path) {
			return u.Refusal(a.Path)
		}
	}
	return nil
}

// measureUnused returns the size of a disk, and refuses if another volume has it.
func measureUnused(s *control.Session, a rules.Disk) (int64, error) {
	if err := checkDiskUse(s, a); err != nil {
		return 0, err
	}
	return measureDisk(s, a)
}

// measureFurther returns the sizes of the disks of the further volumes, by name.
func measureFurther(s *control.Session, a rules.Disk) (sizes map[string]int64, err error) {
	sizes = make(map[string]int64)
	for i, v := range a.Further {
		same := func(o rules.Disk) bool { return o.Path == v.Path || control.SameFile(o.Path, v.Path) }
		if same(a) || slices.ContainsFunc(a.Further[:i], same) {
			return nil, refusal.Usage("disk %s is named for two volumes", v.Path)
		}
		if sizes[v.Volume], err = measureUnused(s, v); err != nil {
			return nil, err
		}
	}
	return sizes, nil
}

// makeDisks creates the sparse files, if any, for a and for its further volumes.
func makeDisks(s *control.Session, a *rules.Disk) (undo func(err error) error, err error) {
	if undo, err = makeDisk(s, a); err != nil {
		return nil, err
	}
	a.Further = slices.Clone(a.Further)
	for i := range a.Further {
		earlier := undo
		last, err := makeDisk(s, &a.Further[i])
		if err != nil {
			return nil, earlier(err)
		}
		undo = func(err error) error { return earlier(last(err)) }
	}
	return undo, nil
}

// blockSizeOf returns the block size for a new resource or volume on a disk.
func blockSizeOf(s *control.Session, a rules.Disk) (int64, error) {
	if a.FileSize > 0 {
		return symlinktree.DefaultBlockSize, nil
	}
	return s.Env.BlockSize(a.Path)
}

// tellUnusedRest tells if the end of a disk of have bytes is no whole page.
func tellUnusedRest(s *control.Session, a rules.Disk, have int64) {
	if rest := have % rules.PageSize; a.Size == 0 && rest != 0 {
		s.Done("the last %d bytes of %s are not used: sizes are multiples of %d", rest, a.Path, rules.PageSize)
	}
}

// makeDisk creates a sparse file as the disk if the command names a size instead of a disk. The file is beside the
// links of the tree, and stays when the host leaves the resource. undo deletes a new file if err is not nil.
func makeDisk(s *control.Session, a *rules.Disk) (undo func(err error) error, err error) {
	keep := func(err error) error { return err }
	if a.FileSize == 0 {
		return keep, nil
	}
	rel := schema.SparseDisk.Of(s.Host, s.Res).Path
	if a.Volume != volume.First {
		rel = schema.SparseVolume.Of(s.Host, string(s.Res), a.Volume).Path
	}
	a.Path = filepath.Join(s.Tree.Root(), rel)
	switch {
	case s.Host != s.Node:
		return nil, refusal.New("run it there, or name a disk", "a file for %s can only be made on that host", s.Host)
	case s.DryRun:
		s.PlanStep("would create a sparse file '%s' of %d bytes", a.Path, a.FileSize)
		return keep, nil
	}
	if err := s.MakeDir(filepath.Dir(rel)); err != nil {
		return nil, err
	}
	f, err := s.Env.FS.OpenFile(a.Path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if errors.Is(err, fs.ErrExist) {
		if st, err := s.Env.FS.Lstat(a.Path); err == nil && st.Size() < a.FileSize {
			s.Warn("%s exists already, and has only %d bytes; to enlarge it: truncate -s %d %[1]s, then marsadm resize %[4]s",
				input.ShellWord(a.Path), st.Size(), a.FileSize, volume.DeviceName(s.Res, a.Volume))
		}
		return keep, nil // the file is from an earlier membership, or from this command before
	}
	if err != nil {
		return nil, err
	}
	undo = func(err error) error {
		if err != nil {
			err = errors.Join(err, s.Env.FS.Remove(a.Path))
		}
		return err
	}
	if err := errors.Join(f.Truncate(a.FileSize), f.Close(), s.Env.FS.SyncDir(filepath.Dir(a.Path))); err != nil {
		return nil, undo(err)
	}
	return undo, nil
}

// measureDisk returns the size of the disk. It opens the disk as marsd does, which fails if the disk is in use.
func measureDisk(s *control.Session, a rules.Disk) (int64, error) {
	disk := a.Path
	if a.FileSize > 0 && s.DryRun {
		return a.FileSize, nil // the file does not exist yet
	}
	size, err := s.Env.DiskSize(disk, !s.Force)
	if err != nil {
		return 0, openErrorCode(err).New("name a block device or a regular file that nothing else uses",
			"disk %s cannot be used: %v", disk, err)
	}
	return size, nil
}

// openErrorCode returns the code for the error of a disk that cannot be opened.
func openErrorCode(err error) refusal.Code {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return refusal.NotFound
	case errors.Is(err, device.ErrInUse):
		return refusal.InUse
	}
	return refusal.Precondition
}

// adoptDisk lets the primary continue with the present content of its disk. marsd accepts only this disk, not a later
// one.
func adoptDisk(s *control.Session) error {
	differ, places, at := status.DiskDifferences(s.Tree, s.Res, s.Host)
	others := rules.OthersOf(s.Tree, s.Res, s.Host)
	s.Warn("%s goes on with a disk of which %d of %d sampled places are not what it has written", s.Host, differ, places)
	if others != "" {
		s.Warn("no log tells the other members what has changed: run marsadm invalidate %s on %s afterwards", s.Res, others)
	}
	return s.Apply([]change.Op{change.Set(schema.GiveUp.Of(s.Res, s.Host).Path, at)})
}
