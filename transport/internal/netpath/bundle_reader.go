package netpath

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// substreamBuffer is how many bytes a substream reads ahead, so that it continues while another one repeats a lost
// packet.
const substreamBuffer = 512 << 10

// BundleReader is the receiving end of a bundle. One goroutine calls its methods.
type BundleReader struct {
	ctx           context.Context
	cancel        context.CancelFunc
	open          func(context.Context) (io.ReadCloser, error)
	maxSubstreams int
	silence       time.Duration
	work          sync.WaitGroup
	unread        []byte // of the current segment

	mu         sync.Mutex
	arrived    *sync.Cond // a segment has arrived, or a substream has ended
	substreams []*inbox
	stallTimer *time.Timer // runs while next waits before a later segment
	position   uint64      // of the next segment
	err        error       // of the first substream that has failed
}

// inbox has the segments that have arrived on one substream, in ascending order.
type inbox struct {
	segments []segment
	bytes    int
	ended    bool
	taken    *sync.Cond
	moved    atomic.Bool // bytes have arrived since the last look
}

// Write notes that bytes have arrived.
func (in *inbox) Write(p []byte) (int, error) {
	in.moved.Store(true)
	return len(p), nil
}

// NewBundleReader reads a bundle that begins with one substream. It calls open for each further substream that the writer
// asks for, and does without that substream if open fails. Reads of such a substream have to fail when its context
// ends. It is an error if the stream stalls and no byte arrives for the duration silence.
func NewBundleReader(
	ctx context.Context, first io.Reader, maxSubstreams int, silence time.Duration, open func(context.Context) (io.ReadCloser, error),
) *BundleReader {
	r := &BundleReader{open: open, maxSubstreams: maxSubstreams, silence: silence}
	r.ctx, r.cancel = context.WithCancel(ctx)
	r.arrived = sync.NewCond(&r.mu)
	r.addSubstream(func(context.Context) (io.ReadCloser, error) { return io.NopCloser(first), nil })
	return r
}

// Close ends the further substreams, and waits until no substream is read any more. The caller has ended the first one.
func (r *BundleReader) Close() {
	r.cancel()
	r.mu.Lock()
	for _, in := range r.substreams {
		in.taken.Signal()
	}
	r.mu.Unlock()
	r.work.Wait()
}

func (r *BundleReader) addSubstream(open func(context.Context) (io.ReadCloser, error)) {
	in := &inbox{taken: sync.NewCond(&r.mu)}
	r.substreams = append(r.substreams, in)
	r.work.Go(func() {
		substream, err := open(r.ctx)
		if err != nil {
			r.endSubstream(in, io.EOF)
			return
		}
		defer substream.Close()
		r.endSubstream(in, r.receive(io.TeeReader(substream, in), in))
	})
}

func (r *BundleReader) endSubstream(in *inbox, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	in.ended = true
	if r.err == nil && err != io.EOF {
		r.err = err
	}
	r.arrived.Signal()
}

// receive reads a substream, and returns why it has ended.
func (r *BundleReader) receive(substream io.Reader, in *inbox) error {
	for r.ctx.Err() == nil {
		s, err := readSegment(substream)
		if err != nil {
			return err
		}
		r.store(s, in)
	}
	return context.Cause(r.ctx)
}

// store opens the substreams that a segment asks for, and keeps its data. It returns when the inbox has room again.
func (r *BundleReader) store(s segment, in *inbox) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.substreams) < min(int(s.substreams), r.maxSubstreams) {
		r.addSubstream(r.open)
	}
	if len(s.data) == 0 {
		return
	}
	in.segments = append(in.segments, s)
	in.bytes += len(s.data)
	if len(in.segments) == 1 {
		r.arrived.Signal()
	}
	for in.bytes >= substreamBuffer && r.ctx.Err() == nil {
		in.taken.Wait()
	}
}

// Read returns io.ErrUnexpectedEOF if no substream can bring the next byte: the content has to show where the stream
// ends.
func (r *BundleReader) Read(p []byte) (n int, err error) {
	if len(r.unread) == 0 {
		r.unread, err = r.next()
	}
	n = copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, err
}

// next waits for the data of the next segment.
func (r *BundleReader) next() ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.endStall()
	for {
		r.substreams = slices.DeleteFunc(r.substreams, func(in *inbox) bool { return in.ended && len(in.segments) == 0 })
		mayArrive := false
		hasGap := false
		for _, in := range r.substreams {
			switch {
			case len(in.segments) == 0:
				mayArrive = true
			case in.segments[0].position == r.position:
				data := in.take()
				r.position += uint64(len(data))
				return data, nil
			case in.segments[0].position < r.position:
				return nil, fmt.Errorf("%w: position %d after %d", ErrMalformedBundle, in.segments[0].position, r.position)
			default:
				hasGap = true
			}
		}
		if r.err != nil {
			return nil, r.err
		}
		if !mayArrive {
			return nil, io.ErrUnexpectedEOF
		}
		if hasGap && r.stallTimer == nil {
			r.watchStall()
		}
		r.arrived.Wait()
	}
}

// watchStall fails the stream if it makes no progress, and nothing arrives on the substreams that could continue it.
// Those have no heartbeats. The caller holds the lock.
func (r *BundleReader) watchStall() {
	for _, in := range r.substreams {
		in.moved.Store(false)
	}
	gap := r.position
	r.stallTimer = time.AfterFunc(r.silence, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		mayContinue := func(in *inbox) bool {
			return in.moved.Load() && (len(in.segments) == 0 || in.segments[0].position == gap)
		}
		switch {
		case r.position != gap || r.err != nil:
		case slices.ContainsFunc(r.substreams, mayContinue):
			r.watchStall()
		default:
			r.err = fmt.Errorf("one connection of the stream has stalled: %w", os.ErrDeadlineExceeded)
			r.arrived.Signal()
		}
	})
}

func (r *BundleReader) endStall() {
	if r.stallTimer != nil {
		r.stallTimer.Stop()
		r.stallTimer = nil
	}
}

func (in *inbox) take() []byte {
	data := in.segments[0].data
	in.segments[0] = segment{}
	in.segments = in.segments[1:]
	in.bytes -= len(data)
	in.taken.Signal()
	return data
}
