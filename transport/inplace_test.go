package transport

import (
	"bytes"
	"net/url"
	"testing"
	"testing/synctest"
	"time"
)

// lentBlock is the size of the blocks of a fakeLog that lends. Every third one is only in its file.
const lentBlock = 100_000

// Lend returns bytes that done destroys, as the next user of that memory would.
func (l *fakeLog) Lend(off int64, n int) (p []byte, done func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.lends || off/lentBlock%3 == 2 {
		return nil, nil
	}
	p = bytes.Clone(l.data[off:][:min(int64(n), lentBlock-off%lentBlock)])
	l.lent.Add(1)
	return p, func() {
		clear(p)
		l.returned.Add(1)
	}
}

func TestLogTravelsInPlace(t *testing.T) {
	for name, open := range map[string]func(*testing.T) *world{
		"one connection": func(t *testing.T) *world { return newWorld(t, testConfig()) },
		"lanes":          func(t *testing.T) *world { return lossyWorld(t, 4, 20*time.Millisecond) },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := open(t)
			content := randomBytes(1, 2<<20)
			l := w.h.log(content)
			l.lends = true
			l.sealed = true
			placed := make([]byte, len(content))
			ctx := WithPlacer(t.Context(), func(off int64, n int) []byte { return placed[off:][:n] })
			got := &copyOf{t: t, real: l}
			if err := w.peer.Log(ctx, "r", testLog, 0, got.deliver); err != nil || !bytes.Equal(got.data, content) {
				t.Errorf("%s: the copy differs: %v", name, err)
			}
			if !bytes.Equal(placed, content) {
				t.Errorf("%s: the frames have not arrived in their places", name)
			}
			synctest.Wait()
			if l.lent.Load() == 0 || l.returned.Load() != l.lent.Load() {
				t.Errorf("%s: %d of %d loans were returned", name, l.returned.Load(), l.lent.Load())
			}
		})
	}
}

func TestLogPlacesNoCompressedFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.AlwaysCompress = true
		w := newWorld(t, cfg)
		l := w.h.log(text(50_000))
		l.lends = true
		l.sealed = true
		ctx := WithPlacer(t.Context(), func(off int64, n int) []byte {
			t.Errorf("%d bytes for offset %d ask for a place", n, off)
			return nil
		})
		got := &copyOf{t: t, real: l}
		if err := w.peer.Log(ctx, "r", testLog, 0, got.deliver); err != nil || !bytes.Equal(got.data, l.data) {
			t.Errorf("the copy differs: %v", err)
		}
	})
}

// A client before version 0.6 refuses frames with flagHeaderSum.
func TestLogHeaderSumOnlyOnRequest(t *testing.T) {
	for sum, want := range map[string]uint32{"": 0, sumOfHeader: flagHeaderSum} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, testConfig())
			w.h.log(randomBytes(1, 1000))
			query := url.Values{"offset": {"0"}, "sum": {sum}}
			x, err := w.peer.start(t.Context(), request{class: ClassLog, stream: true, method: "GET", path: "/v1/log/r/" + testLog, query: query})
			if err != nil {
				t.Fatal(err)
			}
			defer x.done()
			frames := &frameReader{r: x.Body}
			for _, flags := range []uint32{flagHeartbeat, want} {
				if f, err := frames.next(); err != nil || f.flags != flags {
					t.Errorf("sum=%s: flags %#x, want %#x: %v", sum, f.flags, flags, err)
				}
			}
		})
	}
}
