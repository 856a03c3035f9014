package transport

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/format/blockquery"
	"mars/internal/storage/extent"
	"mars/internal/sys/window"
)

func (h *fakeHandler) AnswerQuery(_ context.Context, _, _ string, q blockquery.SyncQuery, dst []byte) ([]byte, Position, error) {
	for _, r := range q.Ranges {
		dst = append(dst, h.device[r.Off:r.End()]...)
	}
	return dst, h.end, nil
}

func checked(t *testing.T, q blockquery.SyncQuery) blockquery.SyncQuery {
	if err := q.Check(); err != nil {
		t.Error(err)
	}
	return q
}

// The largest query gets its answer. The server refuses a malformed one, and the client an answer that is too long.
func TestQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, testConfig())
		w.h.device, w.h.end = randomBytes(1, 2<<20), Position{Log: testLog, Offset: 77}
		q := blockquery.SyncQuery{Kind: blockquery.Read}
		for i := range int64(blockquery.MaxRanges) {
			q.Ranges.Add(extent.Range{Off: 512 * i, Len: 256})
		}
		var got []byte
		want, _, _ := w.h.AnswerQuery(t.Context(), "", "", checked(t, q), nil)
		if pos, err := w.peer.Query(t.Context(), "r", checked(t, q), func(p []byte) { got = append(got, p...) }); err != nil || pos != w.h.end || !bytes.Equal(got, want) {
			t.Errorf("%d bytes at %v: %v", len(got), pos, err)
		}
		q.Ranges = extent.Ranges{{Len: 2 << 20}}
		if err := w.peer.json(t.Context(), request{method: "POST", path: "/v1/query/r", body: q}, maxSmallBody, nil); !errors.Is(err, ErrRefused) {
			t.Errorf("a read of 2 MiB: %v", err)
		}
		q.Kind = blockquery.Extents
		if _, err := w.peer.Query(t.Context(), "r", checked(t, q), func([]byte) {}); !errors.Is(err, errCorrupt) {
			t.Errorf("an answer of 2 MiB: %v", err)
		}
	})
}

// endlessSync keeps a window of reads filled until stop is called, and counts their bytes.
func (w *world) endlessSync(t *testing.T) (arrived *atomic.Int64, stop func()) {
	w.h.device, arrived = randomBytes(1, 1<<20), new(atomic.Int64)
	ctx, cancel := context.WithCancel(t.Context())
	read := window.Job{Bytes: 1 << 20, FreesEarly: true, Run: func(ctx context.Context) error {
		q := blockquery.SyncQuery{Kind: blockquery.Read, Ranges: extent.Ranges{{Len: 1 << 20}}}
		_, err := w.peer.Query(ctx, "r", checked(t, q), func(p []byte) { arrived.Add(int64(len(p))) })
		return err
	}}
	var running sync.WaitGroup
	running.Go(func() {
		reads := window.New(ctx, nil, 4*window.MaxJobs)
		for reads.Go(read) == nil {
		}
		if err := reads.Wait(); !errors.Is(err, context.Canceled) {
			t.Errorf("the sync has failed: %v", err)
		}
	})
	return arrived, func() { cancel(); running.Wait() }
}

// However many connections a sync has, a log that is behind gets nine times its bytes.
func TestLogGoesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 48 << 20
		w := lossyWorld(t, maxSubstreams, 75*time.Millisecond)
		l := w.h.log(randomBytes(2, size))
		l.sealed = true
		arrived, stop := w.endlessSync(t)
		defer stop()
		var before int64
		err := w.peer.Log(t.Context(), "r", testLog, 0, func(off int64, _ []byte, _ int64, _ bool) error {
			if off <= size/2 {
				before = arrived.Load()
			}
			return nil
		})
		if share := float64(arrived.Load()-before) / (size / 2); err != nil || share < 0.07 || share > 0.16 {
			t.Errorf("the sync has got %.2f bytes for each byte of the log: %v", share, err)
		}
	})
}

// A resync whose requests take seconds each runs more of them, because the path has room.
func TestSyncWidensOnLossyLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		arrived, stop := lossyWorld(t, 1, 150*time.Millisecond).endlessSync(t)
		defer stop()
		time.Sleep(10 * time.Second) // fake time
		arrived.Store(0)
		time.Sleep(5 * time.Second)
		const possible = window.MaxJobs * (32 << 10) * 5 / 0.3
		if share := float64(arrived.Load()) / possible; share < 0.8 {
			t.Errorf("the sync has got %.2f of what its connections can carry", share)
		}
	})
}

func TestLimitHoldsForWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate, seconds = 1 << 20, 20
		w := lossyWorld(t, 1, 75*time.Millisecond)
		if err := w.server.SetTraffic(Traffic{Limits: Limits{Sync: rate}}); err != nil {
			t.Fatal(err)
		}
		arrived, stop := w.endlessSync(t)
		time.Sleep(seconds * time.Second) // fake time
		stop()
		if share := float64(arrived.Load()) / rate / seconds; share < 0.9 || share > 1.02 {
			t.Errorf("the sync has got %.2f of its limit", share)
		}
	})
}
