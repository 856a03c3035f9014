// Package logio reads the data that is in the logs and not on the disk yet. It follows the extent index to the
// logfiles, checks the records, and has damaged ones repaired.
package logio

import (
	"context"
	"errors"
	"fmt"
	"io"

	"mars/device/internal/report"
	"mars/internal/storage/extent"
	"mars/internal/storage/logtail"
	"mars/logfile"
)

// Reader reads the state of a device at the end of an Index.
type Reader struct {
	Index *extent.Index
	Logs  Logs
	Base  io.ReaderAt // the disk: the state at the start of the index; it fills the buffer or fails
}

// ReadAt fills p from the logs, and from the disk where the index has nothing. Pieces on the disk stay valid, because the
// disk only gets newer. But writeback may move a piece from the log to the disk, and its log may be removed; or a write
// may replace a bad sector. Then the read starts again.
func (r *Reader) ReadAt(ctx context.Context, p []byte, off int64) error {
	var arr [8]extent.Piece
	for {
		moved := false
		for _, pc := range r.Index.Lookup(arr[:0], off, off+int64(len(p))) {
			err := r.ReadPiece(ctx, p[pc.Off-off:pc.End()-off], &pc)
			if err == nil {
				continue
			}
			if r.stillIndexed(&pc) {
				return err
			}
			moved = true
			break
		}
		if !moved {
			return nil
		}
	}
}

// stillIndexed reports whether the index still has the piece in the same place.
func (r *Reader) stillIndexed(pc *extent.Piece) bool {
	var arr [8]extent.Piece
	now := r.Index.Lookup(arr[:0], pc.Off, pc.End())
	return len(now) == 1 && now[0] == *pc
}

// ReadPiece fills p with the content of a piece.
func (r *Reader) ReadPiece(ctx context.Context, p []byte, pc *extent.Piece) error {
	if pc.Log == nil {
		_, err := r.Base.ReadAt(p, pc.Off)
		return err
	}
	return r.Logs.Read(ctx, p, pc.Log.Name, nil, &pc.Extent)
}

// Logs reads records, and the content of extents, from the logs of a device.
type Logs struct {
	Chain *logfile.Chain
	Mode  logfile.Mode // how strictly records are read
	// Spare returns a checked copy of a damaged record, and repairs the log if it can. It waits for other members. It
	// may be nil.
	Spare func(ctx context.Context, at logfile.Position) (record []byte, err error)
}

// Read fills p with the content of an extent of log, and checks its record unless that has stayed in memory since its
// last check. It reads the file through view if that is not nil. The error is a *logfile.CorruptError if the record is
// damaged, and Spare has no intact copy.
func (s Logs) Read(ctx context.Context, p []byte, log logfile.Name, view *logfile.View, x *extent.Extent) error {
	if s.Chain.Tail().ReadExtent(p, log, s.Mode, x) {
		return nil
	}
	err := x.Read(p, log, s.Mode, func(record []byte, off int64) error {
		if view != nil && view.Read(record, off) {
			return nil
		}
		if n, err := s.Chain.ReadAt(log, record, off); n < len(record) {
			return fmt.Errorf("read %s at %d, length %d: got %d bytes: %w", log, off, len(record), n, err)
		}
		return nil
	})
	if err == nil {
		return nil
	}
	if s.Chain.Truncated(log) || (isDamage(err) && s.Chain.Lost(log, x.Pos)) {
		return fmt.Errorf("read %s at %d: %w", log, x.Pos, logfile.ErrTruncated)
	}
	record, err := s.replace(ctx, logfile.Position{Log: log, Offset: x.Record().Off}, err)
	if err != nil {
		return err
	}
	return x.Extract(p, log, s.Mode, record)
}

// isDamage reports whether a flipped bit or a bad sector can be the cause of err.
func isDamage(err error) bool {
	_, corrupt := errors.AsType[*logfile.CorruptError](err)
	return corrupt || report.IsMediumError(err)
}

// replace returns an intact copy of a record whose read has failed. Its error wraps failure.
func (s Logs) replace(ctx context.Context, at logfile.Position, failure error) ([]byte, error) {
	if s.Spare == nil || !isDamage(failure) {
		return nil, failure
	}
	record, err := s.Spare(ctx, at)
	if err != nil {
		return nil, fmt.Errorf("%w; no replica has the record: %v", failure, err)
	}
	return record, nil
}

