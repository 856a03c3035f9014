package vfs

import (
	"io/fs"
	"os"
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

// clockTick is longer than the resolution of the times that the kernel sets for directories.
const clockTick = 20 * time.Millisecond

func (osFS) ReadLinks(dir string) (list []Link, ok bool, err error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, false, err
	}
	defer f.Close()
	conn, err := f.SyscallConn()
	if err != nil {
		return nil, false, err
	}
	var before, after unix.Stat_t
	begin := time.Now()
	if cerr := conn.Control(func(fd uintptr) { err = unix.Fstat(int(fd), &before) }); cerr != nil || err != nil {
		return nil, false, firstError(cerr, err)
	}
	entries, err := f.ReadDir(-1)
	if err != nil {
		return nil, false, err
	}
	list = make([]Link, 0, len(entries))
	cerr := conn.Control(func(fd uintptr) {
		text := make([]byte, unix.PathMax)
		for _, e := range entries {
			l := Link{Name: e.Name(), Type: e.Type()}
			if l.Type == fs.ModeSymlink {
				if err = l.read(int(fd), text); err != nil {
					return
				}
			}
			list = append(list, l)
		}
		err = unix.Fstat(int(fd), &after)
	})
	if cerr != nil {
		return nil, false, cerr
	}
	// Programs replace a link by renaming a new one over it, which changes the ctime of the directory.
	changed := time.Unix(after.Ctim.Unix())
	if err != nil || before.Ctim != after.Ctim || begin.Sub(changed) < clockTick {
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

func firstError(list ...error) error {
	for _, err := range list {
		if err != nil {
			return err
		}
	}
	return nil
}
