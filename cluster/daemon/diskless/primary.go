package diskless

import (
	"cmp"
	"context"

	"mars/cluster/daemon/forward"
	"mars/cluster/daemon/replica"
	"mars/cluster/model/remote"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// primary is the engine of this node as a forward.Primary.
type primary struct {
	device.Space
	r       *replica.Replica
	engine  *device.Engine
	tracker *lineage.Tracker
}

func (p primary) End() forward.Point {
	end := p.engine.LogEnd()
	record, _ := p.tracker.Record(end.Log)
	return point(end, record.ID)
}

func point(at logfile.Position, id lineage.ID) forward.Point {
	return forward.Point{Log: uint64(id), Seq: int64(at.Log.Seq), Offset: at.Offset}
}

// History follows the lineage backwards: that of the engine, and before that the links.
func (p primary) History() (ends []forward.Point, epoch int64) {
	s := p.r.Links()
	for at := (lineage.LogPoint{Position: p.engine.LogEnd()}); !at.Log.IsZero() && len(ends) < forward.MaxHistory; {
		record := RecordOf(s, p.r.Res, p.tracker, at.Log)
		ends = append(ends, point(at.Position, cmp.Or(at.ID, record.ID)))
		if record.Gap || record.ID.Differs(at.ID) {
			break
		}
		at = record.Prev
	}
	return ends, int64(schema.Epoch.Of(p.r.Res, p.r.Node).Get(s))
}

// RecordOf returns the lineage of a log in the history of an engine. Only the link has that of an old or empty log.
func RecordOf(s *symlinktree.Snapshot, r symlinktree.Resource, t *lineage.Tracker, log logfile.Name) lineage.Record {
	record, _ := t.Record(log)
	if link, ok := schema.Lineage.For(r, log).Lookup(s); ok && record.ID == 0 && !t.Contradicts(log, link, false) {
		return link.Record
	}
	return record
}

// informWriterLock gives the writer lock the facts from which it derives the right to write: the attachment requests,
// the users and the log.
func (p *Part) informWriterLock(s *symlinktree.Snapshot, f *plan.Facts, list []remote.Attachment, unused bool) {
	orders := make(map[string]schema.Attachment, len(list))
	for _, o := range list {
		orders[o.Host] = o.Attachment
	}
	p.claims.holds = unused && p.WriterLock.Claimed()
	p.WriterLock.SetAttachments(orders, p.claims.holds || (p.own != nil && p.own.readOnly))
	if f.Busy == "" && plan.MayServe(s, p.Res, f) {
		p.readWriter(p.Engine(), p.Lineage())
	}
}

// openWriterLock admits sessions, unless the fence was raised since the plan. The transitions that stop the engine end them.
func (p *Part) openWriterLock() {
	if !p.Fencing.Fence.Raised() {
		eng := p.Engine()
		p.WriterLock.Open(primary{p.Space(eng), p.Replica, eng, p.Lineage()})
	}
}

func (p *Part) readWriter(eng *device.Engine, tracker *lineage.Tracker) {
	record, _ := tracker.Record(eng.LogEnd().Log)
	p.WriterLock.SetWriter(uint64(lineage.WriterOf(record)))
}

// grant returns the transition that begins a log for the next writer.
func (p *Part) grant(writer uint64, next logfile.Name) replica.Transition {
	eng := p.Engine()
	tracker := p.Lineage()
	claimed := p.claims.holds && p.own == nil && p.WriterLock.Writer() == 0
	return func(ctx context.Context) (func(), error) {
		ctx, cancel := context.WithTimeout(ctx, p.DiskGracePeriod)
		defer cancel()
		resume, err := p.WriterLock.Pause(ctx)
		defer resume()
		if still, _ := p.WriterLock.NextWriter(); still != writer || (claimed && !p.WriterLock.Claimed()) {
			return nil, nil // a request has come since the decision
		}
		if err == nil {
			defer lineage.SetWriter(tracker, next, lineage.ID(writer))()
			err = p.Rotate(next)
			p.readWriter(eng, tracker)
		}
		if err != nil { // not an error of the transition, which would delay the planner
			p.Log.Error("cannot begin a log for the next writer", logkey.Err, err)
			return func() { p.Retry.Fail(err.Error(), p.Wake) }, nil
		}
		return p.Retry.OK, nil
	}
}
