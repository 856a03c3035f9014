package request

import "time"

// Client is what a Queue needs of a front end. The front end chooses a tag for each request.
type Client interface {
	// Gone reports whether the client has disconnected and may have sent its requests again elsewhere. It is called
	// during Begin and Submit, and does not block.
	Gone() bool
	// Answer answers a request. It is called by Submit.
	Answer(tag uint64, err error)
	// Expect announces that AnswerLater follows for w. It is called by Submit.
	Expect(w *Wait)
	// AnswerLater answers the requests of w. It is called from any goroutine, possibly before Submit returns. It must
	// neither block nor keep w.
	AnswerLater(w *Wait, err error)
}

// Queue executes the requests of one client in batches. It belongs to one goroutine, which repeats these steps: Reset,
// Add and AddFlush, Begin, Submit, Read or Delegate for the other requests, End.
type Queue struct {
	// FailNextSync, if not nil, is the answer of the next requests that need a sync. Submit then sets it to nil.
	FailNextSync error

	dev     *Device
	backend Backend // for writes and syncs: that of dev, or a wrapper of it
	client  Client
	current func() error // checkClient, bound once
	checked time.Time    // when checkClient last found the client connected
	inline  inlineSyncPolicy

	coldChecks int // reads that LocateCold still checks

	ops     []Op
	tags    []uint64      // of ops
	flushes []uint64      // tags
	began   time.Duration // since gaugeEpoch
	slot    int           // in Device.inflight
	own     int           // requests of the batch that the queue's goroutine answers
}

// NewQueue returns a queue with an empty batch.
func (d *Device) NewQueue(c Client) *Queue {
	q := &Queue{dev: d, backend: d.backend, client: c}
	q.current = q.checkClient
	return q
}

// Reset empties the batch.
func (q *Queue) Reset() {
	clear(q.ops) // drops references to payloads
	q.ops = q.ops[:0]
	q.tags = q.tags[:0]
	q.flushes = q.flushes[:0]
}

// Add puts op into the batch, and sets its Current. Its Data must stay valid until Submit returns.
func (q *Queue) Add(tag uint64, op Op) {
	op.Current = q.current
	q.ops, q.tags = append(q.ops, op), append(q.tags, tag)
}

// AddFlush puts a request into the batch that makes all answered writes durable, also those of other queues.
func (q *Queue) AddFlush(tag uint64) { q.flushes = append(q.flushes, tag) }

// Len returns the number of ops and flushes in the batch.
func (q *Queue) Len() int { return len(q.ops) + len(q.flushes) }

// Begin counts the batch as in flight. others is the number of its requests that are not in the queue, such as reads.
// earlier is the number of requests of earlier batches that have no answer yet.
//
// After ErrClientGone nothing is counted, and the caller drops the batch.
func (q *Queue) Begin(others, earlier int) error {
	if err := q.checkClient(); err != nil {
		return err
	}
	q.own = q.Len() + others
	q.began = time.Since(gaugeEpoch)
	q.slot = q.dev.inflight.begin(q.began, q.own)
	q.inline.observe(q.own, q.syncs(), earlier)
	return nil
}

// syncs returns the number of requests that wait for durability.
func (q *Queue) syncs() int {
	n := len(q.flushes)
	for i := range q.ops {
		if q.ops[i].FUA {
			n++
		}
	}
	return n
}

// Submit executes all ops in one Backend.Submit, then starts one sync for all requests that wait for durability.
func (q *Queue) Submit() {
	d := q.dev
	var err error
	if len(q.ops) > 0 {
		err = q.backend.Submit(q.ops)
	}
	var durable *Wait
	if len(q.flushes) > 0 {
		durable = q.newWait()
		durable.Tags = append(durable.Tags, q.flushes...)
	}
	var held heldAnswers
	answered := 0
	for i, tag := range q.tags {
		op := &q.ops[i]
		isHeld := false
		if err == nil && d.paced != nil {
			isHeld = held.add(q, tag, op.FUA, d.paced.HoldBack(op))
		}
		switch {
		case err != nil:
			q.client.Answer(tag, err)
			answered++
		case isHeld:
		case op.FUA:
			if durable == nil {
				durable = q.newWait()
			}
			durable.Tags = append(durable.Tags, tag)
		default:
			q.client.Answer(tag, nil)
			answered++
		}
	}
	if answered > 0 {
		d.writes.Add(time.Since(gaugeEpoch)-q.began, answered)
	}
	held.start(q)
	if durable != nil {
		q.sync(durable)
	}
}

// sync answers the requests of w as soon as all submitted ops are durable.
func (q *Queue) sync(w *Wait) {
	if err := q.FailNextSync; err != nil {
		q.FailNextSync = nil
		q.answer(w.Tags, err)
		w.free()
		return
	}
	if q.inline.allowed {
		if done, err := q.backend.SyncNow(); done {
			q.answer(w.Tags, err)
			q.dev.flushes.Add(time.Since(gaugeEpoch)-q.began, len(w.Tags))
			w.free()
			return
		}
	}
	q.expect(w)
	// Sync does not block, so it does not delay the answers to plain writes.
	q.backend.Sync(w.fn)
}

func (q *Queue) answer(tags []uint64, err error) {
	for _, tag := range tags {
		q.client.Answer(tag, err)
	}
}

// expect leaves the requests of w to its callback.
func (q *Queue) expect(w *Wait) {
	q.own -= len(w.Tags)
	q.client.Expect(w)
}

// Read fills p from off, unless that would delay other requests of the client. If done is false, p is undefined, and
// the caller delegates the read.
func (q *Queue) Read(p []byte, off int64) (done bool, err error) {
	if q.inline.singleRequest() { // nothing else can wait, so a worker would only cost its wake-up
		return true, q.dev.ReadAt(p, off)
	}
	done, err = q.dev.backend.TryReadAt(p, off)
	if !done {
		q.coldChecks = coldWindow
	}
	return done, err
}

// Delegate takes one of the other requests out of the batch. It stays in flight until Ticket.Done.
func (q *Queue) Delegate() Ticket {
	q.own--
	return Ticket{&q.dev.inflight, q.slot}
}

// End stops counting the requests that the queue's goroutine has answered.
func (q *Queue) End() { q.dev.inflight.end(q.slot, q.own) }

// Ticket stands for a request in flight that another goroutine answers.
type Ticket struct {
	inflight *gauge
	slot     int
}

// Done stops counting the request. It is called once, from any goroutine.
func (t Ticket) Done() { t.inflight.end(t.slot, 1) }
