package nbd

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mars/device/internal/request"
	"mars/internal/format/nbdproto"
)

// conn is the connection of a client. Its goroutine does the handshake, then receives, decodes and dispatches requests,
// batch by batch: see command.go and batch.go.
type conn struct {
	srv      *Server
	nc       net.Conn
	listener *listener // where it was accepted
	id       uint64
	peer     string
	user     request.User // not counted for the kernel: it is connected whether or not the block device is open
	log      *slog.Logger

	unregister func(mayReturn bool) // see request.Users.Register; nil: the client is not registered
	kernelConn *KernelConn          // set for a connection of the kernel's NBD driver (Server.ServeKernel), nil for others

	received []byte                 // what the process that served it before has read and not answered
	handed   atomic.Pointer[Handed] // set if another process continues to serve it
	done     chan struct{}          // closed when it has ended
	err      error                  // why a connection without a handshake has ended; valid after done

	uncounted   bool // its listener no longer counts it; guarded by Server.mu
	stopping    atomic.Bool
	stopped     chan struct{} // closed when stopping is set
	stopMu      sync.Mutex
	wire        wire        // set when the handshake has ended; guarded by stopMu
	drainTimer  *time.Timer // shuts a connection down that does not drain; guarded by stopMu
	handingOver bool        // the socket goes to another process (Server.HandOver); guarded by stopMu
	severed     atomic.Bool // nothing is sent any more, not even replies to requests in flight

	exp            *export
	structured     bool
	contexts       contexts
	flushFailed    bool         // the client was resumed with nbdproto.FlushFailed
	out            *outbox      // set under stopMu
	receivingLarge atomic.Bool  // receiveLarge waits for the client
	receivedLarge  atomic.Int64 // received by receiveLarge, in bytes
	rx             receiver
	batch          batch
	replies        replies
	cold           request.ColdReads[coldJob]
}

func newConn(s *Server, nc net.Conn, l *listener, id uint64) *conn {
	cred := peerCred(nc)
	c := &conn{srv: s, nc: nc, listener: l, id: id, peer: peerName(nc, cred), stopped: make(chan struct{}), done: make(chan struct{})}
	if cred != nil {
		c.user.PID = int(cred.Pid)
	}
	if c.user.PID == 0 {
		c.user.Host = c.host()
	}
	c.log = s.log.With(keyConn, id, keyPeer, c.peer)
	return c
}

// host returns the address of the client without its port.
func (c *conn) host() string {
	if a := c.nc.RemoteAddr(); a != nil {
		if host, _, err := net.SplitHostPort(a.String()); err == nil {
			return host
		}
	}
	return ""
}

// mayReturn reports whether the client of an ended connection can still regard the device as open. On a unix socket that
// is so if the server has ended the connection. A network can also end it.
func (c *conn) mayReturn() bool {
	c.stopMu.Lock()
	defer c.stopMu.Unlock()
	return !c.batch.disc && (c.user.PID == 0 || c.stopping.Load() || c.handingOver)
}

// find, attach and list implement directory for the handshake.
func (c *conn) find(name string) (*export, error)   { return c.srv.find(c.listener.only, name) }
func (c *conn) attach(name string) (*export, error) { return c.srv.attach(c, name) }
func (c *conn) list() []Export                      { return c.srv.list(c.listener.only) }

// run serves the connection from the handshake to its end.
func (c *conn) run() {
	defer c.nc.Close()
	c.nc.SetDeadline(time.Now().Add(c.srv.cfg.HandshakeTimeout))
	ses, err := negotiate(c.nc, c, c.listener)
	if ses.exp != nil {
		c.exp = ses.exp
		c.structured = ses.structured
		c.contexts = ses.contexts
		defer func() {
			c.nc.Close() // OpenCount falls only after the socket is closed
			c.srv.detach(c, c.exp)
		}()
	}
	if err != nil {
		c.handshakeFailed(err)
		return
	}
	c.nc.SetDeadline(time.Time{})
	c.log = c.log.With(keyExport, c.exp.Name)
	c.transmit(ses.tls)
}

func (c *conn) handshakeFailed(err error) {
	switch {
	case errors.Is(err, errUnknownExport):
		c.srv.quiet.Info("export", "nbd: client refused", keyPeer, c.peer, keyErr, err)
	case errors.Is(err, errAborted), errors.Is(err, io.EOF), c.stopping.Load():
		c.log.Debug("nbd: handshake ended", keyErr, err)
	default:
		c.log.Warn("nbd: handshake failed, connection closed", keyErr, err)
	}
}

