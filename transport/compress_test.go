package transport

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pierrec/lz4/v4"

	"mars/internal/testkit/faultnet"
)

// text returns content that compresses well, but is not just a repeated block.
func text(n int) []byte {
	var b []byte
	for i := 0; len(b) < n; i++ {
		b = append(b, "record number "+strconv.Itoa(i*i)+" of the database; "...)
	}
	return b[:n]
}

// newPacker returns a compressor for a connection that is slower than compression, even on a busy machine.
func newPacker() *compressor { return &compressor{off: new(atomic.Bool), sendRate: 1e3} }

func packed(t testing.TB, raw []byte) []byte {
	t.Helper()
	dst := make([]byte, len(raw))
	n := compressBlock(dst, raw)
	if n == 0 {
		t.Fatalf("%d bytes do not shrink", len(raw))
	}
	return dst[:n]
}

func TestCompressRoundTrip(t *testing.T) {
	for _, n := range []int{minCompress, 4096, 4097, 5 * compressSample, maxFrame} {
		raw := text(n)
		buf, got, err := decompress(packed(t, raw), lz4.UncompressBlock)
		if err != nil || !bytes.Equal(got, raw) {
			t.Errorf("%d bytes were decompressed to %d bytes, %v", n, len(got), err)
			continue
		}
		putBuffer(buf)
	}
}

// reseal returns a compressed payload with the given header. The checksums of the frame around it are right, so only
// decompress can find the fault.
func reseal(size int, sum uint32, block []byte) []byte {
	b := binary.LittleEndian.AppendUint32(nil, uint32(size))
	return append(binary.LittleEndian.AppendUint32(b, sum), block...)
}

func TestDecompressRefuses(t *testing.T) {
	raw := text(64 << 10)
	good := packed(t, raw)
	sum := crc32.Checksum(raw, castagnoli)
	zeros := make([]byte, maxFrame)
	bomb := make([]byte, lz4.CompressBlockBound(4*maxFrame))
	n, err := lz4.CompressBlock(make([]byte, 4*maxFrame), bomb, nil)
	if err != nil || n == 0 {
		t.Fatal(n, err)
	}
	bomb = bomb[:n]
	for name, p := range map[string][]byte{
		"nothing":                  nil,
		"no block":                 good[:compressHeader],
		"cut":                      good[:len(good)-1],
		"one byte more":            append(bytes.Clone(good), 0),
		"longer than said":         reseal(len(raw)-1, sum, good[compressHeader:]),
		"shorter than said":        reseal(len(raw)+1, sum, good[compressHeader:]),
		"not shorter":              reseal(len(good), sum, good[compressHeader:]),
		"other content":            reseal(len(raw), sum^1, good[compressHeader:]),
		"too large":                reseal(maxFrame+1, sum, good[compressHeader:]),
		"bomb with its real size":  reseal(4*maxFrame, 0, bomb),
		"bomb with a smaller size": reseal(maxFrame, crc32.Checksum(zeros, castagnoli), bomb),
		"bomb of 4 GiB":            reseal(1<<32-1, 0, bomb),
		"negative":                 reseal(-1, 0, bomb),
		"offset before content":    reseal(100, 0, []byte{0x14, 'a', 0xff, 0xff, 0, 0, 0}),
	} {
		if _, got, err := decompress(p, lz4.UncompressBlock); !errors.Is(err, errCorrupt) {
			t.Errorf("%s: %d bytes, %v, want ErrCorrupt", name, len(got), err)
		}
	}
}

