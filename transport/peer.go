package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"mars/internal/sys/crowd"
)

// Peer is the client for one other node. It opens connections only for requests and frequent reports. All methods may be called
// concurrently. None of them retries: the caller decides when to repeat a call, and resumes where the error says.
type Peer struct {
	id     *Identity
	name   string
	addr   string
	cfg    Config
	cfgErr error
	tls    *tls.Config
	quiet  *crowd.QuietLogger

	ctx    context.Context
	cancel context.CancelCauseFunc

	decoders         sync.Pool    // of *decoder
	noCompression    atomic.Bool  // request no compressed frames
	rtt              atomic.Int64 // duration of the latest TCP handshake, which is one round trip, in nanoseconds
	minStripeBacklog int64        // bytes; stripeBacklog except in tests

	bundleEnded atomic.Pointer[time.Time] // when a bundle has last completed its log; see claimSubstream

	mu        sync.Mutex
	closed    bool
	calls     sync.WaitGroup
	idle      map[*timeoutConn]bool // idle log subscriptions, see expireIdleLogs
	reporters map[string]*reporter  // by resource

	// Each class has its own pool, so that classes never share a TCP connection. A stream uses a connection of its own,
	// which is closed with it. That is a new one, except after claimSubstream.
	pools   [numClasses]*http.Transport
	dials   chan struct{} // a token for each connection being made
	streams *http.Transport
}

// NewPeer returns a client for the node name at addr (host:port of its data port). The first call checks cfg.
func NewPeer(id *Identity, name, addr string, cfg Config) *Peer {
	p := &Peer{id: id, name: name, addr: addr, cfgErr: cfg.Validate(), cfg: cfg.withDefaults(),
		minStripeBacklog: stripeBacklog, idle: make(map[*timeoutConn]bool), reporters: make(map[string]*reporter)}
	if err := checkName("node name", name); err != nil && p.cfgErr == nil {
		p.cfgErr = err
	}
	p.quiet = crowd.NewQuietLogger(p.cfg.Log, p.cfg.LogInterval)
	p.tls = id.ClientTLS(name)
	p.noCompression.Store(p.cfg.NoCompression)
	p.ctx, p.cancel = context.WithCancelCause(context.Background())
	p.dials = make(chan struct{}, maxDials)
	p.pools[ClassTree] = p.pool(ClassTree, p.dials)
	p.pools[ClassLog] = p.pool(ClassLog, make(chan struct{}, maxSubstreams)) // substreams come together, and must delay no other call
	p.pools[ClassLog].MaxIdleConnsPerHost = maxSubstreams
	p.pools[ClassSync] = p.pool(ClassSync, p.dials)
	p.pools[ClassSync].MaxIdleConnsPerHost = p.cfg.MaxRequests // a new connection costs a transfer many round trips
	p.streams = p.pool(ClassLog, p.dials)
	p.streams.DisableKeepAlives = true
	return p
}

// Name returns the name of the node.
func (p *Peer) Name() string { return p.name }

// Addr returns the address of the node's data port.
func (p *Peer) Addr() string { return p.addr }

// SetCompression allows or forbids compressed frames in replies to later requests.
func (p *Peer) SetCompression(on bool) { p.noCompression.Store(!on) }

// acceptCompressed adds to a query that the reply may have compressed frames, if they are allowed. It returns
// frameReader.decoders.
func (p *Peer) acceptCompressed(q url.Values) *sync.Pool {
	if p.noCompression.Load() {
		return nil
	}
	q.Set("accept", acceptLZ4+","+acceptZstd)
	return &p.decoders
}

func (p *Peer) pool(class Class, dials chan struct{}) *http.Transport {
	return &http.Transport{
		DialTLSContext:      func(ctx context.Context, _, _ string) (net.Conn, error) { return p.dial(ctx, class, dials) },
		DisableCompression:  true,
		MaxIdleConnsPerHost: 4,
		// shorter than the server's, so that the server does not close a connection during a request
		IdleConnTimeout: p.cfg.IdleTimeout / 2,
		TLSNextProto:    map[string]func(string, *tls.Conn) http.RoundTripper{},
		// Limits the memory for a reply before it is checked.
		MaxResponseHeaderBytes: 16 << 10,
	}
}

