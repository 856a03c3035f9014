package netpath

import (
	"slices"
	"sync"
	"time"
)

const (
	// askAgain is the time after which the writer repeats a request for substreams that have not come.
	askAgain = time.Second
	// maxQueued is the most segments that wait for a substream. The network path grants only a few at a time.
	maxQueued = 16
)

// Substream is one connection of a bundle.
type Substream struct {
	Socket *Socket
	// Send blocks until the connection has taken the bytes.
	Send func([]byte) error
}

// outbox has the segments for one substream. Each substream has its own goroutine, so that a full socket delays no
// other.
type outbox struct {
	Substream
	queue  chan parcel
	usedAt time.Time
}

// parcel is an encoded segment.
type parcel struct {
	encoded []byte
	grant   Grant // zero if it is sent out of turn
}

func newOutbox(l Substream) *outbox {
	return &outbox{Substream: l, queue: make(chan parcel, maxQueued), usedAt: time.Now()}
}

// BundleWriter is the sending end of a bundle. One goroutine calls its methods, except for Serve.
type BundleWriter struct {
	flow      *Flow
	maxIdle   time.Duration
	fail      func(error)
	first     *outbox
	firstDone sync.WaitGroup
	position  uint64
	asked     int // number of substreams
	askedAt   time.Time

	mu      sync.Mutex
	further []*outbox
	closed  bool
}

// NewBundleWriter begins a bundle on the first socket of a flow. Further substreams are released after maxIdle without use.
// fail gets the error of each substream that breaks, and has to end the stream.
func NewBundleWriter(flow *Flow, first Substream, maxIdle time.Duration, fail func(error)) *BundleWriter {
	w := &BundleWriter{flow: flow, first: newOutbox(first), maxIdle: maxIdle, fail: fail}
	w.firstDone.Go(func() { w.drain(w.first) })
	return w
}

// Serve lends a further substream to the writer. It returns when that is released, which can be at once.
func (w *BundleWriter) Serve(l Substream) {
	out := newOutbox(l)
	if w.join(out) {
		w.drain(out)
	}
}

func (w *BundleWriter) join(out *outbox) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || !w.flow.Add(out.Socket) {
		return false
	}
	w.further = append(w.further, out)
	return true
}

// drain sends the segments of a substream until it is released.
func (w *BundleWriter) drain(out *outbox) {
	var err error
	for p := range out.queue {
		if err == nil {
			err = out.Send(p.encoded)
		}
		if err != nil {
			w.fail(err)
		}
		if p.grant.Socket != nil {
			w.flow.Written(p.grant)
		}
	}
}

// Ask asks the reader to have so many substreams, unless it has them or is opening them.
func (w *BundleWriter) Ask(substreams int) {
	w.mu.Lock()
	present := 1 + len(w.further)
	w.mu.Unlock()
	opening := substreams <= w.asked && time.Since(w.askedAt) < askAgain
	if substreams <= present || opening {
		return
	}
	w.asked = substreams
	w.askedAt = time.Now()
	w.first.queue <- parcel{encoded: segment{position: w.position, substreams: uint32(substreams)}.encode()}
}

// SendOutOfTurn queues the next bytes of the stream for the first substream.
func (w *BundleWriter) SendOutOfTurn(p []byte) {
	for data := range slices.Chunk(p, maxSegment) {
		w.Send(Grant{}, data)
	}
}

// Send queues the next bytes of the stream for the substream of a grant, which ends when they are written. Then it
// releases the substreams that are not needed.
func (w *BundleWriter) Send(grant Grant, data []byte) {
	w.use(grant.Socket).queue <- parcel{segment{position: w.position, data: data}.encode(), grant}
	w.position += uint64(len(data))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.keep(w.flow.Share() - 1)
}

func (w *BundleWriter) use(socket *Socket) *outbox {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, out := range w.further {
		if out.Socket == socket {
			out.usedAt = time.Now()
			return out
		}
	}
	return w.first
}

// keep releases the further substreams that are idle, or beyond that number.
func (w *BundleWriter) keep(most int) {
	idleBefore := time.Now().Add(-w.maxIdle)
	kept := w.further[:0]
	for _, out := range w.further {
		if len(kept) < most && out.usedAt.After(idleBefore) {
			kept = append(kept, out)
		} else {
			w.flow.Remove(out.Socket)
			close(out.queue)
		}
	}
	clear(w.further[len(kept):])
	w.further = kept
}

// Close releases all substreams, and waits until the first one has sent its segments.
func (w *BundleWriter) Close() {
	w.mu.Lock()
	w.closed = true
	w.keep(0)
	w.mu.Unlock()
	close(w.first.queue)
	w.firstDone.Wait()
}
