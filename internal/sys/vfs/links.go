package vfs

import (
	"io/fs"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// LinkReader is implemented by file layers that can read all links of a directory at once. That takes a third of the
// time of reading them one by one.
type LinkReader interface {
	// ReadLinks lists a directory. ok is false if the directory is changing, so that the text and time of a link may
	// not belong together. Then the caller must read the links one by one.
	ReadLinks(dir string) (list []Link, ok bool, err error)
}

// Link is an entry of a directory. Text and Mtime are set for symlinks only.
type Link struct {
	Name  string
	Type  fs.FileMode // type bits
	Text  string
	Mtime time.Time
}

// ChangeTime returns the earliest ctime that the kernel gives to a file that changes from now on.
func ChangeTime() time.Time {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now) // zero is early enough
	return time.Unix(now.Unix())
}

func (osFS) ReadLinks(dir string) (list []Link, ok bool, err error) {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0) // os.Open makes five more system calls
	if err == unix.EINTR {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, &fs.PathError{Op: "open", Path: dir, Err: err}
	}
	f := os.NewFile(uintptr(fd), dir)
	defer f.Close()
	// Programs replace a link by renaming a new one over it, which changes the ctime of the directory.
	var before, after unix.Stat_t
	if begin := ChangeTime(); unix.Fstat(fd, &before) != nil || !time.Unix(before.Ctim.Unix()).Before(begin) {
		return nil, false, nil
	}
	entries, err := f.ReadDir(-1)
	if err != nil {
		return nil, false, err
	}
	list = make([]Link, len(entries))
	text := make([]byte, unix.PathMax)
	for i, e := range entries {
		list[i] = Link{Name: e.Name(), Type: e.Type()}
		if e.Type() == fs.ModeSymlink && list[i].read(fd, text) != nil {
			return nil, false, nil
		}
	}
	if unix.Fstat(fd, &after) != nil || before.Ctim != after.Ctim {
		return nil, false, nil
	}
	return list, true, nil
}

// read reads a link of an open directory.
func (l *Link) read(dir int, buf []byte) error {
	var st unix.Stat_t
	if err := unix.Fstatat(dir, l.Name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	n, err := unix.Readlinkat(dir, l.Name, buf)
	if err != nil {
		return err
	}
	l.Text, l.Mtime = string(buf[:n]), time.Unix(st.Mtim.Unix())
	return nil
}

// HasKernelTime reports whether a link still has the modification time that the kernel gave it at its creation, as
// after "ln -s". The programs of MARS set that time themselves. It is false for a file layer in memory.
func HasKernelTime(fsys FS, name string) bool {
	info, err := fsys.Lstat(name)
	if err != nil {
		return false
	}
	if _, isReal := info.Sys().(*syscall.Stat_t); !isReal {
		return false
	}
	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, name, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_MTIME|unix.STATX_CTIME|unix.STATX_BTIME, &st) != nil {
		return false
	}
	if st.Mask&unix.STATX_BTIME == 0 {
		return st.Mtime == st.Ctime
	}
	return st.Mtime == st.Btime
}
