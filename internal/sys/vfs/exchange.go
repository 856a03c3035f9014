package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// Exchanger is implemented by file layers that can replace a file without losing one that another process has just put
// there. The file system below may not support it: then calls return EINVAL, ENOSYS or EOPNOTSUPP.
type Exchanger interface {
	// Exchange atomically exchanges two file names. Both must exist.
	Exchange(a, b string) error
	// RenameNoReplace renames a file. It returns EEXIST if newname exists.
	RenameNoReplace(oldname, newname string) error
}

func (osFS) Exchange(a, b string) error { return rename2(a, b, unix.RENAME_EXCHANGE) }

func (osFS) RenameNoReplace(oldname, newname string) error {
	return rename2(oldname, newname, unix.RENAME_NOREPLACE)
}

func rename2(oldname, newname string, flags uint) error {
	if err := unix.Renameat2(unix.AT_FDCWD, oldname, unix.AT_FDCWD, newname, flags); err != nil {
		return &os.LinkError{Op: "renameat2", Old: oldname, New: newname, Err: err}
	}
	return nil
}
