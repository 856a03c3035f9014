package nbd

import (
	"sync"
	"time"

	"mars/internal/latency"
	"mars/internal/nbdproto"
)

// batch is the group of requests that one receive has delivered. They are executed together.
type batch struct {
	ops       []Op      // for Submit; Data aliases the receive buffer
	opReqs    []command // the requests that ops were made from
	reads     []command // also block status and prefetch: all that may wait for the disk
	flushes   []uint64  // handles
	trivial   []uint64  // handles of requests with nothing to do
	refused   []refusedRequest
	disc      bool
	began     time.Duration // since gaugeEpoch
	slot      int           // in export.inflight
	checkPeer func() error  // Op.Current of all ops

	// A refused request whose payload is not yet received and discarded.
	skipped       command
	skippedReason *refusal
}

type refusedRequest struct {
	command command
	reason  *refusal
}

func (b *batch) len() int {
	n := len(b.opReqs) + len(b.reads) + len(b.flushes) + len(b.trivial) + len(b.refused)
	if b.disc {
		n++
	}
	return n
}

func (b *batch) reset() {
	clear(b.ops) // drops references to payloads
	b.ops, b.opReqs, b.reads = b.ops[:0], b.opReqs[:0], b.reads[:0]
	b.flushes, b.trivial, b.refused = b.flushes[:0], b.trivial[:0], b.refused[:0]
	b.disc = false
}

func (b *batch) refuse(r command, reason *refusal) {
	b.refused = append(b.refused, refusedRequest{r, reason})
}

// add puts a request that limits.check has accepted into the batch.
func (b *batch) add(r command, data []byte) {
	switch r.cmd {
	case nbdproto.CmdDisc:
		b.disc = true
		return
	case nbdproto.CmdFlush:
		b.flushes = append(b.flushes, r.handle)
		return
	case nbdproto.CmdRead, nbdproto.CmdBlockStatus:
		b.reads = append(b.reads, r)
		return
	}
	if r.length == 0 {
		b.trivial = append(b.trivial, r.handle)
		return
	}
	if r.cmd == nbdproto.CmdCache {
		b.reads = append(b.reads, r)
		return
	}
	op := Op{Off: int64(r.off), Len: int64(r.length), FUA: r.fua(), Current: b.checkPeer}
	switch r.cmd {
	case nbdproto.CmdWrite:
		op.Kind, op.Data = OpWrite, data
	case nbdproto.CmdTrim:
		op.Kind = OpTrim
	case nbdproto.CmdWriteZeroes:
		op.Kind, op.NoHole = OpZeroes, r.flags&nbdproto.CmdFlagNoHole != 0
	}
	b.ops = append(b.ops, op)
	b.opReqs = append(b.opReqs, r)
}

// execute runs the batch: all writes in one Submit, then one Sync for all requests that wait for durability, then the
// reads. Replies that are ready are sent in one write.
func (c *conn) execute() {
	b := &c.batch
	total := b.len()
	if b.disc {
		total--
	}
	b.began = time.Since(gaugeEpoch)
	b.slot = c.exp.inflight.begin(b.began, total)
	c.inlineSync.observe(total, b.syncs(), c.out.inFlight())
	now := total // requests answered by this goroutine
	for _, h := range b.trivial {
		c.replyOK(h)
	}
	for _, f := range b.refused {
		c.replyError(f.command.handle, f.reason.errno, f.reason.text)
	}
	now -= c.submit()
	for i := range b.reads {
		if !c.read(b.reads[i]) {
			now--
		}
	}
	c.exp.inflight.end(b.slot, now)
	c.flushReplies()
}