// transmit runs the transmission phase of the protocol, from the first request to the last reply.
func (c *conn) transmit(secure *tls.Conn) error {
	var w wire
	if secure != nil {
		w = &connWire{nc: secure, raw: c.nc}
	} else {
		w, c.received = newWire(c.nc, c.received), nil
	}
	defer w.Close()
	c.stopMu.Lock()
	c.wire = w
	if c.stopping.Load() {
		c.stopReading()
		c.startDrainTimer()
	}
	if c.severed.Load() {
		w.Shutdown()
	}
	c.out = newOutbox(w, c.srv.cfg, c.listener.budget)
	c.stopForHandOver()
	c.stopMu.Unlock()
	c.batch.queue = c.exp.dev.NewQueueOf(c.user, c)
	c.cold = request.ColdReads[coldJob]{Device: c.exp.dev, Answer: c.answerCold, Repeat: c.repeatCold}
	if c.flushFailed {
		c.batch.queue.FailNextSync = errFlushFailed
	}
	c.rx = receiver{w: w, buf: c.srv.receiveBuffer(c.listener.budget)}
	defer c.srv.releaseReceiveBuffer(c.listener.budget, c.rx.buf)
	c.log.Info("nbd: client connected", keyTLS, secure != nil, keyOpen, c.srv.OpenCount(c.exp.Name))

	err := c.loop()
	var bad *streamError
	if errors.As(err, &bad) {
		c.log.Warn("nbd: protocol error, connection closed", keyErr, err)
	}
	if errors.Is(err, errReleased) {
		return c.handOver(w.(*sockWire))
	}
	// Requests that the backend has are finished. Then the client gets DrainTimeout to read its replies.
	c.out.waitPending(c.srv.cfg.DrainTimeout)
	c.stopMu.Lock()
	c.startDrainTimer()
	c.stopMu.Unlock()
	drainErr := c.out.waitSent()
	c.stopMu.Lock()
	c.drainTimer.Stop()
	c.stopMu.Unlock()
	if drainErr != nil && bad == nil {
		err = drainErr
	}
	c.log.Info("nbd: client gone", keyErr, err)
	return err
}

// errDisconnected means that the client has sent DISC.
var errDisconnected = errors.New("client disconnected")

// loop receives and executes batches until the client disconnects, the stream breaks or stop is called.
func (c *conn) loop() error {
	for {
		room, err := c.out.waitRoom()
		if err == nil {
			err = c.listener.budget.acquire(c, 0) // for replies that the connection's goroutine makes itself
		}
		if err != nil {
			return err
		}
		if c.stopping.Load() && !c.drainsOnStop() {
			return errStopped
		}
		if err := c.receive(room); err != nil {
			return err
		}
		err = c.execute()
		if c.rx.large != nil {
			c.freeLarge() // neither an idle connection nor one that has ended holds a large buffer
		}
		if err != nil {
			return err
		}
		if c.batch.disc {
			return errDisconnected
		}
	}
}

var errStopped = errors.New("disconnected by the server")

// stop shuts down the connection: the server takes no further request and answers those in flight. It does not wait.
func (c *conn) stop() {
	c.stopMu.Lock()
	defer c.stopMu.Unlock()
	if c.stopping.Swap(true) {
		return
	}
	close(c.stopped)
	if c.wire == nil {
		c.nc.SetDeadline(time.Unix(1, 0)) // ends the handshake
		return
	}
	c.stopReading()
	c.startDrainTimer()
}

// cut closes the connection without replying to the requests in flight.
func (c *conn) cut() {
	c.severed.Store(true)
	c.stop()
	c.stopMu.Lock()
	defer c.stopMu.Unlock()
	if c.wire != nil {
		c.wire.Shutdown()
	}
}

// startDrainTimer limits the time that the client has to read its replies. The caller holds stopMu.
func (c *conn) startDrainTimer() {
	if c.drainTimer == nil {
		c.drainTimer = time.AfterFunc(c.srv.cfg.DrainTimeout, c.wire.Shutdown)
	}
}

// receiver holds received bytes: [r, n) of buf are not decoded yet.
type receiver struct {
	w   wire
	buf []byte
	r,
	n int
	skip  int     // payload bytes of a refused request that are still to be received and discarded
	large *buffer // payload of the batch's only request, if it did not fit into buf
	// afterLarge is set from the end of a large payload until the next request is decoded. That is probably large too,
	// and what buf receives of it has to be copied.
	afterLarge bool
}

// firstReceive is the maximum of a receive that looks for the header after a large payload, in bytes.
const firstReceive = 4096

// pending returns the bytes that are received and not decoded yet.
func (x *receiver) pending() []byte { return x.buf[x.r:x.n] }

