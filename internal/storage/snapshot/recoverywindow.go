package snapshot

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/timeline"
	"mars/internal/sys/vfs"
)

// RecoveryWindow is the part of a Store that provides point-in-time recovery. It keeps base snapshots, each with a copy
// of the log that follows it. A restore point, or a user's point-in-time snapshot, shares the delta and a part of the
// log of a base snapshot.
type RecoveryWindow struct {
	s        *Store
	timeline atomic.Pointer[timeline.Timeline]
	damage   atomic.Pointer[timeline.Loss] // the damage that a read has found; it is not stored
	zeroed   atomic.Pointer[[2]int64]      // see GrewByZeroes

	// Guarded by Store.change.
	policy       timeline.Policy
	loss         timeline.Loss
	followed     logrecord.Position    // up to here writeback has announced the log
	open         *timeline.SegmentFile // the last segment that was written; nil: none
	segmentFiles map[string]bool       // the paths that the stored catalog names
	syncs        bool                  // see ExpectSync
	vouched      bool                  // see Vouch
	samples      *samples              // nil: none
	clock        clockReading          // the last one
}

// windowFields are the fields of snapshots that belong to point-in-time recovery.
type windowFields struct {
	Log       []timeline.Segment `json:"log,omitempty"` // of a base snapshot: what follows it. Of others: from their delta up to them
	Taken     time.Time          `json:"taken,omitzero"`
	Gap       timeline.Hole      `json:"gap,omitempty"`
	Discarded time.Time          `json:"discarded,omitzero"` // see timeline.Point
}

// Prefixes of the names of the snapshots that retention keeps.
const (
	pointPrefix        = ".point-"
	restorePointPrefix = ".mark-" // then NAME@POSITION
)

// RecoveryWindowOf returns the recovery window of a Store.
func RecoveryWindowOf(s *Store) *RecoveryWindow { return &s.window }

func (p *RecoveryWindow) init(s *Store) {
	p.s = s
	p.publish()
}

func (snap *Snapshot) isPoint() bool { return strings.HasPrefix(snap.info.Load().Name, pointPrefix) }
func (snap *Snapshot) isRestorePoint() bool {
	return strings.HasPrefix(snap.info.Load().Name, restorePointPrefix)
}
func (snap *Snapshot) retained() bool { return snap.isPoint() || snap.isRestorePoint() }
func (snap *Snapshot) overlaid() bool { return snap.overlay != nil }

// points returns the base snapshots, oldest first. change is held.
func (p *RecoveryWindow) points() []*Snapshot {
	return slices.DeleteFunc(p.s.live(), func(snap *Snapshot) bool { return !snap.isPoint() })
}

// growing returns the newest base snapshot if new writes extend its log; else nil. change is held.
func (p *RecoveryWindow) growing() *Snapshot {
	for _, snap := range slices.Backward(p.s.all()) {
		if snap.isPoint() && snap.delta != nil && snap.window.Gap == "" {
			return snap
		}
		if snap.isPoint() {
			break
		}
	}
	return nil
}

func (p *RecoveryWindow) files() timeline.Files {
	return timeline.Files{FS: p.s.cfg.FS, Dir: p.s.cfg.StateDir}
}

// Timeline describes the recovery window. It does not wait for I/O.
func (p *RecoveryWindow) Timeline() timeline.Timeline {
	t := *p.timeline.Load()
	if damage := p.damage.Load(); damage != nil && damage.Until.After(t.Loss.Until) {
		t.Loss = *damage
	}
	if err := p.s.later; err != nil {
		t.Loss = p.notice(string(ByFileError), err)
	}
	if err := MissingDir(p.s); err != nil {
		t.Loss = p.notice(string(timeline.HoleNoDirectory), err)
	}
	return t
}

// On reports whether retention is switched on.
func (p *RecoveryWindow) On() bool { return p.timeline.Load().Policy.Keep > 0 }

// publish updates what Timeline returns. change is held.
func (p *RecoveryWindow) publish() {
	t := timeline.Timeline{Files: p.files(), Policy: p.policy, Loss: p.loss}
	for _, snap := range p.s.live() {
		addToTimeline(&t, snap.delta.ID, *snap.info.Load(), snap.window)
	}
	t.Bytes = p.bytesFrom(0)
	p.timeline.Store(&t)
}

// addToTimeline adds a snapshot to a timeline if it is a base snapshot or a restore point.
func addToTimeline(t *timeline.Timeline, delta uint64, info Info, f windowFields) {
	if strings.HasPrefix(info.Name, pointPrefix) {
		t.Points = append(t.Points, timeline.Point{ID: delta, At: info.At, Time: info.Time, Taken: f.Taken,
			Size: info.Size, Log: f.Log, Hole: f.Gap, Discarded: f.Discarded})
	} else if rest, ok := strings.CutPrefix(info.Name, restorePointPrefix); ok {
		name, _, _ := strings.Cut(rest, "@")
		t.RestorePoints = append(t.RestorePoints, timeline.RestorePoint{Name: name,
			Place: timeline.Place{Point: delta, Log: f.Log, At: info.At, Time: info.Time, Size: info.Size}})
	}
}

// bytesFrom returns the space that the base snapshots and restore points from a delta on need: their logs, and all
// deltas from the oldest one on. A delta that is being merged does not count. change is held.
func (p *RecoveryWindow) bytesFrom(first uint64) (n int64) {
	logs := make(map[uint64]int64)
	var last *delta
	for _, snap := range p.s.live() {
		if snap.delta.ID < first {
			continue
		}
		if snap.delta != last && (last != nil || snap.retained()) {
			n, last = n+snap.delta.file.bytes(), snap.delta
		}
		for _, seg := range snap.window.Log {
			if more := seg.Length() - logs[seg.ID]; more > 0 && snap.retained() {
				n, logs[seg.ID] = n+more, seg.Length()
			}
		}
	}
	return n
}

// stored removes the segments that the catalog no longer names, after it was written or read. change is held.
func (p *RecoveryWindow) stored() {
	used := make(map[string]bool)
	for _, snap := range p.s.live() {
		for _, seg := range snap.window.Log {
			if seg.ID != 0 {
				used[p.files().Path(seg)] = true
			}
		}
	}
	if p.open != nil && !used[p.files().Path(p.open.Segment)] {
		p.closeSegment()
	}
	for path := range p.segmentFiles {
		if used[path] {
			continue
		}
		if err := p.s.cfg.FS.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			p.s.cfg.Log.Warn("cannot remove a retained log", "path", path, "error", err)
		}
	}
	p.segmentFiles = used
	p.publish()
}

// ReadTimeline reads the recovery window that a Store keeps in a directory, for other programs than marsd.
func ReadTimeline(fsys vfs.FS, stateDir string) (timeline.Timeline, error) {
	c, err := readCatalog(fsys, stateDir)
	t := c.timeline()
	t.Files = timeline.Files{FS: fsys, Dir: stateDir}
	if !t.Growing() {
		return t, err
	}
	log := t.Points[len(t.Points)-1].Log
	if last := len(log) - 1; last >= 0 && log[last].ID != 0 { // only its file says how far it has grown
		if f, err := t.Files.Open(log[last], os.O_RDONLY); err == nil { // marsd reports a damage
			log[last] = f.Segment
			return t, f.Close()
		}
	}
	return t, nil
}

// Oldest returns when the oldest live snapshot of a Store was taken, including those of the recovery window.
func Oldest(s *Store) (taken time.Time, ok bool) {
	for _, snap := range s.all() {
		if info := snap.info.Load(); info.Ended == "" {
			return info.Time, true
		}
	}
	return time.Time{}, false
}