// Every bit flip in a compressed frame is detected.
func TestCompressedFrameDamage(t *testing.T) {
	good := encodeFrame(frame{flags: flagCompressed, offset: 4096, durable: 8192, payload: packed(t, text(1000))})
	more := make([]byte, 2*maxFrame) // more data follows, as on a live stream
	for i := range len(good) * 8 {
		bad := bytes.Clone(good)
		bad[i/8] ^= 1 << (i % 8)
		fr := &frameReader{r: io.MultiReader(bytes.NewReader(bad), bytes.NewReader(more)), decoders: new(sync.Pool)}
		if f, err := fr.next(); !errors.Is(err, errCorrupt) {
			t.Fatalf("bit %d flipped: %v %+v, want ErrCorrupt", i, err, f)
		}
	}
	if _, err := (&frameReader{r: bytes.NewReader(good)}).next(); !errors.Is(err, errCorrupt) {
		t.Errorf("compressed frame that was not requested: %v, want ErrCorrupt", err)
	}
	for _, flags := range []uint32{flagHeartbeat, flagError} {
		b := encodeFrame(frame{flags: flagCompressed | flags, payload: packed(t, text(1000))})
		if _, err := (&frameReader{r: bytes.NewReader(b), decoders: new(sync.Pool)}).next(); !errors.Is(err, errCorrupt) {
			t.Errorf("compressed frame with flags %#x: %v, want ErrCorrupt", flags, err)
		}
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add(packed(f, text(1000)))
	f.Add(packed(f, make([]byte, maxFrame)))
	f.Add(reseal(100, 0, []byte{0x14, 'a', 0xff, 0xff, 0, 0, 0}))
	f.Fuzz(func(t *testing.T, in []byte) {
		buf, raw, err := decompress(in, lz4.UncompressBlock)
		if err != nil {
			if !errors.Is(err, errCorrupt) || raw != nil {
				t.Fatalf("%v with %d bytes", err, len(raw))
			}
			return
		}
		if len(raw) > maxFrame || crc32.Checksum(raw, castagnoli) != binary.LittleEndian.Uint32(in[4:]) {
			t.Fatalf("accepted %d bytes from %d", len(raw), len(in))
		}
		putBuffer(buf)
	})
}

// The compressor is used only where it saves time: for compressible frames on a connection that is slower than the
// compression.
func TestCompressorDecides(t *testing.T) {
	count := func(pk *compressor, raw []byte, frames int) (tries, used int) {
		dst := make([]byte, len(raw))
		for range frames {
			if pk.choose(len(raw), withLZ4, math.MaxFloat64) == withLZ4 {
				tries++
				if pk.compress(dst, raw) > 0 {
					used++
				}
			}
		}
		return
	}
	const frames = 1000
	if _, used := count(newPacker(), text(16<<10), frames); used != frames {
		t.Errorf("text on a slow connection: %d of %d frames are compressed, want all", used, frames)
	}
	if tries, used := count(newPacker(), randomBytes(3, 16<<10), frames); used != 0 || tries > 30 {
		t.Errorf("noise: %d tries in %d frames, %d compressed; want at most 30 tries, 0 compressed", tries, frames, used)
	}
	for name, pk := range map[string]*compressor{
		"fast line":            {off: new(atomic.Bool), sendRate: 1e10},
		"line never busy":      {off: new(atomic.Bool)},
		"compressor is slower": {off: new(atomic.Bool), sendRate: 2e7, compressRate: 2e7, zstdRate: 1e7},
	} {
		if tries, _ := count(pk, text(16<<10), frames); tries != 0 {
			t.Errorf("%s: %d tries, want 0", name, tries)
		}
	}
	off := newPacker()
	off.off.Store(true)
	if tries, _ := count(off, text(16<<10), frames); tries != 0 {
		t.Errorf("compression switched off: %d tries, want 0", tries)
	}
	if tries, _ := count(newPacker(), text(minCompress-1), frames); tries != 0 {
		t.Errorf("tiny frames: %d tries, want 0", tries)
	}
	// After incompressible data, text is compressed again soon.
	pk := newPacker()
	count(pk, randomBytes(3, 16<<10), frames)
	if _, used := count(pk, text(16<<10), frames); used < frames-2*maxSkipped {
		t.Errorf("text after noise: %d of %d frames are compressed, want nearly all", used, frames)
	}
	// If writes never block, the rate that TCP reports decides.
	pk = &compressor{off: new(atomic.Bool), sendRate: 1e10, tcpRate: 1e3}
	if _, used := count(pk, text(4096), 10); used != 10 {
		t.Errorf("slow connection that is not busy: %d of 10 frames are compressed, want all", used)
	}
}

// BenchmarkPackNoise measures the additional cost of incompressible data: one sample in many frames.
func BenchmarkPackNoise(b *testing.B) {
	raw, dst := randomBytes(5, maxFrame), make([]byte, maxFrame)
	pk := newPacker()
	b.SetBytes(int64(len(raw)))
	for b.Loop() {
		if pk.choose(len(raw), withLZ4, math.MaxFloat64) == withLZ4 && pk.compress(dst, raw) > 0 {
			b.Fatal("noise was compressed")
		}
		crc32.Checksum(raw, castagnoli) // the checksum that every frame needs
	}
}

func BenchmarkPackText(b *testing.B) {
	raw, dst := text(maxFrame), make([]byte, maxFrame)
	b.SetBytes(int64(len(raw)))
	n := 0
	for b.Loop() {
		n = compressBlock(dst, raw)
	}
	b.ReportMetric(float64(len(raw))/float64(n), "ratio")
}

// shipSlow transfers a complete log over a slow connection and returns the time that took.
func shipSlow(t *testing.T, content []byte, client, server bool) (took time.Duration, s *Server) {
	cfg := testConfig()
	cfg.NoCompression = !server
	w := newWorld(t, cfg)
	w.peer.SetCompression(client)
	w.net.SetAll(faultnet.Link{Rate: 1 << 20})
	l := w.h.log(content)
	l.sealed = true
	begin := time.Now()
	got := &copyOf{t: t, real: l}
	if err := w.peer.Log(t.Context(), "r", testLog, 0, got.deliver); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got.data, content) || !got.sealed || got.beyond {
		t.Fatalf("got %d bytes, sealed=%v", len(got.data), got.sealed)
	}
	return time.Since(begin), w.server
}

