package disk

import (
	"math/bits"
	"sync"

	"mars/internal/sys/inplace"
)

// A read past the page cache costs less, but leaves nothing for the next one. So only the first read of a place goes
// that way. One that repeats or continues a recent read fills the cache, and the kernel reads ahead.

// Cold implements inplace.File.
func (d *backing) Cold(off int64, length int) bool {
	possible := d.account != nil && !d.inMemory && length <= inplace.MaxCold && isAligned(off, length)
	if !possible || !d.uncached(off, length) {
		return false
	}
	known := recentReads.add(d.fd, off)
	recentReads.add(d.fd, off+int64(length))
	return !known
}

// recentReads has the starts and ends of the latest cold reads of all disks.
var recentReads placeSet

const (
	placeBits = 1 << 24       // 2 MiB, which the process gets only as it uses them
	maxPlaces = placeBits / 8 // at least 4 GiB of reads
)

// placeSet remembers offsets in files by one bit each. It forgets all when it is full, and takes up to an eighth of the
// others for known.
type placeSet struct {
	mu    sync.Mutex
	count int
	words [placeBits / 64]uint64
}

// add adds a place, and reports whether the set had it.
func (s *placeSet) add(fd int, off int64) (known bool) {
	const goldenRatio = 0x9e3779b97f4a7c15 // spreads regular distances evenly
	key := uint64(fd)<<40 + uint64(off/BlockSize)
	index, _ := bits.Mul64(key*goldenRatio, placeBits)
	bit := uint64(1) << (index % 64)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.words[index/64]&bit != 0 {
		return true
	}
	if s.count == maxPlaces {
		clear(s.words[:])
		s.count = 0
	}
	s.words[index/64] |= bit
	s.count++
	return false
}
