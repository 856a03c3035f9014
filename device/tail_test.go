package device

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/nbd"
	"mars/internal/storage/logtail"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
	"mars/logfile"
)

// tailNode is an engine on real files whose recent log stays in memory. It writes back only on request.
type tailNode struct {
	*Engine
	logs   *logfile.Chain
	budget *pagecache.Budget
	reads  atomic.Int64 // of logfiles
}

func newTailNode(tb testing.TB, host string, size, cache int64) *tailNode {
	n := &tailNode{budget: pagecache.New(cache)}
	dir := tb.TempDir()
	var err error
	n.logs, err = logfile.OpenChain(readCounter{vfs.OS, &n.reads}, dir)
	must(tb, err)
	tb.Cleanup(func() { n.logs.Close() })
	n.logs.LimitCache(n.budget)
	n.Engine = openFileWorld(tb, dir, size, logfile.Position{Log: name(1, "a")}, func(c *EngineConfig) {
		c.Host = host
		c.Chain = n.logs
		c.PageCache = n.budget
		c.WritebackAge = time.Hour
	}).e
	return n
}

// tailPair is a primary and its secondary.
type tailPair struct {
	tb      testing.TB
	a, b    *tailNode
	shipped int64
	frame   []byte
}

func newTailPair(tb testing.TB, size, cache int64) *tailPair {
	p := &tailPair{tb: tb, a: newTailNode(tb, "a", size, cache), b: newTailNode(tb, "b", size, cache), frame: make([]byte, 1<<20)}
	_, _, err := p.a.Recover(tb.Context(), false)
	must(tb, err)
	must(tb, p.a.StartLogging(name(1, "a")))
	must(tb, p.b.logs.AppendRaw(name(1, "a"), 0, nil))
	must(tb, p.b.SetReplay(tb.Context(), true))
	return p
}

// read fills frame from the log of the primary.
func (p *tailPair) read(frame []byte, off int64) {
	if p.a.logs.Tail().Copy(name(1, "a"), frame, off) < len(frame) {
		_, err := p.a.logs.ReadAt(name(1, "a"), frame, off)
		must(p.tb, err)
	}
}

// ship gives the secondary the rest of the log.
func (p *tailPair) ship() {
	end := p.a.idx.End()
	intake := p.b.logs.Tail().NewIntake(logtail.IntakeConfig{
		Log:    end.Log,
		Append: p.b.logs.AppendRaw,
		Urgent: func(int64) bool { return false },
		Stored: func(int64) {},
		Failed: func(error) {},
	})
	for p.shipped < end.Offset {
		size := int64(len(p.frame))
		n := min(size-p.shipped%size, end.Offset-p.shipped)
		frame := intake.Place(p.shipped, int(n))
		if frame == nil {
			frame = p.frame[:n]
		}
		p.read(frame, p.shipped)
		must(p.tb, intake.Add(p.shipped, frame))
		p.shipped += n
	}
	must(p.tb, intake.Close())
	_, err := p.b.logs.SyncRaw(end.Log)
	must(p.tb, err)
}

// applyOnSecondary waits until the disk of the secondary has what was shipped.
func (p *tailPair) applyOnSecondary() {
	_, err := p.b.ReadReplica(p.tb.Context(), nil, 0, p.a.idx.End())
	must(p.tb, err)
	must(p.tb, p.b.WriteBack(p.tb.Context()))
}

func TestTailServesReadsReplayAndWriteback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		p := newTailPair(t, size, 16<<20)
		r := rand.New(rand.NewPCG(1, 2))
		model := make([]byte, size)
		write := func(off, n int64) {
			fill(r, model[off:off+n])
			must(t, p.a.Submit([]nbd.Op{{Off: off, Len: n, Data: model[off : off+n]}}))
		}
		write(0, size)
		for range 50 {
			write(512*r.Int64N(size/1024), 512*(1+r.Int64N(64)))
		}
		got := make([]byte, size)
		must(t, p.a.ReadAt(got, 0))
		must(t, diff(got, model))
		p.ship()
		p.applyOnSecondary()
		must(t, p.a.WriteBack(t.Context()))
		for _, n := range []*tailNode{p.a, p.b} {
			_, err := n.disk.ReadAt(got, 0)
			must(t, err)
			must(t, diff(got, model))
			if reads := n.reads.Load(); reads > 0 {
				t.Errorf("%s has read its logfile %d times", n.cfg.Host, reads)
			}
			if held := n.logs.Tail().Held(name(1, "a")); len(held) > 0 {
				t.Errorf("%s keeps %v after writeback", n.cfg.Host, held)
			}
		}
	})
}

func TestTailIsNotForALateReplay(t *testing.T) {
	for how, postpone := range map[string]func(*testing.T, *Engine){
		"paused":  func(t *testing.T, e *Engine) { must(t, e.SetReplay(t.Context(), false)) },
		"delayed": func(_ *testing.T, e *Engine) { e.SetReplayDelay(time.Hour) },
	} {
		synctest.Test(t, func(t *testing.T) {
			const size = 2 << 20
			p := newTailPair(t, size, 16<<20)
			postpone(t, p.b.Engine)
			must(t, p.a.Submit([]nbd.Op{{Len: size, Data: make([]byte, size)}}))
			p.ship()
			if n := pagecache.BufferBytes(p.b.budget); n > 0 {
				t.Errorf("a %s replica takes %d bytes", how, n)
			}
		})
	}
}

// processorTimeOf returns the processor time of this process during f.
func processorTimeOf(tb testing.TB, f func()) time.Duration {
	used := func() time.Duration {
		var usage syscall.Rusage
		must(tb, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	before := used()
	f()
	return used() - before
}

// BenchmarkTail compares the processor time of both engines with and without memory for the recent log. A copy of each
// frame stands for the network.
func BenchmarkTail(b *testing.B) {
	for _, request := range []int64{1 << 20, 4 << 10} {
		for _, memory := range []bool{false, true} {
			b.Run(fmt.Sprintf("request=%d/memory=%v", request, memory), func(b *testing.B) { benchTail(b, request, memory) })
		}
	}
}

func benchTail(b *testing.B, request int64, memory bool) {
	const size = 48 << 20
	p := newTailPair(b, size, 256<<20)
	if !memory {
		takeAllBuffers(b, p.a.budget)
		takeAllBuffers(b, p.b.budget)
	}
	data := make([]byte, request)
	var primary, secondary time.Duration
	for b.Loop() {
		primary += processorTimeOf(b, func() {
			for off := int64(0); off < size; off += request {
				must(b, p.a.Submit([]nbd.Op{{Off: off, Len: request, Data: data}}))
			}
		})
		sending := processorTimeOf(b, func() {
			for off := int64(0); off < size; off += int64(len(p.frame)) {
				p.read(p.frame, p.shipped+off)
			}
		})
		primary += sending
		secondary += processorTimeOf(b, p.ship) - sending
		secondary += processorTimeOf(b, p.applyOnSecondary)
		primary += processorTimeOf(b, func() { must(b, p.a.WriteBack(b.Context())) })
	}
	gigabytes := float64(b.N) * size / 1e9
	b.ReportMetric(primary.Seconds()/gigabytes, "primary-s/GB")
	b.ReportMetric(secondary.Seconds()/gigabytes, "secondary-s/GB")
}

func takeAllBuffers(tb testing.TB, budget *pagecache.Budget) {
	for buf := pagecache.TakeBuffer(budget); buf != nil; buf = pagecache.TakeBuffer(budget) {
		tb.Cleanup(buf.Free)
	}
}
