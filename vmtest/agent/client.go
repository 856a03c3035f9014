//go:build e2e

package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"
	"time"
)

// waitDelay is how long the output of a command is waited for after its end.
const waitDelay = 500 * time.Millisecond

// ErrGone is returned for everything that the machine did not answer before its end.
var ErrGone = errors.New("the machine has gone")

// Client is the test's end of the stream.
type Client struct {
	hello chan struct{} // closed when the agent has said that it is there
	gone  chan struct{} // closed when the stream has ended

	wmu sync.Mutex // one request at a time; never taken by the reader
	w   io.Writer

	mu    sync.Mutex
	next  uint64
	calls map[uint64]*Call // nil: the stream has ended
}

// NewClient reads replies from stream until it ends.
func NewClient(stream io.ReadWriter) *Client {
	c := &Client{hello: make(chan struct{}), gone: make(chan struct{}), w: stream, next: 1, calls: map[uint64]*Call{}}
	go c.read(stream)
	return c
}

// Ready waits until the agent is there.
func (c *Client) Ready(ctx context.Context) error {
	select {
	case <-c.hello:
		return nil
	case <-c.gone:
		return ErrGone
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (c *Client) read(stream io.Reader) {
	var hello sync.Once
	dec := json.NewDecoder(stream)
	for {
		var r Reply
		if dec.Decode(&r) != nil {
			break
		}
		if r.ID == 0 {
			hello.Do(func() { close(c.hello) })
			continue
		}
		c.mu.Lock()
		call := c.calls[r.ID]
		if r.Done {
			delete(c.calls, r.ID)
		}
		c.mu.Unlock()
		if call != nil {
			call.take(r)
		}
	}
	c.mu.Lock()
	left := c.calls
	c.calls = nil // from here on there is no answer
	c.mu.Unlock()
	for _, call := range left {
		call.take(Reply{Done: true, Err: ErrGone.Error()})
	}
	close(c.gone)
}

// Start sends req and returns at once. lines, if not nil, gets each full line of the
// command's stdout as it comes; it must not block.
func (c *Client) Start(req Request, lines func(string)) *Call {
	call := &Call{c: c, done: make(chan struct{}), lines: lines}
	c.mu.Lock()
	if c.calls == nil {
		c.mu.Unlock()
		call.take(Reply{Done: true, Err: ErrGone.Error()})
		return call
	}
	req.ID, call.id = c.next, c.next
	c.next++
	c.calls[req.ID] = call
	c.mu.Unlock()

	line, err := json.Marshal(req)
	if err != nil {
		panic(err) // a struct of plain fields
	}
	c.wmu.Lock()
	_, err = c.w.Write(append(line, '\n'))
	c.wmu.Unlock()
	if err == nil {
		return call
	}
	c.mu.Lock()
	ours := c.calls[req.ID] != nil // else the reader has ended it
	delete(c.calls, req.ID)
	c.mu.Unlock()
	if ours {
		call.take(Reply{Done: true, Err: fmt.Sprintf("%v: %v", ErrGone, err)})
	}
	return call
}

// Do is Start and Wait.
func (c *Client) Do(ctx context.Context, req Request) (Result, error) {
	return c.Start(req, nil).Wait(ctx)
}

// Call is a request under way.
type Call struct {
	c     *Client
	id    uint64
	done  chan struct{}
	lines func(string)

	mu       sync.Mutex
	part     []byte // of a line
	out, err bytes.Buffer
	end      Reply
}

// Result is what a command has left. Code -N is the signal N.
type Result struct {
	Stdout, Stderr string
	Code           int
}

func (c *Call) take(r Reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch r.Stream {
	case Stdout:
		c.out.Write(r.Data)
		if c.lines != nil {
			c.part = append(c.part, r.Data...)
			for {
				i := bytes.IndexByte(c.part, '\n')
				if i < 0 {
					break
				}
				c.lines(string(c.part[:i]))
				c.part = c.part[i+1:]
			}
		}
	case Stderr:
		c.err.Write(r.Data)
	}
	if r.Done {
		c.end = r
		close(c.done)
	}
}

// Done is closed when the command has ended.
func (c *Call) Done() <-chan struct{} { return c.done }

// Output is what the command has written so far.
func (c *Call) Output() Result { return c.result() }

// Wait returns when the command has ended, the machine has gone or ctx is done. An
// exit code other than 0 is not an error.
func (c *Call) Wait(ctx context.Context) (Result, error) {
	select {
	case <-c.done:
	case <-ctx.Done():
		return c.result(), context.Cause(ctx)
	}
	res := c.result()
	if c.end.Err != "" {
		return res, errors.New(c.end.Err)
	}
	return res, nil
}

func (c *Call) result() Result {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Result{c.out.String(), c.err.String(), c.end.Code}
}

// Signal sends a signal to the command.
func (c *Call) Signal(ctx context.Context, sig syscall.Signal) error {
	_, err := c.c.Do(ctx, Request{Op: OpSignal, Target: c.id, Signal: int(sig)})
	return err
}
