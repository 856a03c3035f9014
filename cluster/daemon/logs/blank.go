package logs

import (
	"context"
	"errors"
	"io"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/logfile"
	"mars/symlinktree"
)

// This file lets other nodes tell that a new resource is still blank. It publishes the position up to which the logs
// have only barriers and no writes. Package diskstate reads the result. The check stops for good after the first write.

// maxScan is the length of the longest log that a round reads, in bytes. A longer one counts as written.
const maxScan = 256 << 10

var errWritten = errors.New("the log has a write")

// BlankCheck scans the logs that this node writes for one resource.
type BlankCheck struct {
	replica.NopPart
	ctx     context.Context
	local   *replica.Replica
	scanned logfile.Position
	written bool
}

// NewBlankCheck returns the part of a replica. ctx ends its reads.
func NewBlankCheck(ctx context.Context, local *replica.Replica) *BlankCheck {
	return &BlankCheck{ctx: ctx, local: local}
}

// Finish extends the published position to the published length of the current log, which is durable.
func (p *BlankCheck) Finish(_ *symlinktree.Snapshot, f *plan.Facts, _ message.Set) {
	if p.written || f.Mode != plan.ModeLogging {
		return
	}
	t := p.local.Tree.Snapshot()
	r := p.local.Res
	version, published := schema.Version.Of(r, f.Current.Seq, f.Node).Lookup(t)
	end := logfile.Position{Log: f.Current, Offset: version.Pos}
	if !published || end == p.scanned {
		return
	}
	p.scanned = end
	if schema.Placed.Of(r).Get(t).Creator == "" {
		return
	}
	err := p.scan(end)
	p.written = errors.Is(err, errWritten)
	if err == nil && diskstate.UnwrittenUntil(t, r, history.Read(t, r), f.Node, logfile.Position{Log: end.Log}) {
		p.local.Put(schema.Unwritten.Of(r, f.Node).To(end))
	}
}

// withdrawDiscarded deletes a published position that lies ahead of a replica, before that leaves the log current and
// begins to write next. The position belongs to a discarded branch, and a log with data can get the same name. The caller
// makes the deletion durable before the first write.
func withdrawDiscarded(local *replica.Replica, current, next logfile.Name) error {
	link := schema.Unwritten.Of(local.Res, local.Node)
	proven := link.Get(local.Tree)
	isAhead := proven.Log.Seq > current.Seq || (proven.Log == next && proven.Offset > 0)
	if !isAhead {
		return nil
	}
	return local.Tree.Delete(link.Path)
}

// scan returns nil if a log has only barriers up to a position.
func (p *BlankCheck) scan(end logfile.Position) error {
	chain, _ := p.local.Storage()
	switch {
	case end.Offset == 0:
		return nil
	case end.Offset > maxScan:
		return errWritten
	case chain == nil:
		return errors.New("the logs are closed")
	}
	reader, err := chain.NewReader(end.Log, logfile.ReaderOptions{End: end.Offset})
	if err != nil {
		return err
	}
	defer reader.Close()
	for {
		record, err := reader.Next(p.ctx)
		switch {
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case record.Code != logfile.CodeLineage && extent.BarrierOf(record) == "":
			return errWritten
		}
	}
}
