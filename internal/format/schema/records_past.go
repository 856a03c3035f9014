package schema

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/format/value"
)

// RetentionPolicy says how long the recovery window of a member is. It converts to timeline.Policy.
type RetentionPolicy struct {
	Keep    time.Duration // whole seconds; 0: retention is off
	Daily   int
	MaxSize int64
}

// Limits of a RetentionPolicy.
const (
	MaxKeep    = 3650 * 24 * time.Hour
	MaxDaily   = 1000
	MinMaxSize = 1 << 20
)

func (p RetentionPolicy) String() string {
	return fmt.Sprintf("%d,%d,%d", p.Keep/time.Second, p.Daily, p.MaxSize)
}

func parseRetention(v string) (p RetentionPolicy, err error) {
	var seconds int64
	_, err = fmt.Sscanf(v, "%d,%d,%d", &seconds, &p.Daily, &p.MaxSize)
	p.Keep = time.Duration(seconds) * time.Second
	canonical := err == nil && p.String() == v
	validKeep := 0 <= p.Keep && p.Keep <= MaxKeep
	validDaily := 0 <= p.Daily && p.Daily <= MaxDaily
	validSize := p.MaxSize == 0 || p.MaxSize >= MinMaxSize
	if !canonical || !validKeep || !validDaily || !validSize {
		return RetentionPolicy{}, want(false, "%.80q is not SECONDS,DAYS,BYTES", v)
	}
	return p, nil
}

// TimelineState is what a member publishes about its recovery window. Its times are zero while that window is empty.
type TimelineState struct {
	Keep    int64 `json:"keep"` // seconds
	Daily   int   `json:"daily,omitempty"`
	MaxSize int64 `json:"max_size,omitempty"`

	Oldest  value.Stamp `json:"oldest"` // the oldest base snapshot or restore point
	From    value.Stamp `json:"from"`   // since then the recovery window has every position
	To      value.Stamp `json:"to"`     // its last write
	Growing bool        `json:"growing"`
	Bytes   int64       `json:"bytes"`
	Short   string      `json:"short,omitempty"` // the code of the cause why it is shorter than wanted
	Why     string      `json:"why,omitempty"`   // ... and the cause in words

	Discarded bool `json:"discarded,omitempty"` // it has recovery points of a discarded branch

	Marks    int         `json:"marks,omitempty"`     // how many it keeps
	MaxMarks int         `json:"max_marks,omitempty"` // 0: a release that does not publish its restore points
	Unkept   UnkeptMarks `json:"unkept,omitzero"`
}

// UnkeptMarks describes the restore points that a member has failed to keep.
type UnkeptMarks struct {
	Count int    `json:"count"`
	Name  string `json:"name"` // of the first one
	Why   string `json:"why"`
}

// Policy returns the policy that the member applies.
func (s TimelineState) Policy() RetentionPolicy {
	return RetentionPolicy{time.Duration(s.Keep) * time.Second, s.Daily, s.MaxSize}
}

func (s TimelineState) String() string {
	return shortJSON(&s, &s.Why, &s.Unkept.Why)
}

func parseTimelineState(v string) (s TimelineState, err error) {
	if json.Unmarshal([]byte(v), &s) != nil || s.Keep <= 0 {
		return TimelineState{}, want(false, "%.80q is not the state of a recovery window", v)
	}
	return s, nil
}

// MarkedPosition is the position of a restore point, and when it was set.
type MarkedPosition struct {
	Time value.Stamp
	At   logrecord.Position
}

func (m MarkedPosition) String() string { return fmt.Sprintf("%v,%v", m.Time, m.At) }

func parseMarkedPosition(v string) (m MarkedPosition, err error) {
	stamp, at, _ := strings.Cut(v, ",")
	if m.Time, err = value.ParseStamp(stamp); err == nil {
		m.At, err = logrecord.ParsePosition(at)
	}
	if err != nil {
		return MarkedPosition{}, want(false, "%.120q is not TS,POSITION", v)
	}
	return m, nil
}

// SnapshotPointInTime is the point in time at which a snapshot was taken. The position tells it from a later snapshot
// of that name.
type SnapshotPointInTime struct{ Name, Host, At string }

// String returns the point in time for requests and queries. Older releases refuse this text.
func (m SnapshotPointInTime) String() string {
	return "snapshot/" + m.Name + "/" + m.Host + "/" + m.At + "/"
}

// ParseSnapshotPointInTime is the inverse of SnapshotPointInTime.String. ok is false for other kinds of points in time.
func ParseSnapshotPointInTime(text string) (m SnapshotPointInTime, ok bool) {
	if f := strings.Split(text, "/"); len(f) == 5 && f[0] == "snapshot" {
		return SnapshotPointInTime{f[1], f[2], f[3]}, true
	}
	return m, false
}

// RewindPhase is the state of a member in a rollback.
type RewindPhase string

// The phases.
const (
	RewindRunning RewindPhase = "running" // the primary writes the earlier content
	RewindUndoing RewindPhase = "undoing" // the primary undoes an interrupted rollback
	RewindOpen    RewindPhase = "open"    // the disk is inside a rollback, and the member can undo it
	RewindStuck   RewindPhase = "stuck"   // ... and it cannot
)

// RewindState is what a member publishes during a rollback.
type RewindState struct {
	Phase RewindPhase
	Text  string // the progress, or the reason
}

func (s RewindState) String() string { return string(s.Phase) + "," + oneLine(s.Text) }

func parseRewindState(v string) (RewindState, error) {
	phase, text, _ := strings.Cut(v, ",")
	return RewindState{RewindPhase(phase), text}, nil
}

// RewindResult describes how much a rollback writes, as marsd tells it to a command, and a member to the primary.
type RewindResult struct {
	Source string    `json:"source"` // the member that has the recovery window
	At     string    `json:"at"`     // the position of the recovery point
	Time   time.Time `json:"time"`   // of the last write before it
	Size   int64     `json:"size"`   // of the device then
	Data   int64     `json:"data"`   // bytes that may differ, and had data then
	Zeroes int64     `json:"zeroes"` // ... and were holes then, and have data now

	Written int64  `json:"written"` // bytes that have differed
	Before  string `json:"before"`  // the position before the rollback; "": it lies inside another one

	Undo   string `json:"undo,omitempty"`   // the snapshot of the primary with the former content, if it has no recovery window
	Risk   string `json:"risk,omitempty"`   // why the source refuses the rollback without --force
	Digest string `json:"digest,omitempty"` // of what the rollback would write; only if the primary has asked for it

	Lacking int64 `json:"lacking,omitempty"` // bytes of the recovery point that the source lacks, and that the rollback leaves out
}
