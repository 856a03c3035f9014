package job

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

// FeedClient is the side of marsadm. It is safe for concurrent use. All errors wrap ErrFeedBroken, and the first one stays.
type FeedClient struct {
	conn    net.Conn
	timeout time.Duration

	mu  sync.Mutex // held for a request and its answer
	err error
}

// NewFeedClient greets marsd. A request that marsd does not take within the timeout fails with os.ErrDeadlineExceeded.
func NewFeedClient(conn net.Conn, token string, timeout time.Duration) *FeedClient {
	c := &FeedClient{conn: conn, timeout: timeout}
	_ = c.exchange(nil, []byte(greeting(token))) // the next request returns the error
	return c
}

// exchange sends the parts, and then fills answer.
func (c *FeedClient) exchange(answer []byte, parts ...[]byte) error {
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
		c.err = fmt.Errorf("%w: %w", ErrFeedBroken, err)
	}
	return c.err
}

func header(kind byte, volume string, off, length int64) []byte {
	b, _ := binary.Append(nil, binary.BigEndian, frame{kind, byte(len(volume)), off, length}) // its size is fixed
	return append(b, volume...)
}

// Progress tells marsd how many bytes are done.
func (c *FeedClient) Progress(done, total int64) {
	_ = c.exchange(nil, header(kindProgress, "", done, total)) // the next request returns the error
}

// End tells marsd that it has the whole content.
func (c *FeedClient) End() error { return c.exchange(nil, header(kindEnd, "", 0, 0)) }

// AwaitFeedClose returns when either side has closed a connection after End.
func AwaitFeedClose(conn net.Conn) {
	_ = conn.SetDeadline(time.Time{}) // if it fails, so does the read
	_, _ = io.Copy(io.Discard, conn)
}

// FeedVolume is one volume of the resource.
type FeedVolume struct {
	c    *FeedClient
	name string
}

// Volume returns the volume with a name.
func (c *FeedClient) Volume(name string) FeedVolume { return FeedVolume{c, name} }

// ReadAt implements io.ReaderAt.
func (v FeedVolume) ReadAt(p []byte, off int64) (n int, err error) {
	for part := range slices.Chunk(p, maxFeedData) {
		if err := v.c.exchange(part, header(kindRead, v.name, off+int64(n), int64(len(part)))); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// WriteAt implements io.WriterAt.
func (v FeedVolume) WriteAt(p []byte, off int64) (n int, err error) {
	for part := range slices.Chunk(p, maxFeedData) {
		if err := v.c.exchange(nil, header(kindWrite, v.name, off+int64(n), int64(len(part))), part); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// Zero makes a range read as zeroes.
func (v FeedVolume) Zero(off, length int64) error {
	return v.c.exchange(nil, header(kindZeroes, v.name, off, length))
}
