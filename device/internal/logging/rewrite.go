package logging

import (
	"context"
	"fmt"
	"slices"
	"syscall"

	"mars/internal/storage/extent"
	"mars/logfile"
)

// Sizes of the parts of a rewrite, in bytes. Each part begins at a multiple of its size on the device.
const (
	rewriteWindow = 64 << 20 // is watched from one position on, so a source that lags is waited for once in a window
	rewritePiece  = 1 << 20  // is read and appended at once; clients wait during the append
	rewriteBlock  = 64 << 10 // is logged as a range if it has only zeroes
)

// Source has the content for a rewrite.
type Source struct {
	// Read fills p with the content at off, as of a position of the log that is not before since.
	Read func(ctx context.Context, p []byte, off int64, since logfile.Position) error
	// IsHole reports whether a range takes no space on this node's device.
	IsHole func(off, length int64) bool
}

// Rewrite logs a range again with the content of src, except for the parts that clients write meanwhile; see
// device.Engine.Rewrite.
func (l *Log) Rewrite(ctx context.Context, off, length int64, src Source) error {
	if err := l.cfg.CheckRange(off, length); err != nil {
		return err
	}
	if l.cfg.ZeroesAsWrites && (off|length)%SectorSize != 0 {
		return fmt.Errorf("%w: resource %s: rewrite %d+%d: the log takes whole sectors only", syscall.EINVAL, l.rep.Resource, off, length)
	}
	buf := make([]byte, min(length, rewritePiece))
	for window := range split(extent.Between(off, off+length), rewriteWindow) {
		r := rewrite{Log: l, src: src, op: fmt.Sprintf("rewrite %d+%d", off, length)}
		if err := r.run(ctx, window, buf); err != nil {
			return err
		}
	}
	return nil
}

// split divides s at the multiples of size.
func split(s extent.Range, size int64) func(yield func(extent.Range) bool) {
	return func(yield func(extent.Range) bool) {
		for off := s.Off; off < s.End(); off += size - off%size {
			if !yield(extent.Between(off, min(off+size-off%size, s.End()))) {
				return
			}
		}
	}
}

// rewrite logs one window again.
type rewrite struct {
	*Log
	src    Source
	op     string // for errors
	watch  *watch
	since  logfile.Position // watch has seen all records after it
	starts uint64           // Log.starts at since
}

func (r *rewrite) run(ctx context.Context, window extent.Range, buf []byte) error {
	var end func()
	r.watch, end = r.watches.begin(window)
	defer end()
	if err := r.begin(); err != nil {
		return err
	}
	for piece := range split(window, rewritePiece) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if len(r.watch.within(piece)) == 0 {
			continue
		}
		data := buf[:piece.Len]
		if err := r.src.Read(ctx, data, piece.Off, r.since); err != nil {
			return fmt.Errorf("%s: resource %s: read at %d: %w", r.op, r.rep.Resource, piece.Off, err)
		}
		if err := r.appendPiece(ctx, r.blocks(piece, data)); err != nil {
			return err
		}
		if err := r.syncAll(false); err != nil {
			return err
		}
	}
	return r.syncAll(false) // the writes of clients that replace parts of the window
}

// begin takes the position from which the watch counts, and makes it durable, because only then a source can reach it.
func (r *rewrite) begin() error {
	r.mu.RLock()
	defer r.mu.RUnlock()
	w, err := r.openWriter(r.op)
	if err != nil {
		return err
	}
	r.since, r.starts = r.idx.End(), r.Log.starts
	if err := w.SyncTo(r.since.Offset); err != nil {
		return r.Fail(w, err)
	}
	r.rep.Notify()
	return nil
}

// block is a range with its right content.
type block struct {
	extent.Range
	code logfile.Code
	data []byte
}

// blocks divides a piece. Zeroes become a hole where this node has one, so that a thin disk stays thin.
func (r *rewrite) blocks(piece extent.Range, data []byte) (list []block) {
	for s := range split(piece, rewriteBlock) {
		b := block{s, logfile.CodeWrite, data[s.Off-piece.Off : s.End()-piece.Off]}
		if extent.AllZero(b.data) {
			b.code = logfile.CodeZeroes
			if r.src.IsHole(s.Off, s.Len) {
				b.code = logfile.CodeDiscard
			}
		}
		list = append(list, b)
	}
	return list
}

// entries returns the log entries for the parts of blocks that no client has written.
func (r *rewrite) entries(blocks []block) []logfile.Entry {
	var out batch
	for _, b := range blocks {
		for _, s := range r.watch.within(b.Range) {
			switch {
			case b.code == logfile.CodeWrite:
				out.write(s.Off, b.data[s.Off-b.Off:s.End()-b.Off], r.cfg.MaxRecord)
			case r.cfg.ZeroesAsWrites:
				out.entries = slices.AppendSeq(out.entries, logfile.ZeroEntries(s.Off, s.Len))
			default:
				out.entries = append(out.entries, logfile.Entry{Pos: s.Off, Code: b.code, Data: logfile.RangePayload(s.Len)})
			}
		}
	}
	return out.entries
}

// appendPiece logs the unwritten parts of blocks. It excludes all other appends from its last look at the watch until
// its records are in the log, so no write of a client can come in between.
func (r *rewrite) appendPiece(ctx context.Context, blocks []block) error {
	n := len(r.entries(blocks)) // clients can split some more until the lock is taken
	if err := r.idx.Reserve(ctx, n, r.wb.HurryOrFail); err != nil {
		return fmt.Errorf("%s: %w", r.op, err)
	}
	defer r.idx.Release(n)
	r.mu.Lock()
	defer r.mu.Unlock()
	w, err := r.openWriter(r.op)
	if err != nil {
		return err
	}
	if r.starts != r.Log.starts {
		// The watch has not seen the writes of emergency mode, or those of another primary.
		return r.rep.StateErr(r.op, "logging was interrupted")
	}
	if _, err := w.Append(r.entries(blocks)); err != nil {
		return r.Fail(w, err)
	}
	return nil
}
