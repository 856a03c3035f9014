package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/internal/format/extent"
	"mars/internal/format/timeline"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
	"mars/logfile"
)

// Place is one moment of an archive.
type Place struct {
	Chain      *Chain
	At         logfile.Position
	Time       time.Time // the device had this content then
	Layout     volume.Layout
	BlockSizes map[string]int64

	state *state
	next  *entry // a log after state; nil: none
	count int    // how many records of that log belong to the moment
	recipe
}

func (c *Chain) placeOf(s *state) *Place {
	return &Place{Chain: c, At: s.entry().At, Time: s.entry().Time, state: s}
}

// Resource returns the name of the resource.
func (p *Place) Resource() string { return p.Chain.archive.Resource() }

// recordsOf returns the records of an object that belong to the moment.
func (p *Place) recordsOf(o *object) []Record {
	if o.entry == p.next {
		return o.records[:p.count]
	}
	return o.records
}

// Find returns the place of a moment; with the zero Moment the newest one. branch, unless it is empty, is a chain or the
// host that has written it. An error names the nearest moments.
func (a *Archive) Find(ctx context.Context, m timeline.Moment, branch string) (*Place, error) {
	chains := lists.Filter(a.Chains, func(c *Chain) bool { return len(c.order) > 0 && (branch == "" || branch == c.Name || branch == c.Host) })
	switch {
	case !a.key.decrypts():
		return nil, ErrWriterKey
	case len(chains) == 0 && branch != "":
		return nil, fmt.Errorf("%s has no branch %s", a.Resource(), branch)
	case len(chains) == 0:
		return nil, fmt.Errorf("the first image of %s is not complete", a.Resource())
	}
	var found []*Place
	var failed error
	if m.Mark != "" {
		m.At, chains, failed = a.findMark(ctx, m.Mark, chains)
	}
	for _, c := range chains {
		places, err := c.find(ctx, m)
		found, failed = append(found, places...), cmp.Or(failed, err)
	}
	if failed != nil {
		return nil, failed // the chain can have another branch
	}
	if m.IsZero() {
		found = newest(found)
	} else if found == nil {
		found = listedAt(chains, m.Time)
	}
	if err := checkUnique(found, m); err != nil {
		return nil, err
	}
	for _, p := range slices.Backward(found) {
		err := p.load(ctx)
		if failed = cmp.Or(failed, err); err == nil {
			return p, nil
		}
	}
	if found == nil {
		failed = fmt.Errorf("the archive does not have %s", m.Text())
		if missing := cmp.Or(lists.Map(chains, (*Chain).Missing)...); missing != nil {
			failed = fmt.Errorf("%v, and %w", failed, missing)
		}
	}
	return nil, fmt.Errorf("%w; %s", failed, nearest(chains, m.Time))
}

// find returns the places that a moment can mean in the chain.
func (c *Chain) find(ctx context.Context, m timeline.Moment) (found []*Place, err error) {
	if m.IsZero() {
		return []*Place{c.placeOf(c.order[len(c.order)-1])}, nil
	}
	for _, s := range c.order {
		var p *Place
		switch byTime := m.At.Log.IsZero(); {
		case byTime && s.parent != nil && !s.parent.entry().Time.After(m.Time) && s.log.Time.After(m.Time):
			p, err = c.walk(ctx, s, func(r Record) bool { return r.Time <= m.Time.UnixMicro() })
		case !byTime && s.entry().At == m.At && (s.parent == nil || s.parent.entry().At != m.At):
			p = c.placeOf(s)
		case !byTime && s.passes(m.At):
			p, err = c.walk(ctx, s, func(r Record) bool { return r.Offset <= m.At.Offset })
			if err == nil && p.At != m.At && m.At.Offset > 0 {
				err = fmt.Errorf("%v lies inside a write: the position before it is %v", m.At, p.At)
			}
		default:
			continue
		}
		if err != nil {
			return nil, err
		}
		found = append(found, p)
	}
	return found, nil
}

// Has reports whether the chain leads through a position.
func (c *Chain) Has(position string) bool {
	at, err := logfile.ParsePosition(position)
	return err == nil && slices.ContainsFunc(c.order, func(s *state) bool { return s.entry().At == at || s.passes(at) })
}

// passes reports whether the log of a state leads through a position before its end. It has records of one logfile.
func (s *state) passes(at logfile.Position) bool {
	if s.parent == nil || s.log.At.Log != at.Log || at.Offset >= s.log.At.Offset {
		return false
	}
	from := s.parent.entry().At
	return from.Log != at.Log || from.Offset < at.Offset
}

