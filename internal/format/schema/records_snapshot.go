package schema

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/format/value"
	"mars/internal/format/volume"
)

// SnapshotOrder is what a SnapshotRequest asks for.
type SnapshotOrder string

// The operations. The request for a temporary snapshot is first OrderBorrow, then OrderKeep, and at last OrderRelease,
// so that a renewal cannot take the snapshot again.
const (
	OrderTake        SnapshotOrder = "take"
	OrderBorrow      SnapshotOrder = "borrow"
	OrderKeep        SnapshotOrder = "keep"
	OrderRelease     SnapshotOrder = "release"
	OrderDelete      SnapshotOrder = "delete"
	OrderForceDelete SnapshotOrder = "force-delete" // also while the snapshot is in use
)

// SnapshotRequest is a request of marsadm about the snapshot Name.
type SnapshotRequest struct {
	Order       SnapshotOrder
	Name        string
	Writable    bool
	PointInTime string // as timeline.PointInTime prints it; "": the present
}

func (r SnapshotRequest) String() string {
	mode := ",ro"
	if r.Writable {
		mode = ",rw"
	}
	if r.PointInTime != "" {
		mode += ",at=" + r.PointInTime
	}
	return string(r.Order) + "," + r.Name + mode
}

func parseSnapshotRequest(v string) (SnapshotRequest, error) {
	f := append(strings.SplitN(v, ",", 4), "", "", "")
	r := SnapshotRequest{SnapshotOrder(f[0]), f[1], f[2] == "rw", strings.TrimPrefix(f[3], "at=")}
	if r.String() != v || r.Name == "" || r.Order == "" {
		return SnapshotRequest{}, want(false, "%.80q is not ORDER,NAME,MODE", v)
	}
	return r, nil
}

// SnapshotVerdict is the state of a SnapshotRequest.
type SnapshotVerdict string

// The verdicts.
const (
	SnapshotWaits   SnapshotVerdict = "wait"
	SnapshotTaken   SnapshotVerdict = "taken"
	SnapshotDeleted SnapshotVerdict = "deleted" // after OrderRelease: it had its content until then
	SnapshotExists  SnapshotVerdict = "exists"
	SnapshotInUse   SnapshotVerdict = "in-use"
	SnapshotRefused SnapshotVerdict = "no"
	SnapshotEnded   SnapshotVerdict = "ended" // it was taken, and was dropped
)

// SnapshotAnswer is the answer of marsd to a SnapshotRequest.
type SnapshotAnswer struct {
	Verdict SnapshotVerdict
	Text    string // the reason; with SnapshotDeleted, the users that have lost the block device
}

// Final reports whether marsd has finished a request.
func (a SnapshotAnswer) Final() bool { return a.Verdict != "" && a.Verdict != SnapshotWaits }

func (a SnapshotAnswer) String() string { return string(a.Verdict) + "," + oneLine(a.Text) }

func parseSnapshotAnswer(v string) (SnapshotAnswer, error) {
	verdict, text, _ := strings.Cut(v, ",")
	return SnapshotAnswer{SnapshotVerdict(verdict), text}, nil
}

// SnapshotIndex names the kernel's device of a snapshot.
type SnapshotIndex struct {
	KernelIndex
	Flushed bool // marsd has left the device cleanly: the snapshot has all writes that were answered
}

const flushedPrefix = "flushed,"

func (s SnapshotIndex) String() string {
	if s.Flushed {
		return flushedPrefix + s.KernelIndex.String()
	}
	return s.KernelIndex.String()
}

func parseSnapshotIndex(v string) (SnapshotIndex, error) {
	rest, flushed := strings.CutPrefix(v, flushedPrefix)
	index, err := parseKernelIndex(rest)
	return SnapshotIndex{index, flushed}, err
}

