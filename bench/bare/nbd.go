package main

import (
	"encoding/binary"
	"io"
	"log"
	"net"
	"sync"

	"mars/internal/format/nbdproto"
)

// batchSize is how many bytes of small requests are received, and of small replies are sent, at a time.
const batchSize = 256 << 10

// maxInlineRead is the longest read that is answered together with other requests, in bytes.
const maxInlineRead = 64 << 10

// conn serves one client. The writes that arrive together take one append, and their replies one send.
type conn struct {
	s      *store
	nc     net.Conn
	sendMu sync.Mutex

	in     []byte // received; the requests from next on have not been handled
	next   int
	writes []extent // not yet appended
	data   [][]byte // of writes; parts of in
	out    []byte   // replies that have not been sent
}

// serve answers the requests of a client until it disconnects.
func serve(s *store, nc net.Conn) {
	defer nc.Close()
	c := &conn{s: s, nc: nc, in: make([]byte, 0, maxRequest+nbdproto.RequestSize),
		out: make([]byte, 0, batchSize+nbdproto.SimpleReplySize+maxInlineRead)}
	for ok := c.handshake(); ok; {
		ok = c.request()
	}
}

// handshake refuses all options before NBD_OPT_GO, and reports whether that has come.
func (c *conn) handshake() bool {
	c.out = nbdproto.AppendGreeting(c.out, nbdproto.FlagFixedNewstyle)
	for ok := c.take(nbdproto.ClientFlagsSize) != nil; ok; {
		p := c.take(nbdproto.OptionHeaderSize)
		if p == nil {
			break
		}
		h := nbdproto.OptionHeader(p)
		if ok = c.take(int(h.Length)) != nil; ok && h.ID == nbdproto.OptGo {
			info := binary.BigEndian.AppendUint16(nil, nbdproto.InfoExport)
			info = binary.BigEndian.AppendUint64(info, uint64(c.s.size()))
			info = binary.BigEndian.AppendUint16(info, nbdproto.TransHasFlags|nbdproto.TransFlush|nbdproto.TransCanMultiConn)
			c.out = nbdproto.AppendOptReply(c.out, h.ID, nbdproto.RepInfo, info)
			c.out = nbdproto.AppendOptReply(c.out, h.ID, nbdproto.RepAck, nil)
			return true
		}
		c.out = nbdproto.AppendOptReply(c.out, h.ID, nbdproto.RepErrUnsup, nil)
	}
	return false
}

// take returns the next n bytes from the client; nil if it has disconnected. It finishes the batch before it waits. A
// large payload is received in place, together with the next header.
func (c *conn) take(n int) []byte {
	if len(c.in)-c.next < n {
		c.finishBatch()
		have := copy(c.in, c.in[c.next:])
		got, err := io.ReadAtLeast(c.nc, c.in[have:max(batchSize, n+nbdproto.RequestSize)], n-have)
		if err != nil {
			return nil
		}
		c.in, c.next = c.in[:have+got], 0
	}
	c.next += n
	return c.in[c.next-n : c.next]
}

// finishBatch appends the collected writes, and then sends the collected replies.
func (c *conn) finishBatch() {
	if len(c.writes) > 0 {
		c.s.append(c.writes, c.data)
		c.writes, c.data = c.writes[:0], c.data[:0]
	}
	if len(c.out) > 0 {
		c.send(c.out)
		c.out = c.out[:0]
	}
}

func (c *conn) send(p []byte) {
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	c.nc.Write(p) // take notices a client that has disconnected
}

// request handles one request, and reports whether more may follow.
func (c *conn) request() bool {
	p := c.take(nbdproto.RequestSize)
	if p == nil {
		return false
	}
	h := nbdproto.Request(p)
	x := extent{int64(h.Offset), int64(h.Length)}
	if x.blocks().len > maxRequest || x.off < 0 || x.off > c.s.size()-x.len || h.CommandFlags != 0 {
		log.Fatalf("unsupported request %+v", h)
	}
	switch h.Type {
	case nbdproto.CmdWrite:
		p = c.take(int(x.len))
		if p == nil {
			return false
		}
		if x == x.blocks() {
			c.writes, c.data = append(c.writes, x), append(c.data, p)
		} else {
			c.finishBatch()
			c.s.writePartial(x, p)
		}
		c.reply(h.Handle, 0)
	case nbdproto.CmdRead:
		c.read(h.Handle, x)
	case nbdproto.CmdFlush:
		c.s.syncTo(c.s.end.Load())
		c.reply(h.Handle, 0)
	case nbdproto.CmdCache:
		c.s.settle()
		c.reply(h.Handle, 0)
	default:
		return false
	}
	if len(c.out) >= batchSize {
		c.finishBatch()
	}
	return true
}

// reply adds a reply with room for n bytes of data to the batch.
func (c *conn) reply(handle uint64, n int64) {
	at := len(c.out)
	c.out = c.out[:at+nbdproto.SimpleReplySize+int(n)]
	nbdproto.PutSimpleReply(c.out[at:], 0, handle)
}

// readBuffer has a reply. Its data begins at a page, where the kernel copies fastest.
type readBuffer [blockSize + maxRequest]byte

var readBuffers = sync.Pool{New: func() any { return new(readBuffer) }}

// read answers a small read of cached data in the batch, and other reads concurrently.
func (c *conn) read(handle uint64, x extent) {
	if x.len <= maxInlineRead && x == x.blocks() {
		at := len(c.out)
		c.reply(handle, x.len)
		if c.s.read(c.out[at+nbdproto.SimpleReplySize:], x.off, false) {
			return
		}
		c.out = c.out[:at]
	}
	go func() {
		buf := readBuffers.Get().(*readBuffer)
		defer readBuffers.Put(buf)
		reply := buf[blockSize-nbdproto.SimpleReplySize : blockSize+x.len]
		nbdproto.PutSimpleReply(reply, 0, handle)
		data := reply[nbdproto.SimpleReplySize:]
		if x == x.blocks() {
			c.s.read(data, x.off, true)
		} else {
			_, part := c.s.readAround(x)
			copy(data, part)
		}
		c.send(reply)
	}()
}
