package logfile

import "mars/internal/sys/vfs"

// Sizes of the space that is allocated after the end of a growing logfile, in bytes.
const (
	minPrealloc = 1 << 20
	maxPrealloc = 16 << 20
)

// preallocator allocates space after the end of a growing file without changing its size, so that a sync need not
// write the file system's allocation maps each time. It only saves time: where it does not work, the file just grows.
type preallocator struct {
	file      vfs.Allocator // nil: not supported, useless, or it has failed once
	allocated int64         // space is allocated up to here
}

// newPreallocator returns the preallocator of f. It does nothing on tmpfs, which has no allocation maps: there, providing
// the pages in a step of their own slows the appends down, also in another goroutine.
func newPreallocator(f vfs.File) preallocator {
	if a, ok := f.(vfs.Allocator); ok && !vfs.InMemory(f) {
		return preallocator{file: a}
	}
	return preallocator{}
}

// reserve is called before a file of size bytes grows to end.
func (a *preallocator) reserve(f vfs.File, size, end int64) {
	if a.file == nil || end <= a.allocated {
		return
	}
	n := min(max(end/4, minPrealloc), maxPrealloc)
	a.allocated = end + n
	if a.file.Allocate(size, end-size+n) != nil {
		a.file, a.allocated = nil, size
		f.Truncate(size) // gives back what a full file system has allocated: other files need it
	}
}

// trim frees the space after size.
func (a *preallocator) trim(f vfs.File, size int64) {
	if a.allocated > size {
		f.Truncate(size)
	}
	a.file = nil
}
