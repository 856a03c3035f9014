package logio

import (
	"mars/device/internal/report"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// maxScratch is how far from a bad sector a log has to be readable again, in bytes.
const maxScratch = 1 << 20

// HasBadSector reports whether a record cannot be read although the log works near it. Wider errors can be an outage,
// after which the record comes back.
func (s Logs) HasBadSector(log logfile.Name, record extent.Range) bool {
	size, err := s.Chain.Size(log)
	if err != nil {
		return false
	}
	before, reachesStart := s.worksNear(log, size, record.Off, -1)
	after, reachesEnd := s.worksNear(log, size, record.End(), 1)
	confined := (before && after) || (before && reachesEnd) || (reachesStart && after)
	if !confined {
		return false
	}
	_, err = s.Chain.ReadAt(log, make([]byte, record.Len), record.Off) // last, because an outage can just have ended
	return report.IsMediumError(err)
}

// worksNear looks for a readable byte from off on, in the direction 1 or -1 of a log of size bytes. It also reports
// whether it has come to the border of the log instead.
func (s Logs) worksNear(log logfile.Name, size, off, direction int64) (works, atBorder bool) {
	for distance := int64(badblocks.Block); distance <= maxScratch; distance *= 2 {
		wanted := off + direction*distance
		at := max(0, min(wanted, size-1))
		if n, _ := s.Chain.ReadAt(log, make([]byte, 1), at); n == 1 {
			return true, false
		}
		if at != wanted {
			return false, true
		}
	}
	return false, false
}
