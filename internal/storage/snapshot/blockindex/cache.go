package blockindex

import "sync/atomic"

// cacheSlots is prime, because the inner pages of a file lie at equal distances.
const cacheSlots = 2039

// pageCache has one slot for each page that lookups have read, which a later page can take. Leaves do not displace inner
// pages. It is safe for concurrent use.
type pageCache [2][cacheSlots]atomic.Pointer[cachedPage]

// cache serves all indexes, so that their pages take at most 16 MiB together.
var cache pageCache

type cachedPage struct {
	run    *run
	number uint32
	page   *page
}

func slotOf(r *run, number uint32) uint32 { return (r.salt + number) % cacheSlots }

// get returns nil if the cache lacks the page.
func (c *pageCache) get(r *run, number uint32) *page {
	for i := range c {
		if p := c[i][slotOf(r, number)].Load(); p != nil && p.run == r && p.number == number {
			return p.page
		}
	}
	return nil
}

func (c *pageCache) put(r *run, number uint32, p *page) {
	c[min(p.level(), 1)][slotOf(r, number)].Store(&cachedPage{r, number, p})
}

// forget frees the pages of a run.
func (c *pageCache) forget(r *run) {
	for i := range c {
		for number := range min(r.root+1, cacheSlots) {
			slot := &c[i][slotOf(r, number)]
			if p := slot.Load(); p != nil && p.run == r {
				slot.CompareAndSwap(p, nil)
			}
		}
	}
}
