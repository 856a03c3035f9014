package lineage

import (
	"path/filepath"
	"strings"
	"time"

	"mars/internal/vfs"
	"mars/logfile"
)

// A log of a discarded branch is renamed to discarded-log-N-ORIGIN,TIME. No reader takes that for a log, and an
// administrator can still read it.
const (
	discardedPrefix = "discarded-"
	discardedTime   = "20060102T150405Z"
)

// DiscardedName returns the name for a log that is discarded at a time.
func DiscardedName(log logfile.Name, at time.Time) string {
	return discardedPrefix + log.String() + "," + at.UTC().Format(discardedTime)
}

// DiscardedLog is a file with a name of DiscardedName.
type DiscardedLog struct {
	Path string
	At   time.Time // when it was discarded
}

// ListDiscarded returns the discarded logs in the directory of a resource.
func ListDiscarded(fsys vfs.FS, dir string) (list []DiscardedLog, err error) {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		rest, ok := strings.CutPrefix(e.Name(), discardedPrefix+logfile.Prefix)
		_, when, _ := strings.Cut(rest, ",")
		if at, err := time.Parse(discardedTime, when); ok && err == nil && e.Type().IsRegular() {
			list = append(list, DiscardedLog{filepath.Join(dir, e.Name()), at})
		}
	}
	return list, err
}
