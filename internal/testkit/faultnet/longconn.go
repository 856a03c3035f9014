package faultnet

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

const (
	maxPiece   = 256 << 10             // bytes that a WAN moves at once
	pieceTime  = 5 * time.Millisecond  // for which one piece occupies a line with a rate, at most
	queueTime  = 50 * time.Millisecond // length of the queue before such a line
	flowBytes  = 32 << 20              // on their way in one direction of a connection, at most
	flowPieces = 4096                  // the same as a number of pieces
)

var pieceBuffers = sync.Pool{New: func() any { return new([maxPiece]byte) }}

// piece is a part of a stream on its way over a WAN.
type piece struct {
	data  []byte
	end   error // of the stream, instead of data
	due   time.Time
	chain int // number of its round trip
}

// longConn is a connection over a WAN.
type longConn struct {
	path   *WAN
	ctx    context.Context // ends when the connection breaks
	cancel context.CancelFunc
	server Site
	asked  int // chain of the last request that has reached the server; under netpath.mu
}

// flow is one direction of a longConn.
type flow struct {
	*longConn
	from     Site
	src, dst *net.TCPConn
	pieces   chan piece
	inFlight int64 // under netpath.mu
}

// carry connects a client with the server at target, until both directions have ended.
func (l *WAN) carry(client *net.TCPConn, at Site, target string) {
	defer client.Close()
	c := &longConn{path: l, server: at}
	c.ctx, c.cancel = context.WithCancel(l.ctx)
	defer c.cancel()
	c.pause(l.await(c.ctx, func() bool { return l.held == [2]bool{} }).RoundTrip)
	dialed, err := new(net.Dialer).DialContext(c.ctx, "tcp", target)
	if err != nil {
		refuse(client)
		return
	}
	server := dialed.(*net.TCPConn)
	defer server.Close()
	stop := context.AfterFunc(c.ctx, func() { refuse(client); refuse(server) })
	defer stop()
	var pumps sync.WaitGroup
	for _, f := range []*flow{{from: at.other(), src: client, dst: server}, {from: at, src: server, dst: client}} {
		f.longConn, f.pieces = c, make(chan piece, flowPieces)
		_ = f.src.SetReadBuffer(maxPiece) // otherwise the kernel lets this queue grow to many MiB
		pumps.Go(f.send)
		pumps.Go(f.deliver)
	}
	pumps.Wait()
}

// pause waits for d, or until the connection breaks.
func (c *longConn) pause(d time.Duration) {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-c.ctx.Done():
		}
	}
}

// send puts what the source writes onto the line, as fast as the queue has room.
func (f *flow) send() {
	defer close(f.pieces)
	l := f.path
	maySend := func() bool { return !l.held[f.from] && f.inFlight < flowBytes }
	for shape := l.await(f.ctx, maySend); ; {
		p := readPiece(f.src, shape.Rate)
		shape = l.await(f.ctx, maySend)
		sent := l.wires[f.from].send(len(p.data), shape.Rate)
		p.due, p.chain = sent.Add(shape.RoundTrip/2), f.countSent(int64(len(p.data)))
		f.pieces <- p
		if p.end != nil {
			return
		}
		f.pause(time.Until(sent) - queueTime)
	}
}

// readPiece reads the next piece for a line with that rate. Only a large piece keeps its buffer from pieceBuffers.
func readPiece(src io.Reader, rate int64) piece {
	size := int64(maxPiece)
	if rate > 0 {
		size = min(size, max(mss, rate/int64(time.Second/pieceTime)))
	}
	buf := pieceBuffers.Get().(*[maxPiece]byte)
	n, err := src.Read(buf[:size])
	if n >= maxPiece/4 {
		return piece{data: buf[:n]}
	}
	defer pieceBuffers.Put(buf)
	return piece{data: bytes.Clone(buf[:n]), end: err}
}

// deliver hands each piece to the destination when it is due.
func (f *flow) deliver() {
	l := f.path
	for p := range f.pieces {
		f.pause(time.Until(p.due))
		l.await(f.ctx, func() bool { return !l.held[f.from] })
		f.countArrived(p)
		err := cmp.Or(f.ctx.Err(), p.end)
		if err == nil {
			_, err = f.dst.Write(p.data)
		} else if errors.Is(err, io.EOF) {
			err = f.dst.CloseWrite()
		}
		if err != nil {
			l.change(f.cancel)
		}
		if cap(p.data) == maxPiece {
			pieceBuffers.Put((*[maxPiece]byte)(p.data[:maxPiece]))
		}
	}
}

// countSent counts a piece of n bytes that enters the line, and returns the number of its round trip.
func (f *flow) countSent(n int64) (chain int) {
	l := f.path
	l.mu.Lock()
	defer l.mu.Unlock()
	f.inFlight += n
	l.inFlight += n
	l.traffic.InFlight = max(l.traffic.InFlight, l.inFlight)
	if f.from == f.server {
		return f.asked
	}
	return l.chain + 1
}

// countArrived counts a piece that leaves the line.
func (f *flow) countArrived(p piece) {
	l, n := f.path, int64(len(p.data))
	l.change(func() {
		f.inFlight -= n
		l.inFlight -= n
		if n == 0 || f.ctx.Err() != nil {
			return
		}
		l.traffic.Bytes += n
		if f.from != f.server {
			f.asked = p.chain
		} else if p.chain > l.chain {
			l.chain++
			l.traffic.RoundTrips++
		}
	})
}
