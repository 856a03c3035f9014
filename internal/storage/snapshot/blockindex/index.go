package blockindex

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"mars/internal/sys/vfs"
)

// ErrBehind: the index lacks entries that a lookup needs. CatchUp adds them.
var ErrBehind = fmt.Errorf("the index of the saved blocks is incomplete: %w", syscall.EIO)

// Entry says that a delta has the blocks [First, End). The index does not interpret Slot and Sum.
type Entry struct {
	First, End int64
	Slot, Sum  uint32
}

// List has the entries of one delta. They do not overlap, and the list only grows. Its first position is 0.
type List interface {
	// Entries returns some thousand entries of the positions [from, to), and the position after them. They are durable.
	Entries(from, to int64) (entries []Entry, next int64, err error)
}

// Delta is a List in an Index.
type Delta struct {
	ID   uint64 // an older delta has a smaller one
	Tag  uint64 // differs between lists with the same ID
	Dir  string // may get files of the index
	List List
	End  int64 // position; only Extend changes it

	indexed int64 // position; guarded by Index.writing, like End
	dropped atomic.Bool
}

// Range selects the deltas whose ID is in [From, Before).
type Range struct{ From, Before uint64 }

// All selects all deltas.
var All = Range{0, math.MaxUint64}

func (r Range) has(p *Delta) bool { return r.From <= p.ID && p.ID < r.Before }

// Config has the parts of an Index.
type Config struct {
	FS vfs.FS
	// Room returns an error if a merge of files must not take so many bytes in dir.
	Room func(dir string, bytes int64) error
	Log  *slog.Logger
}

// Index has the entries of all deltas of a store. It is safe for concurrent use.
type Index struct {
	cfg        Config
	ctx        context.Context // ends with Close
	cancel     context.CancelCauseFunc
	background sync.WaitGroup
	lastFile   atomic.Uint64

	writing     sync.Mutex // held while runs are added or replaced; guards the fields below
	deltas      []*Delta
	memoryLimit int64    // entries
	merges      []*merge // in the background
	discards    int      // of damaged files, since the last new delta

	// reading is held for reading during a lookup, and for writing, after writing, to change the fields below.
	reading sync.RWMutex
	runs    []*run   // each continues the lists where the ones before it end; those in memory come last
	behind  []*Delta // lookups must not use these
}

// New returns an empty Index.
func New(cfg Config) *Index {
	x := &Index{cfg: cfg, memoryLimit: memoryEntries}
	x.ctx, x.cancel = context.WithCancelCause(context.Background())
	return x
}

// SetMemoryLimit sets from how many entries on the index writes a file, so that small tests get files, too.
func (x *Index) SetMemoryLimit(entries int64) {
	x.writing.Lock()
	defer x.writing.Unlock()
	x.memoryLimit = entries
}

// Close stops the work in the background, and closes the files.
func (x *Index) Close() {
	x.writing.Lock()
	x.cancel(fs.ErrClosed)
	x.writing.Unlock()
	x.background.Wait()
	x.writing.Lock()
	defer x.writing.Unlock()
	x.reading.Lock()
	defer x.reading.Unlock()
	for _, r := range x.runs {
		r.close()
	}
	x.runs, x.behind = nil, slices.Clone(x.deltas)
}

// Add adds a new delta. If its list has entries, CatchUp has to follow.
func (x *Index) Add(p *Delta) {
	x.writing.Lock()
	defer x.writing.Unlock()
	x.deltas, x.discards = append(x.deltas, p), 0
	x.setBehind(p, p.End > 0)
}

// Drop removes a delta. Its entries leave the files with the next merge.
func (x *Index) Drop(p *Delta) {
	x.writing.Lock()
	defer x.writing.Unlock()
	if p.dropped.Swap(true) {
		return
	}
	x.deltas = slices.DeleteFunc(x.deltas, func(q *Delta) bool { return q == p })
	x.setBehind(p, false)
	x.setRuns(slices.DeleteFunc(slices.Clone(x.runs), (*run).obsolete), x.behind)
	x.startMerge()
}

// Extend adds the entries by which the list of a delta has grown up to a position.
func (x *Index) Extend(p *Delta, end int64) (err error) {
	x.writing.Lock()
	defer x.writing.Unlock()
	p.End = end
	for p.indexed < end && err == nil {
		err = x.readList(p)
	}
	return err
}

// CatchUp reads the entries that the index lacks for some deltas. Lookups and changes can run meanwhile.
func (x *Index) CatchUp(ctx context.Context, deltas Range) error {
	step := func() (done bool, err error) {
		x.writing.Lock()
		defer x.writing.Unlock()
		for _, p := range slices.Backward(x.behind) { // more lookups need the newer ones
			if deltas.has(p) {
				return false, x.readList(p)
			}
		}
		return true, nil
	}
	for ctx.Err() == nil {
		if done, err := step(); done || err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// readList adds the next entries of a delta. writing is held.
func (x *Index) readList(p *Delta) error {
	if err := context.Cause(x.ctx); err != nil {
		return err
	}
	entries, next, err := p.List.Entries(p.indexed, p.End)
	if err == nil {
		err = x.limitMemory()
	}
	if errors.Is(err, errRearranged) {
		return nil
	}
	if err != nil {
		x.setBehind(p, true)
		return err
	}
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Compare(a.First, b.First) })
	x.addToMemory(newMemoryRun(row{delta: p, id: p.ID, from: p.indexed, to: next, entries: int64(len(entries))}, entries))
	p.indexed = next
	if next == p.End {
		x.setBehind(p, false)
	}
	return nil
}

// setBehind notes whether lookups have to wait for a delta. writing is held.
func (x *Index) setBehind(p *Delta, behind bool) {
	switch i := slices.Index(x.behind, p); {
	case behind && i < 0:
		x.setRuns(x.runs, append(slices.Clone(x.behind), p))
	case !behind && i >= 0:
		x.setRuns(x.runs, slices.Delete(slices.Clone(x.behind), i, i+1))
	}
}

// setRuns replaces what lookups use, and removes the files of the runs that have left. writing is held.
func (x *Index) setRuns(runs []*run, behind []*Delta) {
	x.reading.Lock()
	before := x.runs
	x.runs, x.behind = runs, behind
	x.reading.Unlock()
	for _, r := range before {
		if !slices.Contains(runs, r) {
			x.remove(r)
		}
	}
}

// remove deletes the file of a run, if it has one. The next Open deletes a file that stays.
func (x *Index) remove(r *run) {
	r.close()
	if r.inMemory() {
		return
	}
	if err := x.cfg.FS.Remove(r.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		x.cfg.Log.Warn("cannot remove a file of the index of the snapshots", "path", r.path, "error", err)
	}
}
