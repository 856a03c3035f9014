package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"mars/internal/storage/timeline"
	"mars/internal/sys/lists"
)

// A recovery point can have several sources: other chains, and within one chain an earlier image with the logs after
// it.

// search is one call of Search. The restore continues it if an object turns out to be faulty.
type search struct {
	Query
	chains []*Chain
	found  []*Place // the places that match the query, the preferred one first
	faults faultSet // the faults that it has met
	warned []string

	endsEarly bool   // see Place.EndsEarly
	doubt     string // see Place.Doubt
}

// EndsEarly reports whether the place is the end of a continuous archive, which lies before the wanted time. Only
// Query.Earlier finds such a place.
func (p *Place) EndsEarly() bool { return p.search.endsEarly }

// Doubt tells why a scrub has cast doubt on the content of the place; "" if none has. A restore that has to change to
// another source can raise a doubt.
func (p *Place) Doubt() string { return p.search.doubt }

// warn passes each warning on once.
func (s *search) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); s.Warn != nil && !slices.Contains(s.warned, text) {
		s.warned = append(s.warned, text)
		s.Warn(text)
	}
}

// sources returns the found places and the others with their position. Those that a scrub has cast doubt on come last.
func (s *search) sources(ctx context.Context) ([]*Place, error) {
	all, first := slices.Clone(s.found), s.found[0]
	for _, c := range s.chains {
		places, _, err := c.find(ctx, timeline.PointInTime{At: first.At})
		if err == nil {
			all = append(all, places...)
		}
		for _, st := range c.order {
			if st.whole && (st.image.At == first.At || st.image.Time.Equal(s.Time)) {
				all = append(all, c.placeOf(st))
			}
		}
	}
	facts := make(map[*Chain]Facts)
	for _, c := range s.chains {
		var err error
		if facts[c], err = c.Facts(ctx); err != nil && !isFault(err) {
			return nil, err
		}
	}
	all = lists.Filter(all, func(p *Place) bool { return facts[p.Chain].sameResource(facts[first.Chain]) })
	return append(lists.Filter(all, func(p *Place) bool { return p.doubt(facts[p.Chain]) == "" }),
		lists.Filter(all, func(p *Place) bool { return p.doubt(facts[p.Chain]) != "" })...), nil
}

// choose returns the best source that needs none of the faulty objects. An object that only a check has reported gets a
// try if nothing else is left, because it can be back.
func (s *search) choose(ctx context.Context) (_ *Place, failed error) {
	sources, err := s.sources(ctx)
	if err != nil {
		return nil, err
	}
	for _, avoidReported := range []bool{true, false} {
		failed = nil
		for _, source := range sources {
			p, avoid := *source, s.faults
			if err := p.Chain.AddFaults(ctx); err != nil {
				return nil, err
			} else if avoidReported && len(p.Chain.faults) > 0 {
				avoid = maps.Clone(p.Chain.faults)
				maps.Copy(avoid, s.faults)
			}
			err := p.load(ctx, avoid)
			failed = cmp.Or(failed, err)
			if err == nil {
				return s.adopt(ctx, &p), nil
			}
			if !isFault(err) {
				return nil, err
			}
		}
	}
	return nil, failed
}

// adopt makes a place the result, and tells what its user has to know.
func (s *search) adopt(ctx context.Context, p *Place) *Place {
	p.search = s
	if p.Chain != s.found[0].Chain {
		s.warn("the branch %s is not intact at this position, so %s is read instead", s.found[0].Chain.Name, p.Chain.Name)
	}
	facts, _ := p.Chain.Facts(ctx) // warnings reports the error
	s.doubt = cmp.Or(s.doubt, p.doubt(facts))
	for _, text := range p.warnings(ctx, s.Time) {
		s.warn("%s", text)
	}
	return p
}

