package device

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mars/device/nbd"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

const gapSeq = 11 // sequence number of the log after the gap, in these tests

// emergency returns a world with a running primary and a copy of its disk content.
func emergency(t testing.TB, seed uint64, tune func(*EngineConfig)) (*world, []byte) {
	t.Helper()
	return mutantEmergency(t, seed, tune, nil)
}

func mutantEmergency(t testing.TB, seed uint64, tune func(*EngineConfig), m *mutant) (*world, []byte) {
	t.Helper()
	base := make([]byte, crashSize)
	fill(rand.New(rand.NewPCG(seed, 3)), base)
	w := newMutantWorld(t, seed, crashSize, base, tune, m)
	w.primary()
	return w, bytes.Clone(base)
}

// direct switches the engine to emergency mode.
func (w *world) direct() {
	w.t.Helper()
	must(w.t, w.e.StartBypass(context.Background(), name(gapSeq, w.host), func() error { return nil }))
}

// put writes n bytes b at off, to the device and to model.
func (w *world) put(model []byte, off int64, b byte, n int) {
	w.t.Helper()
	op := nbd.Op{Off: off, Len: int64(n), Data: bytes.Repeat([]byte{b}, n)}
	must(w.t, w.e.Submit([]nbd.Op{op}))
	apply(model, &op)
}

// Emergency mode from start to end: the log is written back before the gap is announced, writes go to the disk alone,
// peers cannot read the disk, and logging resumes in the log after the gap.
func TestDirect(t *testing.T) {
	w, model := emergency(t, 1, nil)
	w.put(model, 0, 1, 8192)
	announced := false
	must(t, w.e.StartBypass(context.Background(), name(gapSeq, "a"), func() error {
		announced = true
		if pos, end := w.jour.get(); pos != (logfile.Position{Log: name(1, "a"), Offset: w.e.idx.End().Offset}) || end != pos.Offset {
			t.Errorf("position %v..%d when the gap is announced, want the end of the log: it is not written back", pos, end)
		}
		must(t, diff(w.diskContent(), model))
		return nil
	}))
	if !announced {
		t.Fatal("the gap was not announced")
	}
	if pos, end := w.jour.get(); pos != (logfile.Position{Log: name(gapSeq, "a")}) || end != 0 {
		t.Fatalf("position %v..%d, want the start of the log after the gap", pos, end)
	}
	size, err := w.chain.Size(name(1, "a"))
	must(t, err)
	w.put(model, 4096, 2, 8192)
	zeroes := nbd.Op{Kind: nbd.OpTrim, Off: 512, Len: 1024}
	must(t, w.e.Submit([]nbd.Op{zeroes}))
	apply(model, &zeroes)
	must(t, w.flush())
	must(t, diff(w.content(), model))
	must(t, diff(w.diskContent(), model))
	if now, _ := w.chain.Size(name(1, "a")); now != size {
		t.Errorf("the log has grown from %d to %d", size, now)
	}
	st := w.e.Status()
	if st.Mode != Bypassing || st.Current != name(gapSeq, "a") || st.LogBacklog != 0 || st.Counters.DirectBytes != 8192+1024 {
		t.Errorf("status %+v", st)
	}
	p := make([]byte, 512)
	if _, err := w.e.ReadStable(context.Background(), p, 0); !errors.Is(err, ErrDirect) {
		t.Errorf("a peer reads the disk in emergency mode: %v, want ErrDirect", err)
	}
	if err := w.e.Submit([]nbd.Op{{Off: crashSize, Len: 512, Data: p}}); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("write beyond the end: %v", err)
	}
	if err := w.e.Submit([]nbd.Op{{Off: 0, Len: 512, Data: p[:5]}}); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("write with too little data: %v", err)
	}
	must(t, w.e.StartBypass(context.Background(), name(gapSeq, "a"), nil)) // a second call changes nothing
	wantErr(t, w.e.StartLogging(name(gapSeq+1, "a")), ErrState, "gap")
	must(t, w.e.StartLogging(name(gapSeq, "a")))
	w.put(model, 8192, 3, 4096)
	end, err := w.e.ReadStable(context.Background(), p, 0)
	must(t, err)
	if end.Log != name(gapSeq, "a") || end.Offset == 0 {
		t.Errorf("a peer reads as of %v", end)
	}
	must(t, diff(w.content(), model))
	w.close()
	must(t, diff(w.diskContent(), model))
}

