package kernel

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"log/slog"
	"os"

	"golang.org/x/sys/unix"
)

// LargeBlock and SmallBlock are logical block sizes of a device in bytes. The NBD driver has one block size for a
// device, so it is also the physical one.
const (
	LargeBlock = 4096
	SmallBlock = 512
)

// ProbeSize is how many bytes from the start of a device blockSize reads.
const ProbeSize = 68 << 10

// DiskBlockSize returns the logical block size of a backing disk in bytes, at most LargeBlock; SmallBlock for a file.
func DiskBlockSize(path string) (int64, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil || st.Mode().IsRegular() {
		return SmallBlock, err
	}
	n, err := unix.IoctlGetInt(int(f.Fd()), unix.BLKSSZGET)
	if err != nil {
		return 0, fmt.Errorf("block size of %s: %w", path, err)
	}
	return int64(min(max(n, SmallBlock), LargeBlock)), nil
}

// blockSize returns the logical block size for a new device. It may block.
func (c Config) blockSize(spec *Spec, size int64, log *slog.Logger) (int64, error) {
	for _, b := range []int64{c.BlockSize, spec.BlockSize} {
		if b != 0 && size%b == 0 {
			return b, nil
		}
	}
	head := make([]byte, min(ProbeSize, size))
	if spec.Head != nil {
		if err := spec.Head(head); err != nil {
			return 0, fmt.Errorf("read what the device begins with: %w", err)
		}
	}
	block, why := blockSize(head, size)
	if spec.Disk != "" && block == LargeBlock && isZero(head) {
		var err error
		if block, err = DiskBlockSize(spec.Disk); err != nil {
			return 0, err
		}
	}
	log.Info("block size", "bytes", block, "found", why)
	return block, nil
}

func isZero(p []byte) bool { return len(bytes.Trim(p, "\x00")) == 0 }

// blockSize chooses the block size for a device of size bytes that starts with head (ProbeSize bytes, or the whole
// device). It is for resources without a stored block size. It guesses, because partition tables do not contain their
// sector size. What was made for blocks of 512 bytes cannot be used with larger ones, but nearly everything works with
// smaller ones. So blockSize returns LargeBlock for an empty device and for content made for such blocks, and
// SmallBlock for everything else. why describes the content.
func blockSize(head []byte, size int64) (block int64, why string) {
	if size%LargeBlock != 0 {
		return SmallBlock, fmt.Sprintf("its size of %d bytes is no multiple of %d", size, LargeBlock)
	}
	if isZero(head) {
		return LargeBlock, "empty"
	}
	c := ContentOf(head, size)
	switch {
	case c.What == "":
		return SmallBlock, "something unknown"
	case c.Unit >= LargeBlock:
		return LargeBlock, c.String()
	}
	return SmallBlock, c.String()
}

// Content is the file system, partition table or volume on a device. The zero value means none, or an unknown one.
type Content struct {
	What  string
	Unit  int64 // block size that it was made for, in bytes
	Table bool  // it counts in blocks of the device, so it works only with the block size Unit
}

func (c Content) String() string { return fmt.Sprintf("%s with blocks of %d bytes", c.What, c.Unit) }

// UsableWith reports whether the content can be used on a device with this logical block size.
func (c Content) UsableWith(block int64) bool {
	return c.What == "" || block == c.Unit || (block < c.Unit && !c.Table)
}

// ContentOf recognises the content of a device of size bytes that starts with head (ProbeSize bytes, or the whole
// device).
func ContentOf(head []byte, size int64) Content {
	h := probe(head)
	switch {
	case h.is(0, "XFSB"):
		return Content{What: "XFS", Unit: int64(h.big16(102))}
	case h.is(0, "LUKS\xba\xbe"):
		if h.big16(6) >= 2 && bytes.Contains(h.at(4096, 12<<10), []byte(`"sector_size":4096`)) {
			return Content{What: "LUKS2", Unit: LargeBlock}
		}
		return Content{What: "LUKS", Unit: SmallBlock}
	case h.is(65536+64, "_BHRfS_M"):
		return Content{What: "btrfs", Unit: int64(h.little32(65536 + 0x90))}
	case h.is(4096-10, "SWAPSPACE2"):
		return Content{What: "swap area", Unit: LargeBlock}
	case h.little16(1024+56) == 0xef53 && h.little32(1024+24) <= 6:
		return Content{What: "ext2, ext3 or ext4", Unit: 1024 << h.little32(1024+24)}
	case h.is(LargeBlock, "EFI PART"):
		return Content{What: partitionTable, Unit: LargeBlock, Table: true}
	case h.is(SmallBlock, "EFI PART"):
		return Content{What: partitionTable, Unit: SmallBlock, Table: true}
	case h.little16(510) == 0xaa55:
		return h.bootSector(size)
	}
	return Content{}
}

const partitionTable = "partition table"

// probe is the start of a device. Its methods return zero for fields after its end.
type probe []byte

func (h probe) at(off, n int) []byte {
	if off >= len(h) {
		return nil
	}
	return h[off:min(off+n, len(h))]
}

func (h probe) is(off int, magic string) bool { return string(h.at(off, len(magic))) == magic }

func (h probe) number(off, n int) []byte {
	return append(bytes.Clone(h.at(off, n)), make([]byte, n)...)
}

func (h probe) big16(off int) uint16    { return binary.BigEndian.Uint16(h.number(off, 2)) }
func (h probe) little16(off int) uint16 { return binary.LittleEndian.Uint16(h.number(off, 2)) }
func (h probe) little32(off int) uint32 { return binary.LittleEndian.Uint32(h.number(off, 4)) }

// bootSector recognises a DOS file system, which contains its sector size, or a partition table, which does not. A
// table is taken as one of large sectors only if its partitions would then fit on the device.
func (h probe) bootSector(size int64) Content {
	if h.is(3, "NTFS") || h.is(54, "FAT") || h.is(82, "FAT32") {
		return Content{What: "FAT or NTFS", Unit: max(int64(h.little16(11)), SmallBlock)}
	}
	var end int64
	for i := range 4 {
		entry := 446 + 16*i
		if h.at(entry+4, 1) != nil && h[entry+4] != 0 {
			end = max(end, int64(h.little32(entry+8))+int64(h.little32(entry+12)))
		}
	}
	if end > 0 && end <= size/LargeBlock {
		return Content{What: partitionTable, Unit: LargeBlock, Table: true}
	}
	return Content{What: partitionTable, Unit: SmallBlock, Table: true}
}
