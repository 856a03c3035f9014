package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"mars/internal/sys/wait"
)

// authListener is the net.Listener that http.Server serves. It accepts connections, authenticates them and limits their
// number, so net/http gets only connections of verified nodes. A client without the secret costs one goroutine for at
// most HandshakeTimeout, and at most one log line.
type authListener struct {
	s             *Server
	l             net.Listener
	authenticated chan net.Conn
	done          chan struct{}
	once          sync.Once
}

func newAuthListener(s *Server, l net.Listener) *authListener {
	return &authListener{s: s, l: l, authenticated: make(chan net.Conn), done: make(chan struct{})}
}

// Accept returns the next authenticated connection.
func (a *authListener) Accept() (net.Conn, error) {
	select {
	case c := <-a.authenticated:
		return c, nil
	case <-a.done:
		return nil, net.ErrClosed
	}
}

func (a *authListener) Close() error {
	var err error
	a.once.Do(func() {
		close(a.done)
		err = a.l.Close()
	})
	return err
}

func (a *authListener) Addr() net.Addr { return a.l.Addr() }

// run accepts connections until Close. If the process runs out of descriptors or memory, run waits up to a second
// between attempts and continues.
func (a *authListener) run() error {
	retry := wait.Backoff{Min: 5 * time.Millisecond, Max: time.Second}
	for {
		c, err := a.l.Accept()
		if wait.TryReceive(a.done) {
			if err == nil {
				c.Close()
			}
			return errClosed
		}
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return fmt.Errorf("accept on %v: %w", a.l.Addr(), err)
			}
			pause := retry.Next()
			a.s.quiet.Warn("accept", "cannot accept connections", "addr", a.l.Addr().String(), "err", err, "retry_in", pause)
			if wait.Sleep(a.s.ctx, pause) != nil {
				return errClosed
			}
			continue
		}
		retry.Reset()
		a.startHandshake(c)
	}
}

// startHandshake authenticates a connection in the background. If too many handshakes are pending, it closes one of
// them.
func (a *authListener) startHandshake(raw net.Conn) {
	s := a.s
	if err := s.cfg.tune(raw); err != nil {
		s.quiet.Warn("sockopt", "socket settings refused by the kernel", "err", err)
	}
	conn := newTimeoutConn(raw, 0, s.cfg.WriteTimeout)
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		raw.Close()
		return
	}
	s.conns[conn] = ""
	s.pending.Add(conn, remoteHost(conn))
	var victim *timeoutConn
	if s.pending.Len() > s.cfg.MaxHandshakes {
		victim, _ = s.pending.Worst()
		s.pending.Remove(victim)
	}
	s.work.Add(1)
	s.mu.Unlock()
	if victim != nil {
		s.quiet.Warn("pending", "too many connections that do not authenticate, dropping the oldest",
			"remote", victim.RemoteAddr().String(), "limit", s.cfg.MaxHandshakes)
		victim.Conn.Close()
	}
	go func() {
		defer s.work.Done()
		if err := a.handshake(conn); err != nil {
			s.unregister(conn)
			raw.Close()
			if s.ctx.Err() == nil {
				s.logRefusal(conn, err)
			}
		}
	}()
}

func remoteHost(c net.Conn) string {
	host, _, err := net.SplitHostPort(c.RemoteAddr().String())
	if err != nil {
		return c.RemoteAddr().String()
	}
	return host
}

func (a *authListener) handshake(conn *timeoutConn) error {
	s := a.s
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.HandshakeTimeout)
	defer cancel()
	config := s.id.serverTLS(&conn.credential)
	config.GetConfigForClient = s.recordHello
	tc := tls.Server(conn, config)
	err := tc.HandshakeContext(ctx)
	s.mu.Lock()
	s.pending.Remove(conn)
	s.mu.Unlock()
	if err != nil {
		return err
	}
	if err := s.register(conn, conn.credential.Node); err != nil {
		return err
	}
	select {
	case a.authenticated <- tc:
		return nil
	case <-a.done:
		return errClosed
	}
}

// recordHello records what a client sends before it is authenticated, for the log.
func (s *Server) recordHello(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	conn, ok := hello.Conn.(*timeoutConn)
	if !ok {
		return nil, nil
	}
	conn.wantedNode = hello.ServerName
	for _, p := range hello.SupportedProtos {
		if name, ok := strings.CutPrefix(p, alpnNode); ok && checkName("node", name) == nil {
			conn.claimedNode = name
		}
	}
	return nil, nil
}

// logRefusal logs why a connection was refused, at most once in LogInterval for each kind.
func (s *Server) logRefusal(conn *timeoutConn, err error) {
	args := []any{"remote", conn.RemoteAddr().String()}
	if conn.claimedNode != "" {
		args = append(args, "claims_to_be", conn.claimedNode)
	}
	client := "an unknown client"
	if conn.claimedNode != "" {
		client = "node " + conn.claimedNode
	}
	text := err.Error()
	switch {
	case errors.Is(err, ErrBusy):
		s.quiet.Warn("busy", "connection refused: too many connections", append(args, "err", err)...)
	case conn.wantedNode != "" && !strings.EqualFold(conn.wantedNode, s.id.node):
		s.quiet.Warn("wrong-node", client+" looks for node "+conn.wantedNode+" here; check its ips/ip-"+conn.wantedNode+
			" link", append(args, "wanted", conn.wantedNode, "here", s.id.node)...)
	case strings.Contains(text, "bad certificate"): // the alert of the client does not tell which
		s.quiet.Warn("secret", "connection refused: "+client+" "+ErrSecret.Error()+", or has pinned another key for this node",
			append(args, "err", err)...)
	case errors.Is(err, ErrSecret), strings.Contains(text, "unknown certificate authority"):
		s.quiet.Warn("secret", "connection refused: "+client+" "+ErrSecret.Error(), append(args, "err", err)...)
	default:
		s.quiet.Warn("garbage", "connection refused: not a node of this cluster", append(args, "err", err)...)
	}
}

// register counts an authenticated connection for its peer, within the limits.
func (s *Server) register(conn *timeoutConn, peer string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return errClosed
	}
	if s.authenticated >= s.cfg.MaxConns {
		return fmt.Errorf("%w: %d connections", ErrBusy, s.authenticated)
	}
	if n := s.perPeer[peer]; n >= s.cfg.MaxPeerConns {
		return fmt.Errorf("%w: %d connections of node %s", ErrBusy, n, peer)
	}
	s.conns[conn] = peer
	s.authenticated++
	s.perPeer[peer]++
	s.callerAddrs[peer] = remoteHost(conn)
	return nil
}

// Caller returns the address from which a peer has connected last, as this node sees it; "" if it never has.
func (s *Server) Caller(peer string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.callerAddrs[peer]
}

// IsThere reports whether a peer has a connection to this node and has acknowledged data on it within that time. The
// time matters because a machine that loses power leaves its connections open. Connections other than TCP do not show
// the time; they count while they are open.
func (s *Server) IsThere(peer string, within time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for conn, of := range s.conns {
		if of != peer {
			continue
		}
		if age, known := lastAck(conn.Conn); !known || age < within {
			return true
		}
	}
	return false
}

// unregister removes a connection, authenticated or not, from all counters.
func (s *Server) unregister(conn *timeoutConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	peer, ok := s.conns[conn]
	if !ok {
		return
	}
	delete(s.conns, conn)
	if peer == "" {
		return
	}
	s.authenticated--
	s.perPeer[peer]--
	if s.perPeer[peer] == 0 {
		delete(s.perPeer, peer)
	}
}