// The role can be discarded, and the engine closed, in emergency mode.
func TestDirectEnds(t *testing.T) {
	for _, how := range []string{"stop", "close", "abandon"} {
		t.Run(how, func(t *testing.T) {
			w, model := emergency(t, 2, nil)
			w.put(model, 0, 1, 4096)
			w.direct()
			w.put(model, 0, 2, 4096)
			switch how {
			case "stop":
				must(t, w.e.StopLogging(context.Background()))
			case "close":
				must(t, w.e.Close())
			case "abandon":
				w.e.abandon()
			}
			if err := w.e.Submit([]nbd.Op{{Off: 0, Len: 512, Data: make([]byte, 512)}}); !errors.Is(err, syscall.ESHUTDOWN) {
				t.Errorf("write after %s: %v, want ESHUTDOWN", how, err)
			}
			if how != "abandon" {
				must(t, diff(w.diskContent(), model))
			}
			if how == "stop" {
				must(t, w.e.StartLogging(name(gapSeq, "a")))
				w.put(model, 0, 3, 512)
				must(t, diff(w.content(), model))
			}
		})
	}
}

// When the log has no space, writes and FLUSH requests wait for emergency mode and get no error.
func TestFullLogStartsEmergencyMode(t *testing.T) {
	var full atomic.Bool
	events := make(chan struct{}, 8)
	w, model := emergency(t, 3, func(c *EngineConfig) {
		c.BypassTimeout = 20 * time.Second
		c.Events = func(e Event) {
			if e.Kind == EventLogError {
				full.Store(true)
				events <- struct{}{}
			}
		}
	})
	w.fs.SetCapacity(crashSize + 96<<10) // the disk file takes space of the same file system
	var wg sync.WaitGroup
	var mu sync.Mutex
	stop := make(chan struct{})
	errs := make(chan error, 8)
	for i := range 4 {
		wg.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-stop:
					return
				default:
				}
				op := nbd.Op{Off: int64(i) * 16 << 10, Len: 4096, Data: bytes.Repeat([]byte{byte(i<<6 | n&63)}, 4096)}
				mu.Lock()
				copy(model[op.Off:], op.Data)
				mu.Unlock()
				if err := w.e.Submit([]nbd.Op{op}); err != nil {
					errs <- err
					return
				}
				if n%8 == 0 {
					if err := w.flush(); err != nil {
						errs <- err
						return
					}
				}
			}
		})
	}
	<-events
	if st := w.e.Status(); !st.LogFull || st.Mode != LogFailed {
		t.Errorf("mode %v, log full: %v; want LogFailed, true", st.Mode, st.LogFull)
	}
	w.direct()
	before := w.e.Status().Counters.DirectBytes
	testutil.WaitFor(t, testutil.Timeout, "writes continue in emergency mode", func() bool { return w.e.Status().Counters.DirectBytes > before+1<<20 })
	close(stop)
	wg.Wait()
	select {
	case err := <-errs:
		t.Fatal(err)
	default:
	}
	must(t, diff(w.content(), model))
	w.fs.SetCapacity(0)
	must(t, w.e.StartLogging(name(gapSeq, "a")))
	w.put(model, 0, 77, 4096)
	w.close()
	must(t, diff(w.diskContent(), model))
}

// When the log has no space and a new log is started, waiting writes continue there. Without BypassTimeout they get
// ENOSPC at once.
func TestFullLogThenNextLog(t *testing.T) {
	for _, timeout := range []time.Duration{0, 20 * time.Second} {
		t.Run(timeout.String(), func(t *testing.T) {
			failed := make(chan struct{}, 1)
			w, model := emergency(t, 4, func(c *EngineConfig) {
				c.BypassTimeout = timeout
				c.Events = func(e Event) {
					if e.Kind == EventLogError {
						failed <- struct{}{}
					}
				}
			})
			w.put(model, 0, 1, 4096)
			w.fs.SetCapacity(1)
			done := make(chan error, 1)
			op := nbd.Op{Off: 0, Len: 16 << 10, Data: bytes.Repeat([]byte{2}, 16<<10)}
			go func() { done <- w.e.Submit([]nbd.Op{op}) }()
			<-failed
			if timeout == 0 {
				if err := <-done; !errors.Is(err, syscall.ENOSPC) {
					t.Fatalf("write to a full log: %v, want ENOSPC", err)
				}
				return
			}
			w.fs.SetCapacity(0)
			must(t, w.e.StartLogging(name(2, "a")))
			must(t, <-done)
			apply(model, &op)
			must(t, diff(w.content(), model))
		})
	}
}

