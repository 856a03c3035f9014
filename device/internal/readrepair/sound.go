package readrepair

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"sync/atomic"

	"mars/internal/format/blockquery"
	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// intactRanges remembers which of the ranges that a scrub has found wrong are intact again, because they were written or
// found correct since. Its file keeps them across a restart; docs/internals/VERIFY-FORMAT.md has the layout.
type intactRanges struct {
	file    blockquery.File
	adding  wait.Mutex
	current atomic.Pointer[intactList]
}

// intactList does not change.
type intactList struct {
	key    blockquery.Key
	ranges extent.Ranges
}

// intactHeader is the start of the file. The ranges and a CRC-32C follow.
type intactHeader struct {
	Magic   [8]byte
	Version uint32
	Count   uint32
	Key     blockquery.Key
}

func (l *intactList) encode() []byte {
	header := intactHeader{Magic: [8]byte([]byte("MARSHEAL")), Version: 1, Count: uint32(len(l.ranges)), Key: l.key}
	b, _ := binary.Append(nil, binary.LittleEndian, header) // all fields have fixed sizes
	b, _ = binary.Append(b, binary.LittleEndian, l.ranges)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, logrecord.Castagnoli))
}

// decodeSound is the inverse of encode. For anything else it returns an empty list.
func decodeSound(b []byte) *intactList {
	var header intactHeader
	n, err := binary.Decode(b, binary.LittleEndian, &header)
	if err != nil || header.Count > maxRanges {
		return &intactList{}
	}
	l := &intactList{header.Key, make(extent.Ranges, header.Count)}
	_, err = binary.Decode(b[n:], binary.LittleEndian, l.ranges)
	if err != nil || !bytes.Equal(l.encode(), b) {
		return &intactList{}
	}
	return l
}

// load reads the file. Without it, the ranges come from a replica once more.
func (s *intactRanges) load(file blockquery.File) {
	const maxFile = 1 << 20
	s.file = file
	var b []byte
	if file.FS != nil {
		b, _ = vfs.ReadFile(file.FS, file.Path, maxFile)
	}
	s.current.Store(decodeSound(b))
}

// of returns the parts of some findings that are intact again. It does not block.
func (s *intactRanges) of(found *blockquery.Defects) extent.Ranges {
	l := s.current.Load()
	if l.key != found.Key {
		return nil
	}
	return l.ranges
}

// add adds ranges whose right content is durable. After an error they count until the next restart.
func (s *intactRanges) add(found *blockquery.Defects, more extent.Ranges) error {
	s.adding.Lock()
	defer s.adding.Unlock()
	before := s.of(found)
	l := &intactList{found.Key, slices.Clone(before)}
	for _, r := range more {
		if len(l.ranges) < maxRanges {
			l.ranges.Add(r)
		}
	}
	if slices.Equal(l.ranges, before) {
		return nil
	}
	s.current.Store(l)
	if s.file.FS == nil {
		return nil
	}
	return vfs.WriteFile(s.file.FS, s.file.Path, l.encode(), true)
}

// BeforeMemtable is called before writeback writes a memtable whose records are durable. A nil Reader ignores it.
func (r *Reader) BeforeMemtable(l *extent.Memtable) {
	if r == nil {
		return
	}
	if l.Start == 0 {
		r.cfg.Index.TrimOutline(func(log logrecord.Name) bool {
			_, exists := r.logs.Chain.Look(log)
			return !exists
		})
	}
	found := r.cfg.Replicas.Defects()
	if found == nil || !r.cfg.Replicas.Consistent() { // a restore of the pre-resync snapshot would undo the memtable
		return
	}
	var written extent.Ranges
	for c := l.Extents.First(); l.Extents.At(c) != nil; c = l.Extents.Next(c) {
		x := l.Extents.At(c)
		if x.HasData() && found.Wrong.Overlaps(x.Range()) {
			written.Add(x.Range())
		}
	}
	r.noteSound(found, written)
}

// noteSound records that the disk is no longer wrong in some ranges, unless newer findings have replaced found.
func (r *Reader) noteSound(found *blockquery.Defects, ranges extent.Ranges) {
	now := r.cfg.Replicas.Defects()
	if now == nil || now.Key != found.Key {
		return
	}
	if err := r.sound.add(found, ranges); err != nil {
		r.rep.Log.Warn("cannot store which ranges were repaired; after a restart they are read from a replica again", "error", err)
	}
}
