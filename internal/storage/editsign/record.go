package editsign

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"

	"mars/internal/storage/emptymap"
	"mars/internal/storage/scrubsums"
)

const (
	recordVersion = 1
	maxRecord     = 256 << 20 // bytes that are read of the file
)

// record describes a disk after the last write of marsd. It is one line of the file. The versions up to 0.7 have
// appended lines while the disk was open.
type record struct {
	Version  int    `json:"version"`
	Identity string `json:"identity"`
	Era      int64  `json:"era"`
	// Ends are the last two ends of the dirty zone, with the identities of their logs. One of them is published.
	Ends [2]string                   `json:"ends"`
	Seal emptymap.OfflineFingerprint `json:"seal,omitzero"`
	// Images is nil if version 0.6 has written the line.
	Images *imageFingerprint `json:"images,omitempty"`
	// Periods have the writes since the scrub checksums; none if the disk has no such checksums.
	Periods []scrubsums.Period `json:"periods"`
}

// hasSigns reports whether the fingerprint has followed all writes of marsd.
func (r record) hasSigns() bool {
	return len(r.Periods) > 0 || (r.Images != nil && r.Images.Closed)
}

func (r record) encode() []byte {
	text, _ := json.Marshal(r) // it has only texts, numbers and bytes
	return withChecksum(text)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func withChecksum(text []byte) []byte {
	return fmt.Appendf(nil, "%08x %s\n", crc32.Checksum(text, castagnoli), text)
}

// parseRecord reads a file up to its first damaged line. The result is the last line, with the periods of all lines.
// Its ends show whether writes are missing.
func parseRecord(file []byte) (r record) {
	for stored := range bytes.Lines(file) {
		_, text, _ := bytes.Cut(bytes.TrimSpace(stored), []byte(" "))
		if !bytes.Equal(stored, withChecksum(text)) {
			break
		}
		var line record
		if json.Unmarshal(text, &line) != nil || line.Version != recordVersion {
			return record{}
		}
		line.Periods = append(r.Periods, line.Periods...)
		r = line
	}
	return r
}
