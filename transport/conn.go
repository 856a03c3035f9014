package transport

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"mars/transport/internal/netpath"
)

// timeoutConn is the connection below TLS. It limits how long the network may make no progress in a direction. So it
// works at any bandwidth: a large frame on a slow network is fine while bytes move.
type timeoutConn struct {
	net.Conn

	readTimeout  atomic.Int64 // nanoseconds, 0 = none
	writeTimeout atomic.Int64

	mu            sync.Mutex
	writeDeadline time.Time // deadline that the caller, tls.Conn.Close, has set

	// Names that the client sent before it was authenticated, for the server's log only: the node that it wants, and
	// its own.
	wantedNode, claimedNode string

	credential Credential // of the client, after the handshake; on the server only

	class Class // class of the latest request; on the server only

	// The path to the client, and this connection as a part of it; on the server only, from the first request on.
	path   *netpath.Path
	socket *netpath.Socket

	in  inBuffer
	out outBuffer
}

// TLS reads and writes the network in records of at most 16 KiB, so a fast connection would spend half of its time in
// system calls. These buffers combine them while data flows, and use no memory otherwise.
const ioSize = 128 << 10

// inBuffer is used by one reader at a time; TLS ensures that.
type inBuffer struct {
	enabled bool // on the side that receives bulk data
	more    bool // the latest read filled its buffer, so more data has probably arrived
	buf     *[]byte
	unread  []byte
	filled  bool // unread came from a read that filled the buffer
}

// outBuffer collects data that is written between cork and uncork. The lock is needed because tls.Conn.Close sends an
// alert from another goroutine.
type outBuffer struct {
	mu     sync.Mutex
	corked bool
	buf    *[]byte
	n      int
}

func newTimeoutConn(c net.Conn, read, write time.Duration) *timeoutConn {
	g := &timeoutConn{Conn: c, class: -1}
	g.readTimeout.Store(int64(read))
	g.writeTimeout.Store(int64(write))
	return g
}

func (c *timeoutConn) Read(p []byte) (int, error) {
	in := &c.in
	readsAhead := in.enabled && in.more && len(p) < ioSize
	if len(in.unread) == 0 && !readsAhead {
		n, err := c.read(p)
		in.more = n == len(p)
		return n, err
	}
	if len(in.unread) == 0 {
		in.buf = getBuffer(ioSize)
		buf := (*in.buf)[:ioSize]
		n, err := c.read(buf)
		in.unread, in.filled = buf[:n], n == ioSize
		if n == 0 {
			in.drop()
			return 0, err
		}
		// The next read returns the error again.
	}
	n := copy(p, in.unread)
	in.unread = in.unread[n:]
	if len(in.unread) == 0 {
		in.drop()
	}
	return n, nil
}

func (in *inBuffer) drop() {
	putBuffer(in.buf)
	in.buf = nil
	in.unread = nil
	in.more = in.filled
	in.filled = false
}

func (c *timeoutConn) read(p []byte) (int, error) {
	for d := c.readTimeout.Load(); d > 0; {
		if err := c.Conn.SetReadDeadline(time.Now().Add(time.Duration(d))); err != nil {
			return 0, err
		}
		before := d
		d = c.readTimeout.Load()
		if d == before {
			break // otherwise restartReadTimeout has set a deadline, which this one has replaced
		}
	}
	return c.Conn.Read(p)
}

// expire makes the current or next Read fail as if the peer had sent nothing for too long.
func (c *timeoutConn) expire() { c.restartReadTimeout(1) }

// restartReadTimeout sets how long the peer may send nothing from now on, also for a Read that is waiting.
func (c *timeoutConn) restartReadTimeout(d time.Duration) {
	c.readTimeout.Store(int64(d))
	c.Conn.SetReadDeadline(time.Now().Add(d))
}

// writePiece is the largest piece that must be sent within the write timeout, in bytes.
const writePiece = 64 << 10

func (c *timeoutConn) Write(p []byte) (int, error) {
	o := &c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.corked {
		return c.write(p)
	}
	n := 0
	for n < len(p) {
		if o.buf == nil {
			o.buf = getBuffer(ioSize)
		}
		m := copy((*o.buf)[o.n:ioSize], p[n:])
		n += m
		o.n += m
		if o.n == ioSize {
			if err := c.flush(); err != nil {
				return n, err
			}
		}
	}
	return n, nil
}

// cork collects writes until uncork sends them and returns their error.
func (c *timeoutConn) cork() {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.corked = true
}

func (c *timeoutConn) uncork() error {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.corked = false
	return c.flush()
}

// flush sends the collected data. The caller holds out.mu.
func (c *timeoutConn) flush() error {
	o := &c.out
	if o.buf == nil {
		return nil
	}
	_, err := c.write((*o.buf)[:o.n])
	putBuffer(o.buf)
	o.buf, o.n = nil, 0
	return err
}

func (c *timeoutConn) write(p []byte) (int, error) {
	n := 0
	for {
		piece := p[n:min(len(p), n+writePiece)]
		if err := c.Conn.SetWriteDeadline(c.deadline()); err != nil {
			return n, err
		}
		m, err := c.Conn.Write(piece)
		n += m
		if err != nil || n == len(p) {
			return n, err
		}
	}
}

func (c *timeoutConn) deadline() time.Time {
	t := time.Now().Add(time.Duration(c.writeTimeout.Load()))
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.writeDeadline.IsZero() && c.writeDeadline.Before(t) {
		return c.writeDeadline
	}
	return t
}

// SetWriteDeadline sets an upper limit for the deadlines that Write sets itself.
func (c *timeoutConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	c.writeDeadline = t
	c.mu.Unlock()
	return c.Conn.SetWriteDeadline(t)
}

// SetDeadline implements net.Conn.
func (c *timeoutConn) SetDeadline(t time.Time) error {
	if err := c.Conn.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}
