package poolstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"mars/cluster/model/pool"
	"mars/device"
	"mars/internal/sys/vfs"
)

// directory has the sparse files of one node. It is made with the first disk; its parent has to exist.
type directory struct {
	fs   vfs.FS
	name string
}

func (d directory) path(n pool.Name) string { return filepath.Join(d.name, n.String()) }

func (d directory) parent() string { return filepath.Dir(d.name) }

// idLink returns the path of the symlink with the ID of the pool.
func (d directory) idLink() string { return filepath.Join(d.parent(), "."+filepath.Base(d.name)) }

func (d directory) setID(id string) error {
	return errors.Join(d.fs.Symlink(id, d.idLink(), time.Now()), d.fs.SyncDir(d.parent()))
}

// fileSystem returns the number of the file system of a path; 0 if it is not known.
func (d directory) fileSystem(path string) uint64 {
	if info, err := d.fs.Lstat(path); err == nil {
		if st, ok := info.Sys().(*syscall.Stat_t); ok {
			return uint64(st.Dev)
		}
	}
	return 0
}

func (d directory) scan(context.Context, string) (c content, err error) {
	if c.free, c.total, err = d.fs.FreeSpace(d.parent()); errors.Is(err, fs.ErrNotExist) {
		return content{}, fmt.Errorf("%w; it is missing, or a mount hides it", err)
	} else if err != nil {
		return content{}, err
	}
	entries, err := d.fs.ReadDir(d.name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return content{}, err
	}
	c.unused, c.mounted = err != nil, d.fileSystem(d.parent()) != d.fileSystem(filepath.Dir(d.parent()))
	if c.id, err = d.fs.Readlink(d.idLink()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return content{}, err
	}
	c.disks = make(map[pool.Name]disk)
	for _, e := range entries {
		n, ok := pool.NameOf(e.Name())
		if !ok || !e.Type().IsRegular() {
			continue
		}
		switch info, err := e.Info(); {
		case err == nil:
			c.disks[n] = disk{size: info.Size(), allocated: allocated(info)}
		case !errors.Is(err, fs.ErrNotExist):
			return content{}, err
		}
	}
	return c, nil
}

// allocated returns the bytes that a file takes. That is its size if the file layer does not know holes.
func allocated(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return st.Blocks * 512
	}
	return info.Size()
}

func (d directory) create(_ context.Context, n pool.Name, size int64) error {
	if err := d.fs.Mkdir(d.name, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := d.fs.SyncDir(d.parent()); err != nil {
		return err
	}
	return d.setSize(n, size, os.O_CREATE|os.O_EXCL)
}

func (d directory) grow(_ context.Context, n pool.Name, size int64) error {
	return d.setSize(n, size, syscall.O_NOFOLLOW)
}

func (d directory) setSize(n pool.Name, size int64, flags int) error {
	f, err := d.fs.OpenFile(d.path(n), os.O_WRONLY|flags, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Datasync(), f.Close(), d.fs.SyncDir(d.name))
}

// zero has nothing to do, because no file is raw.
func (directory) zero(context.Context, pool.Name) error { return nil }

func (d directory) remove(_ context.Context, n pool.Name) error {
	open, err := device.OpenDisk(d.fs, d.path(n))
	if err == nil {
		defer open.Close()
	}
	if errors.Is(err, device.ErrInUse) || vfs.CheckImageUnused(d.path(n)) != nil {
		return fmt.Errorf("%s: %w", d.path(n), device.ErrInUse)
	}
	if err := d.fs.Remove(d.path(n)); err != nil {
		return err
	}
	return d.fs.SyncDir(d.name)
}

// activate has nothing to do, because no file is inactive.
func (directory) activate(context.Context, []pool.Name) error { return nil }
