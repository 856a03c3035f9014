package blocksums

import (
	"encoding/binary"
	"hash/crc32"

	"mars/internal/format/logrecord"
)

// Both files consist of sectors, because a power cut does not tear these. Each ends in its own CRC.
const (
	sectorSize  = 512
	payloadSize = sectorSize - crc32.Size
)

// seal ties the sectors of a file to that file, and to their places in it. It is the start value of the CRC of the first
// sector.
type seal uint32

func (s seal) crcOf(sector []byte, number int64) uint32 {
	return crc32.Update(uint32(s)+uint32(number), logrecord.Castagnoli, sector[:payloadSize])
}

// close appends the CRC to the payload of a sector.
func (s seal) close(sector []byte, number int64) {
	binary.LittleEndian.PutUint32(sector[payloadSize:], s.crcOf(sector, number))
}

// holds reports whether a sector is intact, and belongs to its place.
func (s seal) holds(sector []byte, number int64) bool {
	return len(sector) == sectorSize && binary.LittleEndian.Uint32(sector[payloadSize:]) == s.crcOf(sector, number)
}
