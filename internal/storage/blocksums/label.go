package blocksums

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"mars/internal/format/logrecord"
)

const formatVersion = 1

var magic = [8]byte([]byte("MARSbsum"))

// digest stands for a text in a label.
type digest [16]byte

func digestOf(text string) digest {
	sum := sha256.Sum256([]byte(text))
	return digest(sum[:len(digest{})])
}

// label is the first sector of the index file. It tells which disk the checksums describe, and at which position. So
// they do not count after a program without them has changed the disk.
type label struct {
	Magic     [8]byte
	Version   uint32
	ID        uint32 // differs from that of earlier files, whose sectors a power cut can bring back
	Size      int64  // of the device
	Identity  digest
	Positions [2]digest // the disk is at the second one, or still at the first
}

func (l label) indexSeal() seal { return seal(l.ID) }

func (l label) pageSeal() seal { return seal(^l.ID) }

// labelSeal is fixed, because the label itself has the ID.
const labelSeal seal = 0

func (l label) encode() []byte {
	sector := make([]byte, sectorSize)
	_, _ = binary.Encode(sector, binary.LittleEndian, l) // all fields have fixed sizes, and they fit
	labelSeal.close(sector, 0)
	return sector
}

// decodeLabel reads the label at the start of an index file.
func decodeLabel(index []byte) (l label, err error) {
	if len(index) < sectorSize || !labelSeal.holds(index[:sectorSize], 0) {
		return l, errors.New("their label is damaged")
	}
	_, _ = binary.Decode(index, binary.LittleEndian, &l) // the sector is long enough
	if l.Magic != magic || l.Version != formatVersion || l.Size < 0 {
		return l, fmt.Errorf("their format %d is unknown", l.Version)
	}
	return l, nil
}

// check fails unless the label belongs to a disk at a position.
func (l label) check(identity string, at logrecord.Position) error {
	if l.Identity != digestOf(identity) {
		return errors.New("the disk or its content was replaced")
	}
	if !slices.Contains(l.Positions[:], digestOf(at.String())) {
		return errors.New("the disk was written without them")
	}
	return nil
}
