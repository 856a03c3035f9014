package snapshot

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"syscall"

	"mars/internal/format/logrecord"
	"mars/internal/format/timeline"
)

// Receiver gets the snapshots and the past of another Store.
type Receiver struct {
	Store *Store // the engine has taken TransferSpec in it
	// Ask returns the result of AnswerTransfer on the sender.
	Ask func(ctx context.Context, request string) ([]byte, error)
	// Progress gets bytes that are copied or compared, and how many each side has just read from its disk. It can wait.
	Progress func(done, total, read int64)
}

// transfer is one call of Receiver.Run.
type transfer struct {
	Receiver
	offer       offer
	oldest      uint64            // the first period of the receiver
	dir         string            // of the new files
	former      map[uint64]uint64 // the number of each new file on the sender
	done, total int64             // bytes
	unreadable  int               // blocks

	// The new files, until the Store has taken them over.
	files    []*blockFile
	segments []string
}

// Run adds what the Store lacks, durably. After an error or a crash it has added nothing.
func (r Receiver) Run(ctx context.Context) error {
	t, s := &transfer{Receiver: r}, r.Store
	c, err := t.plan(ctx)
	if err != nil || len(c.Snapshots) == 0 {
		return err
	}
	defer func() {
		s.removeFiles(t.files)
		for _, path := range t.segments {
			_ = s.cfg.FS.Remove(path) // the next Open tries again
		}
	}()
	periods, list := s.buildLists(c)
	if err := t.copyAll(ctx, periods, list, c.segments()); err != nil {
		return err
	}
	if err := s.cfg.FS.SyncDir(t.dir); err != nil {
		return err
	}
	return t.commit(periods, list)
}

// plan returns what has to be copied, with the numbers that it gets here.
func (t *transfer) plan(ctx context.Context) (c catalog, err error) {
	s := t.Store
	text, err := t.ask(ctx, request{Kind: askOffer})
	if err != nil {
		return c, err
	}
	var own offer
	own.Scratch, err = s.scratchDigests()
	if err := cmp.Or(err, json.Unmarshal(text, &t.offer), t.offer.check()); err != nil {
		return c, err
	}
	s.change.Lock()
	own.catalog = s.catalog()
	s.change.Unlock()
	records, err := lacking(t.offer, own, s.cfg.Now())
	if err != nil || len(records) == 0 {
		return c, err
	}
	switch c, err = selection(t.offer, records); {
	case err != nil:
		return c, err
	case len(own.Periods) == 0:
		return c, errChanged
	case c.Periods[len(c.Periods)-1].Size > own.Periods[0].Size:
		return c, errors.New("a snapshot is larger than the resource was when the move began; cancel the move, and begin it again")
	}
	t.oldest, t.dir = own.Periods[0].ID, cmp.Or(s.cfg.DataDir, s.cfg.StateDir)
	t.former, err = c.renumber(t.oldest, s.cfg.DataDir)
	return c, err
}

// copyAll makes all new files durable.
func (t *transfer) copyAll(ctx context.Context, periods []*period, list []*Snapshot, segments map[uint64]timeline.Segment) error {
	copied, last := periods[:len(periods)-1], periods[len(periods)-1]
	var steps []func() error
	add := func(bytes int64, step func() error) { t.total, steps = t.total+bytes, append(steps, step) }
	addFile := func(f *blockFile, id uint64, suffix string) {
		length := max(f.dataStart, t.offer.Lengths[fileName(t.former[id], suffix)])
		add(length-f.dataStart, func() error { return t.copyFile(ctx, f, id, suffix, length) })
	}
	for _, snap := range list { // first, because clients can write to them
		if snap.scratch != nil {
			addFile(snap.scratch.file, snap.id, newSuffix)
			add(0, func() error { return t.checkScratch(snap) })
		}
	}
	for _, p := range copied {
		addFile(p.file, p.ID, oldSuffix)
	}
	for _, id := range slices.Sorted(maps.Keys(segments)) {
		add(segments[id].Length(), func() error { return t.copySegment(ctx, segments[id], list) })
	}
	err := t.checkRoom(t.total)
	add(0, func() error { return t.create(last.file, last.ID) })
	add(last.Size, func() error { return t.connect(ctx, last.file, t.former[last.ID]) })
	for i := 0; i < len(steps) && err == nil; i++ {
		err = steps[i]()
	}
	return err
}

func (t *transfer) ask(ctx context.Context, r request) ([]byte, error) {
	r.Token = t.offer.Token
	text, _ := json.Marshal(r) // it has only numbers and strings
	return t.Ask(ctx, string(text))
}

func (t *transfer) advance(done, read int64) {
	t.done = min(t.done+done, t.total)
	t.Progress(t.done, t.total, read)
}

func (t *transfer) checkRoom(bytes int64) error {
	if err := t.Store.cfg.Room(t.dir, bytes); err != nil {
		return fmt.Errorf("%d further bytes do not fit: %w", bytes, err)
	}
	return nil
}

