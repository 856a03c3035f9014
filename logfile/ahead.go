package logfile

import "mars/internal/sys/vfs"

// Sizes of the space that is allocated after the end of a growing logfile, in bytes.
const (
	minPrealloc  = 1 << 20
	maxPrealloc  = 16 << 20
	preallocStep = 128 << 10 // on tmpfs; an append waits for one step at most
)

// preallocator allocates space after the end of a growing file without changing its size, so that a sync need not
// write the file system's allocation maps each time. It only saves time: where it does not work, the file just grows.
//
// On tmpfs the allocation provides the pages, which takes longer than writing them. There a goroutine allocates ahead.
type preallocator struct {
	file      vfs.Allocator // nil: not supported, or it has failed once
	inMemory  bool
	allocated int64      // space is allocated up to here, or the goroutine allocates it
	pending   chan error // gets the result of the goroutine; nil: there is none
}

func newPreallocator(f vfs.File) preallocator {
	a, _ := f.(vfs.Allocator)
	return preallocator{file: a, inMemory: vfs.InMemory(f)}
}

// reserve is called before a file of size bytes grows to end.
func (a *preallocator) reserve(f vfs.File, size, end int64) {
	var err error
	switch n := min(max(end/4, minPrealloc), maxPrealloc); {
	case a.file == nil:
	case len(a.pending) > 0:
		err = a.wait()
	case a.pending != nil:
	case a.inMemory && end > minPrealloc && end+n/2 > a.allocated:
		a.allocateAhead(max(a.allocated, end), end+n)
	case end > a.allocated:
		a.allocated, err = end+n, a.file.Allocate(size, end-size+n)
	}
	if err != nil {
		a.file, a.allocated = nil, size
		f.Truncate(size) // gives back what a full file system has allocated: other files need it
	}
}

// allocateAhead starts the goroutine for the range [from, to).
func (a *preallocator) allocateAhead(from, to int64) {
	file, result := a.file, make(chan error, 1)
	a.allocated, a.pending = to, result
	go func() {
		var err error
		for ; from < to && err == nil; from += preallocStep {
			err = file.Allocate(from, min(preallocStep, to-from))
		}
		result <- err
	}()
}

// wait returns when no goroutine allocates.
func (a *preallocator) wait() (err error) {
	if a.pending != nil {
		err, a.pending = <-a.pending, nil
	}
	return err
}

// trim frees the space after size.
func (a *preallocator) trim(f vfs.File, size int64) {
	if a.allocated > size {
		f.Truncate(size)
	}
	a.file = nil
}
