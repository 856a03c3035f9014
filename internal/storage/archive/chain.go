package archive

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"mars/internal/sys/lists"
)

// Chain has the objects of one writer. It can be restored without any other chain, so writers need no coordination.
type Chain struct {
	Name, Host string

	archive   *Archive
	entries   []*entry // oldest first
	states    map[string]*state
	order     []*state          // those with a log or an image, oldest first
	summaries map[*entry]Header // see summary
	reported  []string          // the faults that the target names
	faults    faultSet          // the faults that are known; nil: Faults has not read them yet
}

// state is one content of the device. A log, an image, or both lead to it.
type state struct {
	log, image *entry
	parts      partSet
	parent     *state // of the log; nil: it has expired or is missing
	whole      bool   // the image and those below it are listed
}

// entry returns the object by which a restore reaches the state.
func (s *state) entry() *entry {
	if s.whole {
		return s.image
	}
	return cmp.Or(s.log, s.image)
}

func (c *Chain) add(e *entry) {
	c.entries = append(c.entries, e)
	if e.Kind == Note || e.Kind == Notice || e.Kind == Faults {
		return
	}
	s := c.states[e.State]
	if s == nil {
		s = new(state)
		c.states[e.State] = s
	}
	if !e.Kind.isPart() && s.entry() == nil {
		c.order = append(c.order, s)
	}
	switch parent := c.states[e.Parent]; {
	case e.Kind.isPart() && s.parts == nil:
		s.parts = partSet{e.partKey(): e}
	case e.Kind.isPart():
		s.parts[e.partKey()] = e
	case e.Kind != Log:
		s.image = e
		s.whole = e.Parent == "" || (parent != nil && parent.whole)
	case parent != nil && parent.entry() != nil:
		s.log, s.parent = e, parent
	default:
		s.log = e
	}
}

// Dir returns the directory of the chain in its target.
func (c *Chain) Dir() string { return c.archive.Dir + "/" + c.Name }

// Bytes returns the stored size of the chain, without the parts that have no index yet.
func (c *Chain) Bytes() int64 {
	var sum Amount
	for _, e := range c.entries {
		sum.addAll(e)
	}
	return sum.Bytes
}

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
	if e.Parent == "" && e.Kind != Log {
		return nil, nil
	}
	s := c.states[e.Parent]
	if s == nil {
		return nil, c.missing(e.Parent)
	}
	onlyBrokenImage := s.image != nil && !s.whole && s.parent == nil
	switch {
	case e.Kind == Log && s.entry() != nil && !onlyBrokenImage:
		return s.entry(), nil
	case s.image != nil:
		return s.image, nil
	}
	return nil, c.missing(e.Parent)
}

func (c *Chain) missing(id string) error { return &ObjectError{c.Dir() + "/" + id + ".*", errMissing} }

// path returns the images and logs that give a state, in the order in which they are applied.
func (c *Chain) path(id string) (list []*entry, err error) {
	e := &entry{Name: Name{Kind: Log, Parent: id}}
	for {
		e, err = c.below(e)
		if e == nil {
			slices.Reverse(list)
			return list, err
		}
		list = append(list, e)
	}
}

// recipe has all objects of a state.
type recipe struct {
	images   []*object  // the base first
	parts    [][]*entry // of each image, by their ranges, without those that a later image covers
	indexes  []*entry   // the indexes that are listed
	logs     []*entry
	complete bool // each object has an entry, though parts can be lost
}

func (r *recipe) all() []*entry { return append(slices.Concat(r.parts...), r.logs...) }

// recipe reads the headers of the images of a state, and finds all its objects. The error of a complete recipe is that of
// its first lost part.
func (c *Chain) recipe(ctx context.Context, id string) (r recipe, err error) {
	path, err := c.path(id)
	if err != nil {
		return r, err
	}
	images := lists.Filter(path, func(e *entry) bool { return e.Kind != Log })
	r, err = c.openImages(ctx, images)
	r.logs = path[len(images):]
	r.complete = err == nil
	if err != nil {
		return r, err
	}
	return r, firstLoss(r.all())
}

