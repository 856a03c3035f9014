package transport

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pierrec/lz4/v4"
)

// acceptLZ4 is the value of the query parameter "accept" with which a client asks for compressed frames in a log or
// range reply. Servers without compression ignore it, and clients without compression do not send it.
const acceptLZ4 = "lz4"

// The payload of a compressed frame is an LZ4 block, or a part of a zstd stream, after
//
//	0  u32  length of the content, 1 to maxFrame
//	4  u32  CRC-32C of the content
const compressHeader = 8

// Compression must save both bytes and time.
const (
	minCompress    = 512      // a smaller frame takes one network packet anyway
	compressSample = 16 << 10 // of a frame longer than four samples, one from its middle is compressed first
	// A frame must shrink by an eighth. After one that does not, the next frame is sent uncompressed; after the second
	// in a row the next 2, then 4, up to maxSkipped. So data that cannot be compressed costs nearly no processor time.
	maxSkipped = 64
	// The network must be slower than half the rate of the compressor.
	rateMargin = 2
	// assumedCompressRate is the rate of the compressor before it has been measured, in bytes per second.
	assumedCompressRate = 300e6
	assumedZstdRate     = 150e6
	// slowPath is the rate of a network below which zstd is used even if a busy processor makes it seem too slow.
	slowPath = 12.5e6
	// rateSample is the least amount of data from which a rate is computed, in bytes.
	rateSample      = minPiece
	tcpRateInterval = 250 * time.Millisecond // interval at which the delivery rate of TCP is read
)

// compressor decides whether frames of one class to one peer are compressed, and compresses them.
type compressor struct {
	off    *atomic.Bool // compression is switched off
	always bool         // see Config.AlwaysCompress

	mu             sync.Mutex
	skip, lastSkip int     // frames to send uncompressed before the next attempt; the last such number
	compressRate   float64 // bytes per second that the compressor reads; 0 = not known
	zstdRate       float64 // the same for zstd
	sendRate       float64 // bytes per second that were sent; 0 = not known
	tcpRate        float64 // bytes per second that TCP has delivered; 0 = not known
	tcpReadAt      time.Time
}

// method is a way to send a frame.
type method int

const (
	uncompressed method = iota
	withLZ4
	withZstd
)