// submit executes the writes and starts the sync. It returns the number of requests that are answered later.
func (c *conn) submit() int {
	b := &c.batch
	var err error
	if len(b.ops) > 0 {
		err = c.exp.Backend.Submit(b.ops)
	}
	var s *syncWait
	if len(b.flushes) > 0 {
		s = newSyncWait(c)
		s.handles = append(s.handles, b.flushes...)
	}
	var held heldReplies
	replied := 0
	for i := range b.opReqs {
		r := &b.opReqs[i]
		switch {
		case err != nil:
			c.replyError(r.handle, Errno(err), err.Error())
			replied++
		case c.exp.paced != nil && held.add(c, r, c.exp.paced.HoldBack(&b.ops[i])):
		case r.fua():
			if s == nil {
				s = newSyncWait(c)
			}
			s.handles = append(s.handles, r.handle)
		default:
			c.replyOK(r.handle)
			replied++
		}
	}
	if replied > 0 {
		c.exp.writes.Add(time.Since(gaugeEpoch)-b.began, replied)
	}
	later := held.start(c)
	if s == nil {
		return later
	}
	if c.flushFailed {
		c.flushFailed = false
		c.answerSync(s.handles, errFlushFailed)
		s.free()
		return later
	}
	n := len(s.handles)
	if c.inlineSync.allowed {
		if done, err := c.exp.Backend.SyncNow(); done {
			c.answerSync(s.handles, err)
			c.exp.flushes.Add(time.Since(gaugeEpoch)-b.began, n)
			s.free()
			return later
		}
	}
	c.out.expectSync(s)
	// Sync does not block, so it does not delay the replies to plain writes.
	c.exp.Backend.Sync(s.fn)
	return later + n
}

// heldReplies are the writes of a batch whose replies a PacedBackend delays.
type heldReplies struct {
	wait *syncWait
	hold time.Duration
	sync bool // at least one of them has FUA
}

func (h *heldReplies) add(c *conn, r *command, hold time.Duration) bool {
	if hold <= 0 {
		return false
	}
	if h.wait == nil {
		h.wait = newSyncWait(c)
	}
	h.wait.handles = append(h.wait.handles, r.handle)
	h.hold, h.sync = max(h.hold, hold), h.sync || r.fua()
	return true
}

// start schedules the replies and returns their number.
func (h *heldReplies) start(c *conn) int {
	if h.wait == nil {
		return 0
	}
	n, answer, backend := len(h.wait.handles), h.wait.fn, c.exp.Backend
	c.out.expectSync(h.wait)
	if h.sync {
		h.wait.took = &c.exp.flushes
		time.AfterFunc(h.hold, func() { backend.Sync(answer) })
	} else {
		h.wait.took = &c.exp.writes
		time.AfterFunc(h.hold, func() { answer(nil) })
	}
	return n
}

// syncWait is a group of requests that wait for Backend.Sync, or for the delay of a PacedBackend.
type syncWait struct {
	c       *conn
	began   time.Duration // since gaugeEpoch
	slot    int           // in export.inflight
	index   int           // in outbox.syncWaits
	took    *latency.Histogram
	handles []uint64
	fn      func(error) // the method done, bound once to save an allocation for each sync
}

var syncWaits sync.Pool

func newSyncWait(c *conn) *syncWait {
	s, ok := syncWaits.Get().(*syncWait)
	if !ok {
		s = &syncWait{}
		s.fn = s.done
	}
	s.c, s.began, s.slot, s.took = c, c.batch.began, c.batch.slot, &c.exp.flushes
	return s
}

func (s *syncWait) free() {
	s.c, s.took, s.handles = nil, nil, s.handles[:0]
	syncWaits.Put(s)
}

// inlineSyncPolicy decides whether the connection's goroutine itself waits for the disk when a batch needs a sync. That
// saves two switches of goroutine and thread for each sync, but delays the requests that the client sends meanwhile. So
// it is allowed only if the client has one request in flight, or sends only requests that wait for the same disk
// anyway.
type inlineSyncPolicy struct {
	singleStreak, syncStreak int // consecutive batches with one request in flight; with nothing but syncs
	allowed                  bool
}

// minStreak is the number of consecutive batches after which a client is expected to go on in the same way.
const minStreak = 8

func (p *inlineSyncPolicy) observe(requests, syncs, inFlight int) {
	p.singleStreak++
	p.syncStreak++
	if requests+inFlight > 1 {
		p.singleStreak = 0
	}
	if syncs < requests {
		p.syncStreak = 0
	}
	p.allowed = inFlight == 0 && (p.singleRequest() || p.syncStreak > minStreak)
}