// A write that waits for log space is dropped if its client has disconnected. The client may have sent it again on
// another connection and have overwritten it there since.
func TestWaitingWriteOfDisconnectedClient(t *testing.T) {
	for _, direct := range []bool{false, true} {
		failed := make(chan struct{}, 1)
		w, model := emergency(t, 4, func(c *EngineConfig) {
			c.BypassTimeout = 20 * time.Second
			c.Events = func(e Event) {
				if e.Kind == EventLogError {
					failed <- struct{}{}
				}
			}
		})
		w.put(model, 0, 1, 4096)
		w.fs.SetCapacity(1)
		gone := errors.New("the client has disconnected")
		var cut atomic.Bool
		done := make(chan error, 1)
		go func() {
			done <- w.e.Submit([]nbd.Op{{Off: 0, Len: 16 << 10, Data: bytes.Repeat([]byte{2}, 16<<10), Current: func() error {
				if cut.Load() {
					return gone
				}
				return nil
			}}})
		}()
		<-failed
		cut.Store(true)
		w.fs.SetCapacity(0)
		if direct {
			w.direct()
		} else {
			must(t, w.e.StartLogging(name(2, "a")))
		}
		if err := <-done; !errors.Is(err, gone) {
			t.Errorf("emergency mode %v: the old write returns %v, want the error of Current", direct, err)
		}
		must(t, diff(w.content(), model))
	}
}

// Logging can resume between two steps of a long TRIM in emergency mode. The log then records the rest of the TRIM.
func TestLoggingResumesDuringTrim(t *testing.T) {
	const size = 8 << 20
	w := newWorld(t, 1, size, bytes.Repeat([]byte{7}, size), nil)
	w.primary()
	w.direct()
	begun, goOn := make(chan struct{}, size), make(chan struct{})
	w.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Path: diskPath, Delay: func(crashfs.Op) {
		begun <- struct{}{}
		<-goOn
	}})
	trimmed, resumed := make(chan error, 1), make(chan error, 1)
	go func() { trimmed <- w.e.Submit([]nbd.Op{{Kind: nbd.OpTrim, Len: size}, write(0, 1, 4096)}) }()
	<-begun
	go func() { resumed <- w.e.StartLogging(name(gapSeq, "a")) }()
	testutil.WaitFor(t, time.Minute, "StartLogging waits for the current step of the TRIM", func() bool {
		if !w.e.bypass.Switch.TryRLock() {
			return true
		}
		w.e.bypass.Switch.RUnlock()
		return false
	})
	goOn <- struct{}{}
	select {
	case err := <-resumed:
		must(t, err)
	case <-time.After(time.Minute):
		t.Error("StartLogging waits for the end of the TRIM")
	}
	close(goOn)
	must(t, <-trimmed)
	must(t, diff(w.content(), append(bytes.Repeat([]byte{1}, 4096), make([]byte, size-4096)...)))
}

// BypassTimeout of a waiting write starts again whenever writeback makes progress.
func TestDirectTimeoutRestartsWithProgress(t *testing.T) {
	const timeout = time.Second
	w, model := emergency(t, 5, func(c *EngineConfig) { c.BypassTimeout = timeout })
	w.put(model, 0, 1, 4096)
	if err := w.e.StartBypass(context.Background(), name(gapSeq, "a"), func() error { return errors.New("no") }); err == nil {
		t.Fatal("StartBypass returned no error although the announcement failed")
	}
	done := make(chan error, 1)
	go func() { done <- w.e.Submit([]nbd.Op{{Off: 0, Len: 512, Data: make([]byte, 512)}}) }()
	begin := time.Now()
	testutil.WaitFor(t, testutil.Timeout, "four times BypassTimeout have passed", func() bool {
		w.e.idx.AddWrittenBack(1)
		return time.Since(begin) > 4*timeout
	})
	select {
	case err := <-done:
		t.Fatalf("the write returned while writeback made progress: %v", err)
	default:
	}
	wantErr(t, <-done, syscall.EIO, "the disk took no data")
}

