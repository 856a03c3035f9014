// Package timeline describes the recovery window of one member, and finds points in time in it. It reads the retained
// logs, and knows neither the disk nor the tree. Package snapshot writes the recovery window, and opens its recovery
// points.
//
// The recovery window is a list of base snapshots (Point). The log that follows each one gives every position up to the
// next one.
//
// # Guarantees
//
//   - A Place is the border of a record, and Find has checked all records before it.
//   - A time means the surviving branch. A recovery point of a discarded branch opens only by its position or its
//     restore point.
//   - Time and memory of Find depend on the log of one base snapshot, not on the length of the timeline.
//
// # Non-guarantees
//
//   - Times are those of the primary's clock. After that was set back, a time can name two places; Find returns one.
package timeline

import (
	"slices"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/sys/vfs"
)

// Timeline is an immutable view of the recovery window of a resource on one member.
type Timeline struct {
	Files         Files
	Policy        Policy
	Points        []Point        // oldest first
	RestorePoints []RestorePoint // those that this member keeps, oldest first
	Bytes         int64          // space of all of it; 0 in a Timeline that was read from the files
	Loss          Loss
}

// Files says where the retained logs are.
type Files struct {
	FS  vfs.FS
	Dir string // of the segments that name no other one
}

// Policy is the retention of a member.
type Policy struct {
	Keep    time.Duration `json:"keep"`               // every position is kept for this duration; 0: retention is off
	Daily   int           `json:"daily,omitempty"`    // number of days of which one base snapshot is kept
	MaxSize int64         `json:"max_size,omitempty"` // in bytes; 0: only the free space limits it
}

// Loss is the last part of the recovery window that was removed although the Policy wanted it.
type Loss struct {
	Cause  string    `json:"cause"` // a code; "": nothing is missing
	Detail string    `json:"detail"`
	Until  time.Time `json:"until"` // when that part would have expired
}

// Hole is the code of the reason why the log of a base snapshot does not lead to the next base snapshot.
type Hole string

// The gaps.
const (
	HoleDaily    Hole = "daily"     // the log has expired, and the base snapshot remains
	HoleFullSync Hole = "full-sync" // also after emergency mode of the primary, a split brain, fake-sync, and the copy of a clone
	HoleResize   Hole = "resize"    // the device has grown by a part whose content is in no log
	HoleRewind   Hole = "rewind"    // its positions are mixtures of two states
	HoleLostLog  Hole = "lost-log"  // the resource has continued without the end of a log
	HoleFile     Hole = "file"      // a retained log could not be written, or is damaged

	HoleEmergency   Hole = "emergency"    // this member has written without a log
	HoleNoDirectory Hole = "no-directory" // the log has gone on while the directory of the files was missing
)

// String returns the cause of the gap in words. Archives store these texts.
func (g Hole) String() string {
	words, known := map[Hole]string{
		HoleDaily: "only daily points remain", HoleFullSync: "full sync", HoleResize: "resize", HoleRewind: "rewind",
		HoleLostLog: "the end of a log was lost", HoleFile: "a file was damaged or could not be written",
		HoleNoDirectory: "snapshot-dir was missing", HoleEmergency: "emergency mode",
	}[g]
	if !known {
		return string(g)
	}
	return words
}

// Point is a base snapshot, and the log that follows it.
type Point struct {
	ID    uint64 // of its delta
	At    logrecord.Position
	Time  time.Time // the device had this content then
	Taken time.Time // by the clock of this member
	Size  int64     // of the device
	Log   []Segment // in order; empty for a daily base snapshot
	Hole  Hole      // "": the log leads to the next base snapshot, or still grows
	// Discarded is the time after which its recovery points belong to a discarded branch; zero: none does.
	Discarded time.Time
}

// Start returns the place of the base snapshot itself.
func (p Point) Start() Place { return Place{Point: p.ID, At: p.At, Time: p.Time, Size: p.Size} }

// End returns the place after the log of the base snapshot.
func (p Point) End() Place {
	end := p.Start()
	for _, s := range p.Log {
		end.At = logrecord.Position{Log: s.Log, Offset: s.End}
		end.Size = s.Size
		end.Time = Later(end.Time, s.Last)
	}
	end.Log = p.Log
	return end
}

// Length returns the bytes of the log of the base snapshot.
func (p Point) Length() (n int64) {
	for _, s := range p.Log {
		n += s.Length()
	}
	return n
}

// Later returns the later one of two times.
func Later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// Place is one state of the device: a base snapshot with a part of its log.
type Place struct {
	Point uint64
	Log   []Segment // from the base snapshot up to At
	At    logrecord.Position
	Time  time.Time // of the last write before At
	Size  int64
}

// RestorePoint is a place with a name.
type RestorePoint struct {
	Name string
	Place
}

// Range is a part of a timeline without a gap. Every position in it can be opened.
type Range struct {
	From, To  Place
	Written   int64     // bytes of log
	Hole      Hole      // what follows it; "": it still grows
	Discarded time.Time // see Point.Discarded
}

// Ranges returns the parts of the timeline, oldest first.
func (t Timeline) Ranges() (list []Range) {
	for _, p := range t.Points {
		if len(list) == 0 || list[len(list)-1].Hole != "" {
			list = append(list, Range{From: p.Start()})
		}
		r := &list[len(list)-1]
		r.To = p.End()
		r.Written += p.Length()
		r.Hole = p.Hole
		if r.Discarded.IsZero() {
			r.Discarded = p.Discarded
		}
	}
	return list
}

// Growing reports whether new writes extend the timeline.
func (t Timeline) Growing() bool { return len(t.Points) > 0 && t.Points[len(t.Points)-1].Hole == "" }

// LastWrite returns the time of the last record of the newest range; zero if it has none. The time of a base snapshot
// does not count, because a member that lags has taken that later.
func (t Timeline) LastWrite() (last time.Time) {
	for i, p := range slices.Backward(t.Points) {
		if i < len(t.Points)-1 && p.Hole != "" {
			break
		}
		for _, s := range p.Log {
			last = Later(last, s.Last)
		}
	}
	return last
}

// HasWriteAfter reports whether the timeline has a record that is later than a time.
func (t Timeline) HasWriteAfter(at time.Time) bool {
	return slices.ContainsFunc(t.Points, func(p Point) bool {
		return slices.ContainsFunc(p.Log, func(s Segment) bool { return s.Last.After(at) })
	})
}

// RestorePoint returns the newest kept restore point with a name.
func (t Timeline) RestorePoint(name string) (RestorePoint, bool) {
	for _, m := range slices.Backward(t.RestorePoints) {
		if m.Name == name {
			return m, true
		}
	}
	return RestorePoint{}, false
}

// Cut returns the place of a position without reading a log, so its time is that of its base snapshot, and it may lie
// inside a record. If a writer was restored and has used a position twice, the newer one counts.
func (t Timeline) Cut(at logrecord.Position) (Place, bool) {
	for _, p := range slices.Backward(t.Points) {
		place := p.Start()
		if p.At == at {
			return place, true
		}
		for i, s := range p.Log {
			if s.Log == at.Log && s.Start <= at.Offset && at.Offset <= s.End {
				place.Log = cutLog(p.Log, i, at.Offset)
				place.At = at
				place.Size = s.Size
				return place, true
			}
		}
	}
	return Place{}, false
}

// cutLog returns a copy of log that ends at an offset of its segment i.
func cutLog(log []Segment, i int, end int64) []Segment {
	log = slices.Clone(log[:i+1])
	log[i].End = end
	return log
}
