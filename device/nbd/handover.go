package nbd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/pojntfx/go-nbd/pkg/protocol"

	"mars/internal/format/nbdproto"
	"mars/internal/sys/wait"
)

// Handed is a connection, or another part of a device, that another process continues to serve.
type Handed struct {
	Socket   *os.File
	Received []byte // requests that were read from Socket and have no reply; the last one can be incomplete
	Kind     string // see package handover; "": a connection of ServeKernel
	State    string // depends on Kind
}

// stateStructured is a word in the State of a client. The names of its meta contexts are words, too.
const stateStructured = "structured"

// errFlushFailed answers the first FLUSH of a client with nbdproto.FlushFailed.
var errFlushFailed = errors.New("the disk has lost writes during a reload")

// HandOver stops serving the connections of ServeKernel and those on the unix sockets of ServeExport, and returns their
// sockets for another process. Requests in flight are answered first, so the clients see only a pause. A connection
// that is not ready when ctx ends is left out: its client does not finish the handshake or does not read its replies,
// or the backend hangs.
func (s *Server) HandOver(ctx context.Context, name string) []Handed {
	s.mu.Lock()
	var list []*conn
	for c := range s.conns {
		if c.listener.local && *c.listener.only == name {
			list = append(list, c)
		}
	}
	s.mu.Unlock()
	for _, c := range list {
		c.stopMu.Lock()
		c.handingOver = true
		c.stopForHandOver()
		c.stopMu.Unlock()
	}
	var out []Handed
	for _, c := range list {
		wait.For(ctx, c.done)
		if h := c.handed.Load(); h != nil {
			out = append(out, *h)
		} else if ctx.Err() != nil {
			s.log.Warn("nbd: connection not ready for the handover, closing it", keyPeer, c.peer, keyExport, name)
		}
	}
	return out
}

// stopForHandOver stops reading requests if the socket goes to another process. The caller holds stopMu.
func (c *conn) stopForHandOver() {
	if w, ok := c.wire.(*sockWire); ok && c.handingOver {
		w.Release()
		c.out.liftRequestLimit()
	}
}

// handOver waits for the replies to requests in flight and keeps the socket open in c.handed. A request that waits for
// durability can depend on other nodes, and so take for ever. Its data is written already, so the next process gets it
// as a FLUSH, which has the same reply.
func (c *conn) handOver(w *sockWire) error {
	var requests []byte
	for _, handle := range c.out.withdrawSyncs(c.srv.cfg.DrainTimeout) {
		var p [nbdproto.RequestSize]byte
		nbdproto.PutRequest(p[:], &protocol.TransmissionRequestHeader{RequestMagic: protocol.TRANSMISSION_MAGIC_REQUEST,
			Type: nbdproto.CmdFlush, Handle: handle})
		requests = append(requests, p[:]...)
	}
	if err := c.out.waitSent(); err != nil {
		return err
	}
	fd := w.Take()
	if fd < 0 {
		return errReleased
	}
	h := &Handed{Socket: os.NewFile(uintptr(fd), "nbd"), Received: slices.Concat(requests, c.rx.pending(), w.unread)}
	if c.kernelConn == nil {
		h.Kind, h.State = nbdproto.HandedClient, c.state()
	}
	c.handed.Store(h)
	c.log.Info("nbd: client handed over")
	return errReleased
}

// state returns Handed.State.
func (c *conn) state() string {
	var words []string
	if c.structured {
		words = append(words, stateStructured)
	}
	for _, name := range c.contexts.all {
		words = append(words, name)
	}
	if c.batch.queue.FailNextSync != nil {
		words = append(words, nbdproto.FlushFailed)
	}
	return strings.Join(words, " ")
}

// Resume serves the export to the clients that HandOver has returned in another process. It closes their files. Other
// kinds in list are ignored. A client is disconnected if it has negotiated something that this server does not know.
func (s *Server) Resume(name string, list []Handed) error {
	l := &listener{only: &name, local: true, budget: s.local.socketBudget()}
	var errs []error
	for _, h := range list {
		if h.Kind == nbdproto.HandedClient {
			errs = append(errs, s.resume(l, h))
		}
	}
	return errors.Join(errs...)
}

func (s *Server) resume(l *listener, h Handed) error {
	defer h.Socket.Close()
	var ses session
	var flushFailed bool
	for word := range strings.FieldsSeq(h.State) {
		switch word {
		case stateStructured:
			ses.structured = true
		case nbdproto.FlushFailed:
			flushFailed = true
		default:
			if !ses.contexts.add(word) {
				return fmt.Errorf("resume a client of %q: it has negotiated %q, which this version does not support", *l.only, word)
			}
		}
	}
	nc, err := net.FileConn(h.Socket)
	if err != nil {
		return fmt.Errorf("resume a client of %q: %w", *l.only, err)
	}
	return s.serveNegotiated(nc, l, func(c *conn) {
		c.structured = ses.structured
		c.contexts = ses.contexts
		c.flushFailed = flushFailed
		c.received = h.Received
		c.exp.dev.Adopt(&c.user)
	})
}

// serveNegotiated serves a connection that needs no handshake, and closes nc at its end. prepare runs under s.mu.
func (s *Server) serveNegotiated(nc net.Conn, l *listener, prepare func(*conn)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, err := s.lookup(nil, *l.only)
	if err != nil {
		nc.Close()
		return err
	}
	s.nextConn++
	c := newConn(s, nc, l, s.nextConn)
	c.exp = e
	prepare(c)
	c.log = s.log.With(keyConn, c.id, keyPeer, c.peer, keyExport, e.Name)
	s.conns[c], e.conns[c] = struct{}{}, struct{}{}
	s.wg.Go(func() {
		if c.kernelConn == nil {
			c.unregister, c.err = e.dev.Register(c.user)
		}
		if c.err == nil {
			c.err = c.transmit(nil)
		}
		nc.Close()
		s.detach(c, e)
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
		close(c.done)
	})
	return nil
}
