package request

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/sys/latency"
)

// disk is a backend whose syncs end when the test says so. It ignores Op.FUA.
type disk struct {
	Backend
	data, durable [8]byte
	beforeSubmit  func()
	submitErr     error
	hold          time.Duration
	syncs         chan func(error)
	syncsNow      int
}

func (d *disk) Submit(ops []Op) error {
	if d.beforeSubmit != nil {
		d.beforeSubmit()
	}
	if err := errors.Join(d.submitErr, ops[0].Current()); err != nil {
		return err
	}
	for _, op := range ops {
		copy(d.data[op.Off:], op.Data)
	}
	return nil
}

func (d *disk) Sync(done func(error)) {
	covered := d.data
	d.syncs <- func(err error) {
		if err == nil {
			d.durable = covered
		}
		done(err)
	}
}

func (d *disk) SyncNow() (bool, error) { d.durable = d.data; d.syncsNow++; return true, nil }

func (d *disk) HoldBack(*Op) time.Duration { return d.hold }

// endSync ends the oldest sync.
func (d *disk) endSync(err error) { (<-d.syncs)(err) }

// ring is a front end without a protocol: requests are calls, and answers are entries of a map.
type ring struct {
	*Queue
	mistakes
	gone bool

	mu      sync.Mutex
	waiting int
	answers map[uint64]error
}

// mistakes are the negative controls: each one disables a part of the layer.
type mistakes struct{ dropsFUA, neverGone, forgetsEnd bool }

func newRing(d *Device, m mistakes) *ring {
	r := &ring{mistakes: m, answers: make(map[uint64]error)}
	r.Queue = d.NewQueue(r)
	return r
}

func (r *ring) Gone() bool { return r.gone && !r.neverGone }

func (r *ring) Answer(tag uint64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answers[tag] = err
}

func (r *ring) Expect(w *Wait) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting += len(w.Tags)
}

func (r *ring) AnswerLater(w *Wait, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting -= len(w.Tags)
	for _, tag := range w.Tags {
		r.answers[tag] = err
	}
}

// write executes a batch with one write of the byte tag at offset 0.
func (r *ring) write(tag uint64, fua bool) error {
	r.Reset()
	r.Add(tag, Op{Len: 1, Data: []byte{byte(tag)}, FUA: fua && !r.dropsFUA})
	return r.run()
}

func (r *ring) flush(tag uint64) error {
	r.Reset()
	r.AddFlush(tag)
	return r.run()
}

func (r *ring) run() error {
	r.mu.Lock()
	earlier := r.waiting
	r.mu.Unlock()
	if err := r.Begin(0, earlier); err != nil {
		return err
	}
	r.Submit()
	if !r.forgetsEnd {
		r.End()
	}
	return nil
}

// answered returns the answers since its last call.
func (r *ring) answered() answers {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer clear(r.answers)
	return maps.Clone(r.answers)
}

type answers = map[uint64]error

// world is a device with one ring, and the checks that have failed.
type world struct {
	*ring
	disk     *disk
	dev      *Device
	failures []error
}

func (w *world) want(what string, got, want any) {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		w.failures = append(w.failures, fmt.Errorf("%s: %v, want %v", what, got, want))
	}
}

// play runs a scenario in fake time. It must pass without mistakes, and fail with each control.
func play(t *testing.T, scenario func(*world), controls ...mistakes) {
	t.Helper()
	for i, m := range append([]mistakes{{}}, controls...) {
		synctest.Test(t, func(t *testing.T) {
			w := &world{disk: &disk{syncs: make(chan func(error), 100)}}
			w.dev = NewDevice(w.disk)
			w.ring = newRing(w.dev, m)
			scenario(w)
			if err := errors.Join(w.failures...); i == 0 && err != nil {
				t.Error(err)
			} else if i > 0 && err == nil {
				t.Errorf("the mistake %+v is not noticed", m)
			}
		})
	}
}

var errDisk = errors.New("the disk has failed")

func TestFUAWaitsForSync(t *testing.T) {
	for _, result := range []error{nil, errDisk} {
		play(t, func(w *world) {
			w.write(1, true)
			w.write(2, false)
			w.flush(3)
			w.want("before the sync", w.answered(), answers{2: nil})
			w.disk.endSync(result)
			w.want("after the first sync", w.answered(), answers{1: result})
			w.want("the write is durable", w.disk.durable[0] == 1, result == nil)
		}, mistakes{dropsFUA: true})
	}
}

