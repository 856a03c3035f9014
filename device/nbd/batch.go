package nbd

import (
	"mars/device/internal/request"
	"mars/internal/format/nbdproto"
)

// batch is the group of requests that one receive has delivered. They are executed together.
type batch struct {
	queue   *request.Queue // has the writes and flushes; Op.Data aliases the receive buffer
	reads   []command      // also block status and prefetch: all that may wait for the disk
	trivial []uint64       // handles of requests with nothing to do
	refused []refusedRequest
	disc    bool

	// A refused request whose payload is not yet received and discarded.
	skipped       command
	skippedReason *refusal
}

type refusedRequest struct {
	command command
	reason  *refusal
}

// others returns the number of requests that get a reply and are not in the queue.
func (b *batch) others() int { return len(b.reads) + len(b.trivial) + len(b.refused) }

func (b *batch) len() int {
	n := b.queue.Len() + b.others()
	if b.disc {
		n++
	}
	return n
}

func (b *batch) reset() {
	b.queue.Reset()
	b.reads = b.reads[:0]
	b.trivial = b.trivial[:0]
	b.refused = b.refused[:0]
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
		b.queue.AddFlush(r.handle)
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
	op := Op{Off: int64(r.off), Len: int64(r.length), FUA: r.fua()}
	switch r.cmd {
	case nbdproto.CmdWrite:
		op.Kind, op.Data = OpWrite, data
	case nbdproto.CmdTrim:
		op.Kind = OpTrim
	case nbdproto.CmdWriteZeroes:
		op.Kind, op.NoHole = OpZeroes, r.flags&nbdproto.CmdFlagNoHole != 0
	}
	b.queue.Add(r.handle, op)
}

// execute runs the batch: first the writes and flushes, then the reads. Replies that are ready are sent in one write.
func (c *conn) execute() error {
	b := &c.batch
	if err := b.queue.Begin(b.others(), c.out.inFlight()); err != nil {
		return err
	}
	for _, h := range b.trivial {
		c.replyOK(h)
	}
	for _, f := range b.refused {
		c.replyError(f.command.handle, f.reason.errno, f.reason.text)
	}
	b.queue.Submit()
	for i := range b.reads {
		c.read(b.reads[i])
	}
	b.queue.End()
	c.flushReplies()
	return nil
}

// Answer implements request.Client.
func (c *conn) Answer(handle uint64, err error) {
	if err == nil {
		c.replyOK(handle)
	} else {
		c.replyError(handle, Errno(err), err.Error())
	}
}

// Expect implements request.Client.
func (c *conn) Expect(w *request.Wait) { c.out.expectSync(w) }

// AnswerLater implements request.Client.
func (c *conn) AnswerLater(w *request.Wait, err error) {
	var b *buffer
	if err == nil {
		b = getBuffer(len(w.Tags) * nbdproto.SimpleReplySize)
		for _, h := range w.Tags {
			putOK(b, h)
		}
	} else {
		errno, text := Errno(err), errorText(err.Error())
		b = getBuffer(len(w.Tags) * errorReplySize(text))
		for _, h := range w.Tags {
			putError(b, c.structured, h, errno, text)
		}
	}
	c.out.postSync(b, w)
}

// maxInlineRead is the longest read that the connection's goroutine copies itself.
const maxInlineRead = 256 << 10

// read executes a read, or leaves it to a worker.
func (c *conn) read(r command) {
	switch r.cmd {
	case nbdproto.CmdBlockStatus:
		c.delegate(r, c.statusRoom())
		return
	case nbdproto.CmdCache:
		c.delegate(r, replyRoom)
		return
	}
	n := int(r.length)
	if n == 0 {
		c.replyData(r)
		return
	}
	if place, cold := c.batch.queue.LocateCold(int64(r.off), n); cold {
		c.readCold(r, place)
		return
	}
	if n <= maxInlineRead {
		done, err := c.batch.queue.Read(c.replyData(r), int64(r.off))
		if done && err == nil {
			return
		}
		c.replies.undo()
		if done {
			c.replyError(r.handle, Errno(err), err.Error())
			return
		}
	}
	c.delegate(r, r.readRoom())
}

// delegate leaves a request to a worker, or drops it if the client has been cut off. reserved is the largest size of
// its reply in bytes.
func (c *conn) delegate(r command, reserved int64) {
	if job, ok := c.reserveJob(r, reserved); ok {
		c.exp.readers.Add(job)
	}
}

// reserveJob takes a request out of the batch, and waits for the memory of its reply.
func (c *conn) reserveJob(r command, reserved int64) (job readJob, ok bool) {
	ticket := c.batch.queue.Delegate()
	if !c.out.fits(reserved) {
		c.flushReplies() // the wait for memory must not delay replies that are ready
	}
	if shared := c.listener.budget; !shared.tryAcquire(reserved) {
		c.flushReplies()
		if shared.acquire(c, reserved) != nil {
			if c.severed.Load() {
				ticket.Done()
				return job, false
			}
			shared.add(reserved) // the connection is stopping: it sends at most MaxInFlightBytes more
		}
	}
	c.out.reserve(reserved)
	return readJob{c, r, ticket}, true
}

// serve executes the request. It runs in a worker.
func (j readJob) serve() {
	c, r := j.c, j.r
	defer c.exp.dev.TakeReadSlot().Free()
	switch r.cmd {
	case nbdproto.CmdBlockStatus:
		c.serveStatus(r, j.ticket)
	case nbdproto.CmdCache:
		c.servePrefetch(r, j.ticket)
	default:
		c.serveRead(r, j.ticket)
	}
}

func (c *conn) serveRead(r command, ticket request.Ticket) {
	b := c.splicedReply(r)
	if b == nil {
		b = c.copiedReply(r)
	}
	ticket.Done()
	c.out.post(r.readRoom(), b)
}

// splicedReply returns a reply that refers to the page cache; nil if that is not possible, or the read is too short to
// gain from it.
func (c *conn) splicedReply(r command) *buffer {
	if r.length <= maxInlineRead || !takesPages(c.out.w) {
		return nil
	}
	pages := c.exp.dev.Splice(int64(r.off), int(r.length))
	if pages == nil {
		return nil
	}
	b := getBuffer(replyRoom)
	putDataHeader(b, c.structured, r)
	b.pages = pages
	return b
}

// copiedReply returns a reply with the data or the error of Backend.ReadAt.
func (c *conn) copiedReply(r command) *buffer {
	b := getBuffer(int(r.length) + replyRoom)
	p := putData(b, c.structured, r)
	if err := c.exp.Backend.ReadAt(p, int64(r.off)); err != nil {
		b.n = 0
		putError(b, c.structured, r.handle, Errno(err), errorText(err.Error()))
	}
	return b
}
