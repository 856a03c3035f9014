package forward

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/wait"
)

// Pauses between two attempts to connect. The first ones are short, because requests wait meanwhile.
const (
	minRetry = 5 * time.Millisecond
	maxRetry = time.Second
)

// link is the connection of a Client to a primary. It has nothing to do with the links of the tree.
type link struct {
	node  string
	local *session // if that is this node: most requests then need no frame
	queue []frame  // not sent yet; guarded by Client.mu
	kick  chan struct{}
}

// enqueue sends a frame after the earlier ones. Client.mu is held.
func (l *link) enqueue(f frame) {
	l.queue = append(l.queue, f)
	wait.TrySend(l.kick)
}

// shape describes the device as the last primary has it.
type shape struct {
	welcome
	layout volume.Layout
}

// run connects to the primary again and again, until the client has ended.
func (c *Client) run() {
	for pause, previous := minRetry, ""; ; pause = min(maxRetry, pause+pause/2) {
		ctx, cancel := context.WithCancel(context.Background())
		l := &link{node: c.nextTarget(cancel), kick: make(chan struct{}, 1)}
		if l.node == "" {
			cancel()
			return
		}
		if wasLinked := c.unlink(c.connect(ctx, l)); wasLinked || l.node != previous {
			pause, previous = minRetry, l.node
		}
		_ = wait.Sleep(ctx, pause) // another target needs no pause
		cancel()
	}
}

// nextTarget returns the node to connect to, once the write history has all writes; "" if the client has ended.
func (c *Client) nextTarget(abort context.CancelFunc) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for ; c.final == nil; c.changed.Wait() {
		if c.target != "" && c.direct == 0 {
			c.abort = abort
			return c.target
		}
	}
	return ""
}

// connect returns why the connection has ended.
func (c *Client) connect(ctx context.Context, l *link) error {
	if l.node != c.cfg.WriterLock.node {
		return c.cfg.Connect(ctx, l.node, func(conn io.ReadWriteCloser) error { return c.use(l, conn) })
	}
	near, far := net.Pipe()
	l.local = c.cfg.WriterLock.newSession(l.node)
	defer l.local.end()
	defer context.AfterFunc(ctx, l.local.end)()
	go l.local.serve(far) // near gets its errors
	return c.use(l, near)
}

func (c *Client) use(l *link, conn io.ReadWriteCloser) (err error) {
	defer conn.Close()
	r, w := bufio.NewReader(conn), bufio.NewWriterSize(conn, bufferSize)
	h := c.hello()
	if err := writeJSON(w, kindHello, h); err != nil {
		return err
	}
	var s shape
	if err := readJSON(r, kindReply, &s.welcome); err != nil {
		return err
	}
	if s.layout, err = volume.Parse(s.Layout); err != nil || len(s.History) == 0 || len(s.History) > MaxHistory {
		return fmt.Errorf("%w: the welcome lacks the layout or the history", errMalformed)
	}
	if err := c.resume(l, h, &s); err != nil {
		return err
	}
	go func() {
		defer conn.Close()
		c.send(l, w)
	}()
	for buf := []byte(nil); err == nil; {
		var f frame
		if f, err = readFrame(r, &buf); err == nil {
			err = c.complete(&f)
		}
	}
	return err
}

// Reaches reports whether the WriterLock of another node answers. It asks for no attachment, so the answer is a
// refusal.
func (c *Client) Reaches(ctx context.Context, node string) (answers bool) {
	_ = c.cfg.Connect(ctx, node, func(conn io.ReadWriteCloser) error {
		defer conn.Close()
		err := writeJSON(bufio.NewWriter(conn), kindHello, hello{})
		if err == nil {
			_, err = readFrame(bufio.NewReader(conn), new([]byte))
		}
		answers = err == nil
		return err
	})
	return answers
}

func (c *Client) hello() hello {
	c.mu.Lock()
	defer c.mu.Unlock()
	return hello{c.cfg.Attachment, c.writeHistory.held, c.writeHistory.regrant, schema.ForwardingVersion}
}

// errRegrant ends a connection whose hello has not asked for the lost right to write.
var errRegrant = errors.New("the device asks for the right to write again")

// ErrAwaitsWriter is the problem of a successor that has reached a new primary before the source.
var ErrAwaitsWriter = errors.New("the source of the migration has not reached the primary yet")

// resume checks the primary. Then it sends the answered writes that are missing there, and after them all open requests.
func (c *Client) resume(l *link, sent hello, s *shape) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.writeHistory.awaitsWriter(&s.welcome) {
		return ErrAwaitsWriter
	}
	lacking, err := c.writeHistory.continueWith(&s.welcome)
	if err != nil {
		c.makeStale(err)
	}
	if err := c.remember(Point{}); err != nil {
		return err
	}
	if c.writeHistory.regrant && !sent.Regrant {
		return errRegrant
	}
	if c.shape.Swap(s).Boot != s.Boot || c.overdue != nil {
		c.health.expired = nil // its cause was the last primary
	}
	c.timer.Stop()
	c.link = l
	c.problem = nil
	c.overdue = nil
	open := c.takeCalls()
	for _, k := range lacking {
		c.post(&call{frame: frame{kind: kindWrite, payload: k.payload}, resent: k, done: func([]byte, error) {}})
	}
	if s.Writer == c.cfg.Attachment {
		l.enqueue(frame{kind: kindResumed, off: c.writeHistory.fromEpoch})
	}
	for _, k := range open {
		c.post(k)
	}
	c.changed.Broadcast()
	c.cfg.Wake()
	return nil
}

// send writes the queue of a connection until unlink, or until that fails.
func (c *Client) send(l *link, w *bufio.Writer) {
	var batch []frame
	for range l.kick {
		runtime.Gosched() // the other reads of a batch are about to join the queue
		c.mu.Lock()
		batch, l.queue = l.queue, batch[:0]
		c.mu.Unlock()
		for i := range batch {
			batch[i].write(w)
		}
		clear(batch)
		if w.Flush() != nil {
			return
		}
	}
}

// unlink makes requests wait, and reports whether there was a connection. The end of a connection is no problem yet.
func (c *Client) unlink(cause error) (wasLinked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link == nil {
		if !errors.Is(cause, context.Canceled) {
			c.problem = cause
		}
		return false
	}
	close(c.link.kick)
	c.link = nil
	if c.final == nil {
		c.timer.Reset(c.cfg.Timeout)
	}
	c.cfg.Wake()
	return true
}