// When BypassTimeout ends, the waiting write gets an error that names the reason.
func TestDirectTimeoutEnds(t *testing.T) {
	w, model := emergency(t, 5, func(c *EngineConfig) { c.BypassTimeout = 10 * time.Millisecond })
	w.put(model, 0, 1, 4096)
	err := w.e.StartBypass(context.Background(), name(gapSeq, "a"), func() error { return errors.New("links cannot be written") })
	wantErr(t, err, nil, "links cannot be written")
	err = w.e.Submit([]nbd.Op{{Off: 0, Len: 512, Data: make([]byte, 512)}})
	wantErr(t, err, syscall.EIO, "no log could be written")
	if w.e.bypass.On() {
		t.Fatal("emergency mode began although the gap was not announced")
	}
	// Emergency mode can still begin.
	w.direct()
	w.put(model, 0, 2, 512)
	must(t, diff(w.diskContent(), model))
}

// After a failed start of emergency mode logging can start again, in a new log.
func TestLoggingAfterFailedBypass(t *testing.T) {
	w, model := emergency(t, 6, nil)
	w.put(model, 0, 1, 4096)
	if err := w.e.StartBypass(context.Background(), name(gapSeq, "a"), func() error { return errors.New("no") }); err == nil {
		t.Fatal("StartBypass returned no error although the announcement failed")
	}
	wantErr(t, w.e.Rotate(name(2, "a")), ErrState, "draining")
	must(t, w.e.StartLogging(name(2, "a")))
	w.put(model, 512, 2, 4096)
	w.close()
	must(t, diff(w.diskContent(), model))
}

// StartBypass refuses a log of another node, a log number that is not higher than the current one, and an idle engine.
func TestStartDirectRefuses(t *testing.T) {
	w, _ := emergency(t, 7, nil)
	say := func() error { t.Error("the gap was announced"); return nil }
	wantErr(t, w.e.StartBypass(context.Background(), name(gapSeq, "b"), say), nil, "not a log of this node")
	w.put(make([]byte, crashSize), 0, 1, 512)
	wantErr(t, w.e.StartBypass(context.Background(), name(1, "a"), say), nil, "does not come after")
	must(t, w.e.StopLogging(context.Background()))
	wantErr(t, w.e.StartBypass(context.Background(), name(gapSeq, "a"), say), ErrState, "idle")
}

// A disk error in emergency mode reaches the client, and logging does not resume while the disk cannot be flushed.
func TestDirectDiskError(t *testing.T) {
	w, model := emergency(t, 8, nil)
	w.direct()
	w.put(model, 0, 1, 512)
	repair := w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: diskPath, Err: syscall.EIO})
	if err := w.flush(); !errors.Is(err, syscall.EIO) {
		t.Fatalf("FLUSH: %v, want EIO", err)
	}
	if w.e.Status().DiskErr == nil {
		t.Error("status does not show the disk error")
	}
	if err := w.e.StartLogging(name(gapSeq, "a")); !errors.Is(err, syscall.EIO) {
		t.Fatalf("StartLogging on a disk that cannot be flushed: %v, want EIO", err)
	}
	if w.e.Status().Mode != Bypassing {
		t.Errorf("mode %v, want Bypassing", w.e.Status().Mode)
	}
	repair()
	must(t, w.e.StartLogging(name(gapSeq, "a")))
	// The failed StartLogging may have lost written data in the page cache, so the next FLUSH must fail.
	if err := w.flush(); !errors.Is(err, syscall.EIO) {
		t.Fatalf("the first FLUSH after the disk error: %v, want EIO", err)
	}
	must(t, w.flush())
}

// StopLogging reports a disk that cannot be flushed, and succeeds when called again after that. A FLUSH then succeeds
// as well: no client is connected that could take the old error.
func TestDirectStopsOnBrokenDisk(t *testing.T) {
	w, model := emergency(t, 8, nil)
	w.direct()
	w.put(model, 0, 1, 512)
	repair := w.fs.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Path: diskPath, Err: syscall.EIO})
	if err := w.e.StopLogging(context.Background()); !errors.Is(err, syscall.EIO) {
		t.Fatalf("StopLogging on a disk that cannot be flushed: %v, want EIO", err)
	}
	if mode := w.e.Status().Mode; mode != Bypassing {
		t.Errorf("mode %v, want Bypassing", mode)
	}
	repair()
	must(t, w.e.StopLogging(context.Background()))
	must(t, w.flush())
}