// A client with one request in flight gets its syncs from SyncNow, also before the answer.
func TestInlineSync(t *testing.T) {
	play(t, func(w *world) {
		for tag := uint64(1); tag <= 2*minStreak; tag++ {
			w.write(tag, true)
			if len(w.disk.syncs) > 0 {
				w.disk.endSync(nil)
			}
			w.want("answers", w.answered(), answers{tag: nil})
			w.want("durable", w.disk.durable[0], tag)
		}
		w.want("calls of SyncNow", w.disk.syncsNow, minStreak)
		w.want("in flight", w.dev.InFlight(), 0)
	}, mistakes{dropsFUA: true})
}

func TestFailuresAreAnswered(t *testing.T) {
	play(t, func(w *world) {
		w.disk.submitErr = errDisk
		w.write(1, true)
		w.FailNextSync = errDisk
		w.flush(2)
		w.want("answers", w.answered(), answers{1: errDisk, 2: errDisk})
		w.want("syncs", len(w.disk.syncs), 0)
		w.flush(3)
		w.disk.endSync(nil)
		w.want("the next flush", w.answered(), answers{3: nil})
		w.want("in flight", w.dev.InFlight(), 0)
	})
}

// Throttling delays the answer and not the write. A delayed write with FUA still waits for a sync.
func TestHoldBack(t *testing.T) {
	play(t, func(w *world) {
		w.disk.hold = time.Second
		w.write(1, false)
		w.write(2, true)
		w.want("data", w.disk.data[0], 2)
		time.Sleep(time.Second - 1)
		w.want("during the delay", w.answered(), answers{})
		synctest.Sleep(time.Nanosecond)
		w.want("after the delay", w.answered(), answers{1: nil})
		if len(w.disk.syncs) > 0 {
			w.disk.endSync(nil)
		}
		w.want("after the sync", w.answered(), answers{2: nil})
		w.want("in flight", w.dev.InFlight(), 0)
	}, mistakes{dropsFUA: true})
}

// The client disconnects and writes newer data through another queue. The old write must not overwrite it.
func TestStaleRequestIsRefused(t *testing.T) {
	reconnect := func(w *world) {
		w.disk.beforeSubmit, w.gone = nil, true
		time.Sleep(CheckInterval)
		newRing(w.dev, mistakes{}).write(2, false)
	}
	t.Run("before its batch begins", func(t *testing.T) {
		play(t, func(w *world) {
			reconnect(w)
			w.want("Begin", w.write(1, false), ErrClientGone)
			w.want("data", w.disk.data[0], 2)
			w.want("in flight", w.dev.InFlight(), 0)
		}, mistakes{neverGone: true})
	})
	t.Run("while it waits in the backend", func(t *testing.T) {
		play(t, func(w *world) {
			w.disk.beforeSubmit = func() { reconnect(w) }
			w.write(1, false)
			w.want("answers", w.answered(), answers{1: ErrClientGone})
			w.want("data", w.disk.data[0], 2)
		}, mistakes{neverGone: true})
	})
}

// The requests of all front ends count in one device.
func TestCounts(t *testing.T) {
	total := func(c latency.Counts) (n uint64) {
		for _, k := range c.Ranges {
			n += k
		}
		return n
	}
	play(t, func(w *world) {
		state := func() []any { return []any{w.dev.InFlight(), w.dev.OldestRequest()} }
		w.write(1, false)
		w.flush(2)
		time.Sleep(2 * time.Second)
		other := newRing(DeviceOf(w.dev.Shared()), mistakes{})
		other.Begin(2, 0) // two reads, of which a worker gets one
		read := other.Delegate()
		other.End()
		time.Sleep(time.Second)
		w.want("a flush and a read", state(), "[2 3s]")
		w.disk.endSync(nil)
		w.want("the read", state(), "[1 1s]")
		read.Done()
		w.want("nothing", state(), "[0 0s]")
		writes, flushes := w.dev.Latency()
		w.want("latencies", []any{total(writes), writes.Sum, total(flushes), flushes.Sum}, "[1 0s 1 3s]")
	}, mistakes{forgetsEnd: true})
}

func TestBatchDoesNotAllocate(t *testing.T) {
	r, data := newRing(NewDevice(&disk{}), mistakes{}), []byte{1}
	if n := testing.AllocsPerRun(100, func() {
		r.Reset()
		r.Add(1, Op{Len: 1, Data: data})
		r.run()
	}); n != 0 {
		t.Errorf("%v allocations for each batch", n)
	}
}
