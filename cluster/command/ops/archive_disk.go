package ops

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"mars/cluster/command/control"
	"mars/cluster/model/refusal"
	"mars/device"
	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
)

// disk is a file or a block device that gets one volume.
type disk struct {
	*os.File
	path string
	size int64
	info fs.FileInfo // nil: the file does not exist yet
}

func (d *disk) isDevice() bool { return d.info != nil && d.info.Mode().Type() == fs.ModeDevice }

// check refuses a disk that is in use or too small, and with empty one that has data. It changes nothing.
func (d *disk) check(s *control.Session, empty bool) (err error) {
	if d.info, err = os.Stat(d.path); errors.Is(err, fs.ErrNotExist) && !isInDev(d.path) {
		_, err = os.Stat(filepath.Dir(d.path))
		return err
	} else if err != nil {
		return err
	} else if !d.isDevice() && !d.info.Mode().IsRegular() {
		return refusal.New("", "%s is neither a file nor a block device", d.path)
	}
	switch size, err := s.Env.DiskSize(d.path, true); {
	case errors.Is(err, device.ErrInUse):
		return refusal.InUse.New("name another disk", "%v", err)
	case err != nil && !errors.Is(err, device.ErrTooSmall):
		return err
	case d.isDevice() && size < d.size:
		return refusal.NoSpace.New("name a larger disk", "%s has %d bytes, and the volume needs %d", d.path, size, d.size)
	case !empty:
		return nil
	}
	used, err := hasData(d.path)
	if used {
		return refusal.WouldLoseData.New("name a new file; --force overwrites it", "%s has data", d.path)
	}
	return err
}

func hasData(path string) (bool, error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	for buf, off := make([]byte, 1<<20), int64(0); ; off += int64(len(buf)) {
		if data, err := f.Seek(off, unix.SEEK_DATA); errors.Is(err, syscall.ENXIO) {
			return false, nil
		} else if err == nil {
			off = data
		}
		if n, err := f.ReadAt(buf, off); !extent.AllZero(buf[:n]) {
			return true, nil
		} else if errors.Is(err, io.EOF) {
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
}

// open opens the disk, so that neither marsd nor the kernel can use it. A file gets the size of the volume.
func (d *disk) open() (err error) {
	if d.isDevice() {
		d.File, err = os.OpenFile(d.path, os.O_RDWR|os.O_EXCL, 0)
		return err
	}
	if d.File, err = os.OpenFile(d.path, os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return err
	}
	if errors.Is(unix.Flock(int(d.Fd()), unix.LOCK_EX|unix.LOCK_NB), syscall.EWOULDBLOCK) {
		return refusal.InUse.New("name another disk", "%s is in use, or is named twice", d.path)
	}
	return d.Truncate(d.size)
}

// writeOutSize is the smallest write whose writeback starts at once, so that the final fsync is short.
const writeOutSize = 1 << 20

func (d *disk) WriteAt(p []byte, off int64) (int, error) {
	n, err := d.File.WriteAt(p, off)
	if n >= writeOutSize {
		_ = unix.SyncFileRange(int(d.Fd()), off, int64(n), unix.SYNC_FILE_RANGE_WRITE) // the final fsync reports errors
	}
	return n, err
}

func (d *disk) Zero(off, length int64) error {
	for _, mode := range []uint32{unix.FALLOC_FL_PUNCH_HOLE, unix.FALLOC_FL_ZERO_RANGE} {
		if unix.Fallocate(int(d.Fd()), mode|unix.FALLOC_FL_KEEP_SIZE, off, length) == nil {
			return nil
		}
	}
	for zeroes, end := make([]byte, min(length, 1<<20)), off+length; off < end; off += int64(len(zeroes)) {
		if _, err := d.WriteAt(zeroes[:min(int64(len(zeroes)), end-off)], off); err != nil {
			return err
		}
	}
	return nil
}

// finish makes the content and the name durable.
func (d *disk) finish() error {
	if err := d.Sync(); err != nil || d.isDevice() {
		return err
	}
	return vfs.OS.SyncDir(filepath.Dir(d.path))
}
