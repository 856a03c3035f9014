package device

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/nbd"
	"mars/internal/format/blockquery"
	"mars/internal/sys/wait"
	"mars/internal/sys/window"
	"mars/internal/testkit/crashfs"
	"mars/logfile"
)

const roundTrip = 150 * time.Millisecond

var errOutage = errors.New("the line is down")

// lineSource answers queries over a network with unlimited bandwidth.
type lineSource struct {
	*engineSource
	delay    time.Duration
	failFrom int64 // reads from this offset on fail; 0: none does
	cutAfter int   // reads fail after so many bytes; 0: none does
	sent     atomic.Int64
}

func (s *lineSource) Ask(ctx context.Context, q blockquery.SyncQuery, dst []byte) ([]byte, logfile.Position, error) {
	if err := q.Check(); err != nil {
		return nil, logfile.Position{}, err
	}
	if q.Kind == blockquery.Read && s.failFrom > 0 && q.Ranges[0].Off >= s.failFrom {
		return nil, logfile.Position{}, errors.Join(errOutage, wait.Sleep(ctx, 3*time.Second))
	}
	answer, end, err := s.e.AnswerQuery(ctx, q, dst)
	if q.Kind == blockquery.Read && s.cutAfter > 0 && len(answer) > s.cutAfter {
		return answer[:s.cutAfter], logfile.Position{}, errOutage
	}
	s.sent.Add(int64(len(answer)))
	if s.hook != nil {
		s.hook(q.Ranges[0].Off)
	}
	return answer, end, errors.Join(err, wait.Sleep(ctx, s.delay))
}

// syncOverLine runs a full sync in fake time, and checks its round trips in a row and its bytes.
func syncOverLine(t *testing.T, from, to *Engine, start int64, maxRounds int, maxBytes int64) {
	t.Helper()
	src, begin := &lineSource{engineSource: &engineSource{e: from}, delay: roundTrip}, time.Now()
	_, err := to.FullSync(t.Context(), asked(src), nil, start, to.Size(), func(SyncProgress) {})
	must(t, err)
	if rounds := int(time.Since(begin) / roundTrip); rounds > maxRounds || src.sent.Load() > maxBytes {
		t.Errorf("%d round trips and %d bytes, want at most %d and %d", rounds, src.sent.Load(), maxRounds, maxBytes)
	}
}

// A full sync needs few round trips, sends little more than the blocks that differ, and continues after an outage.
func TestSyncOverWAN(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, half = 40 << 20, 21 << 20
		r := rand.New(rand.NewPCG(1, 1))
		base := make([]byte, size)
		fill(r, base)
		src := newWorld(t, 1, size, base, nil)
		src.primary()
		target := func(content []byte) *world {
			return newWorld(t, 1, size, content, func(c *EngineConfig) { c.Host = "b" })
		}

		w := target(nil)
		var done int64
		broken := &lineSource{engineSource: &engineSource{e: src.e}, delay: roundTrip, failFrom: half}
		_, err := w.e.FullSync(t.Context(), asked(broken), nil, 0, size, func(p SyncProgress) { done = p.Done })
		if !errors.Is(err, errOutage) || done != half {
			t.Fatalf("the sync ends at %d with %v, want an outage at %d", done, err, half)
		}
		syncOverLine(t, src.e, w.e, done, 5, (size-half)*1001/1000)
		disk, err := w.fs.Crash(crashfs.LoseAll, r).ReadFile(diskPath)
		must(t, err)
		must(t, diff(disk, base))

		for range size / 4096 / 100 {
			disk[r.IntN(size)]++
		}
		w = target(disk)
		syncOverLine(t, src.e, w.e, 0, 4, size/100*12/10)
		must(t, diff(w.diskContent(), base))
	})
}

// The cost of a sync of terabytes follows the blocks that have data on one of the sides.
func TestSyncOfSparseTerabytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, blocks = 4 << 40, 2048
		primary, _ := fileEngine(t, size, nil)
		w := newFileWorld(t, size, logfile.Position{Log: name(1, "a")}, func(c *EngineConfig) { c.Host = "b" })
		block := bytes.Repeat([]byte{7}, 4096)
		for off := int64(0); off < size; off += size / blocks {
			must(t, primary.Submit(ops(nbd.Op{Off: off, Data: block})))
		}
		_, err := w.disk.WriteAt(block, size/2+4096)
		must(t, err)
		syncOverLine(t, primary, w.e, 0, 6, blocks*4096*102/100)
		got, want := make([]byte, 8192), append(block, make([]byte, 4096)...)
		for off := int64(0); off < size; off += size / blocks {
			must(t, w.e.ReadAt(got, off))
			must(t, diff(got, want))
		}
	})
}

// Comparisons that are ahead of the copy leave the memory of the node to the copy.
func TestSyncWithSmallBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const chunk, chunks = 64 << 10, 256
		src := newWorld(t, 1, chunks*chunk, bytes.Repeat([]byte{1}, chunks*chunk), nil)
		src.primary()
		w := newWorld(t, 1, chunks*chunk, nil, func(c *EngineConfig) {
			c.Host, c.Transfers, c.FullSync = "b", window.NewBudget(12<<20), SyncSizes{Chunk: chunk, Window: 8 * chunk}
		})
		syncOverLine(t, src.e, w.e, 0, chunks/9, chunks*chunk*101/100)
	})
}

// A resync ends although the connection breaks in each long answer.
func TestSyncKeepsPartsOfAnswers(t *testing.T) {
	const size, parts = 1 << 20, 8
	base := make([]byte, size)
	fill(rand.New(rand.NewPCG(2, 2)), base)
	src, w := newWorld(t, 1, size, base, nil), newWorld(t, 1, size, nil, func(c *EngineConfig) { c.Host = "b" })
	src.primary()
	var err error
	for range parts {
		_, err = w.e.FullSync(t.Context(), asked(&lineSource{engineSource: &engineSource{e: src.e}, cutAfter: size / parts}), nil, 0, size, func(SyncProgress) {})
	}
	must(t, err)
	must(t, diff(w.diskContent(), base))
}
