package nbd

import (
	"sync"

	"mars/internal/format/nbdproto"
	"mars/internal/sys/inplace"
)

// replyRoom is an upper bound for the headers and the error text of a reply, in bytes.
const replyRoom = 4096

// bufferClasses are the capacities of pooled buffers. The last one holds the largest request with its header.
var bufferClasses = [...]int{
	4 << 10,
	64<<10 + replyRoom,
	256<<10 + replyRoom,
	1<<20 + replyRoom,
	4<<20 + replyRoom,
	8<<20 + replyRoom,
	16<<20 + replyRoom,
	nbdproto.MaxPayload + replyRoom,
}

var bufferPools [len(bufferClasses)]sync.Pool

// buffer is pooled memory of a size class. Bytes [0, n) are in use.
type buffer struct {
	mem   []byte // begins at a page
	b     []byte // mem, or its end after alignAfter
	n     int
	class int
	pages inplace.Pages // the data of a read, which is sent after the bytes; nil: none
}

// bufferClass is the smallest class that holds size bytes.
func bufferClass(size int) (class int) {
	for bufferClasses[class] < size {
		class++
	}
	return class
}

// bufferSize is the memory that getBuffer takes.
func bufferSize(size int) int64 { return int64(bufferClasses[bufferClass(size)]) }

// getBuffer returns an empty buffer of at least size bytes. size is at most
// the largest class.
func getBuffer(size int) *buffer {
	class := bufferClass(size)
	if b, ok := bufferPools[class].Get().(*buffer); ok {
		b.b, b.n = b.mem, 0
		return b
	}
	mem := make([]byte, bufferClasses[class])
	return &buffer{mem: mem, b: mem, class: class}
}

// minAligned is the length from which on the data of a reply begins at a page, in bytes.
const minAligned = 16 << 10

// alignAfter moves the start of an empty buffer, so that length bytes of data begin at a page after a header. Some AMD
// processors copy several times slower to a place that is a few bytes further in its page than the source.
func (b *buffer) alignAfter(header, length int) {
	if b.n == 0 && length >= minAligned && replyRoom+length <= len(b.mem) {
		b.align(header)
	}
}

// align moves the start of an empty buffer like alignAfter, for data of any length. The buffer has replyRoom bytes to
// spare.
func (b *buffer) align(header int) { b.b = b.mem[replyRoom-header:] }

// free returns the buffer to its pool. The caller must be its only user.
func (b *buffer) free() {
	b.pages.Close()
	b.pages = nil
	bufferPools[b.class].Put(b)
}

// size returns the number of bytes to send.
func (b *buffer) size() int64 { return int64(b.n + b.pages.Len()) }

// take reserves the next n bytes, or returns nil if they do not fit.
func (b *buffer) take(n int) []byte {
	if len(b.b)-b.n < n {
		return nil
	}
	p := b.b[b.n : b.n+n : b.n+n]
	b.n += n
	return p
}

func (b *buffer) bytes() []byte { return b.b[:b.n] }
