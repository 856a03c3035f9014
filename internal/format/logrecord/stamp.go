package logrecord

import (
	"errors"
	"io"
	"time"
)

// StampAt returns the time of the record that begins at off or contains it; at the end of the log, that of the last
// record. It checks only the header of the record, which is enough for a display. ok is false if there is no record.
func StampAt(log io.ReaderAt, off int64) (stamp time.Time, ok bool) {
	from := max(0, off-MaxTotal)
	b := make([]byte, off-from+HeaderSize)
	n, err := log.ReadAt(b, from)
	if err != nil && !errors.Is(err, io.EOF) {
		return time.Time{}, false
	}
	for i := n - HeaderSize; i >= 0; i-- {
		h := parseHeader(b[i:n])
		if h.magic == StartMagic && h.version == formatVersion && h.valid == 1 && h.consistent() {
			return time.Unix(h.sec, h.nsec), true
		}
	}
	return time.Time{}, false
}
