package packetpath

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
)

// Competitor is the other traffic of a site: one endless TCP connection with cubic, between two hosts of its own.
type Competitor struct {
	sender, receiver net.Conn
	received         atomic.Int64
	work             sync.WaitGroup
}

// Compete starts a Competitor that sends from one site to another. Stop has to follow.
func (l *Path) Compete(ctx context.Context, from, to Site) (*Competitor, error) {
	source, sourceErr := l.add(from, "cubic")
	sink, sinkErr := l.add(to, "cubic")
	if err := errors.Join(sourceErr, sinkErr); err != nil {
		return nil, err
	}
	listener, err := sink.Listen()
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	c := &Competitor{}
	if c.sender, err = source.Dial(ctx, "tcp", listener.Addr().String()); err != nil {
		return nil, err
	}
	if c.receiver, err = listener.Accept(); err != nil {
		c.sender.Close()
		return nil, err
	}
	c.work.Go(c.send)
	c.work.Go(c.receive)
	return c, nil
}

func (c *Competitor) send() {
	data := make([]byte, 256<<10)
	for {
		if _, err := c.sender.Write(data); err != nil {
			return
		}
	}
}

func (c *Competitor) receive() {
	data := make([]byte, 256<<10)
	for {
		n, err := c.receiver.Read(data)
		c.received.Add(int64(n))
		if err != nil {
			return
		}
	}
}

// Received returns the bytes that have arrived so far.
func (c *Competitor) Received() int64 { return c.received.Load() }

// Stop ends the traffic.
func (c *Competitor) Stop() {
	c.sender.Close()
	c.receiver.Close()
	c.work.Wait()
}
