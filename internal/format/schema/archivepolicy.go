package schema

import "time"

// ArchiveRetention is the retention of an archive.
type ArchiveRetention struct {
	Keep  time.Duration `json:"keep,omitempty"`  // every write is kept for this duration; 0: nothing expires
	Daily int           `json:"daily,omitempty"` // number of days of which one recovery point is kept
	Lock  time.Duration `json:"lock,omitempty"`  // the store refuses to delete a recovery point for this duration
}
