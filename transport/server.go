package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"math"
	"net"
	"net/http"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"mars/internal/sys/crowd"
	"mars/internal/sys/wait"
	"mars/transport/internal/netpath"
)

// Server serves a Handler to the peers that hold the cluster secret, or that the Gate of its Identity admits.
type Server struct {
	id      *Identity
	h       Handler
	cfg     Config
	cfgErr  error
	log     *slog.Logger
	quiet   *crowd.QuietLogger
	started time.Time
	http    *http.Server

	ctx    context.Context
	cancel context.CancelCauseFunc
	work   sync.WaitGroup // handshakes and requests

	sending  sendState
	bundles  sync.Map                  // of openBundle, by bundleKey
	requests [numClasses]chan struct{} // a token for each running request; a sync request keeps its token while a rate limits it

	mu            sync.Mutex
	closed        bool
	listeners     map[*authListener]struct{}
	conns         map[*timeoutConn]string   // the peer, "" until authenticated
	pending       crowd.Crowd[*timeoutConn] // unfinished handshakes
	authenticated int
	perPeer       map[string]int
	callerAddrs   map[string]string // address of the last connection, by peer
	streams       map[string][]*stream
}

// treeStreamKey is the key of tree streams in Server.streams, after the name of the peer.
const treeStreamKey = "tree"

// stream is a running subscription. A newer one with the same key ends it.
type stream struct {
	cancel context.CancelCauseFunc
	part   stripe
}

// NewServer returns a server that is not listening yet. cfg is checked by Serve.
func NewServer(id *Identity, h Handler, cfg Config) *Server {
	s := &Server{
		id: id, h: h, cfgErr: cfg.Validate(), cfg: cfg.withDefaults(), started: time.Now(),
		listeners: map[*authListener]struct{}{},
		conns:     map[*timeoutConn]string{},
		perPeer:   map[string]int{}, callerAddrs: map[string]string{},
		streams: map[string][]*stream{},
	}
	s.log = s.cfg.Log
	s.quiet = crowd.NewQuietLogger(s.log, s.cfg.LogInterval)
	s.sending.traffic.Limits = s.cfg.Limits
	s.sending.peerRequests = s.cfg.MaxRequests - s.cfg.MaxRequests/4
	s.sending.histories = newEncoderPool(historyWindow, maxHistories)
	s.sending.frameEncoders = newEncoderPool(frameWindow, maxFrameEncoders)
	s.sending.compression.always = s.cfg.AlwaysCompress
	s.sending.compression.off.Store(s.cfg.NoCompression)
	for class := range s.requests {
		s.requests[class] = make(chan struct{}, s.cfg.MaxRequests)
	}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	s.http = &http.Server{
		Handler:           s.routes(),
		Protocols:         &protocols,
		ReadHeaderTimeout: s.cfg.HandshakeTimeout,
		IdleTimeout:       s.cfg.IdleTimeout,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          log.New(debugWriter{s.log}, "", 0),
		BaseContext:       func(net.Listener) context.Context { return s.ctx },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			conn := timeoutConnOf(c)
			return context.WithValue(context.WithValue(ctx, connKey{}, conn), credentialKey{}, &conn.credential)
		},
		ConnState: func(c net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				s.unregister(timeoutConnOf(c))
			}
		},
	}
	return s
}

type connKey struct{}

func timeoutConnOf(c net.Conn) *timeoutConn {
	if tc, ok := c.(*tls.Conn); ok {
		if g, ok := tc.NetConn().(*timeoutConn); ok {
			return g
		}
	}
	return nil
}

// debugWriter receives the log lines of net/http about connections that ended.
type debugWriter struct{ log *slog.Logger }

func (w debugWriter) Write(p []byte) (int, error) {
	w.log.Debug(strings.TrimSpace(string(p)))
	return len(p), nil
}

