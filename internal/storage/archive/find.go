package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/internal/storage/timeline"
	"mars/internal/sys/lists"
)

// Place is a recovery point that a search has found. It knows the objects that a restore or a View has to read.
type Place struct {
	Chain      *Chain
	At         logrecord.Position
	Time       time.Time // the device had this content then
	Layout     volume.Layout
	BlockSizes map[string]int64

	state *state
	next  *entry // a log after state; nil: none
	count int    // how many records of that log belong to the recovery point
	recipe
	search *search
	fault  error // why only Salvage and View can use it; nil: none is known
}

func (c *Chain) placeOf(s *state) *Place {
	return &Place{Chain: c, At: s.entry().At, Time: s.entry().Time, state: s}
}

// Resource returns the name of the resource.
func (p *Place) Resource() string { return p.Chain.archive.Resource() }

// recordsOf returns the records of an object that belong to the recovery point.
func (p *Place) recordsOf(o *object) []record {
	if o.entry == p.next {
		return o.records[:p.count]
	}
	return o.records
}

// Query describes the recovery point that Search looks for.
type Query struct {
	timeline.PointInTime              // zero: the newest one
	Branch               string       // a chain, or the host that has written it; "": all
	First                string       // the chain that decides what the point in time means; "": all of the branch
	Earlier              bool         // a time after a backup, or after the end of the archive, means the last recovery point before it
	Damaged              bool         // a recovery point with lost objects counts, if it has no intact source
	WithLoss             bool         // a recovery point with lost sectors counts likewise, because only their reads fail
	Warn                 func(string) // gets what the user of the recovery point has to know, also during its restore; can be nil
}

// Find returns the place of a recovery point. Unlike Search, it accepts only an exact and complete one.
func (a *Archive) Find(ctx context.Context, m timeline.PointInTime, branch string) (*Place, error) {
	return a.Search(ctx, Query{PointInTime: m, Branch: branch})
}

// Search returns the place of a recovery point. An error names the nearest recovery points.
func (a *Archive) Search(ctx context.Context, q Query) (*Place, error) {
	if !a.key.decrypts() {
		return nil, errWriterKey
	}
	s := &search{Query: q, faults: make(faultSet)}
	s.chains = lists.Filter(a.Chains, func(c *Chain) bool { return len(c.order) > 0 && onBranch(c.Name, q.Branch) })
	if err := s.locate(ctx, a); err != nil {
		return nil, err
	}
	p, err := s.choose(ctx)
	viewable := q.WithLoss && errors.Is(err, errBadBlocks)
	if viewable {
		s.warn("%v", err)
	}
	if viewable || (isFault(err) && q.Damaged) {
		if err = s.found[0].loadRemains(ctx, err); err == nil {
			p = s.adopt(ctx, s.found[0])
		}
	}
	if errors.Is(err, errBadBlocks) { // the nearest recovery point without a faulty object is this one
		return nil, err
	}
	if err != nil {
		return nil, s.withNearest(ctx, err, s.found[0].Time)
	}
	return p, nil
}

// locate finds the places that match the query.
func (s *search) locate(ctx context.Context, a *Archive) (err error) {
	m := s.PointInTime
	chains := lists.Filter(s.chains, func(c *Chain) bool { return onBranch(c.Name, s.First) })
	if len(chains) == 0 {
		return s.locateParts(a)
	}
	if m.RestorePoint != "" {
		if m.At, chains, err = a.findRestorePoint(ctx, m.RestorePoint, chains); err != nil {
			return err
		}
	}
	var found []*Place
	var unread []unreadLog
	for _, c := range chains {
		places, logs, err := c.find(ctx, m)
		if err != nil {
			return err
		}
		found = append(found, places...)
		unread = append(unread, logs...)
	}
	if m.IsZero() {
		found = newest(found)
	} else if found == nil {
		found = listedAt(chains, m.Time)
	}
	for _, log := range unread { // unless another source shows its position, it can be on another branch
		agrees := func(p *Place) bool {
			return p.Chain == log.log.chain || log.passes(p.At) || log.parent.entry().At == p.At
		}
		if found == nil && s.Damaged {
			s.warn("%v, so the recovery point before its writes is used", log.err)
			found = append(found, log.log.chain.placeOf(log.parent))
		}
		s.faults.add(log.err)
		if !slices.ContainsFunc(found, agrees) {
			return s.withNearest(ctx, log.err, log.log.Time)
		}
	}
	if found == nil {
		found = idleAt(chains, m.Time)
	}
	if found == nil && s.Earlier {
		found = lastBefore(chains, m.Time)
		s.endsEarly = found != nil && !slices.ContainsFunc(found, (*Place).isBackup)
		if found != nil && !s.endsEarly {
			s.warn("the backup target has no recovery point at %s; the last one before it lacks any writes after %s", m.Text(), timeline.ExactText(found[0].Time.Local()))
		}
	}
	if found == nil {
		err = fmt.Errorf("the archive does not have %s", m.Text())
		if missing := cmp.Or(lists.Map(chains, (*Chain).Missing)...); missing != nil {
			err = fmt.Errorf("%v, and %w", err, missing)
		}
		return s.withNearest(ctx, err, m.Time)
	}
	err = checkUnique(found, m)
	s.found = found
	slices.Reverse(s.found)
	return err
}

