package logfile

import (
	"errors"
	"fmt"
	"runtime/debug"

	"golang.org/x/sys/unix"

	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
)

// View is a part of a logfile that is mapped into memory, so that reads need no system calls. It holds no copy: the
// kernel can free the memory. It is safe for concurrent use, except Close.
type View struct {
	start       int64 // file offset of mem
	mem         []byte
	releaseFile func()
}

// populateStep is how many bytes one system call maps. During the call no other thread can map memory.
const populateStep = 4 << 20

// View maps the bytes [start, end) of a logfile, and reads those that neither the page cache nor the Tail has. Where
// the file layer or the kernel does not support that (Linux before 5.14), it fails with errors.ErrUnsupported.
func (c *Chain) View(name Name, start, end int64) (*View, error) {
	f, err := c.acquire(name)
	if err != nil {
		return nil, err
	}
	v := &View{start: start - start%int64(unix.Getpagesize())}
	unpin := f.cached.Pin(v.start, end-v.start)
	v.releaseFile = func() { unpin(); c.release(f) }
	if err := v.open(f.file, end, c.tail.Held(name)); err != nil {
		v.Close()
		return nil, fmt.Errorf("map %s: %w", Position{Log: name, Offset: start}, err)
	}
	return v, nil
}

func (v *View) open(f vfs.File, end int64, inTail extent.Ranges) (err error) {
	fd, ok := f.(vfs.Fd)
	if !ok {
		return errors.ErrUnsupported
	}
	if v.mem, err = unix.Mmap(int(fd.Fd()), v.start, int(end-v.start), unix.PROT_READ, unix.MAP_SHARED); err != nil {
		return err
	}
	wanted := extent.Ranges{extent.Between(v.start, end)}.Subtract(inTail)
	for step := range wanted.Pieces(populateStep) {
		from := step.Off - step.Off%int64(unix.Getpagesize())
		// Without this the disk would be read in page faults, during which the Go runtime cannot run other goroutines in this thread's place.
		err := unix.Madvise(v.mem[from-v.start:step.End()-v.start], unix.MADV_POPULATE_READ)
		if errors.Is(err, unix.EINVAL) {
			return errors.ErrUnsupported
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Read fills p with the content of the logfile at off. It returns false, with p undefined, if that is outside of the
// view, not in the file any more, or not readable. Chain.ReadAt then returns the reason.
func (v *View) Read(p []byte, off int64) (ok bool) {
	if off < v.start || off+int64(len(p)) > v.start+int64(len(v.mem)) {
		return false
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if !ok {
			recover() // SIGBUS: the file was truncated, or the disk failed
		}
	}()
	copy(p, v.mem[off-v.start:])
	return true
}

// Close ends the mapping. Read must not be called any more.
func (v *View) Close() {
	if v.mem != nil {
		unix.Munmap(v.mem)
		v.mem = nil
	}
	v.releaseFile()
}
