package netpath_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/transport/internal/netpath"
	"mars/transport/internal/netpath/netpathtest"
)

const (
	rate    = 1 << 20
	distant = 150 * time.Millisecond
	wide    = 4 << 20 // a window with which one connection fills the path
)

// world has flows on one path, in fake time.
type world struct {
	ctx   context.Context
	path  *netpath.Path
	route *netpathtest.Path
	work  sync.WaitGroup
}

func inWorld(t *testing.T, roundTrip time.Duration, window int64, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{ctx: t.Context(), path: netpath.New(), route: &netpathtest.Path{RoundTrip: roundTrip, Rate: rate, Window: window}}
		t.Cleanup(w.work.Wait)
		test(w)
	})
}

// sender is a flow with one connection.
type sender struct {
	*netpath.Flow
	conn *netpathtest.Conn
	sent atomic.Int64
}

func (w *world) newSender() *sender {
	conn := &netpathtest.Conn{Path: w.route}
	return &sender{Flow: w.path.NewFlow(netpath.NewSocket(conn.State), time.Second), conn: conn}
}

func (s *sender) send(ctx context.Context, rank netpath.Rank, bytes int) {
	for bytes > 0 {
		s.Begin(rank)
		grant, err := s.Acquire(ctx, bytes, int64(bytes))
		if err != nil {
			return
		}
		s.conn.Add(grant.Bytes)
		s.Written(grant)
		s.sent.Add(int64(grant.Bytes))
		bytes -= grant.Bytes
	}
}

// endless starts flows that always have something to send.
func (w *world) endless(rank netpath.Rank, count int) (group []*sender) {
	for range count {
		s := w.newSender()
		w.work.Go(func() { s.send(w.ctx, rank, 1<<30) })
		group = append(group, s)
	}
	return group
}

// shares returns the part of the path that each group gets once it has settled.
func shares(groups ...[]*sender) []float64 {
	const seconds = 5
	result := make([]float64, len(groups))
	for range 2 {
		time.Sleep(seconds * time.Second)
		clear(result)
		for i, group := range groups {
			for _, s := range group {
				result[i] += float64(s.sent.Swap(0)) / rate / seconds
			}
		}
	}
	return result
}

func wantShares(t *testing.T, got []float64, want ...float64) {
	t.Helper()
	for i := range want {
		if got[i] < want[i]*0.85 || got[i] > want[i]*1.15 {
			t.Errorf("shares of the line: %.3f, want %.3f", got, want)
			return
		}
	}
}

func TestRanksShareFullPath(t *testing.T) {
	for _, roundTrip := range []time.Duration{time.Millisecond, distant} {
		inWorld(t, roundTrip, wide, func(w *world) {
			wantShares(t, shares(w.endless(netpath.Copy, 20), w.endless(netpath.Log, 3), w.endless(netpath.Awaited, 1)), 0.1, 0.09, 0.81)
		})
	}
}

func TestCopiesGetWhatSlowLogLeaves(t *testing.T) {
	inWorld(t, distant, 20<<10, func(w *world) {
		wantShares(t, shares(w.endless(netpath.Log, 1), w.endless(netpath.Copy, 20)), 0.11, 0.89)
	})
}

func TestStuckReceiversStopNoOther(t *testing.T) {
	inWorld(t, distant, wide, func(w *world) {
		for _, s := range w.endless(netpath.Log, 100) {
			w.route.Change(func() { s.conn.Stuck = true })
		}
		wantShares(t, shares(w.endless(netpath.Copy, 1)), 1)
	})
}

// 200 logs overload the path. Each gets its part, and a small FLUSH meets only a short queue.
func TestSmallFlushPassesManyLogs(t *testing.T) {
	for _, others := range []netpath.Rank{netpath.Log, netpath.Awaited} {
		inWorld(t, distant, wide, func(w *world) {
			logs := w.endless(others, 200)
			wantShares(t, shares(logs[:20], logs[180:]), 0.1, 0.1)
			database := w.newSender()
			for range 10 {
				begin := time.Now()
				database.send(w.ctx, netpath.Awaited, 16<<10)
				if delay := time.Since(begin) + w.route.Queue(); delay > distant*2/3 {
					t.Errorf("beside logs of rank %d, a FLUSH is delayed by %v", others, delay)
				}
				time.Sleep(2 * distant)
			}
		})
	}
}

func TestWaitingFlowShowsLife(t *testing.T) {
	inWorld(t, distant, wide, func(w *world) {
		last := w.endless(netpath.Copy, 10)[9:]
		if got := shares(last)[0]; got == 0 || got > 0.001 {
			t.Errorf("the youngest copy has got %g of the line, want a few bytes", got)
		}
	})
}

// More connections are wanted only if they would carry more.
func TestConnectionsOnlyWhilePathHasRoom(t *testing.T) {
	for window, want := range map[int64]bool{20 << 10: true, wide: false} {
		inWorld(t, distant, window, func(w *world) {
			s := w.newSender()
			s.send(w.ctx, netpath.Log, 4*rate)
			needs := s.Needs(1 << 30)
			starved := s.Starved()
			if (needs > 1) != want || starved != want {
				t.Errorf("with a window of %d bytes, the flow needs %d connections; starved: %v", window, needs, starved)
			}
		})
	}
}

// Connections that ignore loss, as those of bbr do, get only what a policer lets pass. The flow needs no further ones,
// may keep only a few, and the path reports itself as saturated.
func TestConnectionsBehindPolicer(t *testing.T) {
	inWorld(t, distant, wide, func(w *world) {
		w.route.Change(func() { w.route.Burst = 25 * time.Millisecond })
		w.endless(netpath.Copy, 20)
		log := w.newSender()
		log.send(w.ctx, netpath.Log, 10*rate)
		before := w.path.Usage()
		begin := time.Now()
		log.send(w.ctx, netpath.Log, 20*rate)
		after := w.path.Usage()
		seconds := time.Since(begin).Seconds()

		used := float64(after.Delivered-before.Delivered) / seconds / rate
		lost := float64(after.Lost-before.Lost) / float64(after.Packets-before.Packets)
		saturated := (after.Saturated - before.Saturated).Seconds() / seconds
		if used < 0.85 || lost > 0.03 || saturated < 0.9 {
			t.Errorf("%.2f of the bandwidth with a loss of %.3f, saturated for %.2f of the time", used, lost, saturated)
		}
		if needs, mayKeep := log.Needs(1<<30), log.Share(); needs > 0 || mayKeep > 16 {
			t.Errorf("the log needs %d connections, and may keep %d", needs, mayKeep)
		}
	})
}