// Serve accepts connections on l (without TLS, which it adds) until Close, and then returns errClosed. It may be called
// for several listeners.
func (s *Server) Serve(l net.Listener) error {
	if s.cfgErr != nil {
		l.Close()
		return s.cfgErr
	}
	g := newAuthListener(s, l)
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		l.Close()
		return errClosed
	}
	s.listeners[g] = struct{}{}
	s.work.Add(1)
	s.mu.Unlock()
	go func() {
		defer s.work.Done()
		s.http.Serve(g)
	}()
	err := g.run()
	g.Close()
	s.mu.Lock()
	delete(s.listeners, g)
	s.mu.Unlock()
	return err
}

// Disconnect closes all connections. Peers that are still admitted connect again.
func (s *Server) Disconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.Conn.Close()
	}
}

// DisconnectKey closes the connections of the machine with that key.
func (s *Server) DisconnectKey(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c, peer := range s.conns {
		if peer != "" && c.credential.Key == key {
			c.Conn.Close()
		}
	}
}

// Close closes all connections and returns when no handler runs any more.
func (s *Server) Close() error {
	s.mu.Lock()
	s.closed = true
	s.cancel(ErrClosing)
	for g := range s.listeners {
		g.Close()
	}
	// Close the TCP connections first: closing TLS would wait for each peer that does not read.
	for c := range s.conns {
		c.Conn.Close()
	}
	s.mu.Unlock()
	err := s.http.Close()
	s.work.Wait()
	return err
}

// call is a request that a handler serves.
type call struct {
	s        *Server
	w        http.ResponseWriter
	r        *http.Request
	ctx      context.Context
	peer     string
	class    Class
	conn     *timeoutConn
	peerSend *peerSendState
	// limits are the rates that limit the reply: of the class to this peer, and of the resource.
	limits []*bucket
}

func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	route := func(pattern string, class Class, bounded bool, f func(*call) error) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, class, bounded, f) })
	}
	route("POST /v1/hello", ClassTree, true, (*call).hello)
	route("POST /v1/redeem", ClassTree, true, (*call).redeem)
	handle := func(pattern string, class Class, bounded bool, f func(*call) error) {
		route(pattern, class, bounded, admitted(f))
	}
	handle("GET /v1/{$}", ClassTree, true, (*call).index)
	handle("POST /v1/nudge", ClassTree, true, (*call).nudge)
	handle("GET /v1/tree/since", ClassTree, true, (*call).treeSince)
	handle("GET /v1/tree/stream", ClassTree, false, (*call).treeStream)
	handle("GET /v1/tree/digests", ClassTree, true, (*call).treeDigests)
	handle("POST /v1/tree/dirs", ClassTree, true, (*call).treeDirs)
	handle("GET /v1/log/{resource}/{log}", ClassLog, false, (*call).log)
	handle("GET /v1/lane/{bundle}", ClassLog, false, (*call).substream)
	handle("POST /v1/received/{resource}/{log}", ClassTree, true, (*call).received)
	handle("POST /v1/reports/{resource}", ClassTree, false, (*call).reports)
	handle("POST /v1/query/{resource}", ClassSync, true, (*call).query)
	handle("GET /v1/range/{resource}", ClassSync, true, (*call).readRange)
	handle("GET /v1/replica/{resource}", ClassSync, true, (*call).readReplica)
	handle("GET /v1/rescue/{resource}", ClassTree, false, (*call).readRepair)
	handle("GET /v1/digests/{resource}", ClassSync, true, (*call).digests)
	handle("GET /v1/zeros/{resource}", ClassSync, true, (*call).zeros)
	handle("GET /v1/changes/{resource}", ClassSync, true, (*call).changes)
	handle("GET /v1/verify/{resource}", ClassSync, true, (*call).digestFile)
	handle("POST /v1/sample/{resource}", ClassSync, true, (*call).compareSample)
	handle("GET /v1/past/{resource}", ClassSync, true, (*call).pitr)
	handle("POST /v1/device/{resource}", ClassLog, false, (*call).device)
	handle("POST /v1/channel/{resource}", ClassLog, false, (*call).channel)
	return mux
}

