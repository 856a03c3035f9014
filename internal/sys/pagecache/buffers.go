package pagecache

import (
	"math/bits"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// hugePage is the size of a Buffer, unless the limit is below MinLimit.
	hugePage = 2 << 20
	// memoryShare: buffers take at most one in so many bytes of the memory, because the kernel cannot reclaim them.
	memoryShare = 16
	// spareTime is how long an unused Buffer waits at least for another user. It spans the pause between two bursts: in
	// a virtual machine, fresh memory can cost more than all other work on its bytes.
	spareTime = 20 * time.Second
)

// Buffer is memory that replaces cached pages of a log. It lies outside of the heap, where the garbage collector would
// allow as much garbage again.
type Buffer struct {
	Bytes []byte // begins at a page

	budget  *Budget
	mapping []byte
	freedAt time.Time
}

// bufferPool has the buffers of a Budget, whose mutex guards it.
type bufferPool struct {
	limit    int64
	bytes    int64     // of all buffers, also the spare ones
	spare    []*Buffer // in the order in which they were freed
	trimming bool      // a timer will call trimSpare
}

// BufferSize returns the length of each Buffer of a budget, which is a power of two.
func BufferSize(b *Budget) int64 {
	if b == nil || b.limit >= MinLimit {
		return hugePage
	}
	scaled := max(b.limit*hugePage/MinLimit, pageSize)
	return 1 << (bits.Len64(uint64(scaled)) - 1)
}

// BufferBytes returns the memory that the buffers of a budget take now.
func BufferBytes(b *Budget) int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffers.bytes
}

// LogsHaveBuffer reports whether one more Buffer would still count for the logs, and so leave the disks their share.
func LogsHaveBuffer(b *Budget) bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	inUse := b.buffers.bytes - int64(len(b.buffers.spare))*BufferSize(b)
	return inUse+BufferSize(b) <= Window(b)
}

// TakeBuffer returns a Buffer with any content, or nil if the budget has none left. It never waits for one. A nil
// Budget has no buffers.
func TakeBuffer(b *Budget) *Buffer {
	if b == nil {
		return nil
	}
	buf := b.reserveBuffer()
	if buf == nil || buf.mapping != nil {
		return buf
	}
	if err := buf.allocate(BufferSize(b)); err != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.buffers.bytes -= BufferSize(b)
		return nil
	}
	return buf
}

// reserveBuffer returns a spare Buffer, or counts a new one that has no memory yet; nil at the limit.
func (b *Budget) reserveBuffer() *Buffer {
	b.mu.Lock()
	defer b.mu.Unlock()
	pool := &b.buffers
	if n := len(pool.spare); n > 0 {
		buf := pool.spare[n-1]
		pool.spare = slices.Delete(pool.spare, n-1, n)
		return buf
	}
	if pool.bytes+BufferSize(b) > pool.limit {
		return nil
	}
	pool.bytes += BufferSize(b)
	b.meetLimit()
	return &Buffer{budget: b}
}

// allocate maps twice the size, to get the aligned range that a huge page needs. The rest is never touched, and takes no
// memory.
func (buf *Buffer) allocate(size int64) (err error) {
	buf.mapping, err = unix.Mmap(-1, 0, int(2*size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	padding := -uintptr(unsafe.Pointer(&buf.mapping[0])) & uintptr(size-1)
	buf.Bytes = buf.mapping[padding:][:size:size]
	if size == hugePage {
		_ = unix.Madvise(buf.Bytes, unix.MADV_HUGEPAGE) // it is only advice
	}
	return nil
}

// Free gives the buffer back. Its bytes must not be used any more.
func (buf *Buffer) Free() {
	b := buf.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	buf.freedAt = time.Now()
	b.buffers.spare = append(b.buffers.spare, buf)
	b.planTrim()
}

// planTrim starts the timer of trimSpare if it is needed. mu is held.
func (b *Budget) planTrim() {
	if !b.buffers.trimming && len(b.buffers.spare) > 0 {
		b.buffers.trimming = true
		time.AfterFunc(spareTime, b.trimSpare)
	}
}

// trimSpare returns the buffers that were unused for spareTime to the kernel.
func (b *Budget) trimSpare() {
	for _, buf := range b.takeExpired() {
		_ = unix.Munmap(buf.mapping) // it fails only for a range that is no mapping
	}
}

func (b *Budget) takeExpired() []*Buffer {
	b.mu.Lock()
	defer b.mu.Unlock()
	pool := &b.buffers
	n := 0
	for n < len(pool.spare) && time.Since(pool.spare[n].freedAt) >= spareTime {
		n++
	}
	expired := slices.Clone(pool.spare[:n])
	pool.spare = slices.Delete(pool.spare, 0, n)
	pool.bytes -= int64(n) * BufferSize(b)
	pool.trimming = false
	b.planTrim()
	return expired
}
