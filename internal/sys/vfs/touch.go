package vfs

import (
	"io/fs"
	"time"

	"golang.org/x/sys/unix"
)

// Toucher is implemented by file layers that can change the time of a link.
type Toucher interface {
	// TouchLink sets the mtime of the link itself, not of its target.
	TouchLink(name string, mtime time.Time) error
}

func (osFS) TouchLink(name string, mtime time.Time) error {
	ts := unix.NsecToTimespec(mtime.UnixNano())
	if err := unix.UtimesNanoAt(unix.AT_FDCWD, name, []unix.Timespec{ts, ts}, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return &fs.PathError{Op: "utimensat", Path: name, Err: err}
	}
	return nil
}