// Repair lets Spare repair a record whose read has failed. It reports whether another read is worthwhile.
func (s Logs) Repair(ctx context.Context, at logfile.Position, failure error) bool {
	_, err := s.replace(ctx, at, failure)
	return err == nil
}

// next returns the next record of r, which reads log. It lets Spare repair a damaged one.
func (s Logs) next(ctx context.Context, log logfile.Name, r *logtail.Cursor) (*logfile.Record, error) {
	rec, err := r.Next(ctx)
	if err == nil || (isDamage(err) && s.Chain.Truncated(log)) {
		return rec, err
	}
	if _, err := s.replace(ctx, logfile.Position{Log: log, Offset: r.Offset()}, err); err != nil {
		return nil, err
	}
	return r.Next(ctx)
}

// Scan calls f for the records [from, to) of a log of a device of size bytes.
func (s Logs) Scan(ctx context.Context, log logfile.Name, from, to, size int64, f func(*logfile.Record) error) error {
	if from >= to {
		return nil
	}
	r, err := s.Chain.NewReader(log, logfile.ReaderOptions{Mode: s.Mode, Start: from, End: to, MaxPos: size})
	if err != nil {
		return err
	}
	defer r.Close()
	records := s.Chain.Tail().Cursor(log, r)
	defer records.Close()
	for {
		rec, err := s.next(ctx, log, &records)
		if err == nil {
			err = f(rec)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// Fill adds the records from the end of x up to end, for a device of size bytes. successor returns the log that
// follows another one, zero if there is none.
func (s Logs) Fill(ctx context.Context, x *extent.Index, end logfile.Position, size int64,
	successor func(logfile.Name) (logfile.Name, error),
) error {
	for {
		cur := x.End()
		to := end.Offset
		if cur.Log != end.Log {
			n, err := s.Chain.Size(cur.Log)
			if err != nil {
				return err
			}
			to = n
		}
		err := s.Scan(ctx, cur.Log, cur.Offset, to, size, func(rec *logfile.Record) error {
			ext, err := extent.FromRecord(rec, cur.Log)
			if err == nil {
				err = ext.CheckWithin(size, rec, cur.Log)
			}
			if err == nil {
				x.Add(ext, extent.BarrierOf(rec), rec.End())
			}
			return err
		})
		if err != nil || cur.Log == end.Log {
			return err
		}
		next, err := successor(cur.Log)
		if err != nil || next.IsZero() {
			return errors.Join(err, fmt.Errorf("nothing follows %v", cur.Log))
		}
		x.BeginLog(&extent.Log{Name: next})
	}
}

// Successor is the log that follows name in x. If x has none, it is the next one of host; or, if host has only later
// ones, the only log with the next number. Zero: name is the last one.
func (s Logs) Successor(x *extent.Index, host string, name logfile.Name) (logfile.Name, error) {
	if next := x.LogAfter(name); !next.IsZero() {
		return next, nil
	}
	list, err := s.Chain.List()
	if err != nil {
		return logfile.Name{}, err
	}
	var next []logfile.Name
	later := false
	for _, f := range list {
		own := f.Name.Host == host
		switch {
		case f.Name.Seq == name.Seq+1 && own:
			return f.Name, nil
		case f.Name.Seq == name.Seq+1:
			next = append(next, f.Name)
		case f.Name.Seq > name.Seq+1 && own:
			later = true
		}
	}
	switch {
	case !later:
		return logfile.Name{}, nil
	case len(next) == 1:
		return next[0], nil
	case len(next) == 0:
		return logfile.Name{}, fmt.Errorf(
			"a log is missing between %v and later own ones: fetch it, or remove the later ones if they are not needed",
			name)
	}
	return logfile.Name{}, fmt.Errorf("several logs follow %v (%v): split brain", name, next)
}

// LaterBytes reports whether a log of host after name has data.
func (s Logs) LaterBytes(host string, name logfile.Name) (bool, error) {
	list, err := s.Chain.List()
	if err != nil {
		return false, err
	}
	for _, f := range list {
		if f.Name.Seq > name.Seq && f.Name.Host == host && f.Size > 0 {
			return true, nil
		}
	}
	return false, nil
}

// WriterOf returns the writer of a log; nil unless this engine appends to the log.
func WriterOf(log *extent.Log) *logfile.Writer {
	w, _ := log.Writer.Load().(*logfile.Writer)
	return w
}

// SetWriter sets the result of WriterOf.
func SetWriter(log *extent.Log, w *logfile.Writer) { log.Writer.Store(w) }
