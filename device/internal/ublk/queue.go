package ublk

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"mars/device/internal/request"
)

// queue serves one queue of the kernel. Each tag has a descriptor and a buffer. A completion in the ring passes them to
// this process, and the answer passes them back. One system call sends the answers of a batch and waits for the next.
type queue struct {
	ctx    context.Context
	dev    *request.Device
	info   deviceInfo
	fd     int
	number uint16

	ring        *ring
	shared      []byte // the memory of descriptors
	descriptors []descriptor
	buffers     []byte

	batch   *request.Queue
	reads   []uint64 // tags of the batch
	cold    request.ColdReads[coldJob]
	readers sync.WaitGroup
	mail    mailbox
	awaited int // answers that will arrive in mail
}

// mailTag identifies the completion that announces answers in the mailbox.
const mailTag = maxDepth

func newQueue(ctx context.Context, dev *request.Device, info deviceInfo, fd int, number uint16) *queue {
	q := &queue{ctx: ctx, dev: dev, info: info, fd: fd, number: number, mail: mailbox{fd: -1}}
	q.batch = dev.NewQueue(q)
	q.cold = request.ColdReads[coldJob]{Device: dev, Answer: q.answerCold, Repeat: q.repeatCold}
	return q
}

// open asks the kernel for requests. close has to follow, also after an error.
func (q *queue) open(scan bool) (err error) {
	depth := int(q.info.depth)
	if q.ring, err = newRing(depth + 1); err != nil {
		return err
	}
	if q.buffers, err = allocate(depth * int(q.info.maxRequest)); err != nil {
		return err
	}
	if q.mail.fd, err = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK); err != nil {
		return os.NewSyscallError("eventfd", err)
	}
	if scan {
		err = q.fetch()
	} else { // the kernel does not read the partition table from a server without privileges
		err = withoutAdmin(q.fetch)
	}
	if err != nil {
		return fmt.Errorf("start queue %d: %w", q.number, err)
	}
	// After the fetch: Linux 6.12 cannot recover from a server that was killed with a mapping and without a queue.
	const size = int(unsafe.Sizeof(descriptor{}))
	page := unix.Getpagesize()
	stride := (maxDepth*size + page - 1) / page * page
	q.shared, err = unix.Mmap(q.fd, int64(q.number)*int64(stride), depth*size, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return os.NewSyscallError("mmap of the descriptors", err)
	}
	q.descriptors = view[descriptor](q.shared, depth)
	return nil
}

func (q *queue) fetch() error {
	for tag := range uint64(q.info.depth) {
		q.send(cmdFetch, tag, 0)
	}
	q.awaitMail()
	if err := q.ring.enter(0); err != nil {
		return err
	}
	return q.ring.firstError()
}

// close frees what open has made, after the thread of the queue has ended. The kernel delivers requests to that thread
// as long as it exists. Linux 6.12 never sends one again that it has delivered after the ring was closed.
func (q *queue) close(thread int) {
	awaitThreadEnd(thread)
	q.readers.Wait()
	q.mail.close()
	unix.Munmap(q.shared)
	if q.ring != nil {
		q.ring.close()
	}
	unix.Munmap(q.buffers)
}

// busyTime is how long a queue uses the fast way to wait after a request has woken it. If an idle queue used it, the
// kernel would show a processor in iowait.
const busyTime = 100 * time.Millisecond

// run serves requests until the context ends or the kernel removes the device.
func (q *queue) run() error {
	defer context.AfterFunc(q.ctx, func() { q.mail.post(nil) })()
	var sleep atomic.Bool
	timer := time.AfterFunc(0, func() {
		sleep.Store(true)
		q.mail.post(nil)
	})
	defer timer.Stop()
	for !q.Gone() {
		var err error
		if sleep.Load() {
			err = q.ring.sleep()
		} else {
			err = q.ring.enter(1)
		}
		if err != nil {
			return err
		}
		if err := q.receive(); err != nil {
			return err
		}
		if q.batch.Len()+len(q.reads) == 0 {
			continue
		}
		if sleep.CompareAndSwap(true, false) {
			timer.Reset(busyTime)
		}
		q.execute()
	}
	return errStopped
}

