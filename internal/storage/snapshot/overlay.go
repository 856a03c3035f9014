package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/internal/storage/timeline"
)

// logIndex is the overlay of a snapshot: the index of the log between the start of a delta and a later position. It is
// built when the snapshot is read first.
type logIndex struct {
	loading sync.Mutex
	loaded  atomic.Bool

	read, total atomic.Int64 // bytes of log, while it is built

	// Changed under Store.view.
	index *extent.Index
	files map[*extent.Log]*timeline.SegmentFile
}

// Open creates a snapshot of a recovery point. It returns an error that wraps timeline.ErrOutside if the timeline lacks
// the recovery point.
func (p *RecoveryWindow) Open(ctx context.Context, spec Spec, m timeline.PointInTime) (*Snapshot, error) {
	s := p.s
	place, err := p.find(ctx, m)
	if err != nil {
		return nil, err
	}
	s.change.Lock()
	snap, err := p.insert(spec, place)
	s.change.Unlock()
	if err != nil {
		return nil, fmt.Errorf("take snapshot %s: %w", spec.Name, err)
	}
	if err := snap.loadOverlay(ctx); err != nil {
		return nil, errors.Join(err, s.Delete(spec.Name))
	}
	s.cfg.Log.Info("point-in-time snapshot taken", "snapshot", spec.Name, "position", place.At.String())
	return snap, nil
}

// Reopen creates a second snapshot of the same point in time, which outlasts the deletion of the first one. It lacks
// the writes to a writable snapshot, and needs no retention.
func (p *RecoveryWindow) Reopen(ctx context.Context, spec Spec, from *Snapshot) (*Snapshot, error) {
	snap, err := p.insertAfter(spec, from)
	if err != nil {
		return nil, err
	}
	if err := snap.loadOverlay(ctx); err != nil {
		return nil, errors.Join(err, p.s.Delete(spec.Name))
	}
	return snap, nil
}

// insertAfter adds a snapshot that shares the delta and the log of another one.
func (p *RecoveryWindow) insertAfter(spec Spec, from *Snapshot) (*Snapshot, error) {
	s := p.s
	s.change.Lock()
	defer s.change.Unlock()
	info := from.info.Load()
	if from.delta == nil {
		return nil, fmt.Errorf("snapshot %s: %w", info.Name, ErrEnded)
	}
	snap := s.newSnapshot(Info{Spec: spec, At: info.At, Time: info.Time, Size: info.Size})
	snap.overlay = new(logIndex)
	snap.window.Log = slices.Clone(from.window.Log)
	snap.delta = from.delta
	snap.insideRewind = from.insideRewind
	if err := s.admit(snap); err != nil {
		return nil, fmt.Errorf("take snapshot %s: %w", spec.Name, err)
	}
	if err := s.createScratch(snap); err != nil {
		return nil, err
	}
	return snap, s.insert(snap, slices.Index(s.all(), from)+1)
}

// find returns the place of a recovery point. No lock is held.
func (p *RecoveryWindow) find(ctx context.Context, m timeline.PointInTime) (timeline.Place, error) {
	if err := MissingDir(p.s); err != nil {
		return timeline.Place{}, err
	}
	place, err := p.Timeline().Find(ctx, m)
	p.handleDamage(err)
	return place, err
}

// insert adds the snapshot of a place. change is held.
func (p *RecoveryWindow) insert(spec Spec, place timeline.Place) (*Snapshot, error) {
	s := p.s
	snap := s.newSnapshot(Info{Spec: spec, At: place.At, Time: place.Time, Size: place.Size})
	snap.overlay = new(logIndex)
	snap.window.Log = place.Log
	if err := s.admit(snap); err != nil {
		return nil, err
	}
	after := 0
	for i, other := range s.all() {
		if other.delta != nil && other.delta.ID == place.Point {
			after = i + 1
			reachesPlace := timeline.Point{Log: other.window.Log}.Length() >= timeline.Point{Log: place.Log}.Length()
			if other.retained() && reachesPlace {
				snap.delta = other.delta
			}
		}
	}
	if snap.delta == nil {
		return nil, fmt.Errorf("%v %w: it has just expired", place.At, timeline.ErrOutside)
	}
	if err := s.createScratch(snap); err != nil {
		return nil, err
	}
	return snap, s.insert(snap, after)
}

