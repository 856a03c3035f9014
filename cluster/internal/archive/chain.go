package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Chain has the objects of one writer. It needs no other chain.
type Chain struct {
	Name, Host string

	archive *Archive
	entries []*entry // oldest first
	states  map[string]*state
	order   []*state // those with a log or an image, oldest first
}

// state is one content of the device. A log, an image, or both lead to it.
type state struct {
	log, image *entry
	parts      map[string]*entry // by range and hash
	parent     *state            // of the log; nil: it has expired or is missing
	whole      bool              // the image and those below it are listed
}

// entry returns the object by which a restore reaches the state.
func (s *state) entry() *entry {
	if s.whole {
		return s.image
	}
	return cmp.Or(s.log, s.image)
}

func (c *Chain) add(e *entry) {
	if c.entries = append(c.entries, e); e.Kind == Note || e.Kind == Notice {
		return
	}
	s := c.states[e.State]
	if s == nil {
		s = new(state)
		c.states[e.State] = s
	}
	if e.Kind != Part && s.entry() == nil {
		c.order = append(c.order, s)
	}
	switch parent := c.states[e.Parent]; {
	case e.Kind == Part && s.parts == nil:
		s.parts = map[string]*entry{e.Parent + e.Hash: e}
	case e.Kind == Part:
		s.parts[e.Parent+e.Hash] = e
	case e.Kind != Log:
		s.image, s.whole = e, e.Parent == "" || parent != nil && parent.whole
	case parent != nil && parent.entry() != nil:
		s.log, s.parent = e, parent
	default:
		s.log = e
	}
}

// Dir returns the directory of the chain in its target.
func (c *Chain) Dir() string { return c.archive.Dir + "/" + c.Name }

// LastNumber returns the highest number in the IDs of the chain.
func (c *Chain) LastNumber() (last int64) {
	const limit = 1e9 // a foreign name must not make the next IDs longer
	for _, e := range c.entries {
		digits, _, _ := strings.Cut(e.State, "-")
		if n, _ := strconv.ParseInt(digits, 10, 64); n < limit {
			last = max(last, n)
		}
	}
	return last
}

// below returns the object on which a log or an image lies; nil for a base.
func (c *Chain) below(e *entry) (*entry, error) {
	switch s := c.states[e.Parent]; {
	case e.Parent == "" && e.Kind != Log:
		return nil, nil
	case s != nil && e.Kind == Log && s.entry() != nil && (s.whole || s.parent != nil || s.image == nil):
		return s.entry(), nil
	case s != nil && s.image != nil:
		return s.image, nil
	}
	return nil, c.missing(e.Parent)
}

func (c *Chain) missing(id string) error { return &ObjectError{c.Dir() + "/" + id + ".*", errMissing} }

// path returns the images and logs that give a state, in the order in which they are applied.
func (c *Chain) path(id string) (list []*entry, err error) {
	for e := (&entry{Name: Name{Kind: Log, Parent: id}}); ; list = append(list, e) {
		if e, err = c.below(e); e == nil {
			slices.Reverse(list)
			return list, err
		}
	}
}

// partsOf returns the parts of an image, and then the image itself.
func (c *Chain) partsOf(image *object) (list []*entry, err error) {
	start := int64(0)
	for _, ref := range image.Parts {
		name := PartName(image.Name, start, ref)
		part := c.states[image.State].parts[name.Parent+name.Hash]
		if part == nil {
			return nil, &ObjectError{c.Dir() + "/" + name.String(), errMissing}
		}
		list, start = append(list, part), ref.End
	}
	return append(list, image.entry), nil
}

// recipe has all objects of a state.
type recipe struct {
	images []*object // the base first
	parts  [][]*entry
	logs   []*entry
}

func (r *recipe) all() []*entry { return append(slices.Concat(r.parts...), r.logs...) }

// recipe reads the headers of the images of a state, and finds all its objects.
func (c *Chain) recipe(ctx context.Context, id string) (r recipe, err error) {
	path, err := c.path(id)
	if err != nil {
		return r, err
	}
	if i := slices.IndexFunc(path, func(e *entry) bool { return e.Kind == Log }); i >= 0 {
		path, r.logs = path[:i], path[i:]
	}
	err = inOrder(ctx, path, dataAhead, (*entry).open, func(image *object) error {
		parts, err := c.partsOf(image)
		r.images, r.parts = append(r.images, image), append(r.parts, parts)
		return err
	})
	return r, err
}

// CheckState returns an *ObjectError unless all objects of a state are listed.
func (c *Chain) CheckState(ctx context.Context, id string) error {
	_, err := c.recipe(ctx, id)
	return err
}

// CheckImage is CheckState for a state on whose image another one is going to lie.
func (c *Chain) CheckImage(ctx context.Context, id string) error {
	if s := c.states[id]; s == nil || !s.whole {
		return c.missing(id)
	}
	return c.CheckState(ctx, id)
}

// StoredParts returns the parts with which an unfinished image begins.
func (c *Chain) StoredParts(id string) (list []PartRef) {
	next := make(map[int64]PartRef)
	for _, e := range c.entries {
		var start, end int64
		if e.State == id && e.Kind == Part {
			if _, err := fmt.Sscanf(e.Parent, "%d-%d", &start, &end); err == nil && end > start {
				next[start] = PartRef{end, e.Hash}
			}
		}
	}
	for ref, ok := next[0]; ok; ref, ok = next[ref.End] {
		list = append(list, ref)
	}
	return list
}

// Missing returns an error for the first log or image that the listing lacks, and a later one needs.
func (c *Chain) Missing() error {
	for _, s := range c.order {
		if _, err := c.below(s.entry()); err != nil {
			return err
		}
	}
	return nil
}

// Span is a part of a chain in which each write can be restored, or a single image.
type Span struct {
	Chain    *Chain
	From, To Name
	first    *state
}

// Spans returns the moments whose images and logs are listed, oldest first.
func (c *Chain) Spans() (list []Span) {
	first, continued := make(map[*state]*state), make(map[*state]*state)
	for _, s := range c.order {
		if first[s] = first[s.parent]; first[s] != nil {
			continued[s.parent] = s
		} else if s.whole {
			first[s] = s
		}
	}
	for _, s := range c.order {
		// A log whose upload seemed to fail is followed by another one with the same parent.
		if repeated := first[s] != s && continued[s.parent] != s; first[s] != nil && continued[s] == nil && !repeated {
			list = append(list, Span{c, first[s].image.Name, s.entry().Name, first[s]})
		}
	}
	return list
}

// Spans returns those of all chains, by their beginning.
func (a *Archive) Spans() (list []Span) {
	for _, c := range a.Chains {
		list = append(list, c.Spans()...)
	}
	slices.SortStableFunc(list, func(x, y Span) int { return x.From.Time.Compare(y.From.Time) })
	return list
}

// Headers reads the headers of the image with which the span begins, and of its last object.
func (s Span) Headers(ctx context.Context) (first, last Header, err error) {
	from, err := s.first.image.open(ctx)
	if err != nil {
		return first, last, err
	}
	to, err := s.Chain.states[s.To.State].entry().open(ctx)
	if err != nil {
		return first, last, err
	}
	return from.Header, to.Header, nil
}
