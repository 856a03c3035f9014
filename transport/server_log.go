package transport

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/internal/sys/wait"
	"mars/transport/internal/netpath"
)

// Frames grow while sending is fast and shrink while it is slow, so that little is lost with a broken frame on a slow
// or unreliable network.
const (
	minPiece  = 16 << 10
	quickSend = 50 * time.Millisecond
	slowSend  = 500 * time.Millisecond
)

func checkLogName(name string) error {
	if name == "" || len(name) > 255 || strings.HasPrefix(name, ".") {
		return fmt.Errorf("%w: log name %q", ErrRefused, name)
	}
	for i := range len(name) {
		if c := name[i]; c <= ' ' || c >= 0x7f || c == '/' {
			return fmt.Errorf("%w: log name %q has a bad character", ErrRefused, name)
		}
	}
	return nil
}

// resourceLog returns the logfile that is requested.
func (c *call) resourceLog() (resource, name string, err error) {
	if resource, err = c.resource(); err != nil {
		return "", "", err
	}
	name = c.r.PathValue("log")
	return resource, name, checkLogName(name)
}

// log serves a subscription to one logfile.
func (c *call) log() error {
	resource, name, err := c.resourceLog()
	if err != nil {
		return err
	}
	off, err := c.length("offset")
	if err != nil {
		return err
	}
	part, err := parseStripe(c.r.URL.Query().Get("stripe"))
	if err != nil {
		return err
	}
	idle, err := parseIdle(c.r.URL.Query())
	if err != nil {
		return err
	}
	offer, err := c.acceptSubstreams()
	if err != nil {
		return err
	}
	ctx, done := c.subscribe("log "+resource+" "+name, part)
	defer done()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	src, err := c.s.h.OpenLog(ctx, c.peer, resource, name)
	if err != nil {
		return err
	}
	defer src.Close()
	durable, sealed, err := src.Wait(ctx, -1)
	if err != nil {
		return err
	}
	if off > durable {
		return fmt.Errorf("%w: %s of %s has %d durable bytes on node %s, asked for offset %d",
			ErrBeyond, name, resource, durable, c.s.id.node, off)
	}
	fw := c.newFrameWriter(ctx)
	defer fw.history.end()
	fw.headerSum = c.r.URL.Query().Get("sum") == sumOfHeader
	ls := &logStream{frameWriter: fw, src: src, part: part, off: part.next(off), durable: durable, sealed: sealed,
		idle: idleState{intervals: idle}, offer: offer, fail: fail}
	defer ls.endBundle()
	err = ls.run()
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return fw.sendError(err, off)
}

// frameWriter sends the frames of one reply.
type frameWriter struct {
	c             *call
	ctx           context.Context
	conn          *timeoutConn
	started       bool
	nextHeartbeat frame // the next heartbeat, without its flag
	piece         int
	compressor    *compressor
	accepted      method // the best one that the peer accepts
	headerSum     bool   // the peer has asked for flagHeaderSum
	history       history
	sentAt        time.Time // when the latest frame was sent
	header        [frameHeader]byte

	flow             *netpath.Flow
	rank             netpath.Rank
	throttled        bool                  // a limit of traffic has delayed the latest frame
	sinceRoom        int                   // bytes since the latest chance for roomOnPath
	bundle           *netpath.BundleWriter // nil while the reply has one connection
	askForSubstreams func(left int)        // is called with the unsent bytes of a frame; nil without a bundle
}

func (c *call) newFrameWriter(ctx context.Context) *frameWriter {
	fw := &frameWriter{c: c, ctx: ctx, conn: c.conn, piece: 64 << 10}
	fw.compressor = &c.peerSend.compressors[c.class]
	fw.flow = c.conn.path.NewFlow(c.conn.socket, c.s.cfg.HeartbeatInterval)
	fw.rank = ranks[c.class]
	fw.history.pool = c.s.sending.histories
	if accept := strings.Split(c.r.URL.Query().Get("accept"), ","); slices.Contains(accept, acceptLZ4) {
		fw.accepted = withLZ4
		if slices.Contains(accept, acceptZstd) {
			fw.accepted = withZstd
		}
	}
	return fw
}

func (fw *frameWriter) start() {
	if !fw.started {
		fw.started = true
		h := fw.c.w.Header()
		h.Set("Content-Type", "application/x-mars-frames")
		if fw.c.class == ClassLog {
			// No chunked encoding, because the frames have lengths. The connection is closed when the stream ends.
			h.Set("Transfer-Encoding", "identity")
		}
	}
}

func (fw *frameWriter) heartbeat() error {
	f := fw.nextHeartbeat
	f.flags, f.payload = f.flags|flagHeartbeat|fw.history.flag(), nil
	putHeader(fw.header[:], f)
	return fw.sendRaw(fw.header[:])
}

