package fencing

import (
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/device"
	"mars/device/nbd"
	"mars/internal/sys/inplace"
	"mars/logfile"
)

func at(offset int64) logfile.Position {
	return logfile.Position{Log: logfile.Name{Seq: 1, Host: "a"}, Offset: offset}
}

// engine answers as soon as the fencing enforcer allows that. Each write adds one byte to its log.
type engine struct {
	device.Space
	length  atomic.Int64
	waiting []func() // each judges a FLUSH again
}

func (e *engine) LogEnd() logfile.Position            { return at(e.length.Load()) }
func (e *engine) Submit([]nbd.Op) error               { e.length.Add(1); return nil }
func (*engine) ReadAt([]byte, int64) error            { return nil }
func (*engine) TryReadAt([]byte, int64) (bool, error) { return true, nil }
func (*engine) SyncNow() (bool, error)                { return true, nil }

func (*engine) Locate(int64, int64) (inplace.Place, bool) { return inplace.Place{}, true }

func (e *engine) SyncWhen(allowed func(logfile.Position) (bool, error), done func(error)) {
	end := e.LogEnd()
	var judge func()
	judge = func() {
		if ok, err := allowed(end); ok || err != nil {
			done(err)
			return
		}
		e.waiting = append(e.waiting, judge)
	}
	judge()
}

func (e *engine) RecheckFlushes() {
	waiting := e.waiting
	e.waiting = nil
	for _, judge := range waiting {
		judge()
	}
}

// requests has a read, a write and a FLUSH, as a front end sends them.
type requests [3]chan error

func send(s device.Space) (r requests) {
	for i := range r {
		r[i] = make(chan error, 1)
	}
	if done, err := s.SyncNow(); done {
		r[2] <- err
	} else {
		s.Sync(func(err error) { r[2] <- err })
	}
	if _, ok := inplace.Locate(s, 0, 1); ok {
		r[0] <- nil
	} else if done, err := s.TryReadAt(nil, 0); done {
		r[0] <- err
	} else {
		go func() { r[0] <- s.ReadAt(nil, 0) }()
	}
	go func() { r[1] <- s.Submit(nil) }()
	return r
}

// states has a letter for each request: it is answered (a), waits (w), or has failed (f).
func (r requests) states() (text string) {
	synctest.Wait()
	for _, result := range r {
		if len(result) == 0 {
			text += "w"
			continue
		}
		err := <-result
		result <- err
		if err == nil {
			text += "a"
		} else if errors.Is(err, syscall.ESHUTDOWN) {
			text += "f"
		}
	}
	return text
}

// Each case writes once, lets three seconds pass, sends the requests, and then changes the rules.
func TestRules(t *testing.T) {
	epoch := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC) // of each bubble
	lease := func(seconds time.Duration) Rules {
		return Rules{NeedsLease: true, LeaseEnd: epoch.Add(seconds * time.Second)}
	}
	const bound = 2 * time.Second
	for name, c := range map[string]struct {
		first, then   Rules
		before, after string
	}{
		"no rules":                        {Rules{}, Rules{}, "aaa", "aaa"},
		"the lease lasts":                 {lease(4), lease(4), "aaa", "aaa"},
		"the lease is renewed":            {lease(3), lease(4), "www", "aaa"},
		"the renewal has ended, too":      {lease(1), lease(2), "www", "www"},
		"the standby is dropped":          {lease(1), Rules{}, "www", "aaa"},
		"a successor is known":            {lease(1), Rules{Deposed: true}, "www", "fff"},
		"the standby confirms a FLUSH":    {Rules{Sync: true}, Rules{Sync: true, Confirmed: at(1)}, "aaw", "aaa"},
		"the standby confirms too little": {Rules{Sync: true}, Rules{Sync: true, Confirmed: at(0)}, "aaw", "aaw"},
		"a FLUSH outlasts the role":       {Rules{Sync: true}, Rules{Deposed: true}, "aaw", "aaf"},
		"the lag is within the bound":     {Rules{MaxLoss: 2 * bound}, Rules{}, "aaa", "aaa"},
		"the standby catches up":          {Rules{MaxLoss: bound}, Rules{MaxLoss: bound, Confirmed: at(1)}, "awa", "aaa"},
		"the standby stays behind":        {Rules{MaxLoss: bound}, Rules{MaxLoss: bound, Confirmed: at(0)}, "awa", "awa"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, e := &Enforcer{Now: time.Now}, new(engine)
				defer g.Abandon()
				g.Set(c.first)
				if err := g.Around(e).Submit(nil); err != nil {
					t.Fatal(err)
				}
				time.Sleep(3 * time.Second)
				r := send(g.Around(e))
				before := r.states()
				g.Set(c.then)
				if before != c.before || r.states() != c.after {
					t.Errorf("read, write and FLUSH: %s and then %s, want %s and %s", before, r.states(), c.before, c.after)
				}
			})
		})
	}
}

func TestInheritedWritesCountAsTooOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, e := &Enforcer{Now: time.Now}, new(engine)
		g.Set(Rules{MaxLoss: time.Hour, Confirmed: at(4)})
		g.Inherit(at(5))
		r := send(g.Around(e))
		before := r.states()
		g.Abandon()
		if before != "awa" || r.states() != "afa" {
			t.Errorf("read, write and FLUSH: %s, and %s when marsd stops", before, r.states())
		}
	})
}

func TestWaitingFlushFailsWhenDaemonStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, e := &Enforcer{Now: time.Now}, new(engine)
		g.Set(Rules{Sync: true})
		r := send(g.Around(e))
		g.Set(Rules{Sync: true}) // the FLUSH goes on waiting
		g.Abandon()
		if r.states() != "aaf" {
			t.Errorf("read, write and FLUSH: %s", r.states())
		}
	})
}

// Lag is never too small, is exact to the grain within the limit, and needs bounded memory.
func TestAges(t *testing.T) {
	const limit = time.Second
	seed := rand.Uint64()
	random := rand.New(rand.NewPCG(seed, 0))
	var ages Ages
	var written []time.Time
	for now := time.Now(); len(written) < 5000; now = now.Add(time.Duration(random.IntN(8)) * time.Millisecond) {
		written = append(written, now)
		ages.Add(at(int64(len(written))), now)
		ages.Merge(now.Add(-limit))
		has := max(0, len(written)-1-random.IntN(400))
		got, want := ages.Lag(at(int64(has)), now), now.Sub(written[has])
		if got < want || (want < limit-grain && got > want+grain) || len(ages.list) > int(limit/grain)+2 {
			t.Fatalf("seed %d: a lag of %v instead of %v, with %d entries", seed, got, want, len(ages.list))
		}
	}
}
