package transport

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestChooseMethod(t *testing.T) {
	const unlimited = math.MaxFloat64
	for name, c := range map[string]struct {
		*compressor
		limit          float64
		accepted, want method
	}{
		"fast line":                {&compressor{sendRate: 1e9}, unlimited, withZstd, uncompressed},
		"fast line, always":        {&compressor{sendRate: 1e9, always: true}, unlimited, withZstd, withZstd},
		"always, older peer":       {&compressor{always: true}, unlimited, withLZ4, withLZ4},
		"always, peer refuses":     {&compressor{always: true}, unlimited, uncompressed, uncompressed},
		"too fast for zstd":        {&compressor{sendRate: 118e6}, unlimited, withZstd, withLZ4},
		"slow line":                {&compressor{tcpRate: 30e6}, unlimited, withZstd, withZstd},
		"a limit that is not used": {&compressor{sendRate: 1e9, tcpRate: 1e9}, 4e6, withZstd, withZstd},
		"busy processor":           {&compressor{compressRate: 5e6, zstdRate: 2e6}, 4e6, withZstd, withZstd},
	} {
		c.off = new(atomic.Bool)
		if got := c.choose(4096, c.accepted, c.limit); got != c.want {
			t.Errorf("%s: method %d, want %d", name, got, c.want)
		}
	}
}

// pages returns n writes of 8 KiB to 256 pages. A page alone shrinks only to a half.
func pages(n int) (log []byte) {
	for i := range n {
		log = append(append(log, randomBytes(uint64(i%256), 4096)...), make([]byte, 4096)...)
	}
	return log
}

// A subscription finds pages of earlier frames, survives noise and pauses, and has no encoder while it is idle.
func TestLogHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.AlwaysCompress = true
		w := newWorld(t, cfg)
		l := w.h.log(nil)
		got := &copyOf{t: t, real: l}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- w.peer.Log(ctx, "r", testLog, 0, got.deliver) }()
		var all []byte
		send := func(b []byte) (ratio float64) {
			before := w.server.Sent(ClassLog).Wire
			for piece := range slices.Chunk(b, 64<<10) {
				l.change(func() { l.data, l.durable = append(l.data, piece...), l.durable+int64(len(piece)) })
				time.Sleep(cfg.HeartbeatInterval / 10)
			}
			all = append(all, b...)
			return float64(w.server.Sent(ClassLog).Wire-before) / float64(len(b))
		}
		for round := range 2 {
			if first, again := send(pages(256)), send(pages(256)); first < 0.45 || again > 0.05 {
				t.Errorf("round %d: ratios %.2f and %.2f, want 0.5 for new pages and nearly 0 for known ones", round, first, again)
			}
			send(randomBytes(999, 128<<10))
			time.Sleep(2 * cfg.HeartbeatInterval)
			if ratio := send(pages(256)); ratio > 0.1 {
				t.Errorf("round %d: ratio %.2f after noise and heartbeats", round, ratio)
			}
			time.Sleep(idleAfter * cfg.HeartbeatInterval * 2)
			if n := len(w.server.sending.histories.slots); n != 0 {
				t.Errorf("round %d: an idle subscription has %d encoders", round, n)
			}
		}
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) || !bytes.Equal(got.data, all) {
			t.Errorf("%v after %d of %d bytes", err, len(got.data), len(all))
		}
	})
}

func TestHistoryYieldsToOthers(t *testing.T) {
	pool := newEncoderPool(frameWindow, 1)
	a, b := &history{pool: pool, wanted: true}, &history{pool: pool, wanted: true}
	for _, term := range []struct {
		bytes        int
		other, keeps bool
	}{{1, false, true}, {historyWindow, true, true}, {1, true, false}} {
		a.use(term.bytes)
		if term.other && b.use(1) != nil {
			t.Fatal("two encoders from a pool of one")
		}
		a.review(0)
		if (a.flag() != 0) != term.keeps {
			t.Fatalf("%+v: flag %d", term, a.flag())
		}
	}
	if a.use(1) != nil || b.use(1) == nil {
		t.Error("the other subscription does not get the encoder")
	}
}

func zstdPayload(t testing.TB, window int, raw []byte) []byte {
	payload, err := newEncoderPool(window, 1).take().append(nil, raw)
	if err != nil {
		t.Fatal(err)
	}
	return payload
}

func TestEncoderMemory(t *testing.T) {
	raw := pages(maxZstdContent / 8192)
	size := func(window int) uint64 {
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		e := newEncoderPool(window, 1).take()
		e.append(nil, raw)
		runtime.GC()
		runtime.ReadMemStats(&after)
		runtime.KeepAlive(e)
		return after.HeapAlloc - before.HeapAlloc
	}
	runtime.GC() // empties the pools of earlier tests
	if all := maxHistories*size(historyWindow) + maxFrameEncoders*size(frameWindow); all > 128<<20 {
		t.Errorf("the encoders of a server take %d MiB", all>>20)
	}
	if n := len(zstdPayload(t, historyWindow, randomBytes(1, maxZstdContent))); n > maxFrame {
		t.Errorf("noise becomes a frame of %d bytes", n)
	}
}

func readZstd(flags uint32, payload []byte) (frame, error) {
	return (&frameReader{r: bytes.NewReader(encodeFrame(frame{flags: flags, payload: payload})), decoders: new(sync.Pool)}).next()
}

func TestZstdRefuses(t *testing.T) {
	raw, zeros := text(64<<10), make([]byte, 4*maxFrame)
	good, bomb := zstdPayload(t, historyWindow, raw), zstdPayload(t, frameWindow, zeros)
	if f, err := readZstd(flagZstd, good); err != nil || !bytes.Equal(f.payload, raw) {
		t.Fatalf("sound frame: %v", err)
	}
	for name, payload := range map[string][]byte{
		"larger window":            zstdPayload(t, 2*historyWindow, raw),
		"cut":                      good[:len(good)-1],
		"one byte more":            append(bytes.Clone(good), 0),
		"other content":            reseal(len(raw), 1, good[compressHeader:]),
		"bomb":                     bomb,
		"bomb with a smaller size": reseal(maxFrame, crc32.Checksum(zeros[:maxFrame], castagnoli), bomb[compressHeader:]),
	} {
		if _, err := readZstd(flagZstd, payload); !errors.Is(err, errCorrupt) {
			t.Errorf("%s: %v, want ErrCorrupt", name, err)
		}
	}
	if _, err := readZstd(flagZstd|flagCompressed, good); !errors.Is(err, errCorrupt) {
		t.Errorf("two methods: %v, want ErrCorrupt", err)
	}
}

func FuzzZstdFrame(f *testing.F) {
	f.Add(zstdPayload(f, frameWindow, text(1000)))
	f.Fuzz(func(t *testing.T, payload []byte) {
		if got, err := readZstd(flagZstd, payload); (err != nil && !errors.Is(err, errCorrupt)) || len(got.payload) > maxFrame {
			t.Fatalf("%v with %d bytes", err, len(got.payload))
		}
	})
}
