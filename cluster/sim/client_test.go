package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"

	"mars/cluster/daemon/export"
	"mars/cluster/daemon/export/exporttest"
	"mars/device"
	"mars/device/nbd"
	"mars/internal/testkit/oracle"
	"mars/logfile"
)

// session is the device on one node while it exists, with the application that uses it. It replaces the NBD server.
type session struct {
	exporttest.NoSocket
	w    *world
	n    *node
	inc  *incarnation
	eng  *device.Engine
	dev  nbd.Backend
	log  logfile.Name // the log with which the device began
	hist *writeHistory
	rng  *rand.Rand

	mu      sync.Mutex
	closed  bool
	inUse   bool
	dropped bool // it was closed while it was in use, and not for a reload
	flying  int
	idle    chan struct{}   // closed when flying is 0 and the device is closed
	blocked []span          // areas of requests without an answer
	volumes map[string]bool // the further volumes that have a device

	ops, acked int
	waited     time.Duration // time that the current request has waited for members
	wrote      time.Duration // when the last write was answered
	active     time.Duration // when the device appeared, or the last request ended. Guarded by mu.
}

type span struct{ off, len int64 }

// openExport is Config.OpenExport: it makes the device, and starts the application.
func (inc *incarnation) openExport(cfg device.ExportConfig) (export.Exported, error) {
	name, eng := cfg.Resource, cfg.Engine
	if inc.isDead() {
		return nil, errors.New("the machine is dead")
	}
	if name != string(res) {
		return inc.openVolume(name, eng)
	}
	w := inc.n.w
	s := &session{w: w, n: inc.n, inc: inc, eng: eng, log: eng.Status().Current, idle: make(chan struct{}), active: w.now(), volumes: map[string]bool{}}
	img, err := s.content()
	if err != nil {
		return nil, err // like a client
	}
	if inc.isDead() {
		return nil, errors.New("the machine is dead")
	}
	w.attribute(s, w.padded(img))
	w.appeared(s.hist, s.log.Seq)
	w.mu.Lock()
	s.rng = w.rng(uint64(1000 + len(w.sessions)))
	w.sessions = append(w.sessions, s)
	w.mu.Unlock()
	w.note("device appears on %s, log %s, history %d", s.n.name, s.log, s.hist.id)
	s.dev = cfg.Space
	w.work.Go(s.application)
	return s, nil
}

func (s *session) Path() string { return "sim:" + s.n.name }

func (s *session) OpenCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inUse {
		return 1
	}
	return 0
}

func (s *session) InFlight() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.flying
}

// Stop removes the device.
func (s *session) Stop(ctx context.Context) error {
	s.mu.Lock()
	if !s.closed {
		s.dropped = s.inUse
		s.closed, s.inUse = true, false
		if s.flying == 0 {
			close(s.idle)
		}
		defer s.w.note("device removed from %s", s.n.name)
	}
	s.mu.Unlock()
	select {
	case <-s.idle:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// serves reports whether clients can use the device.
func (s *session) serves() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.closed && !s.inc.isDead()
}

// enter begins a request; false if the device is gone.
func (s *session) enter() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.inc.isDead() {
		return false
	}
	s.flying++
	return true
}

func (s *session) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active = s.w.now()
	s.flying--
	if s.flying == 0 && s.closed {
		close(s.idle)
	}
}

// application uses the device and sends requests while it is allowed to.
func (s *session) application() {
	for s.serves() {
		pause := time.Duration(40+s.rng.IntN(220)) * time.Millisecond
		s.w.mu.Lock()
		if s.w.burst {
			pause /= 10
		}
		stop := s.w.calm || s.n.noApp > 0 || s.n.unused
		silent := s.n.silent
		s.w.mu.Unlock()
		s.mu.Lock()
		s.inUse = !stop && !s.closed
		s.mu.Unlock()
		if stop || silent {
			pause = 20 * time.Millisecond
		} else if !s.enter() {
			return
		} else {
			s.request()
			s.leave()
		}
		select {
		case <-time.After(pause):
		case <-s.inc.dead:
			return
		case <-s.w.ended:
			return
		}
	}
}

// maxLatency is the longest time that a request may take while the disk answers at once (P10). A request may take
// longer only while the log has no space, or emergency mode begins or ends.
const maxLatency = 4 * time.Second

