package feed

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

// Client is the side of marsadm. It is safe for concurrent use. All errors wrap ErrBroken, and the first one stays.
type Client struct {
	conn    net.Conn
	timeout time.Duration

	mu  sync.Mutex // held for a request and its answer
	err error
}

// NewClient greets marsd. A request that marsd does not take within the timeout fails with os.ErrDeadlineExceeded.
func NewClient(conn net.Conn, token string, timeout time.Duration) *Client {
	c := &Client{conn: conn, timeout: timeout}
	_ = c.exchange(nil, []byte(greeting(token))) // the next request returns the error
	return c
}

// exchange sends the parts, and then fills answer.
func (c *Client) exchange(answer []byte, parts ...[]byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return c.err
	}
	err := c.conn.SetDeadline(time.Now().Add(c.timeout))
	if err == nil {
		_, err = (*net.Buffers)(&parts).WriteTo(c.conn)
	}
	if err == nil {
		_, err = io.ReadFull(c.conn, answer)
	}
	if err != nil {
		c.err = fmt.Errorf("%w: %w", ErrBroken, err)
	}
	return c.err
}

func header(kind byte, volume string, off, length int64) []byte {
	b, _ := binary.Append(nil, binary.BigEndian, frame{kind, byte(len(volume)), off, length}) // its size is fixed
	return append(b, volume...)
}

// Progress tells marsd how many bytes are done.
func (c *Client) Progress(done, total int64) {
	_ = c.exchange(nil, header(kindProgress, "", done, total)) // the next request returns the error
}

// End tells marsd that it has the whole content.
func (c *Client) End() error { return c.exchange(nil, header(kindEnd, "", 0, 0)) }

// AwaitClose returns when either side has closed a connection after End.
func AwaitClose(conn net.Conn) {
	_ = conn.SetDeadline(time.Time{}) // if it fails, so does the read
	_, _ = io.Copy(io.Discard, conn)
}

// Volume is one volume of the resource.
type Volume struct {
	c    *Client
	name string
}

// Volume returns the volume with a name.
func (c *Client) Volume(name string) Volume { return Volume{c, name} }

// ReadAt implements io.ReaderAt.
func (v Volume) ReadAt(p []byte, off int64) (n int, err error) {
	for part := range slices.Chunk(p, MaxData) {
		if err := v.c.exchange(part, header(kindRead, v.name, off+int64(n), int64(len(part)))); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// WriteAt implements io.WriterAt.
func (v Volume) WriteAt(p []byte, off int64) (n int, err error) {
	for part := range slices.Chunk(p, MaxData) {
		if err := v.c.exchange(nil, header(kindWrite, v.name, off+int64(n), int64(len(part))), part); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// Zero makes a range read as zeroes.
func (v Volume) Zero(off, length int64) error {
	return v.c.exchange(nil, header(kindZeroes, v.name, off, length))
}