// receive makes a batch of all requests that have arrived.
func (q *queue) receive() error {
	q.batch.Reset()
	q.reads = q.reads[:0]
	for c, ok := q.ring.next(); ok; c, ok = q.ring.next() {
		switch {
		case c.err() != nil:
			return fmt.Errorf("ublk: queue %d of device %d: %w", q.number, q.info.id, c.err())
		case c.userData == mailTag:
			q.awaited -= q.mail.deliver(q.Answer)
			q.awaitMail()
		default:
			q.add(c.userData)
		}
	}
	return nil
}

// add puts a request into the batch, or refuses it.
func (q *queue) add(tag uint64) {
	d := &q.descriptors[tag]
	op := request.Op{Off: d.offset(), Len: d.length(), FUA: d.op&flagFUA != 0}
	switch kind := d.op & opMask; {
	case kind == opFlush:
		q.batch.AddFlush(tag)
	case op.Len == 0 || op.Off < 0 || op.Len > q.dev.Backend().Size()-op.Off:
		q.Answer(tag, unix.EINVAL)
	case kind == opRead:
		q.reads = append(q.reads, tag)
	case kind == opWrite:
		op.Kind, op.Data = request.OpWrite, q.buffer(tag)[:op.Len]
		q.batch.Add(tag, op)
	case kind == opDiscard:
		op.Kind = request.OpTrim
		q.batch.Add(tag, op)
	case kind == opZeroes:
		op.Kind, op.NoHole = request.OpZeroes, d.op&flagNoUnmap != 0
		q.batch.Add(tag, op)
	default:
		q.Answer(tag, unix.EOPNOTSUPP)
	}
}

// execute runs the batch: first the writes and flushes, then the reads.
func (q *queue) execute() {
	if q.Gone() || q.batch.Begin(len(q.reads), q.awaited) != nil {
		return
	}
	q.batch.Submit()
	for _, tag := range q.reads {
		d := &q.descriptors[tag]
		q.read(tag, q.buffer(tag)[:d.length()], d.offset())
	}
	q.cold.Start()
	q.batch.End()
}

// read executes a read, in a goroutine if it has to wait and is not cold. The depth of the queue limits their number.
func (q *queue) read(tag uint64, p []byte, off int64) {
	if place, cold := q.batch.LocateCold(off, len(p)); cold {
		q.readCold(q.delegate(tag, p, off), place)
		return
	}
	if done, err := q.batch.Read(p, off); done {
		q.Answer(tag, err)
		return
	}
	go q.serveRead(q.delegate(tag, p, off))
}

// delegatedRead is a read for which another goroutine calls answerRead.
type delegatedRead struct {
	tag    uint64
	p      []byte
	off    int64
	ticket request.Ticket
}

func (q *queue) delegate(tag uint64, p []byte, off int64) delegatedRead {
	q.awaited++
	q.readers.Add(1)
	return delegatedRead{tag, p, off, q.batch.Delegate()}
}

func (q *queue) serveRead(r delegatedRead) { q.answerRead(r, q.dev.ReadAt(r.p, r.off)) }

func (q *queue) answerRead(r delegatedRead, err error) {
	r.ticket.Done()
	q.mail.post(err, r.tag)
	q.readers.Done()
}

func (q *queue) buffer(tag uint64) []byte {
	size := uint64(q.info.maxRequest)
	return q.buffers[tag*size:][:size:size]
}

func (q *queue) send(command uint32, tag uint64, result int32) {
	addCommand(q.ring, q.fd, command, tag, queueCommand{q.number, uint16(tag), result, address(q.buffer(tag))})
}

func (q *queue) awaitMail() {
	*q.ring.add() = submission{opcode: ringOpPoll, fd: int32(q.mail.fd), events: unix.POLLIN, userData: mailTag}
}

// Gone implements request.Client.
func (q *queue) Gone() bool { return q.ctx.Err() != nil }

// Answer implements request.Client.
func (q *queue) Answer(tag uint64, err error) {
	result := int32(q.descriptors[tag].length())
	if err != nil {
		result = -int32(unix.EIO)
	}
	q.send(cmdCommitAndFetch, tag, result)
}

// Expect implements request.Client.
func (q *queue) Expect(w *request.Wait) { q.awaited += len(w.Tags) }

// AnswerLater implements request.Client.
func (q *queue) AnswerLater(w *request.Wait, err error) { q.mail.post(err, w.Tags...) }