// locateParts searches a branch that has no complete image yet.
func (s *search) locateParts(a *Archive) error {
	branch := cmp.Or(s.First, s.Branch)
	hasParts := false
	for _, c := range a.Chains {
		p := c.headless()
		if p == nil || !onBranch(c.Name, branch) {
			continue
		}
		if s.Damaged && (s.IsZero() || s.At == p.At) {
			s.found = []*Place{p}
			return nil
		}
		hasParts = true
	}
	switch {
	case !hasParts && branch != "":
		return fmt.Errorf("%s has no branch %s", a.Resource(), branch)
	case !hasParts:
		return fmt.Errorf("the backup target has no data of %s, because its first image has not stored any", a.Resource())
	case s.Damaged:
		return fmt.Errorf("the first image of %s is not complete, and is not from that point in time", a.Resource())
	}
	return fmt.Errorf("the first image of %s is not complete; restore --salvage gives its parts", a.Resource())
}

// idleAt returns the end of a span before a time, if a span after that time begins at the same position. No write lies
// between them, so status offers that time.
func idleAt(chains []*Chain, at time.Time) []*Place {
	var spans []Span
	for _, c := range chains {
		spans = append(spans, c.Spans()...)
	}
	resumes := make(map[logrecord.Position]bool)
	for _, s := range spans {
		resumes[s.From.At] = resumes[s.From.At] || s.From.Time.After(at)
	}
	for _, s := range slices.Backward(spans) {
		if resumes[s.To.At] && !s.To.Time.After(at) {
			return []*Place{s.Chain.placeOf(s.Chain.states[s.To.State])}
		}
	}
	return nil
}

// lastBefore returns the newest places before a time, if they are backups or the target ends there. In a gap of a continuous
// archive it returns none, because writes are known to be missing.
func lastBefore(chains []*Chain, at time.Time) []*Place {
	var ends []*Place
	goesOn := false
	for _, c := range chains {
		var last *state
		for _, s := range c.order {
			if s.entry().Time.After(at) {
				goesOn = true
			} else {
				last = s
			}
		}
		if last != nil {
			ends = append(ends, c.placeOf(last))
		}
	}
	if ends == nil {
		return nil
	}
	ends = newest(ends)
	if goesOn && !slices.ContainsFunc(ends, (*Place).isBackup) {
		return nil
	}
	return ends
}

func (p *Place) isBackup() bool { return p.state.entry().Kind == Backup }

// unreadLog is a state whose log contains the wanted point in time, and is faulty.
type unreadLog struct {
	*state
	err error
}

// find returns the places in the chain that match a point in time.
func (c *Chain) find(ctx context.Context, m timeline.PointInTime) (found []*Place, unread []unreadLog, _ error) {
	if m.IsZero() {
		return []*Place{c.placeOf(c.order[len(c.order)-1])}, nil, nil
	}
	for _, s := range c.order {
		var p *Place
		var err error
		switch byTime := m.At.Log.IsZero(); {
		case byTime && s.parent != nil && !s.parent.entry().Time.After(m.Time) && s.log.Time.After(m.Time):
			p, err = c.walk(ctx, s, func(r record) bool { return r.Time <= m.Time.UnixMicro() })
		case !byTime && s.entry().At == m.At && (s.parent == nil || s.parent.entry().At != m.At):
			p = c.placeOf(s)
		case !byTime && s.passes(m.At):
			p, err = c.walk(ctx, s, func(r record) bool { return r.Offset <= m.At.Offset })
			if err == nil && p.At != m.At && m.At.Offset > 0 {
				err = fmt.Errorf("%v lies inside a write: the position before it is %v", m.At, p.At)
			}
		default:
			continue
		}
		switch {
		case err == nil:
			found = append(found, p)
		case isFault(err):
			unread = append(unread, unreadLog{s, err})
		default:
			return nil, nil, err
		}
	}
	return found, unread, nil
}