// singleRequest reports whether the client has long had one request in flight, so that nothing waits behind it.
func (p *inlineSyncPolicy) singleRequest() bool { return p.singleStreak > minStreak }

// syncs is the number of requests that wait for durability.
func (b *batch) syncs() int {
	n := len(b.flushes)
	for i := range b.opReqs {
		if b.opReqs[i].fua() {
			n++
		}
	}
	return n
}

// answerSync replies to requests after a sync that the connection's goroutine has waited for.
func (c *conn) answerSync(handles []uint64, err error) {
	for _, h := range handles {
		if err == nil {
			c.replyOK(h)
		} else {
			c.replyError(h, Errno(err), err.Error())
		}
	}
}

// done is the callback of Backend.Sync. It does not block.
func (s *syncWait) done(err error) {
	c, n, slot := s.c, len(s.handles), s.slot
	var b *buffer
	if err == nil {
		b = getBuffer(n * nbdproto.SimpleReplySize)
		for _, h := range s.handles {
			putOK(b, h)
		}
	} else {
		errno, text := Errno(err), errorText(err.Error())
		b = getBuffer(n * errorReplySize(text))
		for _, h := range s.handles {
			putError(b, c.structured, h, errno, text)
		}
	}
	s.took.Add(time.Since(gaugeEpoch)-s.began, n)
	c.exp.inflight.end(slot, n)
	c.out.postSync(b, s)
	s.free()
}

// maxInlineRead is the longest read that the connection's goroutine copies itself.
const maxInlineRead = 256 << 10

// read executes a read, or leaves it to a worker and returns false.
func (c *conn) read(r command) bool {
	if r.cmd != nbdproto.CmdRead {
		c.delegate(r, replyRoom)
		return false
	}
	n := int(r.length)
	if n == 0 {
		c.replyData(r)
		return true
	}
	if n <= maxInlineRead {
		p := c.replyData(r)
		var err error
		done := c.inlineSync.singleRequest()
		if done { // nothing else can wait, so a worker would only cost its wake-up
			err = c.exp.Backend.ReadAt(p, int64(r.off))
		} else {
			done, err = c.exp.Backend.TryReadAt(p, int64(r.off))
		}
		if done && err == nil {
			return true
		}
		c.replies.undo()
		if done {
			c.replyError(r.handle, Errno(err), err.Error())
			return true
		}
	}
	c.delegate(r, int64(n+replyRoom))
	return false
}

// delegate leaves a request to a worker, or drops it if the client has been cut off. reserved is the largest size of
// its reply in bytes.
func (c *conn) delegate(r command, reserved int64) {
	if !c.out.fits(reserved) {
		c.flushReplies() // the wait for memory must not delay replies that are ready
	}
	if shared := c.listener.budget; !shared.tryAcquire(reserved) {
		c.flushReplies()
		if shared.acquire(c, reserved) != nil {
			if c.severed.Load() {
				c.exp.inflight.end(c.batch.slot, 1)
				return
			}
			shared.add(reserved) // the connection is stopping: it sends at most MaxInFlightBytes more
		}
	}
	c.out.reserve(reserved)
	c.exp.queueRead(readJob{c, r, c.batch.slot})
}

// serve executes a request of readQueue. It runs in a worker.
func (c *conn) serve(j readJob) {
	r := j.r
	switch r.cmd {
	case nbdproto.CmdBlockStatus:
		c.serveStatus(r, j.slot)
	case nbdproto.CmdCache:
		c.servePrefetch(r, j.slot)
	default:
		c.serveRead(r, j.slot)
	}
}

func (c *conn) serveRead(r command, slot int) {
	b := getBuffer(int(r.length) + replyRoom)
	p := putData(b, c.structured, r)
	if err := c.exp.Backend.ReadAt(p, int64(r.off)); err != nil {
		b.n = 0
		putError(b, c.structured, r.handle, Errno(err), errorText(err.Error()))
	}
	c.exp.inflight.end(slot, 1)
	c.out.post(b, 1, int64(r.length)+replyRoom)
}
