package archive

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sort"

	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
)

// everywhere is the range of an object of which nothing is known.
var everywhere = extent.Range{Len: math.MaxInt64 / 2}

// remains returns what is left of the objects of the place, in the order in which they are applied. A lost entry stands for
// each missing one.
func (p *Place) remains(ctx context.Context) (list []*entry, err error) {
	c, layers := p.Chain, [][]*entry{}
	if p.next != nil {
		layers = append(layers, []*entry{p.next})
	}
	for e := p.state.entry(); e != nil; {
		layer := []*entry{e}
		if e.Kind != Log {
			if layer, err = c.remainsOfImage(ctx, e); err != nil {
				return nil, err
			}
		}
		below, missing := c.below(e)
		if missing != nil {
			below = c.standIn(e.Parent, e.Kind == Log)
		}
		layers, e = append(layers, layer), below
	}
	slices.Reverse(layers)
	return lists.Map(slices.Concat(layers...), (*entry).ofAnySize), nil
}

// standIn returns a lost entry for a state without a listed object. It lies on the state before it, whose blocks are the
// best guess.
func (c *Chain) standIn(id string, mayBeLog bool) *entry {
	e := &entry{Name: Name{State: id, Kind: Day}, chain: c, lost: c.missing(id)}
	isLog := mayBeLog && c.states[id] == nil
	for _, s := range c.order {
		if s.entry().State < id && (isLog || s.image != nil) {
			e.Parent = s.entry().State
		}
	}
	if isLog && e.Parent != "" {
		e.Kind = Log
	}
	return e
}

// remainsOfImage returns the parts of an image. Without its header they are found by their names.
func (c *Chain) remainsOfImage(ctx context.Context, image *entry) ([]*entry, error) {
	o, err := image.ofAnySize().openOrLost(ctx)
	if err != nil {
		return nil, err
	}
	if o.lost == nil {
		return c.partsOf(ctx, o)
	}
	list := []*entry{o.entry}
	if s := c.states[image.State]; s != nil {
		parts := slices.SortedFunc(maps.Values(s.parts), func(x, y *entry) int { return cmp.Compare(x.span.Off, y.span.Off) })
		err = c.eachPart(ctx, parts, func(e *entry) { list = append(list, e) })
	}
	return list, err
}

// headless returns the place of the newest parts, for a chain that has lost its only image; nil if it has no parts.
func (c *Chain) headless() *Place {
	for _, e := range slices.Backward(c.entries) {
		if e.Kind.isPart() {
			return &Place{Chain: c, At: e.At, Time: e.Time, state: &state{image: c.standIn(e.State, false)}}
		}
	}
	return nil
}

// loadRemains finds the objects of a place that has a fault. The last readable header gives the layout.
func (p *Place) loadRemains(ctx context.Context, fault error) error {
	list, err := p.remains(ctx)
	if err != nil {
		return err
	}
	p.fault = fault
	p.recipe, _ = p.Chain.recipe(ctx, p.state.entry().State) // View needs a complete one
	if p.next != nil {
		p.logs = append(p.logs, p.next)
	}
	for _, e := range slices.Backward(list) {
		if o, err := e.open(ctx); err == nil {
			p.Layout, p.BlockSizes = o.layout, o.BlockSizes
			return nil
		} else if !isFault(err) {
			return err
		}
	}
	return fault
}

// Salvage restores as much as possible, and skips faulty objects. It returns the addresses at which the disks can be
// wrong. Every other byte is exact.
func (p *Place) Salvage(ctx context.Context, disks map[string]Disk, resumed bool, progress Progress) (extent.Ranges, error) {
	if p.fault == nil {
		if err := p.Restore(ctx, disks, resumed, progress); !isFault(err) {
			return nil, err
		}
		resumed = true
	}
	list, err := p.remains(ctx)
	if err != nil {
		return nil, err
	}
	s := salvager{restorer: restorer{p, disks, resumed}}
	done := int64(0)
	total := storedBytes(list)
	for _, layer := range layersOf(list) {
		if err := inOrder(ctx, layer, dataAhead, s.fetch, func(o salvaged) error {
			done += o.stored.Size
			defer progress(done, total)
			return s.apply(o)
		}); err != nil {
			return nil, err
		}
	}
	missing := p.withinVolumes(s.missing)
	for _, other := range p.search.found {
		if other.Chain != p.Chain && missing != nil {
			p.search.warn("--branch %s is damaged, too, but can have the missing ranges", other.Chain.Name)
		}
	}
	return missing, nil
}

// salvager is one call of Salvage.
type salvager struct {
	restorer
	missing extent.Ranges
	begun   bool // an object with a layout was applied
}

// salvaged is what is left of an object.
type salvaged struct {
	loaded
	fault   error
	damaged extent.Ranges  // within its data
	unknown []extent.Range // the addresses that it can have had, if its map is lost
}

func (s *salvager) fetch(e *entry, ctx context.Context) (o salvaged, err error) {
	o.loaded, o.fault = s.restorer.fetch(e, ctx)
	if !isFault(o.fault) {
		return o, o.fault
	}
	if o.object, err = e.openMap(ctx); isFault(err) {
		if o.object, err = e.openOrLost(ctx); err == nil {
			o.unknown = e.chain.archive.key.parseOutline(o.Outline, cmp.Or(e.span, everywhere))
		}
		return o, err
	}
	if err != nil {
		return o, err
	}
	o.data = make([]byte, o.bytes)
	for i := range len(o.Blobs) - 1 {
		frame, err := o.readFrames(ctx, i, i+1)
		copy(o.data[i*frameSize:], frame)
		if isFault(err) {
			o.damaged.Add(extent.Range{Off: int64(i) * frameSize, Len: frameSize})
		} else if err != nil {
			return o, err
		}
	}
	return o, nil
}

func (s *salvager) apply(o salvaged) error {
	if o.fault != nil {
		s.search.warn("%v", o.fault)
	}
	if !s.begun && o.layout != nil {
		s.begun = true
		if err := s.zeroGrowth(o.object); err != nil {
			return err
		}
	}
	for _, r := range o.unknown {
		s.missing.Add(r)
	}
	for _, r := range o.Lost {
		s.missing.Add(r)
		if o.Parent != "" {
			continue // the disks have the older content
		}
		if err := s.write(r.Off, r.Len, nil); err != nil {
			return err
		}
	}
	if len(o.records) == 0 {
		return nil
	}
	for _, rec := range s.recordsOf(o.object) {
		s.missing = subtract(s.missing, rec.Range)
		for r, damaged := range o.damaged.Split(extent.Range{Off: rec.data, Len: rec.Len}) {
			if damaged && !rec.Zero {
				s.missing.Add(extent.Range{Off: rec.Off + r.Off - rec.data, Len: r.Len})
			}
		}
	}
	return s.restorer.apply(o.loaded)
}

// subtract takes a range out of a list.
func subtract(l extent.Ranges, r extent.Range) extent.Ranges {
	first := sort.Search(len(l), func(i int) bool { return l[i].End() > r.Off })
	last := sort.Search(len(l), func(i int) bool { return l[i].Off >= r.End() })
	if r.Len == 0 || first >= last {
		return l
	}
	rest := []extent.Range{extent.Between(l[first].Off, r.Off), extent.Between(r.End(), l[last-1].End())}
	return slices.Replace(l, first, last, lists.Filter(rest, func(r extent.Range) bool { return r.Len > 0 })...)
}