// loadOverlay builds the overlay of a snapshot that needs one. No lock is held.
func (snap *Snapshot) loadOverlay(ctx context.Context) error {
	o, s := snap.overlay, snap.store
	if o == nil || o.loaded.Load() {
		return nil
	}
	if err := MissingDir(s); err != nil {
		return err
	}
	o.loading.Lock()
	defer o.loading.Unlock()
	if o.loaded.Load() {
		return nil
	}
	s.view.RLock()
	log := snap.window.Log // only the log of a base snapshot is changed without this lock
	s.view.RUnlock()
	built := logIndex{index: extent.NewIndex(snap.info.Load().At, extent.Limits{}), files: make(map[*extent.Log]*timeline.SegmentFile)}
	o.read.Store(0)
	o.total.Store(timeline.Point{Log: log}.Length())
	for _, seg := range log {
		if err := built.add(ctx, s.window.files(), seg, &o.read); err != nil {
			built.close()
			s.window.handleDamage(err)
			return fmt.Errorf("snapshot %s: %w: %w", snap.Info().Name, syscall.EIO, err)
		}
	}
	s.view.Lock()
	defer s.view.Unlock()
	o.index = built.index
	o.files = built.files
	if snap.delta == nil {
		o.close()
	}
	o.loaded.Store(true)
	return nil
}

// Indexed returns how much of its log the snapshot of a recovery point has read. total is 0 until that has begun.
func Indexed(s *Store, name string) (read, total int64) {
	if snap := s.Get(name); snap != nil && snap.overlaid() {
		return snap.overlay.read.Load(), snap.overlay.total.Load()
	}
	return 0, 0
}

// add indexes the records of a segment, and adds their bytes to read.
func (o *logIndex) add(ctx context.Context, files timeline.Files, seg timeline.Segment, read *atomic.Int64) error {
	if seg.Length() == 0 {
		return nil
	}
	f, err := files.Open(seg, os.O_RDONLY)
	if err != nil {
		return err
	}
	log := &extent.Log{Name: seg.Log}
	o.files[log] = f
	o.index.BeginLog(log)
	var refused error
	before := read.Load()
	err = f.Scan(ctx, seg.End, func(rec *logrecord.Record) bool {
		var x extent.Extent
		x, refused = extent.FromRecord(rec, seg.Log)
		if refused == nil {
			o.index.Add(x, "", rec.End())
		}
		read.Store(before + rec.End() - seg.Start)
		return refused == nil
	})
	return cmp.Or(err, refused)
}

// close frees the index and closes the files. Store.view is held for writing.
func (o *logIndex) close() {
	if o == nil {
		return
	}
	for _, f := range o.files {
		_ = f.Close() // it was only read
	}
	o.index, o.files = nil, nil
}

// replaces reports whether apply leaves nothing of the content of p, as after the repair of a bad sector.
func (o *logIndex) replaces(p []byte, off, base int64) bool {
	return !slices.ContainsFunc(o.index.Lookup(nil, off, off+int64(len(p))), func(piece extent.Piece) bool {
		return o.files[piece.Log] == nil && piece.Off < base
	})
}

// apply puts the logged writes over p, which has the content of the start of the delta at off. The device had base
// bytes then, and has grown by zeroes. Store.view is held.
func (o *logIndex) apply(p []byte, off, base int64) error {
	clear(p[min(max(0, base-off), int64(len(p))):])
	var buf [8]extent.Piece
	for _, piece := range o.index.Lookup(buf[:0], off, off+int64(len(p))) {
		part, f := p[piece.Off-off:piece.End()-off], o.files[piece.Log]
		if f == nil {
			continue
		}
		err := piece.Read(part, f.Log, logrecord.Compat, func(record []byte, off int64) error {
			if n, err := f.ReadAt(record, off); n < len(record) {
				return err
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("%w: read the retained %s at %d: %v", syscall.EIO, f.Log, piece.Pos, err)
		}
	}
	return nil
}
