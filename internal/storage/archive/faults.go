package archive

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"time"

	"mars/internal/sys/lists"
)

// A check stores the names of the faulty objects in their chain. So its writer, and each later reader, knows them without
// reading them again.

// faultSet has an *ObjectError for each of some names of objects.
type faultSet map[string]error

// add adds an error if it is an *ObjectError, and reports whether that is new.
func (set faultSet) add(err error) bool {
	fault, ok := errors.AsType[*ObjectError](err)
	if ok = ok && set[fault.Name] == nil; ok {
		set[fault.Name] = fault
	}
	return ok
}

var errReported = errors.New("was missing or damaged at the last check")

// Reported returns the fault of an object that a check has named.
func Reported(name string) *ObjectError { return &ObjectError{name, errReported} }

// report returns the object of the kind Faults that was stored last; nil if there is none.
func (c *Chain) report() (last *entry) {
	for _, e := range c.entries {
		if e.Kind == Faults && (last == nil || !e.stored.Stored.Before(last.stored.Stored)) {
			last = e
		}
	}
	return last
}

// Faults returns the names of the objects that are known to be faulty, in order. It makes at most one request.
func (c *Chain) Faults(ctx context.Context) ([]string, error) {
	if c.faults == nil {
		if e := c.report(); e != nil {
			o, err := e.openOrLost(ctx) // the next check replaces a faulty one
			if err != nil {
				return nil, err
			}
			c.reported = o.Faulty
		}
		c.faults = make(faultSet)
		for _, name := range c.reported {
			c.faults.add(Reported(name))
		}
	}
	return slices.Sorted(maps.Keys(c.faults)), nil
}

// AddFaults adds to the known faults.
func (c *Chain) AddFaults(ctx context.Context, faults ...*ObjectError) error {
	_, err := c.Faults(ctx)
	for i := 0; i < len(faults) && err == nil; i++ {
		c.faults.add(faults[i])
	}
	return err
}

// maxFaults is the number of faults above which a report names images instead of their parts.
const maxFaults = 4096

// StoreFaults stores the known faults of the chain, if they have changed.
func (c *Chain) StoreFaults(ctx context.Context, now time.Time) error {
	names, err := c.Faults(ctx)
	if len(names) > maxFaults {
		names = slices.Compact(slices.Sorted(slices.Values(lists.Map(names, c.ownerOf))))
	}
	if err != nil || slices.Equal(names, c.reported) {
		return err
	}
	name := Name{State: NewID(c.LastNumber() + 1), Kind: Faults, Time: now}
	data, err := NewBuilder(c.archive.key).Finish(c.Dir(), &name, Header{Faulty: names})
	if err == nil {
		err = c.archive.store.Put(ctx, c.Dir()+"/"+name.String(), data, time.Time{})
	}
	return err
}

// StoreFaults stores the faults of all chains, also after an error. It returns the first error.
func (a *Archive) StoreFaults(ctx context.Context, now time.Time) error {
	var first error
	for _, c := range a.Chains {
		err := c.StoreFaults(ctx, now)
		first = cmp.Or(first, err)
	}
	return first
}

// maxFindings is how many faults of a chain reach its writer without the target.
const maxFindings = 256

// Findings returns the names of the known faults in the chains of a host. It makes no request.
func (a *Archive) Findings(host string) (all []string) {
	for _, c := range lists.Filter(a.Chains, func(c *Chain) bool { return c.Host == host }) {
		names := slices.Collect(maps.Keys(c.faults))
		if len(names) > maxFindings {
			names = lists.Map(names, c.ownerOf)
		}
		all = append(all, LimitFindings(names)...)
	}
	return all
}

// LimitFindings sorts the findings in one chain. Of too many it keeps the first and the last ones.
func LimitFindings(names []string) []string {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > maxFindings {
		return slices.Delete(names, maxFindings/2, len(names)-maxFindings/2)
	}
	return names
}

