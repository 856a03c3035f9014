package transport

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"

	"mars/internal/sys/wait"
)

// A database writes the same pages again and again, and only a compressor that remembers earlier frames finds them. So
// the zstd frames of a log subscription are parts of one stream, which is flushed after each frame. A frame without
// flagHistory ends that stream on both sides. Other replies begin a new stream with each frame.

// acceptZstd is the value of the query parameter "accept" for frames with flagZstd and flagHistory.
const acceptZstd = "zstd"

// An encoder takes twice its window and about 2 MiB of tables, so those of a server stay below 128 MiB.
const (
	historyWindow    = 8 << 20 // a receiver refuses a larger one
	maxHistories     = 6
	frameWindow      = maxFrame
	maxFrameEncoders = 3
	// maxZstdContent leaves room in a frame for content that does not shrink.
	maxZstdContent = maxFrame - zstdGrowth
	zstdGrowth     = 4096
)

// encoder compresses one stream.
type encoder struct {
	stream *zstd.Encoder
	out    []byte
}

func (e *encoder) Write(p []byte) (int, error) {
	e.out = append(e.out, p...)
	return len(p), nil
}

// append appends the payload of a frame to dst.
func (e *encoder) append(dst, raw []byte) ([]byte, error) {
	defer func() { e.out = nil }()
	e.out = binary.LittleEndian.AppendUint32(dst, uint32(len(raw)))
	e.out = binary.LittleEndian.AppendUint32(e.out, crc32.Checksum(raw, castagnoli))
	if _, err := e.stream.Write(raw); err != nil {
		return nil, err
	}
	err := e.stream.Flush()
	return e.out, err
}

// encoderPool lends a limited number of encoders. The garbage collector frees those that are not in use.
type encoderPool struct {
	window  int
	slots   chan struct{}
	unused  sync.Pool
	refused atomic.Int64 // how often tryTake has found no encoder
}

func newEncoderPool(window, limit int) *encoderPool {
	return &encoderPool{window: window, slots: make(chan struct{}, limit)}
}

// take waits for an encoder at the beginning of a stream.
func (p *encoderPool) take() *encoder {
	p.slots <- struct{}{}
	return p.get()
}

// tryTake returns an encoder without waiting; nil if all encoders are in use.
func (p *encoderPool) tryTake() *encoder {
	if !wait.TrySend(p.slots) {
		p.refused.Add(1)
		return nil
	}
	return p.get()
}

func (p *encoderPool) get() *encoder {
	e, ok := p.unused.Get().(*encoder)
	if !ok {
		e = new(encoder)
		e.stream, _ = zstd.NewWriter(nil, zstd.WithWindowSize(p.window), zstd.WithEncoderConcurrency(1), // valid options
			zstd.WithEncoderCRC(false))
	}
	e.stream.Reset(e)
	return e
}

func (p *encoderPool) put(e *encoder) {
	p.unused.Put(e)
	<-p.slots
}

// history is the stream of one log subscription.
type history struct {
	pool    *encoderPool
	encoder *encoder // nil: there is no stream
	wanted  bool     // a frame has shrunk, so the next one begins a stream

	// The present term. After each one, the subscription has to show that it still needs the encoder.
	began   time.Time
	bytes   int
	refused int64 // pool.refused at began
}

// use returns the encoder for a frame of n bytes; nil if the subscription has none.
func (h *history) use(n int) *encoder {
	if h.encoder == nil && h.wanted {
		h.encoder = h.pool.tryTake()
		h.beginTerm()
	}
	h.bytes += n
	return h.encoder
}

func (h *history) beginTerm() {
	h.began = time.Now()
	h.bytes = 0
	h.refused = h.pool.refused.Load()
}

// review ends the stream after a term without data, or with little data while other subscriptions lack an encoder.
// The next frame has to be sent before use is called again, so that the receiver ends the stream, too.
func (h *history) review(term time.Duration) {
	if h.encoder == nil || time.Since(h.began) < term {
		return
	}
	if h.bytes == 0 || (h.bytes < historyWindow && h.pool.refused.Load() != h.refused) {
		h.end()
	}
	h.beginTerm()
}

func (h *history) end() {
	if h.encoder != nil {
		h.pool.put(h.encoder)
	}
	h.encoder, h.wanted = nil, false
}

// flag returns flagHistory while there is a stream.
func (h *history) flag() uint32 {
	if h.encoder == nil {
		return 0
	}
	return flagHistory
}

// decoder decompresses one stream.
type decoder struct {
	stream *zstd.Decoder
	in     bytes.Reader
}

// takeDecoder returns a decoder at the beginning of a stream.
func takeDecoder(unused *sync.Pool) *decoder {
	d, ok := unused.Get().(*decoder)
	if !ok {
		d = new(decoder)
		d.stream, _ = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(historyWindow)) // valid options
	}
	_ = d.stream.Reset(&d.in) // it fails only after Close
	return d
}

// expand fills raw from the next part of the stream. It decodes at most one block of 128 KiB more than raw takes.
func (d *decoder) expand(part, raw []byte) (int, error) {
	d.in.Reset(part)
	n, err := io.ReadFull(d.stream, raw)
	if err == nil && d.in.Len() > 0 {
		err = fmt.Errorf("%d bytes follow its content", d.in.Len())
	}
	return n, err
}
