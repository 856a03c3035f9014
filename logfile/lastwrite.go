package logfile

import (
	"hash/crc64"
	"sort"

	"mars/internal/storage/extent"
)

// This file uses a log as evidence of which copy is correct: a copy is correct in a sector if it has the last logged
// write to that sector.

// LastWriteSectorSize is the unit of a comparison, in bytes.
const LastWriteSectorSize = 512

// MaxLastWrite limits the ranges for which one pass over a log collects Sums, and so their memory.
const MaxLastWrite = 256 << 20

// LastWrittenSectors calls visit for each sector that a record changes within ranges, which are in ascending order. content is nil
// if the record changes only a part of the sector.
func LastWrittenSectors(rec *Record, ranges []extent.Range, visit func(off int64, content []byte)) error {
	length, err := rec.Length()
	if err != nil || length == 0 {
		return err
	}
	end := rec.Pos + length
	first := sort.Search(len(ranges), func(i int) bool { return ranges[i].Off+ranges[i].Len > rec.Pos })
	for _, r := range ranges[first:] {
		if r.Off >= end {
			break
		}
		for off := max(r.Off, rec.Pos) &^ (LastWriteSectorSize - 1); off < min(r.Off+r.Len, end); off += LastWriteSectorSize {
			switch {
			case off < rec.Pos || off+LastWriteSectorSize > end:
				visit(off, nil)
			case rec.Code == CodeWrite:
				visit(off, rec.Data[off-rec.Pos:][:LastWriteSectorSize])
			default:
				visit(off, zeroes[:])
			}
		}
	}
	return nil
}

var zeroes [LastWriteSectorSize]byte

// SectorSums has a checksum of the last write to sectors, by their offsets.
type SectorSums map[int64]uint64

func checksum(sector []byte) uint64 { return crc64.Checksum(sector, crc64.MakeTable(crc64.ECMA)) }

// Collector returns a function that notes the writes of a record within ranges.
func (s SectorSums) Collector(ranges []extent.Range) func(*Record) error {
	return func(rec *Record) error {
		return LastWrittenSectors(rec, ranges, func(off int64, content []byte) {
			if content == nil {
				delete(s, off)
			} else {
				s[off] = checksum(content)
			}
		})
	}
}

// Confirms reports whether a sector has the last write to an offset.
func (s SectorSums) Confirms(sector []byte, off int64) bool {
	sum, known := s[off]
	return known && sum == checksum(sector)
}

// KnowsAny reports whether the last write to any sector of a range is known.
func (s SectorSums) KnowsAny(r extent.Range) bool {
	for off := r.Off; len(s) > 0 && off < r.End(); off += LastWriteSectorSize {
		if _, known := s[off]; known {
			return true
		}
	}
	return false
}
