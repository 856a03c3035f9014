package archive

import (
	"context"
	"sort"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"mars/internal/storage/extent"
)

// View reads a recovery point on demand. It is safe for concurrent use.
type View struct {
	place  *Place
	writes *extent.Index // of the logs. Pos is the index of the object, shifted by objectShift, plus the offset in its data
	logs   []*object
	maps   cache[*entry, *object]
	runs   cache[runKey, []byte]
}

const (
	objectShift = 32
	runFrames   = 2 // the frames that one request fetches
	cachedMaps  = 256
	cachedRuns  = 128
)

type runKey struct {
	object *entry
	first  int // frame
}

// View reads the maps of the logs of the recovery point, and no data yet. A read that needs a lost part fails.
func (p *Place) View(ctx context.Context) (*View, error) {
	if !p.complete {
		return nil, p.fault
	}
	v := &View{place: p, writes: extent.NewIndex(p.At, extent.Limits{})}
	v.maps.init(cachedMaps)
	v.runs.init(cachedRuns)
	v.writes.BeginLog(&extent.Log{Name: p.At.Log})
	count := int64(0)
	addWrites := func(o *object) error {
		for _, r := range p.recordsOf(o) {
			x := extent.Extent{Off: r.Off, Len: r.Len, Pos: int64(len(v.logs))<<objectShift + r.data}
			count++
			if r.Zero {
				x.Kind = extent.Discard
			}
			v.writes.Add(x, "", count)
		}
		o.records = nil
		v.logs = append(v.logs, o)
		return nil
	}
	err := inOrder(ctx, p.logs, headersAhead, (*entry).openMap, addWrites)
	return v, err
}

// ReadAt fills p from an address of the resource.
func (v *View) ReadAt(ctx context.Context, p []byte, addr int64) (err error) {
	clear(p)
	for _, piece := range v.writes.Lookup(nil, addr, addr+int64(len(p))) {
		if part := p[piece.Off-addr:][:piece.Len]; piece.Log == nil {
			err = v.readImages(ctx, part, piece.Off)
		} else if piece.HasData() {
			err = v.readData(ctx, v.logs[piece.Pos>>objectShift], part, piece.Pos%(1<<objectShift))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readImages fills p, which has zeroes, with the content of the newest image.
func (v *View) readImages(ctx context.Context, p []byte, addr int64) error {
	image := v.place.newestImage()
	wanted := extent.Ranges{{Off: addr, Len: int64(len(p))}}
	if lost := wanted.Intersect(image.Lost); lost != nil {
		return image.lacks(lost)
	}
	v.fetchMaps(ctx, addr)
	return v.readImage(ctx, len(v.place.images)-1, p, addr)
}

// partAt returns the part of an image that has an address. The last one has all addresses after the others.
func partAt(parts []*entry, addr int64) *entry {
	return parts[sort.Search(len(parts)-1, func(i int) bool { return parts[i].span.End() > addr })]
}

func (v *View) mapOf(part *entry, ctx context.Context) (*object, error) {
	return v.maps.get(part, func() (*object, error) { return part.openMap(ctx) })
}

// fetchMaps loads the maps of all images for an address, several at a time.
func (v *View) fetchMaps(ctx context.Context, addr int64) {
	var absent []*entry
	for _, parts := range v.place.parts[max(0, len(v.place.parts)-cachedMaps):] {
		if part := partAt(parts, addr); part.lost == nil && !v.maps.has(part) {
			absent = append(absent, part)
		}
	}
	// Other reads can wait for the same maps, so an error cancels no load. A read that needs a faulty map reports it.
	load := func(part *entry, _ context.Context) (*object, error) { return v.mapOf(part, ctx) }
	if len(absent) > 1 {
		_ = inOrder(ctx, absent, headersAhead, load, func(*object) error { return nil })
	}
}

// readImage fills p, which has zeroes, from an image and those below it.
func (v *View) readImage(ctx context.Context, level int, p []byte, addr int64) error {
	for level >= 0 && len(p) > 0 {
		part := partAt(v.place.parts[level], addr)
		n := int64(len(p))
		if part.Kind.isPart() {
			n = min(n, part.span.End()-addr)
		}
		o, err := v.mapOf(part, ctx)
		if err != nil {
			return err
		}
		r := record{Range: extent.Range{Off: addr + n}}
		if k := sort.Search(len(o.records), func(k int) bool { return o.records[k].End() > addr }); k < len(o.records) {
			r = o.records[k]
		}
		if r.Off > addr {
			n = min(n, r.Off-addr)
			err = v.readImage(ctx, level-1, p[:n], addr)
		} else {
			n = min(n, r.End()-addr)
			if !r.Zero {
				err = v.readData(ctx, o, p[:n], r.data+addr-r.Off)
			}
		}
		if err != nil {
			return err
		}
		p, addr = p[n:], addr+n
	}
	return nil
}

// readData fills p from an offset of the data of an object.
func (v *View) readData(ctx context.Context, o *object, p []byte, off int64) error {
	for len(p) > 0 {
		first := int(off / frameSize / runFrames * runFrames)
		data, err := v.runs.get(runKey{o.entry, first}, func() ([]byte, error) {
			return o.readFrames(ctx, first, min(first+runFrames, len(o.Blobs)-1))
		})
		if err != nil {
			return err
		}
		n := copy(p, data[off%(runFrames*frameSize):])
		p, off = p[n:], off+int64(n)
	}
	return nil
}

// cache keeps the values that were used last. Callers that need the same value wait for one load.
type cache[K comparable, V any] struct {
	mu      sync.Mutex
	entries *simplelru.LRU[K, func() (V, error)]
}

// init makes room for size values. The size must be positive.
func (c *cache[K, V]) init(size int) {
	c.entries, _ = simplelru.NewLRU[K, func() (V, error)](size, nil)
}

func (c *cache[K, V]) has(key K) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entries.Contains(key)
}

func (c *cache[K, V]) get(key K, load func() (V, error)) (V, error) {
	c.mu.Lock()
	once, ok := c.entries.Get(key)
	if !ok {
		once = sync.OnceValues(load)
		c.entries.Add(key, once)
	}
	c.mu.Unlock()
	value, err := once()
	if err != nil {
		c.mu.Lock()
		c.entries.Remove(key)
		c.mu.Unlock()
	}
	return value, err
}