// openImages returns the recipe for images that lie on each other.
func (c *Chain) openImages(ctx context.Context, images []*entry) (r recipe, err error) {
	var named []*entry
	var covers Covers
	err = inOrder(ctx, images, headersAhead, (*entry).open, func(o *object) error {
		r.images = append(r.images, o)
		named = append(named, c.chainParts(o)...)
		named = append(named, o.lastPart())
		covers = o.Covers
		return nil
	})
	if err != nil {
		return r, err
	}
	named = lists.Filter(named, func(e *entry) bool { return !covers.hide(e.Name) })
	r.indexes = lists.Filter(named, func(e *entry) bool { return e.Kind == Index && e.lost == nil })
	var parts []*entry
	err = c.eachPart(ctx, named, func(e *entry) {
		if e.Kind.isImage() {
			r.parts, parts = append(r.parts, append(parts, e)), nil
		} else if !covers.hide(e.Name) {
			parts = append(parts, e)
		}
	})
	return r, err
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

// Span is a time range of a chain in which each write can be restored, or a single image.
type Span struct {
	Chain    *Chain
	From, To Name
	first    *state
}

// Spans returns the recovery points whose images and logs are listed, oldest first.
func (c *Chain) Spans() (list []Span) {
	first, continued := make(map[*state]*state), make(map[*state]*state)
	for _, s := range c.order {
		first[s] = first[s.parent]
		if first[s] != nil {
			continued[s.parent] = s
		} else if s.whole {
			first[s] = s
		}
	}
	for _, s := range c.order {
		// A log whose upload seemed to fail is followed by another one with the same parent.
		repeated := first[s] != s && continued[s.parent] != s
		if first[s] != nil && continued[s] == nil && !repeated {
			list = append(list, Span{c, first[s].image.Name, s.entry().Name, first[s]})
		}
	}
	return list
}

// Spans returns the time ranges of all chains, sorted by their start.
func (a *Archive) Spans() (list []Span) {
	for _, c := range a.Chains {
		list = append(list, c.Spans()...)
	}
	slices.SortStableFunc(list, func(x, y Span) int { return x.From.Time.Compare(y.From.Time) })
	return list
}

// Headers returns the volumes and the gap from the headers of the image with which the span begins, and of its last object.
func (s Span) Headers(ctx context.Context) (first, last Header, err error) {
	if first, err = s.Chain.summary(ctx, s.first.image); err == nil {
		last, err = s.Chain.summary(ctx, s.Chain.states[s.To.State].entry())
	}
	return first, last, err
}

// summary returns the volumes, the gap and the bad blocks of an object. Of backups that are alike, it reads only the
// newest one.
func (c *Chain) summary(ctx context.Context, e *entry) (Header, error) {
	if c.summaries == nil {
		c.summaries = make(map[*entry]Header)
		for _, s := range slices.Backward(c.order) {
			if s.whole && s.image.Kind == Backup {
				// The span of a faulty backup gets the error when its turn comes.
				if _, err := c.summary(ctx, s.image); err != nil && !isFault(err) {
					return Header{}, err
				}
			}
		}
	}
	if h, known := c.summaries[e]; known {
		return h, nil
	}
	o, err := e.open(ctx)
	if err != nil {
		return Header{}, err
	}
	h := Header{Layout: o.Layout, BlockSizes: o.BlockSizes, Gap: o.Gap, Lost: o.Lost}
	c.summaries[e] = h
	if o.SameLayoutSince == "" {
		return h, nil
	}
	for e != nil && e.Kind == Backup && e.State >= o.SameLayoutSince {
		c.summaries[e] = h
		e, _ = c.below(e)
	}
	return h, nil
}
