package blocksums

import lru "github.com/hashicorp/golang-lru/v2"

// Cache keeps the recently used pages of all tables of a node. It is safe for concurrent use.
type Cache struct {
	pages    *lru.Cache[cacheKey, *page]
	capacity int // in pages
}

type cacheKey struct {
	owner  *files
	number int64
}

// entrySize is the memory that a cached page takes, with its bookkeeping, in bytes.
const entrySize = pageSize + 192

// NewCache returns a Cache of some bytes. Each MiB has the checksums of almost 1 GiB.
func NewCache(bytes int64) *Cache {
	capacity := int(max(bytes/entrySize, 1))
	pages, _ := lru.New[cacheKey, *page](capacity) // it refuses only a size below 1
	return &Cache{pages: pages, capacity: capacity}
}

func (c *Cache) isFull() bool { return c.pages.Len() == c.capacity }

// removeAll frees the pages of files that were closed.
func (c *Cache) removeAll(owner *files) {
	for _, key := range c.pages.Keys() {
		if key.owner == owner {
			c.pages.Remove(key)
		}
	}
}
