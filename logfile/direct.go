package logfile

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
)

// appendCached writes p at the end of the file, through the page cache. f.appendMu is held.
func (f *chainFile) appendCached(p []byte, off int64) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	n, err := f.file.WriteAt(p, off)
	if err == nil && n != len(p) {
		err = io.ErrShortWrite
	}
	return n, err
}

// appendDirect appends p with direct I/O, and passes only the incomplete pages at both ends through the page cache. So
// the file needs no padding, and a killed process leaves a prefix of the log. A power cut before the next sync can
// leave zeroes between the direct parts. p is aligned in memory as off is in the file.
func (f *chainFile) appendDirect(p []byte, off int64) (int, error) {
	page := os.Getpagesize()
	head := int(-off & int64(page-1))
	whole := (len(p) - head) / page * page
	if whole <= 0 {
		return f.appendCached(p, off)
	}
	if n, err := f.appendCached(p[:head], off); err != nil {
		return n, err
	}
	direct, err := writeDirect(f.file, p[head:head+whole], off+int64(head))
	done := head + direct
	if err != nil {
		return done, err
	}
	f.uncached.Add(extent.Range{Off: off + int64(head), Len: int64(direct)})
	f.cached.CountDirect(direct)
	rest, err := f.appendCached(p[done:], off+int64(done))
	return done + rest, err
}

// writeDirect writes whole pages with O_DIRECT; a sync of file covers them. It can write fewer bytes without an error,
// and none where the file system has no direct I/O. A file layer without descriptors gets an ordinary write.
func writeDirect(file vfs.File, p []byte, off int64) (int, error) {
	own, ok := file.(vfs.Fd)
	if !ok {
		return file.WriteAt(p, off)
	}
	fd, err := unix.Open(fmt.Sprintf("/proc/self/fd/%d", own.Fd()), unix.O_WRONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, nil
	}
	defer unix.Close(fd)
	n, err := unix.Pwrite(fd, p, off)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EINTR) {
		return 0, nil
	}
	return max(n, 0), os.NewSyscallError("pwrite", err)
}

// countSynced reports what a synced range has brought into the page cache. f.appendMu is held.
func (f *chainFile) countSynced(synced extent.Range) {
	for part, direct := range f.uncached.Split(synced) {
		if !direct {
			f.cached.Add(part.Off, part.Len)
		}
	}
	f.uncached = f.uncached.Subtract(extent.Ranges{{Len: synced.End()}})
}