// choose returns the best method up to accepted that keeps up with the network, for a frame with n bytes of content.
// limit is the rate that the settings allow, in bytes per second.
func (c *compressor) choose(n int, accepted method, limit float64) method {
	if n < minCompress || accepted == uncompressed || c.off.Load() {
		return uncompressed
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	// Without a measured rate the network has not been busy, so it is fast enough.
	link := min(limit, cmp.Or(c.sendRate, limit), cmp.Or(c.tcpRate, limit))
	best := withLZ4
	switch {
	case c.always, link <= max(slowPath, cmp.Or(c.zstdRate, assumedZstdRate)/rateMargin):
		best = accepted
	case link > cmp.Or(c.compressRate, assumedCompressRate)/rateMargin:
		return uncompressed
	}
	if c.skip > 0 {
		c.skip--
		return uncompressed
	}
	return best
}

// average returns a moving average: old, moved a quarter of the way to v.
func average(old, v float64) float64 {
	if old == 0 {
		return v
	}
	return old + (v-old)/4
}

// recordSend updates the rate of the network after n bytes were sent, and periodically reads that of TCP.
func (c *compressor) recordSend(n int, took time.Duration, g *timeoutConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n >= rateSample && took > 0 {
		c.sendRate = average(c.sendRate, float64(n)/took.Seconds())
	}
	if now := time.Now(); now.Sub(c.tcpReadAt) >= tcpRateInterval {
		c.tcpReadAt = now
		c.tcpRate = deliveryRate(g.Conn)
		if g.path != nil { // the connection can be one of many
			c.tcpRate = max(c.tcpRate, g.path.Rate())
		}
	}
}

// recordAttempt updates the rate of a method, and how many frames are skipped.
func (c *compressor) recordAttempt(rate *float64, n int, took time.Duration, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n >= rateSample && took > 0 {
		*rate = average(*rate, float64(n)/took.Seconds())
	}
	if ok {
		c.lastSkip = 0
		return
	}
	c.lastSkip = min(max(2*c.lastSkip, 1), maxSkipped)
	c.skip = c.lastSkip
}

// compress compresses raw into dst, which is as long as raw. It returns the length of the payload; 0 if raw should be
// sent uncompressed.
func (c *compressor) compress(dst, raw []byte) int {
	begin, n := time.Now(), len(raw)
	if n > 4*compressSample {
		at := (n - compressSample) / 2
		if compressBlock(dst, raw[at:at+compressSample]) == 0 {
			c.recordAttempt(&c.compressRate, compressSample, time.Since(begin), false)
			return 0
		}
	}
	m := compressBlock(dst, raw)
	c.recordAttempt(&c.compressRate, n, time.Since(begin), m > 0)
	return m
}

// compressZstd appends the payload of a frame to dst; nil if raw should be sent uncompressed. Content that has entered
// the history has to be sent, even if it has not shrunk.
func (fw *frameWriter) compressZstd(dst, raw []byte) ([]byte, error) {
	e := fw.history.use(len(raw))
	if e == nil {
		e = fw.c.s.sending.frameEncoders.take()
		defer fw.c.s.sending.frameEncoders.put(e)
	}
	begin := time.Now()
	out, err := e.append(dst, raw)
	shrunk := len(out)-len(dst) <= len(raw)-len(raw)/8
	fw.compressor.recordAttempt(&fw.compressor.zstdRate, len(raw), time.Since(begin), shrunk)
	fw.history.wanted = shrunk && fw.c.class == ClassLog
	if !shrunk && fw.history.encoder == nil {
		return nil, err
	}
	return out, err
}

// compress returns a payload after its compression into room, and its flag; raw and 0 if that does not pay.
func (fw *frameWriter) compress(m method, room, raw []byte) (_ []byte, flag uint32, _ error) {
	if m == withLZ4 {
		if n := fw.compressor.compress(room[:len(raw)], raw); n > 0 {
			return room[:n], flagCompressed, nil
		}
	} else if out, err := fw.compressZstd(room[:0], raw); out != nil || err != nil {
		return out, flagZstd, err
	}
	return raw, 0, nil
}

// compressBlock writes the payload of a compressed frame to dst and returns its length; 0 if that is more than seven
// eighths of raw.
func compressBlock(dst, raw []byte) int {
	room := len(raw) - len(raw)/8
	n, err := lz4.CompressBlock(raw, dst[compressHeader:room], nil)
	if err != nil || n == 0 { // 0 means that the result does not fit into dst
		return 0
	}
	binary.LittleEndian.PutUint32(dst[0:], uint32(len(raw)))
	binary.LittleEndian.PutUint32(dst[4:], crc32.Checksum(raw, castagnoli))
	return compressHeader + n
}

// decompress returns the content of a compressed frame in a buffer for putBuffer. It never uses more memory than an
// uncompressed frame can.
func decompress(payload []byte, expand func(in, raw []byte) (int, error)) (buf *[]byte, raw []byte, err error) {
	if len(payload) <= compressHeader {
		return nil, nil, fmt.Errorf("%w: compressed frame of %d bytes", errCorrupt, len(payload))
	}
	size := binary.LittleEndian.Uint32(payload)
	if size > maxFrame || size == 0 {
		return nil, nil, fmt.Errorf("%w: %d bytes of compressed frame claim to be %d, at most %d are allowed",
			errCorrupt, len(payload), size, maxFrame)
	}
	buf = getBuffer(int(size))
	raw = (*buf)[:size:size]
	n, err := expand(payload[compressHeader:], raw)
	switch {
	case err != nil:
		err = fmt.Errorf("%w: compressed frame: %v", errCorrupt, err)
	case n != int(size):
		err = fmt.Errorf("%w: compressed frame has %d bytes, says %d", errCorrupt, n, size)
	case crc32.Checksum(raw, castagnoli) != binary.LittleEndian.Uint32(payload[4:]):
		err = fmt.Errorf("%w: content of a compressed frame does not have its checksum", errCorrupt)
	}
	if err != nil {
		putBuffer(buf)
		return nil, nil, err
	}
	return buf, raw, nil
}