// Has reports whether the chain leads through a position.
func (c *Chain) Has(position string) bool {
	at, err := logrecord.ParsePosition(position)
	return err == nil && slices.ContainsFunc(c.order, func(s *state) bool { return s.entry().At == at || s.passes(at) })
}

// passes reports whether the log of a state leads through a position before its end. It has records of one logfile.
func (s *state) passes(at logrecord.Position) bool {
	if s.parent == nil || s.log.At.Log != at.Log || at.Offset >= s.log.At.Offset {
		return false
	}
	from := s.parent.entry().At
	return from.Log != at.Log || from.Offset < at.Offset
}

// walk returns the place after the records that pass accepts, in the log of a state.
func (c *Chain) walk(ctx context.Context, s *state, pass func(record) bool) (*Place, error) {
	o, err := s.log.openMap(ctx)
	if err != nil {
		return nil, err
	}
	p := c.placeOf(s.parent)
	for ; p.count < len(o.records) && pass(o.records[p.count]); p.count++ {
		r := o.records[p.count]
		p.next = s.log
		p.At = logrecord.Position{Log: o.At.Log, Offset: r.Offset}
		p.Time = time.UnixMicro(r.Time)
	}
	return p, nil
}

// listedAt returns the end or beginning of a span that has a time. A time that was copied from a listing can lack the
// fraction of its second.
func listedAt(chains []*Chain, at time.Time) (found []*Place) {
	for _, c := range chains {
		for _, span := range c.Spans() {
			for _, n := range []Name{span.From, span.To} {
				if n.Time.Equal(at.Truncate(time.Microsecond)) || n.Time.Truncate(time.Second).Equal(at) {
					found = append(found, c.placeOf(c.states[n.State]))
					break
				}
			}
		}
		for _, s := range c.order { // a fault can end a span anywhere
			if found == nil && s.entry().Time.Equal(at) {
				found = append(found, c.placeOf(s))
			}
		}
	}
	return found
}

// newest returns the last ones of the ends of chains. The history orders them. An end that is no part of that history
// counts, too, if it is later by the clock.
func newest(ends []*Place) []*Place {
	last := ends[0]
	for _, p := range ends {
		if extent.After(p.At, last.At) {
			last = p
		}
	}
	return lists.Filter(ends, func(p *Place) bool {
		// Clocks of different nodes differ, but not by as much as the life of a resource that was created again.
		sameHistory := p.Time.Sub(last.Time) < clockTolerance && last.Chain.Has(p.At.String())
		return p.At == last.At || (p.Time.After(last.Time) && !sameHistory)
	})
}

const clockTolerance = time.Minute

// checkUnique returns an error if the places can have different content. It sorts them by their time.
func checkUnique(found []*Place, m timeline.PointInTime) error {
	// The beginning of a log is another name for the end of the one before.
	adjacent := func(end, begin *Place) bool {
		return begin.At.Offset == 0 && begin.At.Log.Seq > end.At.Log.Seq && begin.At.Log.Host == end.At.Log.Host
	}
	slices.SortStableFunc(found, func(x, y *Place) int { return x.Time.Compare(y.Time) })
	differs := func(p *Place) bool { return p.At != found[0].At && !adjacent(p, found[0]) && !adjacent(found[0], p) }
	if !slices.ContainsFunc(found, differs) {
		return nil
	}
	choices := lists.Map(found, func(p *Place) string {
		return fmt.Sprintf("--branch %s --at %v (%s)", p.Chain.Name, p.At, timeline.ExactText(p.Time.Local()))
	})
	return fmt.Errorf("%s has several meanings; choose %s", cmp.Or(m.Text(), "the newest recovery point"), strings.Join(choices, " or "))
}

// nearest names the recovery points before and after a time. For the zero time it names the first and the last one.
func nearest(chains []*Chain, at time.Time) string {
	var times []time.Time
	for _, c := range chains {
		for _, span := range c.Spans() {
			times = append(times, span.From.Time, span.To.Time)
		}
	}
	if len(times) == 0 {
		return "no recovery point is complete"
	}
	slices.SortFunc(times, time.Time.Compare)
	before, after := times[0], times[len(times)-1]
	if i, _ := slices.BinarySearchFunc(times, at, time.Time.Compare); !at.IsZero() {
		before, after = times[max(0, i-1)], times[min(i, len(times)-1)]
	}
	if before.Equal(after) {
		return fmt.Sprintf("the nearest recovery point is '%s'", timeline.ExactText(before.Local()))
	}
	return fmt.Sprintf("the nearest recovery points are '%s' and '%s'", timeline.ExactText(before.Local()), timeline.ExactText(after.Local()))
}
