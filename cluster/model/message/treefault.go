package message

import (
	"errors"
	"fmt"
	"syscall"

	"mars/internal/format/input"
	"mars/internal/sys/vfs"
)

// This file describes why a node cannot write its tree, and what repairs that. marsd writes the description; reports
// and commands of all nodes read it.

// These errors stand for the result of a call to the file system of the tree that has not returned.
var (
	ErrTreeHangs = errors.New("the file system does not answer") // after the deadline of disks
	ErrTreeSlow  = fmt.Errorf("%w yet", ErrTreeHangs)            // before it
)

// IsTreeFault reports whether a write to the tree has failed because of its file system, and not because of the link.
func IsTreeFault(err error) bool {
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.EIO, syscall.EUCLEAN,
		syscall.EPERM, syscall.EACCES, ErrTreeHangs} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return false
}

// DescribeTreeFault returns the message for an error for which Is holds. Its key is KeyTree. It is not on the disk of
// the node, which sends it from memory.
func DescribeTreeFault(fsys vfs.FS, root string, err error) Message {
	var errno syscall.Errno
	errors.As(err, &errno)
	switch {
	case errors.Is(err, ErrTreeSlow):
		return Message{Text: root + " is very slow", Reason: Reason{Code: TreeSlow}}
	case errors.Is(err, ErrTreeHangs):
		return Message{Text: root + " does not answer", Reason: Reason{Code: TreeHangs}}
	case errno == syscall.EROFS:
		return Message{Text: root + " is read-only", Reason: Reason{Code: TreeFails}}
	case errno != syscall.ENOSPC:
		return Message{Text: root + " fails: " + errno.Error(), Reason: Reason{Code: TreeFails}}
	}
	// A file system that allocates inodes on demand has none left when it has no blocks left.
	const someBlocks = 1 << 20
	free, _, _ := fsys.FreeSpace(root)
	if used, _ := vfs.UsedInodes(fsys, root); used >= 99 && free > someBlocks {
		return Message{Text: root + " has no free inodes", Reason: NoInodes.With(Path, root)}
	}
	return Message{Text: root + " is full", Reason: TreeFull.With(Path, root)}
}

// IsTreeBroken reports whether a fault is more than a lack of space or a delay.
func IsTreeBroken(r Reason) bool {
	return r.Code == TreeFails || r.Code == TreeHangs
}

// TreeFaultAdvice returns the repair of a fault, as an imperative sentence, and the command that shows where to begin.
func TreeFaultAdvice(r Reason) (repair, command string) {
	const makeRoom = "Delete files of other programs in that file system, or enlarge it"
	switch root := r.Arg(Path); r.Code {
	case NoInodes:
		return makeRoom, InodeCommand(root)
	case TreeFull:
		return makeRoom, "du -xahd1 " + input.ShellWord(root) + " | sort -h | tail"
	case TreeHangs, TreeSlow:
		return "Restore the path to the disk of that file system, or thaw it", "dmesg | tail"
	}
	return "Make that file system writable; if it has errors, stop marsd and check it", "dmesg | tail"
}

// InodeCommand returns the command that shows which directories use the inodes.
func InodeCommand(dir string) string {
	return "du --inodes -xd1 " + input.ShellWord(dir) + " | sort -n | tail"
}
