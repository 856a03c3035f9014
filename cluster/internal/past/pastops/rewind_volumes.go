package pastops

import (
	"fmt"
	"slices"

	"mars/cluster/status"
	"mars/internal/format/volume"
	"mars/logfile"
	"mars/symlinktree"
)

// rewindWarnings returns what a rewind does not restore. The resource has the layout l now, and had size bytes of it at
// the position at.
func rewindWarnings(r symlinktree.Resource, l volume.Layout, size int64, at logfile.Position) (list []string) {
	then := l.Cut(size)
	for _, v := range l.Volumes() {
		name := volume.DeviceName(r, v.Name)
		if l.IsPlain() {
			name = "the device"
		}
		switch had := then.SizeOf(v.Name); {
		case had == 0:
			list = append(list, name+" did not exist then; it keeps its content, which may not fit that of the other volumes")
		case had < v.Size:
			list = append(list, fmt.Sprintf("%s had %s then; it keeps its size of %s, and the content of the rest",
				name, status.SizeText(had), status.SizeText(v.Size)))
		}
	}
	switch {
	case slices.ContainsFunc(then, func(s volume.Segment) bool { return s.Hole && s.Removed.Seq > at.Log.Seq }):
		list = append(list, "a volume that existed then has been removed; the rewind does not bring it back")
	case slices.ContainsFunc(then, func(s volume.Segment) bool { return s.Hole && s.Removed.IsZero() }):
		list = append(list, "a volume that may have existed then has been removed; the rewind does not bring it back")
	}
	return list
}