// Compression is used only if both sides support it, so old and new nodes work together. On a slow connection text then
// arrives much sooner, and incompressible data not later.
func TestLogCompression(t *testing.T) {
	const size = 2 << 20
	run := func(content []byte, client, server bool) (took time.Duration, compressed int64, sent Sent) {
		synctest.Test(t, func(t *testing.T) {
			var s *Server
			took, s = shipSlow(t, content, client, server)
			compressed, sent = s.Compressed(), s.Sent(ClassLog)
		})
		return
	}
	plain, n, _ := run(text(size), false, true)
	if n != 0 {
		t.Errorf("a client without compression got %d compressed frames", n)
	}
	if _, n, _ := run(text(size), true, false); n != 0 {
		t.Errorf("a server with NoCompression sent %d compressed frames", n)
	}
	packed, n, sent := run(text(size), true, true)
	if n == 0 || packed > plain*2/3 || sent.Content != size || sent.Wire > size*2/3 {
		t.Errorf("text: %d compressed frames, %v instead of %v, %+v", n, packed, plain, sent)
	}
	noise, n, sent := run(randomBytes(9, size), true, true)
	if n != 0 || noise > plain*101/100 {
		t.Errorf("noise: %d compressed frames, %v instead of %v, %+v", n, noise, plain, sent)
	}
	t.Logf("2 MiB at 1 MiB/s: text %v, compressed %v, noise %v", plain, packed, noise)
}

func TestRangeCompression(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, testConfig())
		w.net.SetAll(faultnet.Link{Rate: 1 << 20})
		w.h.device = append(text(4<<20), randomBytes(2, 1<<20)...)
		w.h.end = Position{Log: testLog, Offset: 77}
		got := make([]byte, len(w.h.device))
		for range 2 {
			if pos, err := w.peer.ReadRange(t.Context(), "r", 0, got); err != nil || pos != w.h.end {
				t.Fatal(pos, err)
			}
			if !bytes.Equal(got, w.h.device) {
				t.Fatal("the received range differs")
			}
			clear(got)
		}
		if sent := w.server.Sent(ClassSync); w.server.Compressed() == 0 || sent.Wire > sent.Content*3/4 || sent.Content != int64(2*len(got)) {
			t.Errorf("%d frames compressed, %+v; want at most 3/4 of the content on the wire", w.server.Compressed(), sent)
		}
	})
}

// A peer requests compressed frames unless compression is switched off.
func TestCompressionIsRequested(t *testing.T) {
	p := NewPeer(testIdentity(t, testSecret(1), "hostb"), "hosta", "127.0.0.1:1", Config{Log: discard()})
	defer p.Close()
	q := url.Values{}
	if p.acceptCompressed(q) == nil || q.Get("accept") != "lz4,zstd" {
		t.Errorf("query %v, want accept=lz4,zstd", q)
	}
	p.SetCompression(false)
	if q = (url.Values{}); p.acceptCompressed(q) != nil || len(q) > 0 {
		t.Errorf("query with compression switched off: %v, want none", q)
	}
}
