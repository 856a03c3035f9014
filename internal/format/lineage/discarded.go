package lineage

import (
	"errors"
	"io/fs"
	"strings"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/sys/vfs"
)

// A log of a discarded branch is renamed to discarded-log-N-ORIGIN,TIME. No reader takes that for a log, and an
// administrator can still read it. The name of a stale copy ends with ",stale": its writer has used the name again.
const (
	discardedPrefix = "discarded-"
	discardedTime   = "20060102T150405Z"
	staleSuffix     = ",stale"
)

// DiscardedLog is a log that was moved aside.
type DiscardedLog struct {
	Log   logrecord.Name
	At    time.Time // when it was discarded
	Stale bool      // no administrator has decided about its writes
}

// FileName returns its name in the directory of the resource.
func (d DiscardedLog) FileName() string {
	name := discardedPrefix + d.Log.String() + "," + d.At.UTC().Format(discardedTime)
	if d.Stale {
		name += staleSuffix
	}
	return name
}

// ParseDiscarded is the inverse of FileName.
func ParseDiscarded(file string) (d DiscardedLog, ok bool) {
	rest, ok := strings.CutPrefix(file, discardedPrefix)
	if !ok {
		return d, false
	}
	rest, d.Stale = strings.CutSuffix(rest, staleSuffix)
	log, at, _ := strings.Cut(rest, ",")
	var logErr, timeErr error
	d.Log, logErr = logrecord.ParseName(log)
	d.At, timeErr = time.Parse(discardedTime, at)
	return d, logErr == nil && timeErr == nil
}

// ListDiscarded returns the discarded logs in the directory of a resource, if that exists.
func ListDiscarded(fsys vfs.FS, dir string) (list []DiscardedLog, err error) {
	entries, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if d, ok := ParseDiscarded(e.Name()); ok && e.Type().IsRegular() {
			list = append(list, d)
		}
	}
	return list, err
}
