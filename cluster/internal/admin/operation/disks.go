package operation

import (
	"slices"

	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/state/machine"
	"mars/symlinktree"
)

// This file has the checks of a new disk that need the file system.

// checkDiskUse is rules.CheckDiskUse that also finds a disk under another of its names.
func checkDiskUse(s *control.Session, a rules.Disk) error {
	if err := rules.CheckDiskUse(s.Tree, s.Res, s.Host, a); err != nil || s.Host != s.Node {
		return err
	}
	for _, u := range rules.OtherDisks(s.Tree, s.Res, s.Host, a.Volume) {
		if machine.SameFile(u.Path, a.Path) {
			return u.Refusal(a.Path)
		}
	}
	return nil
}

// measureUnused is measureDisk for a disk that no other volume may have.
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
		same := func(o rules.Disk) bool { return o.Path == v.Path || machine.SameFile(o.Path, v.Path) }
		if same(a) || slices.ContainsFunc(a.Further[:i], same) {
			return nil, refusal.Usage("disk %s is named for two volumes", v.Path)
		}
		if sizes[v.Volume], err = measureUnused(s, v); err != nil {
			return nil, err
		}
	}
	return sizes, nil
}

// makeDisks is makeDisk for a and for the disks of its further volumes.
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