// walk returns the place after the records that pass accepts, in the log of a state.
func (c *Chain) walk(ctx context.Context, s *state, pass func(Record) bool) (*Place, error) {
	o, err := s.log.openMap(ctx)
	if err != nil {
		return nil, err
	}
	p := c.placeOf(s.parent)
	for ; p.count < len(o.records) && pass(o.records[p.count]); p.count++ {
		r := o.records[p.count]
		p.next, p.At, p.Time = s.log, logfile.Position{Log: o.At.Log, Offset: r.Offset}, time.UnixMicro(r.Time)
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
		return p.At == last.At || p.Time.After(last.Time) && !sameHistory
	})
}

const clockTolerance = time.Minute

// checkUnique returns an error if the places can have different content. It sorts them by their time.
func checkUnique(found []*Place, m timeline.Moment) error {
	// The beginning of a log is another name for the end of the one before.
	adjacent := func(end, begin *Place) bool {
		return begin.At.Offset == 0 && begin.At.Log.Seq > end.At.Log.Seq && begin.At.Log.Host == end.At.Log.Host
	}
	slices.SortStableFunc(found, func(x, y *Place) int { return x.Time.Compare(y.Time) })
	if !slices.ContainsFunc(found, func(p *Place) bool { return p.At != found[0].At && !adjacent(p, found[0]) && !adjacent(found[0], p) }) {
		return nil
	}
	choices := lists.Map(found, func(p *Place) string {
		return fmt.Sprintf("--branch %s --at %v (%s)", p.Chain.Name, p.At, timeline.ExactText(p.Time.Local()))
	})
	return fmt.Errorf("%s has several meanings; choose %s", cmp.Or(m.Text(), "the newest moment"), strings.Join(choices, " or "))
}

// nearest names the moments before and after a time. For the zero time it names the first and the last one.
func nearest(chains []*Chain, at time.Time) string {
	var times []time.Time
	for _, c := range chains {
		for _, span := range c.Spans() {
			times = append(times, span.From.Time, span.To.Time)
		}
	}
	if len(times) == 0 {
		return "no moment is complete"
	}
	slices.SortFunc(times, time.Time.Compare)
	before, after := times[0], times[len(times)-1]
	if i, _ := slices.BinarySearchFunc(times, at, time.Time.Compare); !at.IsZero() {
		before, after = times[max(0, i-1)], times[min(i, len(times)-1)]
	}
	if before.Equal(after) {
		return fmt.Sprintf("the nearest moment is '%s'", timeline.ExactText(before.Local()))
	}
	return fmt.Sprintf("the nearest moments are '%s' and '%s'", timeline.ExactText(before.Local()), timeline.ExactText(after.Local()))
}

// load finds the objects and the layout of the place.
func (p *Place) load(ctx context.Context) (err error) {
	if p.recipe, err = p.Chain.recipe(ctx, p.state.entry().State); err != nil {
		return err
	}
	if p.next != nil {
		p.logs = append(p.logs, p.next)
	}
	last := p.images[len(p.images)-1]
	if len(p.logs) > 0 {
		if last, err = p.logs[len(p.logs)-1].open(ctx); err != nil {
			return err
		}
	}
	p.Layout, p.BlockSizes = last.layout, last.BlockSizes
	return nil
}

// Warnings returns what the user of the moment has to know.
func (p *Place) Warnings(ctx context.Context) (list []string) {
	facts, factsErr := p.Chain.Facts(ctx)
	expired, _, err := p.Chain.notices(ctx)
	if err := errors.Join(factsErr, err); err != nil {
		list = append(list, err.Error())
	}
	for _, span := range facts.Discarded {
		if p.Time.After(span[0]) && !p.Time.After(span[1]) {
			list = append(list, "this moment is on a discarded branch: the resource has given up these writes after "+
				timeline.ExactText(span[0].Local()))
		}
	}
	if !p.Time.After(facts.Differed) {
		list = append(list, fmt.Sprintf("verify has found the copy of %s different, so moments up to %s can have wrong blocks",
			p.Chain.Host, timeline.TimeText(facts.Differed.Local())))
	}
	if slices.ContainsFunc(p.all(), func(e *entry) bool { return !expired[e.noticeKey()].IsZero() }) {
		list = append(list, "this moment has expired, and can be deleted at any time")
	}
	return list
}
