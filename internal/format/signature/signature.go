// Package signature recognises file systems, partition tables and images by the beginning of a disk.
package signature

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
)

// Content is what a disk has. Its zero value stands for zeroes, and for all that this package does not know.
type Content struct {
	Kind  string `json:"kind"` // with its article
	Label string `json:"-"`
	ID    string `json:"id"` // the bytes of its UUID or serial number in hexadecimal; "": unknown
	Size  uint64 `json:"-"`  // bytes of the disk that it needs; 0: unknown
	Image bool   `json:"-"`  // the bytes of the disk are not those that a virtual machine sees
}

// String returns the kind and the label.
func (c Content) String() string {
	if c.Label == "" {
		return c.Kind
	}
	return fmt.Sprintf("%s with the label %q", c.Kind, c.Label)
}

// Offsets of headers, in bytes.
const (
	sector   = 512
	ext      = 1 << 10
	btrfs    = 64 << 10
	headSize = btrfs + 4096
)

// Magic numbers.
const (
	xfsMagic   = "XFSB"
	btrfsMagic = "_BHRfS_M"
	extMagic   = "\x53\xef"
	gptMagic   = "EFI PART"
	bootMagic  = "\x55\xaa"
)

var le, be = binary.LittleEndian, binary.BigEndian

// head is the first headSize bytes of a disk.
type head []byte

func (h head) has(at int, magic string) bool { return bytes.HasPrefix(h[at:], []byte(magic)) }

func (h head) text(at, length int) string {
	text, _, _ := bytes.Cut(h[at:at+length], []byte{0})
	return string(text)
}

func (h head) id(at, length int) string { return hex.EncodeToString(h[at : at+length]) }

// Read returns the content of a disk.
func Read(disk io.ReaderAt) Content { return readHead(disk).content() }

func readHead(disk io.ReaderAt) head {
	h := make(head, headSize)
	_, _ = disk.ReadAt(h, 0) // what cannot be read counts as zeroes
	return h
}

func (h head) content() Content {
	switch { // short magic numbers come last
	case h.has(0, "QFI\xfb"):
		return Content{Kind: "a qcow2 image", Image: true}
	case h.has(0, "KDMV"):
		return Content{Kind: "a VMDK image", Image: true}
	case h.has(0, "vhdxfile"):
		return Content{Kind: "a VHDX image", Image: true}
	case h.has(0, "LUKS\xba\xbe"):
		return Content{Kind: "a LUKS volume", ID: h.id(168, 40)}
	case h.has(0, xfsMagic):
		return Content{Kind: "an XFS file system", Label: h.text(108, 12), ID: h.id(32, 16),
			Size: uint64(be.Uint32(h[4:])) * be.Uint64(h[8:])}
	case h.has(btrfs+0x40, btrfsMagic):
		return Content{Kind: "a Btrfs file system", Label: h.text(btrfs+0x12b, 256), ID: h.id(btrfs+0x20, 16),
			Size: le.Uint64(h[btrfs+0xd1:])}
	case h.has(3, "NTFS    "):
		return Content{Kind: "an NTFS file system", ID: h.id(0x48, 8), Size: uint64(le.Uint16(h[11:])) * le.Uint64(h[40:])}
	case h.has(sector, "LABELONE"):
		return Content{Kind: "a physical volume of LVM", ID: h.id(sector+32, 32), Size: le.Uint64(h[sector+64:])}
	case h.has(sector, gptMagic): // it ends with the copy of this header
		return Content{Kind: "a partition table", ID: h.id(sector+56, 16), Size: (le.Uint64(h[sector+32:]) + 1) * sector}
	case h.has(4086, "SWAPSPACE2"):
		return Content{Kind: "a swap area", ID: h.id(1036, 16)}
	case h.has(4096, "\xfc\x4e\x2b\xa9"):
		return Content{Kind: "a part of a software RAID", ID: h.id(4096+16, 16)}
	case h.has(ext+0x38, extMagic):
		return Content{Kind: "an ext2/3/4 file system", Label: h.text(ext+0x78, 16), ID: h.id(ext+0x68, 16), Size: extSize(h[ext:])}
	case h.has(sector-2, bootMagic):
		return Content{Kind: "a partition table or a FAT file system", ID: h.id(0, sector)} // each kind has its number elsewhere
	}
	return Content{}
}

func extSize(super []byte) uint64 {
	const feature64Bit = 0x80
	blocks := uint64(le.Uint32(super[4:]))
	if le.Uint32(super[0x60:])&feature64Bit != 0 {
		blocks |= uint64(le.Uint32(super[0x150:])) << 32
	}
	return blocks << 10 << le.Uint32(super[0x18:])
}
