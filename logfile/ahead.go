package logfile

import "mars/internal/sys/vfs"

// Bounds of the space that is allocated after the end of a growing logfile, in bytes.
const (
	minPrealloc = 1 << 20
	maxPrealloc = 16 << 20
)

// preallocator allocates space after the end of a growing file without changing its size, so that a sync need not
// write the file system's allocation maps each time. It only saves time: where it does not work, the file just grows.
type preallocator struct {
	file      vfs.Allocator // nil: not supported, or it has failed once
	allocated int64         // space is allocated up to here
}

func newPreallocator(f vfs.File) preallocator {
	a, _ := f.(vfs.Allocator)
	return preallocator{file: a}
}

// reserve is called before a file of size bytes grows to end.
func (a *preallocator) reserve(f vfs.File, size, end int64) {
	if a.file == nil || end <= a.allocated {
		return
	}
	n := min(max(end/4, minPrealloc), maxPrealloc)
	if err := a.file.Allocate(size, end-size+n); err != nil {
		a.file = nil
		f.Truncate(size) // gives back what a full file system has allocated: other files need it
		return
	}
	a.allocated = end + n
}

// trim frees the space after size.
func (a *preallocator) trim(f vfs.File, size int64) {
	if a.allocated > size {
		f.Truncate(size)
	}
	a.file = nil
}