// Data written in emergency mode before a kill may be only in the page cache, and is in no log. The next FLUSH must
// make it durable.
func TestFlushAfterKillInDirect(t *testing.T) {
	w, model := emergency(t, 9, nil)
	w.direct()
	w.put(model, 0, 1, 8192)
	w.e.abandon()
	w = w.at(w.fs.KillState(), w.jour)
	w.primary()
	must(t, w.flush())
	w = w.at(w.fs.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(9, 0))), w.jour)
	w.recover()
	must(t, diff(w.content(), model))
}

// directCut is what a power cut before, during or after emergency mode leaves.
type directCut struct {
	fs           *crashfs.FS
	jour         *memCheckpointer
	policy       string
	gapAnnounced bool // the gap was announced
	safe         int64
	known        logfile.Position
}

// directRun writes to the log, then in emergency mode, then to the log again, and samples power cuts. h has the device
// content after each write. Between two FLUSH requests the writes do not overlap, because a disk may keep any subset of
// them.
func directRun(t testing.TB, seed uint64, m *mutant, cuts int) ([]directCut, *directHistory) {
	tune := func(c *EngineConfig) {
		c.WritebackAge = time.Hour // some of the log is not on the disk when emergency mode begins
		c.SyncInterval = time.Hour
	}
	w, model := mutantEmergency(t, seed, tune, m)
	r := rand.New(rand.NewPCG(seed, 21))
	if r.IntN(2) == 0 {
		w.fs.SetMetadata(crashfs.Journaled)
	}
	h := &directHistory{}
	h.add(model, false)
	var gapAnnounced atomic.Bool
	var mu sync.Mutex
	var snaps []directCut
	cr := rand.New(rand.NewPCG(seed, 13))
	w.fs.OnOp(func(c *crashfs.Cut) {
		mu.Lock()
		defer mu.Unlock()
		if len(snaps) >= cuts || cr.IntN(4) > 0 {
			return
		}
		p := crashfs.Policies[cr.IntN(len(crashfs.Policies))]
		s := directCut{gapAnnounced: gapAnnounced.Load(), safe: h.safe.Load(), policy: fmt.Sprintf("%v before %v %s", p, c.Op.Kind, c.Op.Path)}
		s.jour = w.jour.clone()
		s.known = (logfile.Position{Log: name(1, "a")})
		if h.known.Load() != nil {
			s.known = *h.known.Load()
		}
		s.fs = c.Crash(p, cr)
		snaps = append(snaps, s)
	})
	var open int // number of writes since the last FLUSH
	step := func(direct bool) {
		if r.IntN(5) == 0 || open >= 8 {
			n, end := h.n(), w.e.idx.End()
			if w.flush() == nil {
				h.safe.Store(n)
				h.known.Store(&end)
				open = 0
			}
			return
		}
		op := nbd.Op{Off: int64(open) * 12 << 10, Len: 4096}
		op.Data = make([]byte, op.Len)
		fill(r, op.Data)
		apply(model, &op)
		h.add(model, direct)
		must(t, w.e.Submit([]nbd.Op{op}))
		open++
	}
	for range 12 {
		step(false)
	}
	var writer sync.WaitGroup
	writer.Go(func() { // waits while the log is drained, and continues in emergency mode
		must(t, w.e.rep.Await(context.Background(), func() (bool, error) { m := w.e.getMode(); return m == Draining || m == Bypassing, nil }))
		for range 12 {
			step(true)
		}
	})
	must(t, w.e.StartBypass(context.Background(), name(gapSeq, "a"), func() error {
		gapAnnounced.Store(m == nil || !m.announceLate)
		if m != nil {
			m.pass()
		}
		return nil
	}))
	if m != nil {
		m.from.Store(true)
		testutil.WaitFor(t, testutil.Timeout, "writes in emergency mode", func() bool { return w.e.rep.Counters.DirectBytes.Load() > 16<<10 })
		m.release()
		gapAnnounced.Store(true)
	}
	writer.Wait()
	must(t, w.e.StartLogging(name(gapSeq, "a")))
	open = 0 // StartLogging has flushed the writes of emergency mode
	for range 6 {
		step(false)
	}
	w.fs.OnOp(nil)
	w.e.abandon()
	mu.Lock()
	defer mu.Unlock()
	return snaps, h
}