// SnapshotState is what a member publishes about one of its snapshots. Size, Socket and Device are those of the first
// volume; Users and Problem cover all volumes.
type SnapshotState struct {
	At        string      `json:"at"`   // the log position
	Time      value.Stamp `json:"time"` // when it was taken, by the wall clock; for a point in time: of its last write
	Size      int64       `json:"size"`
	Bytes     int64       `json:"bytes"` // space that it takes
	Writable  bool        `json:"writable,omitempty"`
	Temporary bool        `json:"temporary,omitempty"`
	Detached  bool        `json:"detached,omitempty"` // it cannot be read until the disk is attached
	Socket    string      `json:"socket,omitempty"`
	Device    string      `json:"device,omitempty"`
	Users     string      `json:"users,omitempty"`
	Problem   string      `json:"problem,omitempty"` // why it lacks its socket or its block device
	Ended     string      `json:"ended,omitempty"`   // the code of the cause; "": it has its content
	Why       string      `json:"why,omitempty"`     // ... and the cause in words
}

func (s SnapshotState) String() string { return shortJSON(&s, &s.Users, &s.Problem, &s.Why) }

// shortJSON encodes a state. It shortens its texts for people until the state fits into a link.
func shortJSON(s any, texts ...*string) string {
	for limit := maxReason; ; limit /= 2 {
		for _, text := range texts {
			*text = oneLine((*text)[:min(len(*text), limit)])
		}
		b, _ := json.Marshal(s) // it has only strings, numbers and switches
		if len(b) <= maxReason || limit == 0 {
			return string(b)
		}
	}
}

func parseSnapshotState(v string) (s SnapshotState, err error) {
	if json.Unmarshal([]byte(v), &s) != nil || s.At == "" {
		return SnapshotState{}, want(false, "%.80q is not the state of a snapshot", v)
	}
	return s, nil
}

// Rehearsal is the result of a failover test (marsadm rehearse).
type Rehearsal struct {
	Time value.Stamp // of its end, by the wall clock
	Took time.Duration
	Code int // exit code of the command; 0: passed
	At   logrecord.Position
}

func (r Rehearsal) String() string {
	return fmt.Sprintf("%v,%s,%d,%v", r.Time, seconds.format(r.Took), r.Code, r.At)
}

func parseRehearsal(v string) (r Rehearsal, err error) {
	f := append(strings.SplitN(v, ",", 4), "", "", "")
	if r.Time, err = value.ParseStamp(f[0]); err == nil {
		r.Took, err = parseSeconds(f[1])
	}
	if err == nil {
		r.Code, err = strconv.Atoi(f[2])
	}
	if err == nil {
		r.At, err = logrecord.ParsePosition(f[3])
	}
	if err != nil {
		return Rehearsal{}, want(false, "%.120q is not TS,SECONDS,CODE,POSITION", v)
	}
	return r, nil
}

// SnapshotVolume has the further volumes of snapshots. One link could not hold the paths of all.
var SnapshotVolume = ofMemberKey("resource-R/actual-H/snapvolume-NAME", snapshotVolumeState, marsd, Ours,
	"NAME is SNAPSHOT@VOLUME: a further volume of that snapshot on H, with its size, its device and users")

var snapshotVolumeState = record(Format{Syntax: "JSON object", tolerant: true}, func(v string) (s SnapshotVolumeState, err error) {
	if json.Unmarshal([]byte(v), &s) != nil || s.Size <= 0 {
		return SnapshotVolumeState{}, want(false, "%.80q is not the state of a volume of a snapshot", v)
	}
	return s, nil
})

// SnapshotPart names one volume of a snapshot.
type SnapshotPart struct{ Snapshot, Volume string }

// Key returns the key of the part in the rows SnapshotVolume and SnapshotDevice.
func (p SnapshotPart) Key() string {
	if p.Volume == volume.First {
		return p.Snapshot
	}
	return p.Snapshot + "@" + p.Volume
}

// SnapshotPartOf is the inverse of SnapshotPart.Key.
func SnapshotPartOf(key string) (p SnapshotPart) {
	p.Snapshot, p.Volume, _ = strings.Cut(key, "@")
	return p
}

// SnapshotVolumeState is what a member publishes about one volume of a snapshot. The texts are as in SnapshotState.
type SnapshotVolumeState struct {
	Start   int64  `json:"start"` // see volume.Volume
	Size    int64  `json:"size"`  // in bytes, at the snapshot
	Socket  string `json:"socket,omitempty"`
	Device  string `json:"device,omitempty"`
	Users   string `json:"users,omitempty"`
	Problem string `json:"problem,omitempty"`
}

func (s SnapshotVolumeState) String() string { return shortJSON(&s, &s.Users, &s.Problem) }