// fetch asks for any number of ranges, and passes them to write in order.
func (t *transfer) fetch(ctx context.Context, r request, write func(data []byte, off int64) error) error {
	for ranges := range inRequests(r.Ranges) {
		data, err := t.ask(ctx, request{Kind: r.Kind, ID: r.ID, Ranges: ranges})
		if err == nil && int64(len(data)) != totalLength(ranges) {
			err = syscall.EPROTO
		}
		for err = cmp.Or(err, t.checkRoom(int64(len(data)))); len(ranges) > 0 && err == nil; ranges = ranges[1:] {
			err, data = write(data[:ranges[0][1]], ranges[0][0]), data[ranges[0][1]:]
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// create creates and opens the file of f.
func (t *transfer) create(f *blockFile, id uint64) error {
	created, err := createBlockFile(t.Store.cfg.FS, f.path, id, f.size, f.inPlace)
	if err == nil {
		f.file, t.files = created.file, append(t.files, f)
	}
	return err
}

// copyFile copies a block file with its checksums, so a damaged block stays detectable.
func (t *transfer) copyFile(ctx context.Context, f *blockFile, id uint64, suffix string, length int64) error {
	copyRanges := func(ranges ...byteRange) error {
		return t.fetch(ctx, request{Kind: suffix, ID: t.former[id], Ranges: ranges}, func(data []byte, off int64) error {
			_, err := f.file.WriteAt(data, off)
			if err == nil && len(data) >= regionSize { // the dirty pages stay few
				err = f.file.Datasync()
			}
			t.advance(int64(len(data)), 0)
			return err
		})
	}
	if err := t.create(f, id); err != nil {
		return err
	}
	if err := copyRanges(f.table()); err != nil {
		return err
	}
	used, err := f.usedRanges(length)
	if err != nil {
		return err
	}
	return cmp.Or(copyRanges(used...), f.load(id))
}

// checkScratch returns an error if a snapshot was written while its scratch file was copied.
func (t *transfer) checkScratch(snap *Snapshot) error {
	if digest, err := snap.scratch.file.digest(); digest != t.offer.Scratch[snap.Info().Name] {
		return cmp.Or(err, errChanged)
	}
	return nil
}

// readerAt makes a function an io.ReaderAt.
type readerAt func(p []byte, off int64) (int, error)

func (f readerAt) ReadAt(p []byte, off int64) (int, error) { return f(p, off) }

// copySegment copies a kept log. A point that ends earlier here than on the sender gets the time of its last record.
func (t *transfer) copySegment(ctx context.Context, seg timeline.Segment, list []*Snapshot) error {
	files := t.Store.past.files()
	f, err := files.Create(timeline.Segment{ID: seg.ID, Dir: seg.Dir, Log: seg.Log, Start: seg.Start, End: seg.Start, Size: seg.Size})
	if err != nil {
		return err
	}
	t.segments = append(t.segments, files.Path(seg))
	err = f.Append(readerAt(func(p []byte, off int64) (int, error) {
		data, err := t.ask(ctx, request{Kind: askLog, ID: t.former[seg.ID], Ranges: []byteRange{{off, int64(len(p))}}})
		if err := cmp.Or(err, t.checkRoom(int64(len(data)))); err != nil {
			return 0, err
		}
		if t.advance(int64(len(data)), 0); len(data) < len(p) {
			err = io.EOF
		}
		return copy(p, data), err
	}), seg.End, make([]byte, min(seg.Length(), maxAnswer)))
	for _, snap := range list {
		if n := len(snap.past.Log); snap.isPoint() && n > 0 && snap.past.Log[n-1].ID == seg.ID {
			snap.past.Log[n-1].Last, _ = logrecord.StampAt(f, snap.past.Log[n-1].End-1)
		}
	}
	return errors.Join(err, f.Close())
}

// commit puts the copies before the periods and snapshots of the Store.
func (t *transfer) commit(periods []*period, list []*Snapshot) error {
	s := t.Store
	s.change.Lock()
	defer s.change.Unlock()
	points := s.past.points()
	if s.closed || len(s.periods) == 0 || s.periods[0].ID != t.oldest || len(points) == 0 && slices.ContainsFunc(list, (*Snapshot).retained) {
		return errChanged
	}
	var replaced []*Snapshot
	var lastPoint *Snapshot
	for _, snap := range list {
		switch own := s.Get(snap.Info().Name); {
		case snap.isPoint():
			lastPoint = snap
		case own == nil:
		case own.isMark() || own.period == nil:
			replaced = append(replaced, own)
		default:
			return errChanged
		}
	}
	if lastPoint != nil && lastPoint.past.Gap == "" { // as in takePoint
		info := *points[0].info.Load()
		info.Time = timeline.Point{Time: lastPoint.Info().Time, Log: lastPoint.past.Log}.End().Time
		points[0].info.Store(&info)
	}
	all := slices.Concat(list, s.all())
	s.view.Lock()
	s.periods = slices.Concat(periods, s.periods)
	s.list.Store(&all)
	s.view.Unlock()
	t.files, t.segments = nil, nil
	if err := s.remove(replaced...); err != nil || list[0].period == nil { // the catalog could not be written
		return errors.Join(errors.New(list[0].Info().Detail), err)
	}
	return nil
}
