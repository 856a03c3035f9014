package emptymap

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"mars/internal/sys/vfs"
)

const (
	version    = 1
	headerSize = 512     // one sector, which a power cut does not tear
	maxChunks  = 1 << 23 // 1 PiB; later blocks never count as empty
	maxBlocks  = maxChunks * chunkBlocks
)

var (
	magic      = [8]byte{'M', 'A', 'R', 'S', 'z', 'e', 'r', 'o'}
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	errDamaged = errors.New("the file is damaged")
)

// Digest is the beginning of a SHA-256. Zero: there is none.
type Digest [16]byte

// Label says to which state of which disks a map belongs. The zero Label fits none.
type Label struct {
	Disks              Digest             // the membership and the names of the disks
	Ends               [2]Digest          // the dirty zone ends at the second log position, or still at the first
	OfflineFingerprint OfflineFingerprint // zero while the disks are open, and after a crash
}

// OfflineFingerprint describes closed disks, and changes if another program writes to them.
type OfflineFingerprint struct {
	Heads   Digest // their first bytes, where file systems note a mount
	Devices Digest // the boot, and the kernel's instances of the block devices
	Writes  Digest // the kernel's counts of their written and discarded sectors
}

// Counts reports whether the kernel has counted all writes between s and a later fingerprint.
func (s OfflineFingerprint) Counts(now OfflineFingerprint) bool {
	return now.Devices == s.Devices && now.Devices != Digest{}
}

// BrokenBy reports whether a later fingerprint shows a write.
func (s OfflineFingerprint) BrokenBy(now OfflineFingerprint) bool {
	return now.Heads != s.Heads || (s.Counts(now) && now.Writes != s.Writes)
}

// header is the beginning of the file; a CRC-32C follows.
type header struct {
	Magic     [8]byte
	Version   uint32
	Directory section
	Journal   section
	Label     Label
}

// section is a range of the file with its CRC-32C.
type section struct {
	Off      int64
	Len, Sum uint32
}

func (s section) end() int64 { return s.Off + int64(s.Len) }

// extended returns the section with p appended.
func (s section) extended(p []byte) section {
	return section{s.Off, s.Len + uint32(len(p)), crc32.Update(s.Sum, castagnoli, p)}
}

func (s section) read(file io.ReaderAt) ([]byte, error) {
	p := make([]byte, s.Len)
	if n, err := file.ReadAt(p, s.Off); n < len(p) {
		return nil, fmt.Errorf("read %d bytes at %d: %w", len(p), s.Off, err)
	}
	if crc32.Checksum(p, castagnoli) != s.Sum {
		return nil, errDamaged
	}
	return p, nil
}

// write stores the header durably.
func (h header) write(f vfs.File) error {
	p, err := binary.Append(nil, le, &h)
	if err != nil {
		return err
	}
	return writeDurably(f, le.AppendUint32(p, crc32.Checksum(p, castagnoli)), 0)
}

func writeDurably(f vfs.File, p []byte, off int64) error {
	if _, err := f.WriteAt(p, off); err != nil {
		return err
	}
	return f.Datasync()
}

func readHeader(f vfs.File) (h header, err error) {
	size, err := f.Size()
	if err != nil {
		return h, err
	}
	p := make([]byte, binary.Size(h)+crc32.Size)
	if n, err := f.ReadAt(p, 0); n < len(p) {
		return h, fmt.Errorf("read the header: %w", err)
	}
	switch n, err := binary.Decode(p, le, &h); {
	case err != nil, h.Magic != magic:
		return h, errDamaged
	case h.Version != version:
		return h, fmt.Errorf("the file has version %d, not %d", h.Version, version)
	case le.Uint32(p[n:]) != crc32.Checksum(p[:n], castagnoli),
		h.Directory.Off < headerSize, h.Directory.Off > size, h.Directory.end() != h.Journal.Off, h.Journal.end() > size:
		return h, errDamaged
	}
	return h, nil
}