// ownerOf returns the name of the image of a part, and any other name as it is.
func (c *Chain) ownerOf(object string) string {
	if n, _ := parseName(path.Base(object)); n.Kind.isPart() && c.states[n.State] != nil && c.states[n.State].image != nil {
		return c.states[n.State].image.stored.Name
	}
	return object
}

// brokenImages returns a fault for each image that needs one of some objects. It reads one header for each base with
// faulty parts.
func (c *Chain) brokenImages(ctx context.Context, faults faultSet) (map[*state]error, error) {
	broken := make(map[*state]error)
	if len(faults) == 0 {
		return broken, nil
	}
	type fault struct {
		Name
		err error
	}
	own := make(map[string][]fault)
	for _, object := range slices.Sorted(maps.Keys(faults)) {
		if n, ok := parseName(path.Base(object)); ok && n.Kind != Log {
			own[n.State] = append(own[n.State], fault{n, faults[object]})
		}
	}
	images := lists.Filter(c.order, func(s *state) bool { return s.whole })
	base, top := make(map[*state]*state), make(map[*state]*state)
	for _, s := range images {
		base[s] = cmp.Or(base[c.states[s.image.Parent]], s)
		if faults[s.image.stored.Name] == nil {
			top[base[s]] = s
		}
	}
	covers, needed := make(map[*state]Covers), make(map[*state][]fault)
	for _, s := range images {
		list := slices.Concat(needed[c.states[s.image.Parent]], own[s.image.State])
		if _, read := covers[base[s]]; !read && len(list) > 0 && top[base[s]] != nil {
			o, err := top[base[s]].image.openOrLost(ctx) // it has the covers of all images before it
			if err != nil {
				return nil, err
			}
			covers[base[s]] = o.Covers
		}
		earlier := Covers(lists.Filter(covers[base[s]], func(c Cover) bool { return c.State <= s.image.State }))
		needed[s] = slices.DeleteFunc(list, func(f fault) bool { return earlier.hide(f.Name) })
		if len(needed[s]) > 0 {
			broken[s] = needed[s][0].err
		}
	}
	return broken, nil
}

// without returns the chain as it would be listed without the logs and images that some faults affect.
func (c *Chain) without(ctx context.Context, faults faultSet) (*Chain, error) {
	broken, err := c.brokenImages(ctx, faults)
	if err != nil || len(faults) == 0 {
		return c, err
	}
	rest := &Chain{Name: c.Name, Host: c.Host, archive: c.archive, states: make(map[string]*state), faults: c.faults}
	for _, e := range c.entries {
		if s := c.states[e.State]; e.Kind.isImage() && broken[s] == nil {
			rest.add(e)
			rest.states[e.State].whole = s.whole // its covers can replace the faulty parts of its parent
		} else if !e.Kind.isImage() && faults[e.stored.Name] == nil {
			rest.add(e)
		}
	}
	return rest, nil
}

// SoundSpans returns the time ranges that can be restored without any object that is known to be faulty.
func (a *Archive) SoundSpans(ctx context.Context) ([]Span, error) {
	var sound Archive
	for _, c := range a.Chains {
		_, err := c.Faults(ctx)
		if err == nil {
			c, err = c.without(ctx, c.faults)
		}
		if err != nil {
			return nil, err
		}
		sound.Chains = append(sound.Chains, c)
	}
	return sound.Spans(), nil
}

// CheckSound returns an *ObjectError if the newest image of a state, or a log after that, has a known fault.
func (c *Chain) CheckSound(ctx context.Context, id string) error {
	if names, err := c.Faults(ctx); len(names) == 0 {
		return err
	}
	list, err := c.path(id)
	if err != nil {
		return err
	}
	for _, e := range slices.Backward(list) {
		if fault := c.faults[e.stored.Name]; fault != nil {
			return fault
		}
		if e.Kind != Log {
			broken, err := c.brokenImages(ctx, c.faults)
			if err != nil {
				return err
			}
			return broken[c.states[e.State]]
		}
	}
	return nil
}