// dial makes a connection, and holds a token of dials meanwhile.
func (p *Peer) dial(ctx context.Context, class Class, dials chan struct{}) (net.Conn, error) {
	ctx, cancel := p.callContext(ctx)
	defer cancel()
	turn := time.NewTimer(p.cfg.RequestTimeout)
	defer turn.Stop()
	select {
	case dials <- struct{}{}:
		defer func() { <-dials }()
	case <-turn.C:
		return nil, fmt.Errorf("%w: %d other connections are waiting for it", ErrTimeout, cap(dials))
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	tctx, stop := context.WithTimeout(ctx, p.cfg.DialTimeout)
	defer stop()
	dial := p.cfg.Dial
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	begin := time.Now()
	raw, err := dial(tctx, "tcp", p.addr)
	if err != nil {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return nil, fmt.Errorf("connect: %w", err)
	}
	p.rtt.Store(int64(time.Since(begin)))
	if err := errors.Join(p.cfg.tune(raw), p.cfg.setDSCP(raw, class)); err != nil {
		p.quiet.Warn("sockopt", "socket settings refused by the kernel", "peer", p.name, "err", err)
	}
	g := newTimeoutConn(raw, p.cfg.RequestTimeout, p.cfg.WriteTimeout)
	hctx, stop := context.WithTimeout(ctx, p.cfg.HandshakeTimeout)
	defer stop()
	g.in.enabled = true
	tc, err := p.handshake(hctx, g)
	if err != nil {
		raw.Close()
		if hctx.Err() != nil && ctx.Err() == nil {
			err = fmt.Errorf("%w: %w within %v", ErrTimeout, ErrHandshake, p.cfg.HandshakeTimeout)
		}
		return nil, err
	}
	return tc, nil
}

// handshake makes a TLS connection. It refuses another release only after the handshake, because the peer would log an
// aborted one as a wrong secret.
func (p *Peer) handshake(ctx context.Context, conn net.Conn) (*tls.Conn, error) {
	var otherRelease error
	config := p.tls.Clone()
	config.VerifyConnection = func(cs tls.ConnectionState) error {
		err := p.tls.VerifyConnection(cs)
		if errors.Is(err, ErrRelease) {
			otherRelease = err
			return nil
		}
		return err
	}
	tc := tls.Client(conn, config)
	if err := tc.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	return tc, otherRelease
}

// callContext returns a context that ends with ctx and with the Peer.
func (p *Peer) callContext(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(p.ctx, func() { cancel(errClosed) })
	return ctx, func() { stop(); cancel(nil) }
}

// Close ends all calls and returns when they have ended.
func (p *Peer) Close() error {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.cancel(errClosed)
	p.calls.Wait()
	p.closeIdleConns()
	return nil
}

// closeIdleConns closes the connections that are kept for later requests. If one of them is dead, a request on it waits
// for RequestTimeout and is then sent again on another one.
func (p *Peer) closeIdleConns() {
	for _, t := range p.pools {
		t.CloseIdleConnections()
	}
	p.streams.CloseIdleConnections()
	p.closeReportConns()
}

// exchange is a request whose reply is being read.
type exchange struct {
	*http.Response
	conn *timeoutConn
	idle bool // it is an idle log subscription, see setIdle
	done func()
}

// setReadTimeout sets how long the peer may send nothing.
func (x *exchange) setReadTimeout(d time.Duration) {
	if x.conn != nil {
		x.conn.readTimeout.Store(int64(d))
	}
}

// request is a request to be sent.
type request struct {
	class  Class
	stream bool
	method string
	path   string
	query  url.Values
	body   any
}

func (p *Peer) start(ctx context.Context, q request) (*exchange, error) {
	if p.cfgErr != nil {
		return nil, p.cfgErr
	}
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return nil, errClosed
	}
	p.calls.Add(1)
	p.mu.Unlock()
	ctx, cancel := p.callContext(ctx)
	x := &exchange{}
	x.done = sync.OnceFunc(func() {
		if x.Response != nil {
			x.Body.Close()
		}
		cancel()
		p.calls.Done()
	})
	if err := p.roundTrip(ctx, q, x); err != nil {
		x.done()
		return nil, err
	}
	return x, nil
}

func (p *Peer) roundTrip(ctx context.Context, q request, x *exchange) error {
	var body io.Reader
	if q.body != nil {
		b, err := json.Marshal(q.body)
		if err != nil {
			return err
		}
		body = bytes.NewReader(b)
	}
	var conn net.Conn
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		conn = info.Conn
		x.conn = timeoutConnOf(conn)
		x.setReadTimeout(p.cfg.RequestTimeout)
	}})
	u := url.URL{Scheme: "https", Host: p.name, Path: q.path, RawQuery: q.query.Encode()}
	r, err := http.NewRequestWithContext(ctx, q.method, u.String(), body)
	if err != nil {
		return err
	}
	r.Header.Set("User-Agent", "marsd")
	// All requests are idempotent, so net/http may send one again after a kept connection turns out to be dead. This
	// header is not sent.
	r.Header["Idempotency-Key"] = []string{}
	t := p.pools[q.class]
	if q.stream {
		t = p.streams
	}
	resp, err := t.RoundTrip(r)
	if errors.Is(err, net.ErrClosed) {
		return closeCause(conn, err)
	}
	if err != nil {
		return err
	}
	x.Response = resp
	if resp.StatusCode != http.StatusOK {
		return refusalIn(resp)
	}
	return nil
}

// refusalIn returns the error that a reply carries.
func refusalIn(resp *http.Response) error {
	var we wireError
	b, _ := io.ReadAll(io.LimitReader(resp.Body, 4*maxErrorText))
	if json.Unmarshal(b, &we) != nil || we.Message == "" {
		we = wireError{"failed", fmt.Sprintf("HTTP status %s", resp.Status)}
		if resp.StatusCode == http.StatusNotFound { // no handler has answered
			we.Code = codeUnsupported
		}
	}
	return we.err()
}

