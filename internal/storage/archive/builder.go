package archive

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"io"
	"runtime"
	"sync"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"

	"mars/internal/storage/extent"
)

// record is a write of a log, or a range of an image. A record of a log that changes nothing has no length.
type record struct {
	extent.Range
	Zero   bool  // the range reads as zeroes, and has no data
	Time   int64 // in a log: microseconds since 1970
	Offset int64 // in a log: the offset in the logfile after the record

	data int64 // where its data begins in that of the object
}

// dataSum is a checksum of all data of an object. A restore that is resumed recognises by it what the disk has already.
type dataSum [2]uint32

func (s *dataSum) add(p []byte) {
	*s = dataSum{crc32.Update(s[0], crc32.MakeTable(crc32.Castagnoli), p), crc32.Update(s[1], crc32.IEEETable, p)}
}

// Builder collects the records of one object, and compresses their data meanwhile.
type Builder struct {
	key     Key
	records []record
	sum     dataSum
	bytes   int64
	frame   *[frameSize]byte // the frame that is being filled
	blobs   [1 + maxFrames][]byte
	sealers errgroup.Group
}

// maxSealers is how many processors one object can use. It is set before marsd raises GOMAXPROCS, so it follows the CPU
// limit of a cgroup.
var maxSealers = min(4, runtime.GOMAXPROCS(0))

// NewBuilder returns a Builder without records.
func NewBuilder(k Key) *Builder {
	b := &Builder{key: k}
	b.sealers.SetLimit(maxSealers)
	return b
}

// MaxAdd is how much data can be added between two calls of Full.
const MaxAdd = frameSize

// fullBytes is the amount of data above which an object ends.
const fullBytes = maxFrames*frameSize - MaxAdd

// Full reports whether the object has to end.
func (b *Builder) Full() bool {
	return b.bytes > fullBytes || len(b.records) > maxRecords-2*MaxAdd/blockSize
}

// Empty reports whether the object has no record.
func (b *Builder) Empty() bool { return len(b.records) == 0 }

// Bytes returns the length of the data before its compression.
func (b *Builder) Bytes() int64 { return b.bytes }

// AddWrite adds a record of a log. Without data, its range reads as zeroes.
func (b *Builder) AddWrite(r extent.Range, data []byte, at time.Time, offset int64) {
	b.records = append(b.records, record{Range: r, Zero: data == nil, Time: at.UnixMicro(), Offset: offset})
	b.addData(data)
}

// blockSize is the unit in which images leave out zeroes.
const blockSize = 4096

// AddBlocks adds the content of an image at an address. Calls come in the order of the addresses.
func (b *Builder) AddBlocks(addr int64, p []byte) {
	for len(p) > 0 {
		block := p[:min(int64(len(p)), blockSize-addr%blockSize)]
		zero := extent.AllZero(block)
		b.addRange(addr, int64(len(block)), zero)
		if !zero {
			b.addData(block)
		}
		addr += int64(len(block))
		p = p[len(block):]
	}
}

// AddZeroes adds a range of zeroes to an image, in the same order as AddBlocks.
func (b *Builder) AddZeroes(addr, length int64) { b.addRange(addr, length, true) }

func (b *Builder) addRange(addr, length int64, zero bool) {
	if last := len(b.records) - 1; last >= 0 && b.records[last].End() == addr && b.records[last].Zero == zero {
		b.records[last].Len += length
	} else {
		b.records = append(b.records, record{Range: extent.Range{Off: addr, Len: length}, Zero: zero})
	}
}

var frames = sync.Pool{New: func() any { return new([frameSize]byte) }}

func (b *Builder) addData(p []byte) {
	b.sum.add(p)
	for len(p) > 0 {
		if b.frame == nil {
			b.frame = frames.Get().(*[frameSize]byte)
		}
		n := copy(b.frame[b.bytes%frameSize:], p)
		b.bytes += int64(n)
		p = p[n:]
		if b.bytes%frameSize == 0 {
			b.endFrame()
		}
	}
}

func (b *Builder) endFrame() {
	frame, last := b.frame, b.bytes-1
	b.frame = nil
	b.sealers.Go(func() (err error) {
		defer frames.Put(frame)
		b.blobs[1+last/frameSize], err = b.key.seal(frame[:last%frameSize+1])
		return err
	})
}

var encoders = sync.Pool{New: func() any {
	e, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(frameSize)) // the options are valid
	return e
}}

// seal compresses and encrypts a blob.
func (k Key) seal(plain []byte) (_ []byte, err error) {
	const overhead = 4096
	sealed := bytes.NewBuffer(make([]byte, 0, len(plain)+overhead))
	to, finish := io.Writer(sealed), func() error { return nil }
	if k.signer != nil {
		w, err := age.Encrypt(sealed, k.recipients...)
		if err != nil {
			return nil, err
		}
		to, finish = w, w.Close
	}
	e := encoders.Get().(*zstd.Encoder)
	defer encoders.Put(e)
	e.Reset(to)
	_, err = e.Write(plain)
	closeErr := e.Close()
	finishErr := finish()
	return sealed.Bytes(), cmp.Or(err, closeErr, finishErr)
}

// encodeMap returns the checksum and the records. Most numbers are differences to the record before.
func (b *Builder) encodeMap() []byte {
	out, _ := binary.Append(nil, binary.LittleEndian, b.sum) // it has a fixed size
	var last record
	for _, r := range b.records {
		length := r.Len
		if r.Zero {
			length = -length
		}
		for _, n := range [...]int64{r.Off - last.End(), length, r.Time - last.Time, r.Offset - last.Offset} {
			out = binary.AppendVarint(out, n)
		}
		last = r
	}
	return out
}

// Finish returns the object for the directory of a chain, and sets the hash in its name.
func (b *Builder) Finish(dir string, n *Name, h Header) (_ []byte, err error) {
	if b.frame != nil {
		b.endFrame()
	}
	var blobs [][]byte
	if n.Kind.hasData() {
		b.blobs[0], err = b.key.seal(b.encodeMap())
		blobs = b.blobs[:1+(b.bytes+frameSize-1)/frameSize]
	}
	framesErr := b.sealers.Wait()
	if err := cmp.Or(framesErr, err); err != nil {
		return nil, err
	}
	h.Version = firstVersion
	h.Blobs = make([]blob, len(blobs))
	if n.Kind == Index || len(h.Covers) > 0 || hasGroups(h.Parts) {
		h.Version = groupsVersion
	}
	if len(h.Lost) > 0 {
		h.Version = badBlocksVersion
	}
	for i, p := range blobs {
		b.sealers.Go(func() error {
			h.Blobs[i] = blob{int64(len(p)), hashOf(p)}
			return nil
		})
	}
	_ = b.sealers.Wait() // hashes cannot fail
	line, err := json.Marshal(h)
	if len(line) > maxHeader-firstRead {
		return nil, errors.New("the header of the object is too long")
	}
	n.Hash = hashOf(line)
	return bytes.Join(append([][]byte{[]byte(b.key.sign(dir+"/"+n.String()) + "\n"), line, {'\n'}}, blobs...), nil), err
}