// serve runs a handler: it identifies the peer, limits the number of requests if bounded is set, and replies with the
// handler's error.
func (s *Server) serve(w http.ResponseWriter, r *http.Request, class Class, bounded bool, f func(*call) error) {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		panic(http.ErrAbortHandler)
	}
	s.work.Add(1)
	s.mu.Unlock()
	defer s.work.Done()
	c := &call{s: s, w: w, r: r, ctx: r.Context(), peer: peerName(r.TLS), class: class}
	// authListener passes only such connections to net/http.
	c.conn = r.Context().Value(connKey{}).(*timeoutConn)
	defer func() {
		if p := recover(); p != nil && p != http.ErrAbortHandler {
			s.log.Error("request handler failed", "peer", c.peer, "path", r.URL.Path, "panic", p, "stack", string(debug.Stack()))
			panic(http.ErrAbortHandler)
		} else if p != nil {
			panic(p)
		}
	}()
	if c.conn.class != class {
		c.conn.class = class
		if err := s.cfg.setDSCP(c.conn.Conn, class); err != nil {
			s.quiet.Warn("sockopt", "socket settings refused by the kernel", "err", err)
		}
	}
	c.peerSend = s.sending.peer(c.peer)
	if c.conn.path != c.peerSend.line {
		c.conn.path = c.peerSend.line
		c.conn.socket = netpath.NewSocket(gaugeOf(c.conn.Conn))
	}
	c.limits = append(c.limits, s.sending.bucket(bucketKey{class: class, peer: c.peer}))
	if bounded {
		deadline := time.Now().Add(s.cfg.RequestTimeout / 2)
		for _, slots := range c.slots() {
			if err := c.acquireSlot(slots, deadline); err != nil {
				c.fail(err)
				return
			}
			defer func() { <-slots }()
		}
	}
	if err := f(c); err != nil {
		c.fail(err)
	}
}

// slots returns the limits of running requests that apply to a call.
func (c *call) slots() []chan struct{} {
	if c.class == ClassSync {
		return []chan struct{}{c.peerSend.syncRequests, c.s.requests[c.class]}
	}
	return []chan struct{}{c.s.requests[c.class]}
}

// acquireSlot waits until a limit allows another request.
func (c *call) acquireSlot(slots chan struct{}, deadline time.Time) error {
	if wait.TrySend(slots) {
		return nil
	}
	t := time.NewTimer(time.Until(deadline))
	defer t.Stop()
	select {
	case slots <- struct{}{}:
		return nil
	case <-c.ctx.Done():
		return context.Cause(c.ctx)
	case <-t.C:
		return fmt.Errorf("%w: %d %s requests are running", ErrBusy, cap(slots), c.class)
	}
}

// fail replies with an error. If the reply has already begun, the handler has sent the error in it.
func (c *call) fail(err error) {
	if _, ok := errors.AsType[*sentError](err); ok {
		c.s.log.Debug("stream ended", "peer", c.peer, "path", c.r.URL.Path, "err", err)
		return
	}
	if c.ctx.Err() != nil && c.s.ctx.Err() == nil {
		return // the peer has disconnected
	}
	c.s.log.Debug("request refused", "peer", c.peer, "path", c.r.URL.Path, "err", err)
	we, status := encodeError(err)
	c.w.Header().Set("Content-Type", "application/json")
	c.w.WriteHeader(status)
	json.NewEncoder(c.w).Encode(we)
}

// sentError is an error that needs no reply: it has been sent already, or the connection is broken.
type sentError struct{ err error }

func (e *sentError) Error() string { return e.err.Error() }
func (e *sentError) Unwrap() error { return e.err }