// closeCause returns why net/http has closed the connection on which a request was to be sent: the error of an earlier
// read, such as the peer's refusal. TLS returns that error again. Without such an error, closeCause returns err.
func closeCause(conn net.Conn, err error) error {
	if conn == nil {
		return err
	}
	if _, cause := conn.Read(make([]byte, 1)); cause != nil {
		return cause
	}
	return err
}

// json sends a request and decodes the JSON object of its reply.
func (p *Peer) json(ctx context.Context, q request, limit int64, into any) error {
	x, err := p.start(ctx, q)
	if err != nil {
		return err
	}
	defer x.done()
	b, err := io.ReadAll(io.LimitReader(x.Body, limit+1))
	if err != nil {
		return truncated(err, "in a reply")
	}
	if int64(len(b)) > limit {
		return fmt.Errorf("%w: reply longer than %d bytes", errCorrupt, limit)
	}
	if err := json.Unmarshal(b, into); err != nil {
		return fmt.Errorf("%w: reply: %v", errCorrupt, err)
	}
	return nil
}

// wrapError returns the error of a call: an error of net, tls or net/http as one of this package, with the peer and the
// position. ctx is the caller's context, whose end is not an error of the peer. After a timeout it closes the kept
// connections, because they may be dead, too.
func (p *Peer) wrapError(ctx context.Context, e Error, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if p.ctx.Err() != nil {
		return errClosed
	}
	e.Peer = p.name
	e.Addr = p.addr
	e.Err = err
	var netErr *net.OpError
	var recErr tls.RecordHeaderError
	switch {
	case errors.Is(err, ErrSecret):
		e.Hint = "compare the secret files of both nodes"
	case errors.Is(err, os.ErrDeadlineExceeded):
		e.Err = fmt.Errorf("%w: %v", ErrTimeout, err)
		p.closeIdleConns()
	case errors.As(err, &recErr), errors.As(err, &netErr) && netErr.Op == "local error":
		// TLS has received a record that the peer cannot have sent.
		e.Err = fmt.Errorf("%w: %v", errCorrupt, err)
	case errors.As(err, &netErr) && netErr.Op == "remote error":
		e.Err = fmt.Errorf("%w (it says: %v)", ErrSecret, netErr.Err)
		e.Hint = "it refused our certificate; compare the secret files of both nodes"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		e.Err = errTruncated
	}
	return &e
}

// Hello sends information about this node and returns that of the peer, which may refuse.
func (p *Peer) Hello(ctx context.Context, h Hello) (Hello, error) {
	h.Protocol = protocol
	var out Hello
	err := p.json(ctx, request{method: "POST", path: "/v1/hello", body: h}, maxSmallBody, &out)
	if err == nil && out.Protocol != protocol {
		err = fmt.Errorf("%w: it speaks protocol %d, this is protocol %d", ErrRefused, out.Protocol, protocol)
	}
	return out, p.wrapError(ctx, Error{Op: "hello"}, err)
}

// Nudge asks the peer to publish its time and to contact this node now.
func (p *Peer) Nudge(ctx context.Context) error {
	err := p.json(ctx, request{method: "POST", path: "/v1/nudge", body: struct{}{}}, maxSmallBody, &struct{}{})
	return p.wrapError(ctx, Error{Op: "nudge"}, err)
}

// maxDigestReply is the largest reply with directory digests, in bytes: about 200,000 directories.
const maxDigestReply = 32 << 20

// TreeDigests returns the digests of the peer's tree, and the position of its change feed before they were computed.
func (p *Peer) TreeDigests(ctx context.Context) (root [16]byte, dirs map[string][16]byte, epoch, seq uint64, err error) {
	var w wireDigests
	err = p.json(ctx, request{method: "GET", path: "/v1/tree/digests"}, maxDigestReply, &w)
	if err == nil {
		root, dirs, err = w.decode()
	}
	return root, dirs, w.Epoch, w.Seq, p.wrapError(ctx, Error{Op: "fetch tree digests"}, err)
}

func (w *wireDigests) decode() (root [16]byte, dirs map[string][16]byte, err error) {
	sum := func(text string) (out [16]byte) {
		b, herr := hex.DecodeString(text)
		if herr != nil || len(b) != len(out) {
			err = fmt.Errorf("%w: digest %.40q", errCorrupt, text)
		}
		copy(out[:], b)
		return out
	}
	root = sum(w.Root)
	dirs = make(map[string][16]byte, len(w.Dirs))
	for d, text := range w.Dirs {
		if cerr := checkDir(d); cerr != nil {
			return root, nil, cerr
		}
		dirs[d] = sum(text)
	}
	return root, dirs, err
}

func seqQuery(epoch, seq uint64) url.Values {
	return url.Values{"epoch": {strconv.FormatUint(epoch, 10)}, "seq": {strconv.FormatUint(seq, 10)}}
}
