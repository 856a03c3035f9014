package vfs

import (
	"io/fs"

	"golang.org/x/sys/unix"
)

// inodeCounter is implemented by file layers that know the inodes of their file systems.
type inodeCounter interface {
	// FreeInodes returns the free and the total inodes of the file system that contains name. total is 0 if it has no
	// limit.
	FreeInodes(name string) (free, total int64, err error)
}

func (osFS) FreeInodes(name string) (free, total int64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(name, &st); err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: name, Err: err}
	}
	return int64(st.Ffree), int64(st.Files), nil
}

// UsedInodes returns how many percent of the inodes are in use in the file system that contains name, rounded down.
// known is false if it has no limit, or does not tell.
func UsedInodes(fsys FS, name string) (percent int64, known bool) {
	counter, ok := fsys.(inodeCounter)
	if !ok {
		return 0, false
	}
	free, total, err := counter.FreeInodes(name)
	if err != nil || total <= 0 || free < 0 || free > total {
		return 0, false
	}
	return int64(100 * float64(total-free) / float64(total)), true
}