// fill receives once more. want is the size that the first pending request needs; fill moves it to the start of buf if
// it would not fit after r.
func (x *receiver) fill(want int) error {
	if x.r == x.n {
		x.r, x.n = 0, 0
	} else if len(x.buf)-x.r < want {
		x.n = copy(x.buf, x.buf[x.r:x.n])
		x.r = 0
	}
	read := x.w.ReadRequest
	if x.skip > 0 {
		read = x.w.Read // the start of the request is discarded, so it cannot be handed over
	}
	p := x.buf[x.n:]
	if x.afterLarge {
		p = p[:min(len(p), firstReceive)]
	}
	n, err := read(p)
	x.n += n
	if errors.Is(err, io.EOF) && (x.n > x.r || x.skip > 0) {
		err = fmt.Errorf("in the middle of a request: %w", io.ErrUnexpectedEOF)
	}
	return err
}

// receive decodes requests into the batch: at least one, and all that have arrived already, at most room.
func (c *conn) receive(room int) error {
	c.batch.reset()
	for {
		lim := c.limits()
		want, err := c.decode(lim, room)
		if c.batch.len() > 0 {
			return nil // an error is found again by the next call, after these requests are answered
		}
		if err != nil {
			return err
		}
		if err := c.rx.fill(want); err != nil {
			return err
		}
		if c.stopping.Load() && !c.drainsOnStop() {
			return errStopped
		}
	}
}

// limits returns the limits that hold now. They can change while the connection is open.
func (c *conn) limits() limits {
	e := c.exp
	return limits{
		size: e.Backend.Size(), trans: e.trans, structured: c.structured, blockStatus: c.contexts.count() > 0,
		slowZeroes: e.sparse != nil && !e.sparse.FastZeroes(),
	}
}

// decode moves complete requests from the receive buffer to the batch. It returns how many bytes the next request
// needs.
func (c *conn) decode(lim limits, room int) (want int, err error) {
	x := &c.rx
	for c.batch.len() < room && !c.batch.disc {
		p := x.pending()
		if x.skip > 0 {
			n := min(x.skip, len(p))
			x.r += n
			x.skip -= n
			if x.skip > 0 {
				return 1, nil
			}
			c.batch.refuse(c.batch.skipped, c.batch.skippedReason)
			continue
		}
		if len(p) < nbdproto.RequestSize {
			return nbdproto.RequestSize, nil
		}
		r, err := decodeRequest(p)
		if err != nil {
			return 0, err
		}
		reject, afterLarge := lim.check(r), x.afterLarge
		x.afterLarge = false
		end := nbdproto.RequestSize + r.payload()
		switch {
		case reject != nil && len(p) < end:
			x.r, x.skip = x.n, end-len(p)
			c.batch.skipped, c.batch.skippedReason = r, reject
		case reject != nil:
			x.r += end
			c.batch.refuse(r, reject)
		case len(p) >= end:
			x.r += end
			c.batch.add(r, p[nbdproto.RequestSize:end:end])
		case end <= len(x.buf):
			return end, nil
		case c.batch.len() > 0:
			return 0, nil // does not fit into the buffer: it gets a batch of its own, after this one
		case len(p) < len(x.buf) && !afterLarge:
			return len(x.buf), nil // fill the buffer first: only clients that send data get more memory
		default:
			return 0, c.receiveLarge(r)
		}
	}
	return 0, nil
}

// receiveLarge receives a payload that is larger than the receive buffer, which has its header and first part.
func (c *conn) receiveLarge(r command) error {
	x := &c.rx
	size := bufferSize(r.payload())
	if err := c.listener.budget.acquire(c, size); err != nil {
		return err
	}
	x.large = getBuffer(r.payload())
	data := x.large.take(r.payload())
	header := x.pending()[:nbdproto.RequestSize]
	have := copy(data, x.pending()[nbdproto.RequestSize:])
	read := x.w.ReadRequest
	if c.kernelConn != nil {
		read = x.w.Read // the kernel sends the rest at once
	}
	x.r, x.n = 0, 0
	c.receivingLarge.Store(true)
	defer c.receivingLarge.Store(false)
	for have < len(data) {
		if s, ok := x.w.(*sockWire); ok {
			s.spinner = spinner{} // the client needs longer for the next part than polling lasts
		}
		n, err := read(data[have:])
		have += n
		c.receivedLarge.Add(int64(n))
		if errors.Is(err, errReleased) {
			x.buf, x.n = slices.Concat(header, data[:have]), len(header)+have // pending, for handOver
		}
		if err != nil {
			c.freeLarge()
			if errors.Is(err, io.EOF) {
				err = fmt.Errorf("in the middle of a request: %w", io.ErrUnexpectedEOF)
			}
			return err
		}
	}
	c.batch.add(r, data)
	x.afterLarge = true
	return nil
}

// freeLarge frees the buffer of a large payload.
func (c *conn) freeLarge() {
	c.listener.budget.add(-int64(len(c.rx.large.b)))
	c.rx.large.free()
	c.rx.large = nil
}
