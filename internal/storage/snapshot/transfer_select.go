package snapshot

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/internal/storage/timeline"
)

// This file decides, without I/O, what the receiver of a transfer lacks.

// lacking returns the records of an offer that a receiver lacks. own is what the receiver has.
func lacking(o, own offer, now time.Time) (list []record, err error) {
	if shift := now.Sub(o.Now); shift.Abs() > maxDrift { // the base snapshots keep their age
		o.Snapshots = slices.Clone(o.Snapshots)
		for i, r := range o.Snapshots {
			if !r.Taken.IsZero() {
				o.Snapshots[i].Taken = r.Taken.Add(shift)
			}
		}
	}
	points, err := lackingPoints(o.timeline(), own.timeline(), now)
	if err != nil {
		return nil, err
	}
	for _, r := range o.Snapshots {
		i := slices.IndexFunc(own.Snapshots, func(x record) bool { return x.Name == r.Name })
		switch {
		case r.Ended != "" || r.Temporary:
		case strings.HasPrefix(r.Name, pointPrefix):
			if k := slices.IndexFunc(points, func(p timeline.Point) bool { return p.ID == r.Period }); k >= 0 {
				r.Log, r.Gap = points[k].Log, points[k].Hole
				list = append(list, r)
			}
		case strings.HasPrefix(r.Name, restorePointPrefix):
			if i < 0 && own.Retention.Keep > 0 && !isFull(own.Loss, now) {
				list = append(list, r)
			}
		case CheckName(r.Name) != nil: // of marsd
		case i >= 0 && (own.Snapshots[i].Token != r.Token || !own.Snapshots[i].Time.Equal(r.Time)):
			return nil, fmt.Errorf("each of the two replicas has its own snapshot %s; delete one", r.Name)
		case i >= 0 && own.Snapshots[i].Ended == "" && own.Scratch[r.Name] != o.Scratch[r.Name]:
			return nil, fmt.Errorf("the snapshot %s was written after its transfer; "+
				"delete it on the node where you have not written to it", r.Name)
		case i < 0 || own.Snapshots[i].Ended != "":
			list = append(list, r)
		}
	}
	return list, nil
}

// isFull reports whether --max-size drops the oldest recovery points of a recovery window, so that it would drop older
// ones at once.
func isFull(loss timeline.Loss, now time.Time) bool {
	return loss.Cause == string(ByMaxSize) && loss.Until.After(now)
}

// lackingPoints returns the base snapshots of a sender that come before the timeline of the receiver, and that its
// retention wants. It fails if the receiver lacks later recovery points.
func lackingPoints(theirs, own timeline.Timeline, now time.Time) ([]timeline.Point, error) {
	if len(theirs.Points) == 0 {
		return nil, nil
	}
	if len(own.Points) == 0 {
		return nil, errors.New("the new replica has no recovery window yet")
	}
	before, later := pointsBefore(theirs, own.Points[0])
	if later == len(theirs.Points) && theirs.Growing() {
		return nil, fmt.Errorf("the old replica has not reached %v, where the recovery window of the new one begins", own.Points[0].At)
	}
	for i, p := range theirs.Points[later:] {
		_, until := expiry(own.Policy, theirs.Points, later+i, now)
		if until.After(now) && (!coversEnd(own, p) || hasWindowHoleIn(own, p)) {
			return nil, fmt.Errorf("the recovery window of the new replica has a gap at %v; cancel the move, and begin it again", p.End().At)
		}
	}
	for all := slices.Concat(before, own.Points); len(before) > 0; all, before = all[1:], before[1:] {
		if until, _ := expiry(own.Policy, all, 0, now); until.After(now) && !isFull(own.Loss, now) {
			break
		}
	}
	return before, nil
}

