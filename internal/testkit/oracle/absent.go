package oracle

import "bytes"

// absentSector is the content of a sector that MarkAbsent has marked.
var absentSector = bytes.Repeat([]byte("absent. "), SectorSize/8)

// MarkAbsent marks whole sectors of an image that the replica does not have, such as a volume without a disk. A check
// concludes nothing from them, and judges the others by all requests.
func MarkAbsent(p []byte) {
	for ; len(p) > 0; p = p[SectorSize:] {
		copy(p[:SectorSize], absentSector)
	}
}

// IsAbsent reports whether p begins with a sector that MarkAbsent has marked.
func IsAbsent(p []byte) bool { return bytes.HasPrefix(p, absentSector) }
