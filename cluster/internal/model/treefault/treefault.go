// Package treefault describes why a node cannot write its tree, and what repairs that. marsd writes the description;
// reports and commands of all nodes read it.
package treefault

import (
	"errors"
	"fmt"
	"syscall"

	"mars/cluster/internal/model/message"
	"mars/internal/format/input"
	"mars/internal/sys/vfs"
)

// These errors stand for the result of a call to the file system of the tree that has not returned.
var (
	ErrHangs = errors.New("the file system does not answer") // after the deadline of disks
	ErrSlow  = fmt.Errorf("%w yet", ErrHangs)                // before it
)

// Is reports whether a write to the tree has failed because of its file system, and not because of the link.
func Is(err error) bool {
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.EIO, syscall.EUCLEAN,
		syscall.EPERM, syscall.EACCES, ErrHangs} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return false
}

// Describe returns the message for an error for which Is holds. Its key is message.KeyTree. It is not on the disk of
// the node, which sends it from memory.
func Describe(fsys vfs.FS, root string, err error) message.Message {
	var errno syscall.Errno
	errors.As(err, &errno)
	switch {
	case errors.Is(err, ErrSlow):
		return message.Message{Text: root + " is very slow", Reason: message.Reason{Code: message.TreeSlow}}
	case errors.Is(err, ErrHangs):
		return message.Message{Text: root + " does not answer", Reason: message.Reason{Code: message.TreeHangs}}
	case errno == syscall.EROFS:
		return message.Message{Text: root + " is read-only", Reason: message.Reason{Code: message.TreeFails}}
	case errno != syscall.ENOSPC:
		return message.Message{Text: root + " fails: " + errno.Error(), Reason: message.Reason{Code: message.TreeFails}}
	}
	// A file system that allocates inodes on demand has none left when it has no blocks left.
	const someBlocks = 1 << 20
	free, _, _ := fsys.FreeSpace(root)
	if used, _ := vfs.UsedInodes(fsys, root); used >= 99 && free > someBlocks {
		return message.Message{Text: root + " has no free inodes", Reason: message.NoInodes.With(message.Path, root)}
	}
	return message.Message{Text: root + " is full", Reason: message.TreeFull.With(message.Path, root)}
}

// IsBroken reports whether a fault is more than a lack of space or a delay.
func IsBroken(r message.Reason) bool {
	return r.Code == message.TreeFails || r.Code == message.TreeHangs
}

// Advice returns the repair of a fault, as an imperative sentence, and the command that shows where to begin.
func Advice(r message.Reason) (repair, command string) {
	const makeRoom = "Delete files of other programs in that file system, or enlarge it"
	switch root := r.Arg(message.Path); r.Code {
	case message.NoInodes:
		return makeRoom, InodeCommand(root)
	case message.TreeFull:
		return makeRoom, "du -xahd1 " + input.ShellWord(root) + " | sort -h | tail"
	case message.TreeHangs, message.TreeSlow:
		return "Restore the path to the disk of that file system, or thaw it", "dmesg | tail"
	}
	return "Make that file system writable; if it has errors, stop marsd and check it", "dmesg | tail"
}

// InodeCommand returns the command that shows which directories use the inodes.
func InodeCommand(dir string) string {
	return "du --inodes -xd1 " + input.ShellWord(dir) + " | sort -n | tail"
}