// sendData sends a frame, compressed if that is faster. It waits until the rates allow it, and does not change the
// payload.
func (fw *frameWriter) sendData(f frame) error {
	raw := len(f.payload)
	if m := fw.compressor.choose(raw, fw.accepted, fw.c.rateLimit()); m != uncompressed {
		room := getBuffer(min(raw+zstdGrowth, maxFrame))
		defer putBuffer(room)
		packed, flag, err := fw.compress(m, *room, f.payload)
		if err != nil {
			return err
		}
		f.payload = packed
		f.flags |= flag
		if flag != 0 {
			fw.c.s.sending.compression.used.Add(1)
		}
	}
	if fw.headerSum && f.isPlainData() {
		f.flags |= flagHeaderSum
	}
	size := frameHeader + len(f.payload)
	begin := time.Now()
	if err := fw.c.waitRate(fw.ctx, size, fw.heartbeat); err != nil {
		return err
	}
	limited := time.Since(begin)
	fw.throttled = limited > time.Millisecond
	if fw.c.class == ClassSync && fw.pathHasRoom(size) {
		f.durable = roomOnPath
	}
	fw.reviewHistory()
	f.flags |= fw.history.flag()
	putHeader(fw.header[:], f)
	if err := fw.sendInTurns(frameBytes{fw.header[:], f.payload}, max(f.durable-f.offset-int64(raw), 0)); err != nil {
		return err
	}
	total := time.Since(begin)
	sendTime := total - limited
	sent := &fw.c.s.sending.sent[fw.c.class]
	sent.raw.Add(int64(raw))
	sent.wire.Add(int64(size))
	fw.compressor.recordSend(size, total, fw.conn)
	switch {
	case sendTime < quickSend:
		fw.piece = min(2*fw.piece, maxZstdContent)
	case sendTime > slowSend:
		fw.piece = max(fw.piece/2, minPiece)
	}
	return nil
}

// reviewHistory checks whether the subscription still needs its encoder. The term is so short that the encoder is freed
// before the subscription counts as idle.
func (fw *frameWriter) reviewHistory() {
	fw.history.review((idleAfter/2 - 1) * fw.c.s.cfg.HeartbeatInterval)
}

// nextSize returns the size of the next payload if n bytes are available.
func (fw *frameWriter) nextSize(n int64) int {
	return int(min(n, int64(fw.piece), int64(fw.c.maxPiece())))
}

// sendError sends err as the last frame. If the reply has not begun, it returns err for call.fail.
func (fw *frameWriter) sendError(err error, off int64) error {
	if _, ok := errors.AsType[*sentError](err); ok || !fw.started {
		return err
	}
	we, _ := encodeError(err)
	text, merr := json.Marshal(we)
	if merr != nil {
		return &sentError{errors.Join(err, merr)}
	}
	buf := make([]byte, frameHeader+len(text))
	copy(buf[frameHeader:], text)
	putHeader(buf, frame{flags: flagError, offset: off, durable: off, payload: text})
	fw.sendRaw(buf)
	return &sentError{err}
}

// logStream sends a logfile, or one part of its stripes, from off to its sealed end. It never sends more than the
// durable length.
type logStream struct {
	*frameWriter
	src     LogSource
	part    stripe
	off     int64 // next offset to send; it can be beyond the end of the file
	durable int64
	sealed  bool
	idle    idleState
	offer   substreamOffer
	fail    context.CancelCauseFunc // ends ctx
}

// empty returns a frame without payload.
func (ls *logStream) empty(flags uint32) frame {
	return frame{flags: flags, offset: min(ls.off, ls.durable), durable: ls.durable}
}

func (ls *logStream) run() error {
	// The first frame is sent at once. It confirms the subscription and contains the durable length.
	ls.nextHeartbeat = ls.empty(0)
	if err := ls.heartbeat(); err != nil {
		return err
	}
	for {
		var err error
		switch {
		case ls.off < ls.durable:
			var last bool
			last, err = ls.send()
			if last {
				return err
			}
		case ls.sealed:
			putHeader(ls.header[:], ls.empty(flagSealed))
			return ls.sendRaw(ls.header[:])
		default:
			err = ls.wait()
		}
		if err != nil {
			return err
		}
		ls.nextHeartbeat = ls.empty(0)
	}
}

// send sends a piece, and reports whether the file ends with it.
func (ls *logStream) send() (last bool, err error) {
	ls.idle.beats, ls.idle.announced = 0, false
	ls.rank = rankOf(ls.src)
	if err := ls.considerBundle(); err != nil {
		return false, err
	}
	n := ls.nextSize(min(ls.durable-ls.off, ls.part.room(ls.off)))
	payload, done, err := ls.nextPayload(n)
	if err != nil {
		return false, err
	}
	defer done()
	f := frame{offset: ls.off, durable: ls.durable, payload: payload}
	end := ls.off + int64(len(payload))
	last = ls.sealed && end == ls.durable
	if last {
		f.flags = flagSealed
	}
	ls.off = ls.part.next(end)
	return last, ls.sendData(f)
}

// wait waits until the log grows or is sealed, or sends a heartbeat.
func (ls *logStream) wait() error {
	every := ls.c.s.cfg.HeartbeatInterval
	if ls.part.n > 0 && time.Since(ls.sentAt) >= every {
		ls.reviewHistory()
		return ls.heartbeat() // the log can grow in the parts of other connections only
	}
	intervals := 1
	if ls.idle.announced {
		intervals = ls.idle.intervals
	}
	ctx, cancel := context.WithTimeout(ls.ctx, ls.c.s.heartbeatDelay(intervals))
	durable, sealed, err := ls.src.Wait(ctx, ls.durable)
	late := ctx.Err() != nil
	cancel()
	switch {
	case err == nil && durable < ls.durable:
		return fmt.Errorf("durable length of the log has shrunk from %d to %d", ls.durable, durable)
	case err == nil && durable == ls.durable && !sealed:
		return wait.Sleep(ls.ctx, every/8) // Wait returned without a change: avoid a busy loop
	case err == nil:
		ls.durable, ls.sealed = durable, sealed
		return nil
	case ls.ctx.Err() != nil:
		return context.Cause(ls.ctx)
	case !late:
		return err
	}
	return ls.idleHeartbeat()
}
