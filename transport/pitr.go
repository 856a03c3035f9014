package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"time"
)

// PastSender is the optional ability of a Handler to serve the recovery window of a resource. Without it such requests
// fail with errors.ErrUnsupported.
type PastSender interface {
	// SendPast writes the answer to a query. The transport knows the content of neither.
	SendPast(ctx context.Context, peer, resource string, query url.Values, w io.Writer) error
}

// pitr replies with what the handler writes, and with heartbeats while it writes nothing.
func (c *call) pitr() error {
	resource, err := c.resource()
	if err != nil {
		return err
	}
	h, ok := c.s.h.(PastSender)
	if !ok {
		return fmt.Errorf("this node does not support point-in-time recovery: %w", errors.ErrUnsupported)
	}
	ctx, cancel := context.WithCancel(c.ctx)
	pieces, done := make(chan []byte), make(chan error, 1)
	go func() {
		defer close(pieces)
		done <- h.SendPast(ctx, c.peer, resource, c.r.URL.Query(), pieceWriter{ctx, pieces})
	}()
	defer func() {
		cancel()
		for range pieces { // until the handler has returned
		}
	}()
	fw, tick := c.newFrameWriter(c.ctx), time.NewTicker(c.s.cfg.HeartbeatInterval)
	defer tick.Stop()
	for off := int64(0); err == nil; {
		fw.nextHeartbeat = frame{offset: off}
		select {
		case <-tick.C:
			err = fw.heartbeat()
		case p, more := <-pieces:
			if more {
				err, off = fw.sendAll(off, p), off+int64(len(p))
			} else if err := <-done; err != nil {
				return fw.sendError(err, off)
			} else {
				return fw.reply(off, nil, Position{})
			}
		}
	}
	return err
}

// pieceWriter passes copies of its writes to a channel.
type pieceWriter struct {
	ctx    context.Context
	pieces chan<- []byte
}

func (w pieceWriter) Write(p []byte) (int, error) {
	select {
	case w.pieces <- append([]byte(nil), p...):
		return len(p), nil
	case <-w.ctx.Done():
		return 0, context.Cause(w.ctx)
	}
}

// Past writes to w what the peer answers to a query about the recovery window of a resource.
func (p *Peer) Past(ctx context.Context, resource string, query url.Values, w io.Writer) error {
	q := request{method: "GET", path: "/v1/past/", query: query}
	_, err := p.frames(ctx, Error{Op: "read the recovery window", Resource: resource}, q, func(fr *frameReader) (Position, error) {
		return readReply(fr, 0, func(data []byte) error { _, err := w.Write(data); return err })
	})
	return err
}
