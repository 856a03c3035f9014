// Package pagecache limits how much of the kernel's page cache the logs and disks of a node fill by being written.
// Without a limit each byte stays in memory twice, and pushes out the data of applications. The kernel also has to take
// fresh pages for each write, which costs several times as much as reusing pages that were just freed.
//
// Files report the ranges that they bring into the cache. When the sum comes near the limit, the Budget asks the kernel to
// drop the oldest ones. The Budget also lends the buffers in which the recent log stays, and counts them like pages.
//
// # Guarantees
//
//   - The content of a file never changes: the kernel keeps dirty and mapped pages, and reads dropped ones again.
//   - Add never waits for I/O.
//   - Logs can always use half of the limit, and disks the other half without the reserve. Each can use what the other leaves.
//   - Buffers take at most half of the limit. Their first Window counts for the logs, and the rest for the disks, so that
//     the files of logs always keep a Window.
//
// # Non-guarantees
//
//   - The limit is exceeded if more than the reserve is written while the kernel drops pages, or is still dirty then.
//   - Each resource that is being written back maps up to one Window, whatever the others do.
//   - Chunks of a disk in which clients read are not dropped (Keep). The kernel caches and frees them like the data of any file.
//   - One goroutine drops the pages of all files. While it waits for a device that hangs, the limit does not hold.
//   - Files on tmpfs stay in memory.
package pagecache

import (
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Kind is the use of a file. It decides which files lose their pages first.
type Kind int

// The kinds of files.
const (
	Log Kind = iota
	Disk
)

// chunkSize is the unit of the accounts, in bytes. The kernel caches files in pieces of at most this size, and drops
// only whole pieces.
const chunkSize = 2 << 20

// pageSize is the least that a range takes in the cache, in bytes.
const pageSize = 4096

// MinLimit is the smallest limit that a node accepts, in bytes: twice the log that may wait for a sync.
const MinLimit = 64 << 20

// Budget is the share of the page cache that all files of a node may fill. A nil Budget has no limit. Public
// configurations name the type, so it has no exported methods.
type Budget struct {
	limit   int64
	reserve int64 // part of the limit for pages that are reported late, or that the kernel has not dropped yet

	direct [2]atomic.Int64 // by Kind; see CountDirect

	mu       sync.Mutex
	queues   [2]queue // by Kind
	pinned   int64    // bytes that are mapped; at most a Window of them counts, so that fresh parts of logs always have room
	dropping bool     // a goroutine runs dropOldest
	buffers  bufferPool
}

// queue has the cached chunks of one kind of files, oldest first.
type queue struct {
	chunks []*chunk
	bytes  int64
}

// chunk describes what is cached of one chunk of a file.
type chunk struct {
	file     *File
	from, to int64 // offsets between which the ranges lie
	bytes    int64 // sum of the ranges, at most to-from
	read     bool  // a client has read in the chunk since
}

// New returns a budget of limit bytes; nil if limit is 0.
func New(limit int64) *Budget {
	if limit <= 0 {
		return nil
	}
	return &Budget{
		limit:   limit,
		reserve: min(limit/8, max(0, limit-MinLimit)),
		buffers: bufferPool{limit: min(limit/2, usableMemory()/memoryShare)},
	}
}

// Window returns how many bytes of a log a resource should collect, or map, at a time: half of what logs can always use.
// Without a limit it returns 0.
func Window(b *Budget) int64 {
	if b == nil {
		return 0
	}
	return b.limit / 4
}

// File is the account of one file. All methods of a nil File do nothing.
type File struct {
	budget *Budget
	kind   Kind
	drop   func(off, length int64)
	chunks map[int64]*chunk // by offset/chunkSize; guarded by budget.mu
}

// Open returns an account for a file. The budget calls drop in a goroutine of its own, also after the file was closed.
func Open(b *Budget, kind Kind, drop func(off, length int64)) *File {
	if b == nil {
		return nil
	}
	return &File{budget: b, kind: kind, drop: drop, chunks: map[int64]*chunk{}}
}

// Add reports that a range has come into the cache.
func (f *File) Add(off, length int64) {
	if f == nil || length <= 0 {
		return
	}
	b := f.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	q := &b.queues[f.kind]
	for from, end := off&^(pageSize-1), (off+length+pageSize-1)&^(pageSize-1); from < end; {
		index := from / chunkSize
		to := min(end, (index+1)*chunkSize)
		c := f.chunks[index]
		if c == nil {
			c = &chunk{file: f, from: from, to: to}
			f.chunks[index] = c
			q.chunks = append(q.chunks, c)
		}
		c.from, c.to = min(c.from, from), max(c.to, to)
		added := min(to-from, c.to-c.from-c.bytes)
		c.bytes += added
		q.bytes += added
		from = to
	}
	b.meetLimit()
}

// Pin counts a range of a log that is being mapped, and that the kernel therefore does not drop. unpin has to be called after
// the mapping has ended. It drops the chunks that the budget has let go meanwhile.
func (f *File) Pin(off, length int64) (unpin func()) {
	if f == nil {
		return func() {}
	}
	b := f.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pinned += length
	b.meetLimit()
	return func() {
		var uncounted []int64
		b.mu.Lock()
		b.pinned -= length
		for index := off / chunkSize; index*chunkSize < off+length; index++ {
			if f.chunks[index] == nil {
				uncounted = append(uncounted, index)
			}
		}
		b.mu.Unlock()
		for _, index := range uncounted {
			f.drop(index*chunkSize, chunkSize)
		}
	}
}

// meetLimit starts dropOldest if it is needed. mu is held.
func (b *Budget) meetLimit() {
	if !b.dropping && b.overLimit() != nil {
		b.dropping = true
		go b.dropOldest()
	}
}

// Keep reports that a client has read at an offset. If the chunk around it is counted, it leaves the account without
// being dropped.
func (f *File) Keep(off int64) {
	if f == nil {
		return
	}
	f.budget.mu.Lock()
	defer f.budget.mu.Unlock()
	if c := f.chunks[off/chunkSize]; c != nil {
		c.read = true
	}
}

// overLimit returns the queue that has to lose a chunk; nil if none has to. mu is held.
func (b *Budget) overLimit() *queue {
	logs, disks := &b.queues[Log], &b.queues[Disk]
	held := max(b.buffers.bytes, min(b.pinned, Window(b))) // a mapping leaves out what the buffers have
	diskShare := b.limit/2 - b.reserve - max(0, held-Window(b))
	switch {
	case logs.bytes+disks.bytes+held <= b.limit-b.reserve:
		return nil
	case disks.bytes > diskShare:
		return disks
	}
	return logs
}

// dropOldest drops chunks until the limit is met.
func (b *Budget) dropOldest() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for q := b.overLimit(); q != nil; q = b.overLimit() {
		c := q.chunks[0]
		q.chunks[0] = nil
		q.chunks, q.bytes = q.chunks[1:], q.bytes-c.bytes
		delete(c.file.chunks, c.from/chunkSize)
		if !c.read {
			b.mu.Unlock()
			c.file.drop(c.from, c.to-c.from)
			b.mu.Lock()
		}
	}
	b.dropping = false
}

// Drop asks the kernel to free the clean pages of a range of an open file.
func Drop(fd int, off, length int64) {
	if length > 0 { // 0 would mean the rest of the file
		_ = unix.Fadvise(fd, off, length, unix.FADV_DONTNEED) // it is only advice
	}
}
