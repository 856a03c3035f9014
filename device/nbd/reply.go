package nbd

import (
	"encoding/binary"
	"unicode/utf8"

	"mars/internal/format/nbdproto"
)

// maxErrorText is the longest text of an error reply, in bytes.
const maxErrorText = 1024

// errorText shortens s to maxErrorText without cutting a character.
func errorText(s string) string {
	if len(s) <= maxErrorText {
		return s
	}
	s = s[:maxErrorText]
	for len(s) > 0 && !utf8.RuneStart(s[len(s)-1]) {
		s = s[:len(s)-1]
	}
	return s[:max(len(s)-1, 0)]
}

// errorReplySize is an upper bound for the size of an error reply with this text, in bytes.
func errorReplySize(text string) int { return nbdproto.ChunkHeaderSize + 6 + len(text) }

func putOK(b *buffer, handle uint64) {
	nbdproto.PutSimpleReply(b.take(nbdproto.SimpleReplySize), 0, handle)
}

// putError writes an error reply to b, with text if the client understands structured replies.
func putError(b *buffer, structured bool, handle uint64, errno uint32, text string) {
	if !structured {
		nbdproto.PutSimpleReply(b.take(nbdproto.SimpleReplySize), errno, handle)
		return
	}
	p := b.take(errorReplySize(text))
	nbdproto.PutChunkHeader(p, nbdproto.ChunkHeader{
		Magic: nbdproto.MagicStructuredReply, Flags: nbdproto.ChunkDone, Type: nbdproto.ChunkError,
		Handle: handle, Length: uint32(6 + len(text)),
	})
	p = p[nbdproto.ChunkHeaderSize:]
	binary.BigEndian.PutUint32(p, errno)
	binary.BigEndian.PutUint16(p[4:], uint16(len(text)))
	copy(p[6:], text)
}

// dataReplySize returns the size of a successful reply to a read, in bytes.
func dataReplySize(structured bool, length int) int {
	switch {
	case !structured:
		return nbdproto.SimpleReplySize + length
	case length == 0:
		return nbdproto.ChunkHeaderSize
	}
	return nbdproto.ChunkHeaderSize + nbdproto.ChunkOffsetSize + length
}

// putData writes the header of the reply to a read to b and returns the memory for its data. The caller fills that
// before the reply is sent. A read is never fragmented.
func putData(b *buffer, structured bool, r command) []byte {
	n := int(r.length)
	b.alignAfter(dataReplySize(structured, n)-n, n)
	putDataHeader(b, structured, r)
	return b.take(n)
}

// putDataHeader writes what precedes the data in the reply to a read.
func putDataHeader(b *buffer, structured bool, r command) {
	if !structured {
		putOK(b, r.handle)
		return
	}
	h := nbdproto.ChunkHeader{Magic: nbdproto.MagicStructuredReply, Flags: nbdproto.ChunkDone, Handle: r.handle}
	if r.length == 0 { // a data chunk must not be empty
		nbdproto.PutChunkHeader(b.take(nbdproto.ChunkHeaderSize), h)
		return
	}
	h.Type = nbdproto.ChunkOffsetData
	h.Length = nbdproto.ChunkOffsetSize + r.length
	nbdproto.PutChunkHeader(b.take(nbdproto.ChunkHeaderSize), h)
	binary.BigEndian.PutUint64(b.take(nbdproto.ChunkOffsetSize), r.off)
}

// replies are the replies that the connection's goroutine has composed and not passed to the outbox yet.
type replies struct {
	list  []*buffer
	bytes int // in the buffers of list without the last one
	mark  int // start of the latest reply in the last buffer
}

// flushAt is the size of replies that the connection's goroutine collects before it sends them, in bytes. The client
// then works on them while the next reads run.
const flushAt = 32 << 10

// space returns a buffer with room for a reply of n bytes.
func (c *conn) space(n int) *buffer {
	q := &c.replies
	if k := len(q.list); k > 0 {
		b := q.list[k-1]
		if len(b.b)-b.n >= n {
			q.mark = b.n
			return b
		}
		q.bytes += b.n
		if q.bytes >= flushAt {
			c.flushReplies()
			c.out.waitBytes()
		}
	}
	size := n
	if len(q.list) > 0 || len(c.batch.reads) > 1 {
		size = max(n, 64<<10) // more will come
	}
	b := getBuffer(size)
	q.list = append(q.list, b)
	q.mark = 0
	return b
}

// undo removes the latest reply.
func (q *replies) undo() { q.list[len(q.list)-1].n = q.mark }

func (c *conn) replyOK(handle uint64) { putOK(c.space(nbdproto.SimpleReplySize), handle) }

func (c *conn) replyError(handle uint64, errno uint32, text string) {
	text = errorText(text)
	putError(c.space(errorReplySize(text)), c.structured, handle, errno, text)
}

// replyData composes the reply to a read and returns the memory for its data.
func (c *conn) replyData(r command) []byte {
	return putData(c.space(dataReplySize(c.structured, int(r.length))), c.structured, r)
}

// flushReplies starts the cold reads, and passes all composed replies to the outbox. It precedes each wait.
func (c *conn) flushReplies() {
	c.cold.Start()
	q := &c.replies
	k := len(q.list)
	if k > 0 && q.list[k-1].n == 0 { // its only reply was undone
		k--
		q.list[k].free()
	}
	if k > 0 {
		c.out.send(q.list[:k])
	}
	clear(q.list)
	q.list = q.list[:0]
	q.bytes = 0
	q.mark = 0
}
