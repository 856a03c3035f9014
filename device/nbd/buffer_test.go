package nbd

import (
	"bytes"
	"testing"
	"unsafe"
)

// The data of a large reply begins at a page, directly after its header. The next user of the buffer has all of it.
func TestLargeReplyIsAligned(t *testing.T) {
	for _, structured := range []bool{false, true} {
		for _, length := range []int{minAligned, 64 << 10, 1 << 20} {
			b := getBuffer(length + replyRoom)
			if len(b.b) != len(b.mem) {
				t.Fatalf("a buffer of the pool has %d of its %d bytes", len(b.b), len(b.mem))
			}
			data := putData(b, structured, command{length: uint32(length)})
			copy(data, "data")
			header := dataReplySize(structured, length) - length
			if at := uintptr(unsafe.Pointer(&data[0])); at%replyRoom != 0 || len(data) != length || !bytes.HasPrefix(b.bytes()[header:], []byte("data")) {
				t.Errorf("structured %v: %d bytes of data at %#x for a read of %d", structured, len(data), at, length)
			}
			b.free()
		}
	}
}
