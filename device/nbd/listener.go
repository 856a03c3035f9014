package nbd

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/sys/crowd"
	"mars/internal/sys/wait"
)

// Serve accepts clients on l until Close, and closes l. All exports are offered; the empty name
// stands for the default export (Config.DefaultExport). It returns nil after Close.
func (s *Server) Serve(l net.Listener) error {
	return s.serve(l, &listener{})
}

// ServeTLS accepts clients like Serve, and offers them STARTTLS. If require is set, a client must use that option
// first. cfg decides which clients are accepted (ClientAuth).
func (s *Server) ServeTLS(l net.Listener, cfg *tls.Config, require bool) error {
	return s.serve(l, &listener{tls: cfg, requireTLS: require})
}

// ServeExport accepts clients on a listener that offers one export only, under its name and as the default. The export
// may be added and removed meanwhile.
func (s *Server) ServeExport(l net.Listener, name string) error {
	return s.serve(l, &listener{only: &name})
}

// listener is an address with the exports and the limits of its clients.
type listener struct {
	only       *string     // the only export, nil for all
	tls        *tls.Config // for STARTTLS, nil if it is not offered
	requireTLS bool        // clients must use STARTTLS
	local      bool        // it has one export and unix sockets, so HandOver can pass its clients on

	budget   *budget // memory of its clients; nil: no limit
	maxConns int

	// Guarded by Server.mu.
	open       int                // connections
	handshakes crowd.Crowd[*conn] // connections that have not chosen an export yet
}

// setLimits sets what the clients of l may use. Clients of the network and those of this machine have separate limits.
func (s *Server) setLimits(d *listener, l net.Listener) {
	d.budget, d.maxConns = s.local.socketBudget(), s.cfg.MaxConns
	if l.Addr().Network() == "unix" {
		d.local = d.only != nil
		return
	}
	d.budget = s.remote
	var files unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &files) == nil && files.Cur < 1<<30 {
		d.maxConns = min(d.maxConns, max(1, int(files.Cur)/4)) // an idle connection has two descriptors; the rest is for others
	}
}

func (s *Server) serve(l net.Listener, d *listener) error {
	defer l.Close()
	if s.cfgErr != nil {
		return s.cfgErr
	}
	s.setLimits(d, l)
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return errServerClosed
	}
	s.listeners[l] = struct{}{}
	s.wg.Add(1)
	s.mu.Unlock()
	defer s.wg.Done()
	defer func() {
		s.mu.Lock()
		delete(s.listeners, l)
		s.mu.Unlock()
	}()
	retry := wait.Backoff{Min: 5 * time.Millisecond, Max: time.Second}
	for {
		nc, err := l.Accept()
		if err == nil {
			retry.Reset()
			s.start(nc, d)
			continue
		}
		if s.isClosed() {
			return nil
		}
		var temporary interface{ Temporary() bool }
		if !errors.As(err, &temporary) || !temporary.Temporary() {
			return fmt.Errorf("accept on %v: %w", l.Addr(), err)
		}
		pause := retry.Next()
		s.quiet.Warn("accept", "nbd: cannot accept clients, trying again", keyListener, l.Addr().String(), keyErr, err, keyRetry, pause,
			keyHint, "raise the limit of open files if it says too many")
		if wait.AtMost(pause, s.quit) {
			return nil
		}
	}
}

// clientKeepAlive detects a client that has rebooted within seconds, and one that is unreachable in half a minute.
var clientKeepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 5 * time.Second, Count: 5}

// start registers a new connection and runs it.
func (s *Server) start(nc net.Conn, d *listener) {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		nc.Close()
		return
	}
	victim, full := s.makeRoom(d)
	if full && victim == nil {
		s.mu.Unlock()
		s.quiet.Warn("full", "nbd: client refused, too many connections",
			keyPeer, peerName(nc, peerCred(nc)), keyOpen, d.maxConns, keyHint, "raise --nbd-max-clients")
		nc.Close()
		return
	}
	if tc, ok := nc.(*net.TCPConn); ok {
		tc.SetKeepAliveConfig(clientKeepAlive) // otherwise a client that has crashed is noticed late
	}
	s.nextConn++
	c := newConn(s, nc, d, s.nextConn)
	s.conns[c] = struct{}{}
	d.open++
	d.handshakes.Add(c, c.host())
	s.wg.Add(1)
	s.mu.Unlock()
	if victim != nil {
		s.quiet.Warn("full", "nbd: too many connections, closing one that has not finished its handshake",
			keyPeer, victim.peer, keyOpen, d.maxConns, keyHint, "raise --nbd-max-clients")
		victim.stop()
	}
	go func() {
		defer s.wg.Done()
		c.run()
		s.mu.Lock()
		delete(s.conns, c)
		s.uncount(c)
		s.mu.Unlock()
		close(c.done)
	}()
}

// makeRoom reports whether d has reached its limit of connections, and which connection to close for a new one: an
// unfinished handshake, or nil. The caller holds s.mu.
func (s *Server) makeRoom(d *listener) (victim *conn, full bool) {
	if d.open < d.maxConns {
		return nil, false
	}
	victim, ok := d.handshakes.Worst()
	if ok {
		s.uncount(victim)
	}
	return victim, true
}

// uncount removes c from the counters of its listener, once. The caller holds s.mu.
func (s *Server) uncount(c *conn) {
	if !c.uncounted {
		c.uncounted = true
		c.listener.open--
		c.listener.handshakes.Remove(c)
	}
}
