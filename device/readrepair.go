package device

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"

	"mars/device/internal/readrepair"
	"mars/internal/format/blockquery"
	"mars/internal/format/lineage"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// readRepairer gives the parts that are created before the readrepair.Reader a way to reach it. Snapshots can already
// be read at that time.
type readRepairer struct {
	reader atomic.Pointer[readrepair.Reader]
}

func (r *readRepairer) ReadDisk(p []byte, off int64, failure error) error {
	return r.reader.Load().ReadDisk(p, off, failure)
}

func (r *readRepairer) RepairDisk(span extent.Range, failure error) bool {
	return r.reader.Load().RepairDisk(span, failure)
}

func (r *readRepairer) fetch(ctx context.Context, p []byte, off int64, parts extent.Ranges, at logfile.Position) (extent.Ranges, error) {
	return r.reader.Load().Fetch(ctx, p, off, parts, at)
}

func (r *readRepairer) intactRecord(ctx context.Context, at logfile.Position) ([]byte, error) {
	return r.reader.Load().IntactRecord(ctx, at)
}

// repairedDisk is a disk whose bad sectors come from replicas.
type repairedDisk struct {
	own          io.ReaderAt
	readRepairer *readRepairer
}

func (d repairedDisk) ReadAt(p []byte, off int64) (int, error) {
	_, err := d.own.ReadAt(p, off)
	if err != nil {
		err = d.readRepairer.ReadDisk(p, off, err)
	}
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// ReadAt reads for clients. Unlike Engine.ReadAt, it also reads from replicas if the whole disk has failed or has wrong
// data. While the disk hangs and no replica has the data, it waits for either.
func (b Backend) ReadAt(p []byte, off int64) error { return b.readWith(b.readForClient, p, off) }

func (e *Engine) readForClient(p []byte, off int64) error {
	return e.gracePeriod.RetryWhileHanging(func() error {
		if e.readRepair == nil {
			return e.readOwn(p, off)
		}
		return e.readRepair.ReadAt(p, off)
	})
}

// doubts reports whether a scrub has found that the disk can be wrong in a piece.
func (e *Engine) doubts(pc *extent.Piece) bool {
	suspect, _ := e.readRepair.Doubts(extent.Range{Off: pc.Off, Len: pc.Len})
	return suspect
}

// readForPrimary returns the answer of a secondary to a primary that cannot read a range: its content as it is, and its
// position. It does not wait for replay. The caller checks that the disk is consistent.
func (e *Engine) readForPrimary(off, length int64) ([]byte, error) {
	a, err := e.answer(off, length, Idle, Replaying)
	if err != nil {
		return nil, err
	}
	return a.Encode(), nil
}

// ReadForMember answers any member that wants the content of a range at the position since, which has the form
// LOG,OFFSET,IDENTITY. A primary answers, too. The answer names the bytes that this node has written after that
// position. If since is empty, the answer is that of readForPrimary.
func (e *Engine) ReadForMember(ctx context.Context, off, length int64, since string) ([]byte, error) {
	if since == "" {
		return e.readForPrimary(off, length)
	}
	wanted, err := lineage.ParseLogPoint(since)
	if err != nil {
		return nil, fmt.Errorf("read resource %s: %w", e.cfg.Resource, err)
	}
	var a blockquery.Answer
	if e.inMode(Logging) {
		_, err = e.writes.Stable(ctx, func() (err error) {
			a, err = e.answer(off, length, Logging)
			return err
		})
	} else {
		a, err = e.answer(off, length, Idle, Replaying)
	}
	if err != nil {
		return nil, err
	}
	a.Changed, err = e.readRepair.Written(ctx, wanted, a.To, extent.Range{Off: off, Len: length})
	a.Ahead = err == nil // otherwise the member uses its own logs
	return a.Encode(), nil
}

// answer reads a range for another member, if the engine is in one of the modes.
func (e *Engine) answer(off, length int64, modes ...Mode) (a blockquery.Answer, err error) {
	check := func() error {
		if !e.inMode(modes...) || e.diskWriter.Syncing() {
			return e.rep.StateErr("read for another member", "this node is primary, or a resync is running")
		}
		for pc := range e.Layout().Pieces(off, length) {
			if pc.Hole {
				return fmt.Errorf("resource %s: this node has no volume at %d", e.cfg.Resource, pc.Addr)
			}
		}
		return e.checkRange(off, length)
	}
	if err := check(); err != nil {
		return a, err
	}
	a = blockquery.Answer{From: e.contentAt(e.idx.End), Data: make([]byte, length)}
	if err := e.ReadOwn(a.Data, off); err != nil {
		return a, err
	}
	a.Checked = e.isChecked(extent.Range{Off: off, Len: length})
	a.To = e.contentAt(func() logfile.Position {
		applied, dirtyEnd := e.wb.Position()
		end := e.idx.End()
		if end.Log == applied.Log {
			end.Offset = max(end.Offset, dirtyEnd) // after a crash the disk can be ahead of the index
		}
		return end
	})
	return a, check()
}

// contentAt returns lineage.ContentAt of a position that can move meanwhile. The Tracker forgets a log that the disk
// has left.
func (e *Engine) contentAt(position func() logfile.Position) lineage.LogPoint {
	for {
		at := position()
		if rec, known := e.cfg.Lineage.Record(at.Log); known || position().Log == at.Log {
			return lineage.ContentAt(rec, at)
		}
	}
}
