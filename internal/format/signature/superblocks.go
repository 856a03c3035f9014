package signature

import (
	"bytes"
	"io"
	"math"
	"slices"
)

const (
	largeSector = 4096
	// alignment is the usual distance from the start of a disk or a physical volume to the first data in it.
	alignment = 1 << 20
	// maxPartitions bounds the reads for a table that has many entries, or is damaged.
	maxPartitions = 32
)

// Superblocks returns the offsets of the known headers on a disk of size bytes, in ascending order. A file system
// changes its superblock when it is mounted for writing, or repaired.
//
// Superblocks looks at the start of the disk and of each partition, and 1 MiB after each of these. That is where the
// first logical volume of LVM begins, and a file system that has an offset but no partition table.
func Superblocks(disk io.ReaderAt, size int64) (offsets []int64) {
	starts := []int64{0, alignment}
	for _, start := range partitions(disk, size) {
		starts = append(starts, start, start+alignment)
	}
	slices.Sort(starts)
	for _, start := range slices.Compact(starts) {
		if start >= size {
			break
		}
		h := readHead(io.NewSectionReader(disk, start, size-start))
		if h.content().Kind != "" {
			offsets = append(offsets, start+h.superblock())
		}
	}
	slices.Sort(offsets)
	return slices.Compact(offsets)
}

// superblock returns the offset of the header of a known content.
func (h head) superblock() int64 {
	switch {
	case h.has(0, xfsMagic):
		return 0
	case h.has(btrfs+0x40, btrfsMagic):
		return btrfs
	case h.has(ext+0x38, extMagic):
		return ext
	}
	return 0
}

// partitions returns the offsets at which partitions can begin. An MBR does not tell its sector size, so it counts
// with both.
func partitions(disk io.ReaderAt, size int64) (starts []int64) {
	for _, sectorSize := range []int64{sector, largeSector} {
		t := table{disk: disk, sectorSize: sectorSize, sectors: uint64(size / sectorSize)}
		firsts := slices.Concat(t.gpt(), t.mbr())
		firsts = slices.DeleteFunc(firsts, func(first uint64) bool { return first >= t.sectors })
		for _, first := range firsts[:min(len(firsts), maxPartitions)] {
			starts = append(starts, int64(first)*sectorSize)
		}
	}
	return starts
}

// table reads the partition table of a disk with one size of sectors.
type table struct {
	disk       io.ReaderAt
	sectorSize int64
	sectors    uint64
}

// read returns length bytes from the start of a sector. What cannot be read counts as zeroes.
func (t table) read(first uint64, length int) []byte {
	p := make([]byte, length)
	if first < t.sectors {
		_, _ = t.disk.ReadAt(p, int64(first)*t.sectorSize)
	}
	return p
}

// gpt returns the first sectors of the partitions in a GUID partition table.
func (t table) gpt() (firsts []uint64) {
	const entrySize, maxEntries = 128, 128
	header := t.read(1, sector)
	if !bytes.HasPrefix(header, []byte(gptMagic)) || le.Uint32(header[84:]) != entrySize {
		return nil
	}
	count := int(min(le.Uint32(header[80:]), maxEntries))
	for entry := range slices.Chunk(t.read(le.Uint64(header[72:]), count*entrySize), entrySize) {
		if first := le.Uint64(entry[32:]); first != 0 {
			firsts = append(firsts, first)
		}
	}
	return firsts
}

// mbr returns the first sectors of the primary and the logical partitions in an MBR.
func (t table) mbr() []uint64 {
	firsts, extended := t.bootRecord(0)
	// Each record of an extended partition has one logical partition, and points to the next record.
	var next uint64
	for i := 0; extended != none && next != none && i < maxPartitions; i++ {
		var logical []uint64
		logical, next = t.bootRecord(extended + next)
		firsts = append(firsts, logical...)
	}
	return firsts
}

// none stands for a missing sector number.
const none = math.MaxUint64

// bootRecord returns the first sectors of the partitions in the boot record at a sector. extended is the start of an
// extended partition as the record stores it, or none.
func (t table) bootRecord(at uint64) (firsts []uint64, extended uint64) {
	const entries, entrySize = 446, 16
	extended = none
	record := t.read(at, sector)
	if !bytes.HasSuffix(record, []byte(bootMagic)) {
		return nil, extended
	}
	for entry := range slices.Chunk(record[entries:sector-2], entrySize) {
		first := uint64(le.Uint32(entry[8:]))
		switch kind := entry[4]; kind {
		case 0x00, 0xee: // unused, or the placeholder for a GUID partition table
		case 0x05, 0x0f, 0x85:
			extended = first
		default:
			firsts = append(firsts, at+first)
		}
	}
	return firsts, extended
}