// load finds the objects and the layout of the place, without some objects. It adds the faults that it meets to these.
func (p *Place) load(ctx context.Context, avoid faultSet) error {
	c := p.Chain
	logs := lists.Filter([]*entry{p.next}, func(e *entry) bool { return e != nil })
	_, failed := c.path(p.state.entry().State)
	broken, err := c.brokenImages(ctx, avoid)
	for s := p.state; err == nil; s, logs = s.parent, append(logs, s.log) {
		if n := len(logs); n > 0 && avoid[logs[n-1].stored.Name] != nil {
			return cmp.Or(failed, avoid[logs[n-1].stored.Name])
		}
		failed = cmp.Or(failed, broken[s])
		usable := s.whole && broken[s] == nil
		if usable && errors.Is(failed, errBadBlocks) { // an image from before the loss gives the recovery point with its logs
			usable = !s.image.hasBadBlocks(ctx)
		}
		if usable {
			if p.recipe, err = c.recipe(ctx, s.image.State); err == nil {
				err = p.loadLogs(ctx, logs)
				if !errors.Is(err, errBadBlocks) {
					avoid.add(err)
					return err
				}
			}
			failed = cmp.Or(failed, err)
			if errors.Is(err, errBadBlocks) {
				err = nil
			} else if avoid.add(err) {
				broken, err = c.brokenImages(ctx, avoid)
			}
		}
		if s.parent == nil {
			return cmp.Or(err, failed, c.missing(s.entry().Parent))
		}
	}
	return err
}

// loadLogs completes a place that has its images. It gets the newest log first.
func (p *Place) loadLogs(ctx context.Context, logs []*entry) (err error) {
	p.logs = slices.Clone(logs)
	slices.Reverse(p.logs)
	last := p.newestImage()
	if len(p.logs) > 0 {
		if last, err = p.logs[len(p.logs)-1].open(ctx); err != nil {
			return err
		}
	}
	p.Layout, p.BlockSizes = last.layout, last.BlockSizes
	return p.checkNoBadBlocks(ctx)
}

// withNearest adds the nearest recovery points without a known fault to an error.
func (s *search) withNearest(ctx context.Context, err error, at time.Time) error {
	return fmt.Errorf("%w; %s", err, nearest(lists.Map(s.chains, func(c *Chain) *Chain {
		faults := maps.Clone(s.faults)
		maps.Copy(faults, c.faults)
		rest, _ := c.without(ctx, faults) // after an error it is the whole chain
		return rest
	}), at))
}

// doubt tells why a scrub has cast doubt on the content of the place; "" if none has.
func (p *Place) doubt(facts Facts) string {
	switch {
	case !p.Time.After(facts.Differed):
		return fmt.Sprintf("a scrub has found the copy of %s different, so recovery points up to %s can have wrong blocks",
			p.Chain.Host, timeline.TimeText(facts.Differed.Local()))
	case facts.IsWrongAt(p.At):
		return fmt.Sprintf("a scrub has found the copy of %s different, so recovery points before %s can have wrong blocks",
			p.Chain.Host, facts.WrongBefore)
	case p.state.entry().State <= facts.Outdated:
		return fmt.Sprintf("a scrub has found that the disk of %s has changed outside of the log, so this recovery point can lack that change", p.Chain.Host)
	}
	return ""
}

// warnings returns what the user of the recovery point has to know beside its Doubt.
// asked is the time by which it was found, if any.
func (p *Place) warnings(ctx context.Context, asked time.Time) (list []string) {
	facts, factsErr := p.Chain.Facts(ctx)
	expired, _, err := p.Chain.notices(ctx)
	if err := cmp.Or(factsErr, err); err != nil {
		list = append(list, err.Error())
	}
	for _, span := range facts.Discarded {
		if p.Time.After(span[0]) && !p.Time.After(span[1]) {
			list = append(list, "this recovery point is on a discarded branch: the resource has discarded the writes after "+
				timeline.ExactText(span[0].Local()))
		}
	}
	if e := p.Chain.postdated(asked); e != nil {
		list = append(list, fmt.Sprintf("a clock was wrong, so this recovery point can lack writes: those up to %v have the time %s, but were stored at %s. "+
			"--at takes a position, too", e.At, timeline.TimeText(e.Time.Local()), timeline.TimeText(e.stored.Stored.Local())))
	}
	if slices.ContainsFunc(p.all(), func(e *entry) bool { return !expired[e.noticeKey()].IsZero() }) {
		list = append(list, "this recovery point has expired, and can be deleted at any time")
	}
	return list
}

// postdated returns the log that the store has received closest to a time, among those whose writes claim to be later than
// both. Times in a log never go back, so one write with a clock that is ahead postdates the following ones.
func (c *Chain) postdated(at time.Time) (closest *entry) {
	const longestInterval = 15 * time.Minute // between a write and its upload
	for _, e := range c.entries {
		stored := e.stored.Stored
		claimsLater := e.Time.After(at) && e.Time.Sub(stored) > clockTolerance
		if e.Kind != Log || !claimsLater || stored.Sub(at) >= longestInterval {
			continue
		}
		if closest == nil || stored.Sub(at).Abs() < closest.stored.Stored.Sub(at).Abs() {
			closest = e
		}
	}
	return closest
}