// subscribe registers a stream and ends older ones of the same kind. It limits the age of the stream to StreamAge. If
// the stream is one part of a log subscription, the other parts of that subscription stay.
func (c *call) subscribe(key string, part stripe) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(c.ctx)
	age := time.AfterFunc(c.s.cfg.StreamAge, func() { cancel(errStreamAge) })
	current := &stream{cancel: cancel, part: part}
	key = c.peer + " " + key
	c.s.mu.Lock()
	others := c.s.streams[key][:0:0]
	for _, old := range c.s.streams[key] {
		if part.n > 0 && old.part.n == part.n && old.part.i != part.i {
			others = append(others, old)
		} else {
			old.cancel(ErrSuperseded)
		}
	}
	c.s.streams[key] = append(others, current)
	c.s.mu.Unlock()
	return ctx, func() {
		age.Stop()
		cancel(nil)
		c.s.mu.Lock()
		list := slices.DeleteFunc(c.s.streams[key], func(s *stream) bool { return s == current })
		c.s.streams[key] = list
		if len(list) == 0 {
			delete(c.s.streams, key)
		}
		c.s.mu.Unlock()
	}
}

var errStreamAge = errors.New("stream has reached its maximal age, subscribe again")

// body reads a small request body into `into`, or discards it if that is nil.
func (c *call) body(limit int64, into any) error {
	rc := http.NewResponseController(c.w)
	rc.SetReadDeadline(time.Now().Add(c.s.cfg.RequestTimeout))
	b, err := io.ReadAll(http.MaxBytesReader(c.w, c.r.Body, limit))
	if err != nil {
		return fmt.Errorf("%w: request body: %v", ErrRefused, err)
	}
	rc.SetReadDeadline(time.Time{})
	if into == nil {
		return nil
	}
	if err := json.Unmarshal(b, into); err != nil {
		return fmt.Errorf("%w: request body: %v", ErrRefused, err)
	}
	return nil
}

// number returns a required query parameter.
func (c *call) number(name string) (uint64, error) {
	v, err := strconv.ParseUint(c.r.URL.Query().Get(name), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: query parameter %s: %v", ErrRefused, name, err)
	}
	return v, nil
}

// length returns a required query parameter that is a size or an offset.
func (c *call) length(name string) (int64, error) {
	v, err := c.number(name)
	if err == nil && v > 1<<62 {
		err = fmt.Errorf("%w: query parameter %s is %d", ErrRefused, name, v)
	}
	return int64(v), err
}

func (c *call) resource() (string, error) {
	res := c.r.PathValue("resource")
	if err := checkName("resource", res); err != nil {
		return "", fmt.Errorf("%w: %v", ErrRefused, err)
	}
	c.limits = append(c.limits, c.s.sending.bucket(bucketKey{class: c.class, resource: res}))
	return res, nil
}

// waitRate waits until all rates allow n more bytes.
func (c *call) waitRate(ctx context.Context, n int, beat func() error) error {
	for _, b := range c.limits {
		if err := b.wait(ctx, n, c.s.cfg.HeartbeatInterval, beat); err != nil {
			return err
		}
	}
	return nil
}

// rateLimit returns the lowest limit in bytes per second; math.MaxFloat64 if there is none.
func (c *call) rateLimit() float64 {
	limit := math.MaxFloat64
	for _, b := range c.limits {
		limit = min(limit, float64(b.lim.Limit()))
	}
	return limit
}

// maxPiece returns the largest piece to send at once.
func (c *call) maxPiece() int {
	n := maxFrame
	for _, b := range c.limits {
		n = min(n, b.piece())
	}
	return n
}

// reply sends one JSON object.
func (c *call) reply(v any) error {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return err
	}
	if err := c.waitRate(c.ctx, b.Len(), nil); err != nil {
		return err
	}
	c.w.Header().Set("Content-Type", "application/json")
	c.w.Header().Set("Content-Length", strconv.Itoa(b.Len()))
	if _, err := c.w.Write(b.Bytes()); err != nil {
		return &sentError{err}
	}
	return nil
}
