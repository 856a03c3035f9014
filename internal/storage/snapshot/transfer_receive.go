package snapshot

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"mars/internal/format/schema"
	"mars/internal/storage/timeline"
	"mars/internal/sys/window"
)

// Receiver gets the snapshots and the recovery window of another Store.
type Receiver struct {
	Store  *Store         // the engine has taken TransferSpec in it
	Budget *window.Budget // of the node
	// Ask returns the result of AnswerTransfer on the sender. Many calls run at a time.
	Ask func(ctx context.Context, request string) ([]byte, error)
	// Pause gets the errors after the offer, from several goroutines.
	Pause window.Pause
	// Progress gets the bytes that are copied or compared, in one call at a time.
	Progress func(done, total int64)
	// Pace gets how many bytes the comparison has read from the disk since the last call, before it reads more. It can wait.
	Pace func(ctx context.Context, read int64)
}

// transfer is one call of Receiver.Run.
type transfer struct {
	Receiver
	offer  offer
	oldest uint64            // the first delta of the receiver
	dir    string            // of the new files
	former map[uint64]uint64 // the number of each new file on the sender

	mu          sync.Mutex // held during Progress
	done, total int64      // bytes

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
	deltas, list := s.buildLists(c)
	if err := t.copyAll(ctx, deltas, list, c.segments()); err != nil {
		return err
	}
	if err := s.cfg.FS.SyncDir(t.dir); err != nil {
		return err
	}
	return t.commit(deltas, list)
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
	decodeErr := json.Unmarshal(text, &t.offer)
	checkErr := t.offer.check()
	if err := cmp.Or(err, decodeErr, checkErr); err != nil {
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
	t.oldest = own.Periods[0].ID
	t.dir = cmp.Or(s.cfg.DataDir, s.cfg.StateDir)
	t.former, err = c.renumber(t.oldest, s.cfg.DataDir)
	return c, err
}

func (t *transfer) ask(ctx context.Context, r request) ([]byte, error) {
	r.Token, r.Format = t.offer.Token, schema.TransferFormat
	text, _ := json.Marshal(r) // it has only numbers and strings
	return t.Ask(ctx, string(text))
}

func (t *transfer) advance(done int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.done = min(t.done+done, t.total)
	t.Progress(t.done, t.total)
}

func (t *transfer) checkRoom(bytes int64) error {
	if err := t.Store.cfg.Room(t.dir, bytes); err != nil {
		return fmt.Errorf("%d further bytes do not fit: %w", bytes, err)
	}
	return nil
}

// create creates and opens the file of f.
func (t *transfer) create(f *blockFile) error {
	err := f.create(t.Store.cfg.FS)
	if err == nil {
		t.files = append(t.files, f)
	}
	return err
}

// complete makes a filled file durable, and adds its entries to the index. No snapshot reads a delta with its number
// before the commit.
func (t *transfer) complete(ctx context.Context, f *blockFile) error {
	if err := f.load(t.Store.cfg.FS); err != nil || f.list == nil {
		return err
	}
	if err := f.list.syncLoaded(); err != nil {
		return err
	}
	f.joinIndex()
	return t.Store.index.CatchUp(ctx, f.list.deltas)
}

// commit puts the copies before the deltas and snapshots of the Store.
func (t *transfer) commit(deltas []*delta, list []*Snapshot) error {
	s := t.Store
	s.change.Lock()
	defer s.change.Unlock()
	points := s.window.points()
	sameOldest := len(s.deltas) > 0 && s.deltas[0].ID == t.oldest
	pitrEnded := len(points) == 0 && slices.ContainsFunc(list, (*Snapshot).retained)
	if s.closed || !sameOldest || pitrEnded {
		return errChanged
	}
	var replaced []*Snapshot
	var lastPoint *Snapshot
	for _, snap := range list {
		switch own := s.Get(snap.Info().Name); {
		case snap.isPoint():
			lastPoint = snap
		case own == nil:
		case own.isRestorePoint() || own.delta == nil:
			replaced = append(replaced, own)
		default:
			return errChanged
		}
	}
	if lastPoint != nil && lastPoint.window.Gap == "" { // as in takePoint
		info := *points[0].info.Load()
		info.Time = timeline.Point{Time: lastPoint.Info().Time, Log: lastPoint.window.Log}.End().Time
		points[0].info.Store(&info)
	}
	all := slices.Concat(list, s.all())
	s.view.Lock()
	s.setDeltas(slices.Concat(deltas, s.deltas))
	s.list.Store(&all)
	s.view.Unlock()
	t.files, t.segments = nil, nil
	if err := s.remove(replaced...); err != nil || list[0].delta == nil { // the catalog could not be written
		return errors.Join(errors.New(list[0].Info().Detail), err)
	}
	return nil
}