// entrySize is the length of an entry of the directory: a kind and two numbers.
const entrySize = 9

func appendEntry(dir []byte, k kind, a, b uint32) []byte {
	return le.AppendUint32(le.AppendUint32(append(dir, byte(k)), a), b)
}

// appendUniform adds a chunk that is not mixed to the directory.
func appendUniform(dir []byte, k kind) []byte {
	if last := len(dir) - entrySize; last >= 0 && kind(dir[last]) == k {
		return appendEntry(dir[:last], k, le.Uint32(dir[last+1:])+1, 0)
	}
	return appendEntry(dir, k, 1, 0)
}

// decodeDirectory returns the table of a file without its journal.
func decodeDirectory(file io.ReaderAt, dir []byte) (*table, error) {
	t, off := newTable(file), int64(headerSize)
	for e := range slices.Chunk(dir, entrySize) {
		if len(e) < entrySize {
			return nil, errDamaged
		}
		switch k, n := kind(e[0]), le.Uint32(e[1:]); {
		case k == mixed && n <= bitmapBytes:
			t.chunks[int64(len(t.kinds))] = &chunk{base: mixed, stored: section{off, n, le.Uint32(e[5:])}}
			t.kinds, off = append(t.kinds, mixed), off+int64(n)
		case k < mixed && int64(len(t.kinds))+int64(n) <= maxChunks:
			t.kinds = append(t.kinds, slices.Repeat([]kind{k}, int(n))...)
		default:
			return nil, errDamaged
		}
	}
	return t, nil
}

// spanSize is the length of a record of the journal.
const spanSize = 16

func appendSpan(journal []byte, s span) []byte {
	return le.AppendUint64(le.AppendUint64(journal, uint64(s.from)), uint64(s.to)<<1|uint64(uniform(s.empty)))
}

// replay applies the records of a journal.
func (t *table) replay(journal []byte) error {
	for p := range slices.Chunk(journal, spanSize) {
		if len(p) < spanSize {
			return errDamaged
		}
		from, to := le.Uint64(p), le.Uint64(p[8:])>>1
		if from >= to || to > maxBlocks {
			return errDamaged
		}
		if _, err := t.apply(span{int64(from), int64(to), p[8]&1 != 0}); err != nil {
			return err
		}
	}
	return nil
}

// readTable reads the directory and the journal of a file.
func readTable(f vfs.File, h header) (*table, error) {
	dir, err := h.Directory.read(f)
	if err != nil {
		return nil, err
	}
	journal, err := h.Journal.read(f)
	if err != nil {
		return nil, err
	}
	t, err := decodeDirectory(f, dir)
	if err != nil {
		return nil, err
	}
	return t, t.replay(journal)
}

// writeTable fills a new file durably. It does not change t.
func writeTable(f vfs.File, t *table, label Label) (header, error) {
	out := bufio.NewWriterSize(io.NewOffsetWriter(f, headerSize), 256<<10)
	off := int64(headerSize)
	var dir, p []byte
	var b bitmap
	for n, k := range t.kinds {
		if k == mixed {
			if err := t.chunks[int64(n)].read(t.file, &b); err != nil {
				return header{}, err
			}
			if b.runEnd(0, chunkBlocks, b.isEmpty(0)) == chunkBlocks {
				k = uniform(b.isEmpty(0))
			}
		}
		if k != mixed {
			dir = appendUniform(dir, k)
			continue
		}
		p = b.encode(p[:0])
		out.Write(p) // Flush returns an error
		dir, off = appendEntry(dir, mixed, uint32(len(p)), crc32.Checksum(p, castagnoli)), off+int64(len(p))
	}
	out.Write(dir)
	if err := out.Flush(); err != nil {
		return header{}, err
	}
	h := header{Magic: magic, Version: version, Directory: section{Off: off}.extended(dir), Label: label}
	h.Journal.Off = h.Directory.end()
	return h, h.write(f)
}
