// Package treefault describes why a node cannot write its tree, and what repairs that. marsd writes the description;
// reports and commands of all nodes read it.
package treefault

import (
	"errors"
	"strings"
	"syscall"

	"mars/internal/vfs"
	"mars/symlinktree"
)

// Key is the key of the message with the description. It is not on the disk of the node, which sends it from memory.
const Key = "err-tree"

// Link returns the path of that message.
func Link(host string) string { return symlinktree.ActualPath(host, "msg-"+Key) }

// A description is the root of the tree and one of these, or else the root and the text of the error.
const (
	noInodes = " has no free inodes"
	noSpace  = " is full"
	readOnly = " is read-only"
	other    = " fails: "
)

// Is reports whether a write to the tree has failed because of its file system, and not because of the link.
func Is(err error) bool {
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.EIO, syscall.EUCLEAN, syscall.EPERM, syscall.EACCES} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return false
}

// Describe returns the description of an error for which Is holds.
func Describe(fsys vfs.FS, root string, err error) string {
	var errno syscall.Errno
	errors.As(err, &errno)
	switch {
	case errno == syscall.EROFS:
		return root + readOnly
	case errno != syscall.ENOSPC:
		return root + other + errno.Error()
	}
	// A file system that allocates inodes on demand has none left when it has no blocks left.
	const someBlocks = 1 << 20
	free, _, _ := fsys.FreeSpace(root)
	if used, _ := vfs.UsedInodes(fsys, root); used >= 99 && free > someBlocks {
		return root + noInodes
	}
	return root + noSpace
}

// LacksInodes reports whether a description says that there are no free inodes.
func LacksInodes(text string) bool { return strings.HasSuffix(text, noInodes) }

// Advice returns the repair for a description, as an imperative sentence, and the command that shows where to begin.
func Advice(text string) (repair, command string) {
	const makeRoom = "Delete files of other programs in that file system, or enlarge it"
	if root, ok := strings.CutSuffix(text, noInodes); ok {
		return makeRoom, InodeCommand(root)
	}
	if root, ok := strings.CutSuffix(text, noSpace); ok {
		return makeRoom, "du -xahd1 " + root + " | sort -h | tail"
	}
	return "Make that file system writable; if it has errors, stop marsd and check it", "dmesg | tail"
}

// InodeCommand returns the command that shows which directories use the inodes.
func InodeCommand(dir string) string { return "du --inodes -xd1 " + dir + " | sort -n | tail" }