// pointsBefore returns the part of a timeline that ends at the first base snapshot of another one, or with a gap before
// that. The base snapshots from the index later on have other recovery points.
func pointsBefore(t timeline.Timeline, first timeline.Point) (before []timeline.Point, later int) {
	if i := slices.IndexFunc(t.Points, func(p timeline.Point) bool { return p.At == first.At && p.Time.Equal(first.Time) }); i >= 0 {
		return t.Points[:i], i // an earlier transfer has brought it
	}
	cut, joins := t.Cut(first.At)
	for i, p := range t.Points {
		switch {
		case joins && p.ID == cut.Point && p.At == first.At && !p.Time.Before(first.Time):
			return before, i
		case joins && p.ID == cut.Point:
			p.Log = cut.Log
			p.Hole = ""
			if len(p.Log) == 0 {
				p.Log = []timeline.Segment{{Log: p.At.Log, Start: p.At.Offset, End: p.At.Offset, Size: p.Size}}
			}
			return append(before, p), i
		case !joins && !p.End().Time.Before(first.Time):
			if i > 0 && before[i-1].Hole == "" {
				before[i-1].Hole = timeline.HoleFullSync
			}
			return before, i
		}
		before = append(before, p)
	}
	return before, len(t.Points)
}

// coversEnd reports whether a timeline has the last write of a base snapshot of another member, or is going to get it.
func coversEnd(t timeline.Timeline, p timeline.Point) bool {
	end := p.At
	for _, seg := range p.Log {
		if seg.Length() > 0 {
			end = logrecord.Position{Log: seg.Log, Offset: seg.End}
		}
	}
	_, hasWrite := t.Cut(end)
	_, hasEnd := t.Cut(p.End().At)
	if hasWrite || hasEnd {
		return true
	}
	return t.Growing() && p.Discarded.IsZero() && extent.After(p.End().At, t.Points[len(t.Points)-1].End().At)
}

// hasWindowHoleIn reports whether a gap of a timeline leaves out writes of a base snapshot of another member.
func hasWindowHoleIn(t timeline.Timeline, p timeline.Point) bool {
	// distance returns how much of the log of p lies before a position; -1 if p lacks that.
	distance := func(at logrecord.Position) int64 {
		if cut, inside := (timeline.Timeline{Points: []timeline.Point{p}}).Cut(at); inside {
			return timeline.Point{Log: cut.Log}.Length()
		}
		return -1
	}
	for i, before := range t.Points[:len(t.Points)-1] {
		from, to := distance(before.End().At), distance(t.Points[i+1].At)
		if before.Hole != "" && before.Hole != timeline.HoleDaily && to > max(from, 0) {
			return true
		}
	}
	return false
}

// selection returns a catalog with some records of an offer, and the deltas that they need. Its last delta stands for
// the one that connects them with the receiver.
func selection(o offer, records []record) (catalog, error) {
	index := func(r record) int {
		return slices.IndexFunc(o.Periods, func(p delta) bool { return p.ID == r.Period })
	}
	first, next := index(records[0]), index(records[len(records)-1])+1
	if o.Token == "" || next == len(o.Periods) {
		return catalog{}, fmt.Errorf("the old replica cannot read its snapshots: %s", o.Problem)
	}
	deltas := slices.Clone(o.Periods[first : next+1])
	deltas[len(deltas)-1].Size, deltas[len(deltas)-1].Format = o.Periods[next-1].Size, listFormat
	return catalog{Periods: deltas, Snapshots: records}, nil
}

// renumber gives the files of a catalog a directory, and numbers below a limit. It returns the former numbers by the
// new ones.
func (c *catalog) renumber(limit uint64, dir string) (map[uint64]uint64, error) {
	ids := c.ids()
	if uint64(len(ids)) >= limit {
		return nil, errors.New("no numbers are left for the files; set the clock, and begin the move again")
	}
	next, former := make(map[uint64]uint64), make(map[uint64]uint64)
	for i, id := range ids {
		next[id] = limit - uint64(len(ids)-i)
		former[next[id]] = id
	}
	for i, p := range c.Periods {
		c.Periods[i] = delta{ID: next[p.ID], Dir: dir, Size: p.Size, Format: p.Format}
	}
	for i := range c.Snapshots {
		r := &c.Snapshots[i]
		r.Period = next[r.Period]
		r.ID = next[r.ID]
		r.Log = slices.Clone(r.Log)
		if strings.HasPrefix(r.Name, pointPrefix) {
			r.Name = fmt.Sprint(pointPrefix, r.Period-1) // as in takePoint
		}
		for k, seg := range r.Log {
			r.Log[k].ID = next[seg.ID]
			r.Log[k].Dir = dir
			if seg.Length() == 0 {
				r.Log[k] = timeline.Segment{Log: seg.Log, Start: seg.Start, End: seg.End, Size: seg.Size}
			}
		}
	}
	return former, nil
}
