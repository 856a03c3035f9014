package blockquery

import (
	"encoding/binary"
	"hash/crc32"
	"maps"
	"slices"
)

const (
	version   = 1
	headerLen = crc32.Size + 4 // the checksum of the rest, and the version
	entryLen  = 4 + 8          // the number of a word, and its bits

	// MaxEncodedSectors is the longest result of Encode, in bytes.
	MaxEncodedSectors = headerLen + allWords*entryLen
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	le         = binary.LittleEndian
)

// Encode returns the bytes from which Decode makes the same Set. A nil Set has none.
func (s *SectorSet) Encode() []byte {
	if s == nil {
		return nil
	}
	b := le.AppendUint32(make([]byte, crc32.Size), version)
	for _, number := range slices.Sorted(maps.Keys(s.pages)) {
		for i, bits := range s.pages[number] {
			if bits != 0 {
				b = le.AppendUint32(b, uint32(number)*pageWords+uint32(i))
				b = le.AppendUint64(b, bits)
			}
		}
	}
	le.PutUint32(b, crc32.Checksum(b[crc32.Size:], castagnoli))
	return b
}

// DecodeSectors is the inverse of Encode. For damaged bytes or another version it returns nil, which excludes no sector.
func DecodeSectors(b []byte) *SectorSet {
	if len(b) < headerLen || (len(b)-headerLen)%entryLen != 0 {
		return nil
	}
	checked := b[crc32.Size:]
	if le.Uint32(b) != crc32.Checksum(checked, castagnoli) || le.Uint32(checked) != version {
		return nil
	}
	s := NewSectorSet()
	for entry := range slices.Chunk(b[headerLen:], entryLen) {
		word := int64(le.Uint32(entry))
		if word >= allWords {
			return nil
		}
		s.addWord(word, le.Uint64(entry[4:]))
	}
	return s
}