// request sends some concurrent writes, or sometimes a FLUSH.
func (s *session) request() {
	began := time.Now()
	if s.rng.IntN(5) == 0 {
		s.flush()
	} else {
		s.write()
	}
	st := s.eng.Status()
	if d := time.Since(began) - s.waited; d > maxLatency && !s.inc.isDead() && !s.w.crowded(s.n) {
		s.w.violation("P10", "a request took %v on %s", d, s.n.name)
	}
	s.waited = 0
	if !s.inc.isDead() {
		s.w.reached(s.hist, st.Current.Seq)
	}
	if st.Mode == device.Bypassing || st.Mode == device.Draining {
		s.w.outdate(s.n) // the others cannot fetch writes of emergency mode
	}
}

// answer records the result of a request, unless the machine is dead.
func (s *session) answer(number uint64, err error, sp span) {
	if s.inc.isDead() {
		return
	}
	if err != nil {
		s.blocked = append(s.blocked, sp)
		s.hist.torn = s.hist.torn || s.eng.Status().Mode == device.Bypassing
	} else {
		s.acked++
	}
	if jerr := s.hist.j.Complete(number, err); jerr != nil {
		panic(jerr)
	}
}

// sync waits until everything acknowledged so far is durable.
func (s *session) sync() error {
	began := time.Now()
	done := make(chan error, 1)
	s.dev.Sync(func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-time.After(maxLatency):
	}
	if s.eng.Status().Confirm.Members == 0 {
		return <-done
	}
	err := <-done // it waits for members: checkPromise limits that, not P10
	s.waited = time.Since(began)
	return err
}

func (s *session) flush() {
	number, err := s.hist.j.Submit(oracle.KindFlush, 0, 0, s.n.i)
	if err != nil {
		panic(err)
	}
	s.ops++
	before := s.promise()
	err = s.sync()
	s.answer(number, err, span{})
	if err == nil && !s.inc.isDead() {
		s.checkPromise(number, before)
		if len(before.members) > 0 {
			s.n.flushed(before)
		}
	}
}

func (s *session) write() {
	var ops []nbd.Op
	var numbers []uint64
	var taken []span
	fua := false
	for range 1 + s.rng.IntN(3) {
		sp := span{len: int64(1+s.rng.IntN(1<<s.rng.IntN(6))) * oracle.SectorSize}
		sp.off = s.rng.Int64N((s.eng.Size()-sp.len)/oracle.SectorSize+1) * oracle.SectorSize
		sp, used := s.withinVolume(sp)
		if !used || overlaps(taken, sp) || overlaps(s.blocked, sp) {
			continue
		}
		taken = append(taken, sp)
		op := nbd.Op{Kind: nbd.OpWrite, Off: sp.off, Len: sp.len, FUA: s.rng.IntN(4) == 0}
		kind := oracle.KindWrite
		switch s.rng.IntN(12) {
		case 0:
			op.Kind, kind = nbd.OpTrim, oracle.KindTrim
		case 1:
			op.Kind, kind = nbd.OpZeroes, oracle.KindZero
		default:
			if op.FUA {
				kind = oracle.KindFUA
			}
		}
		fua = fua || kind == oracle.KindFUA
		number, err := s.hist.j.Submit(kind, sp.off, sp.len, s.n.i)
		if err != nil {
			panic(err)
		}
		if kind == oracle.KindWrite || kind == oracle.KindFUA {
			op.Data = make([]byte, sp.len)
			oracle.FillRequest(op.Data, s.w.s.seed, uint32(s.hist.id), number)
		}
		ops, numbers = append(ops, op), append(numbers, number)
		s.ops++
	}
	if len(ops) == 0 {
		return
	}
	err := s.dev.Submit(ops)
	s.wrote = s.w.now()
	for i, op := range ops {
		if !op.FUA || err != nil || op.Kind != nbd.OpWrite {
			s.answer(numbers[i], err, taken[i])
		}
	}
	if !fua || err != nil {
		return
	}
	err = s.sync()
	for i, op := range ops {
		if op.FUA && op.Kind == nbd.OpWrite {
			s.answer(numbers[i], err, taken[i])
		}
	}
	if err != nil && !errors.Is(err, syscall.EIO) && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.ESHUTDOWN) && !s.inc.isDead() {
		s.w.note("%s answers a flush with %v", s.n.name, fmt.Sprint(err))
	}
}

func overlaps(list []span, s span) bool {
	for _, x := range list {
		if s.off < x.off+x.len && x.off < s.off+s.len {
			return true
		}
	}
	return false
}