// directHistory has the content of the device after each write, and whether that write was made in emergency mode.
type directHistory struct {
	mu     sync.Mutex
	images [][]byte
	direct []bool
	safe   atomic.Int64 // number of writes that a FLUSH covers
	known  atomic.Pointer[logfile.Position]
}

func (h *directHistory) add(image []byte, direct bool) {
	h.mu.Lock()
	h.images, h.direct = append(h.images, bytes.Clone(image)), append(h.direct, direct)
	h.mu.Unlock()
}

func (h *directHistory) n() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return int64(len(h.images) - 1)
}

// check recovers after a power cut. Each block must have its content of some state since the last FLUSH. Data of
// emergency mode may be on the disk only after the gap was announced. If the log after the gap has records, all writes
// of emergency mode must be on the disk.
func (h *directHistory) check(t testing.TB, s directCut) error {
	w := &world{t: t, fs: s.fs, jour: s.jour, size: crashSize, host: "a"}
	w.open()
	pos, _ := s.jour.get()
	if _, _, err := w.e.RecoverKnown(context.Background(), knownTo(s.known), false); err != nil {
		return fmt.Errorf("recovery at %v: %w", pos, err)
	}
	image := make([]byte, crashSize)
	if err := w.e.ReadAt(image, 0); err != nil {
		return fmt.Errorf("read at %v: %w", pos, err)
	}
	records := w.e.idx.End().Log.Seq >= gapSeq && w.e.idx.End().Offset > 0
	firstDirect, lastDirect := -1, 0
	for i, d := range h.direct {
		if d && firstDirect < 0 {
			firstDirect = i
		}
		if d {
			lastDirect = i
		}
	}
	low := int(s.safe)
	if records {
		low = max(low, lastDirect)
	}
	for off := 0; off < crashSize; off += 512 {
		found := -1
		for k := low; k < len(h.images) && found < 0; k++ {
			if bytes.Equal(image[off:off+512], h.images[k][off:off+512]) {
				found = k
			}
		}
		if found < 0 {
			return fmt.Errorf("block at %d does not match any state since write %d, which is durable", off, low)
		}
		if firstDirect >= 0 && found >= firstDirect && !s.gapAnnounced {
			return fmt.Errorf("block at %d was written in emergency mode before the gap was announced", off)
		}
		if firstDirect >= 0 && found >= firstDirect && pos.Log.Seq < gapSeq {
			return fmt.Errorf("block at %d was written in emergency mode, but the position is still %v", off, pos)
		}
	}
	return nil
}

// Power cuts before, during and after emergency mode lose nothing that a FLUSH covered.
func TestDirectPowerCut(t *testing.T) {
	seed := testutil.Seed(t)
	for round := range uint64(12) {
		snaps, h := directRun(t, seed+round, nil, 24)
		if len(snaps) == 0 {
			t.Fatal("no cut was sampled")
		}
		for i, s := range snaps {
			if err := h.check(t, s); err != nil {
				t.Fatalf("seed %d cut %d (%s): %v", seed+round, i, s.policy, err)
			}
		}
	}
}

// Negative control: check finds each of these faults.
func TestDirectPowerCutMutants(t *testing.T) {
	seed := testutil.Seed(t)
	for name, broken := range map[string]func() *mutant{
		"emergency mode before the log is on the disk": func() *mutant { return &mutant{late: true} },
		"emergency mode before the gap is announced":   func() *mutant { return &mutant{announceLate: true} },
		"logging resumes before the disk is flushed":   func() *mutant { return &mutant{lazy: diskPath} },
	} {
		t.Run(name, func(t *testing.T) {
			for round := range uint64(60) {
				snaps, h := directRun(t, seed+round, broken(), 24)
				for _, s := range snaps {
					if err := h.check(t, s); err != nil {
						t.Logf("noticed in round %d: %v", round, err)
						return
					}
				}
			}
			t.Fatal("no power cut revealed the fault")
		})
	}
}
