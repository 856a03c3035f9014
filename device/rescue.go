package device

import (
	"fmt"

	"mars/internal/format/extent"
	"mars/internal/format/lineage"
	"mars/internal/format/replicaread"
	"mars/logfile"
)

// ReadAt is Engine.ReadAt for clients: what the disk cannot answer comes from a replica. While the disk hangs and no
// replica has the data, it waits for either.
func (b backend) ReadAt(p []byte, off int64) error { return b.readWith(b.readForClient, p, off) }

func (e *Engine) readForClient(p []byte, off int64) error {
	return e.patience.RetryWhileHanging(func() error {
		if e.rescue == nil {
			return e.readOwn(p, off)
		}
		return e.rescue.ReadAt(p, off)
	})
}

// doubts reports whether verify has found that the disk can be wrong in a piece.
func (e *Engine) doubts(pc *extent.Piece) bool {
	suspect, _ := e.rescue.Doubts(extent.Range{Off: pc.Off, Len: pc.Len})
	return suspect
}

// ReadForPrimary returns the answer of a secondary to a primary that cannot read a range: its content as it is, and its
// position. It does not wait for replay. The caller checks that the disk is consistent.
func ReadForPrimary(e *Engine, off, length int64) ([]byte, error) {
	check := func() error {
		if !e.inMode(Idle, Replaying) || e.diskWriter.Syncing() {
			return e.rep.StateErr("read for the primary", "this node is primary, or a full sync runs")
		}
		for pc := range LayoutOf(e).Pieces(off, length) {
			if pc.Hole {
				return fmt.Errorf("resource %s: this node has no volume at %d", e.cfg.Resource, pc.Addr)
			}
		}
		return e.checkRange(off, length)
	}
	if err := check(); err != nil {
		return nil, err
	}
	a := replicaread.Answer{From: e.contentAt(e.idx.End), Data: make([]byte, length)}
	if err := e.ReadAt(a.Data, off); err != nil {
		return nil, err
	}
	a.To = e.contentAt(func() logfile.Position {
		applied, dirtyEnd := e.wb.Position()
		end := e.idx.End()
		if end.Log == applied.Log {
			end.Offset = max(end.Offset, dirtyEnd) // after a crash the disk can be ahead of the index
		}
		return end
	})
	return a.Encode(), check()
}

// contentAt is lineage.ContentAt for a position that moves. The Tracker forgets a log that the disk has left.
func (e *Engine) contentAt(position func() logfile.Position) lineage.Mark {
	for {
		at := position()
		if rec, known := e.cfg.Lineage.Record(at.Log); known || position().Log == at.Log {
			return lineage.ContentAt(rec, at)
		}
	}
}
