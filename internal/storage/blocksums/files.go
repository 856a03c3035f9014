package blocksums

import (
	"errors"
	"maps"
	"os"
	"slices"
	"sync"

	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// maxDirty is the number of changed pages above which they are written. Writeback passes the disk in order, so it seldom
// comes back to a page soon.
const maxDirty = 256

// files is one open pair of an index file and a file of pages. It is safe for concurrent use.
//
// The directory decides whether a page of the file counts. So sync makes the pages durable before the directory that
// refers to them: otherwise a power cut could bring back a page from before a TRIM.
type files struct {
	index, pages        vfs.File
	indexSeal, pageSeal seal
	cache               *Cache

	// pageLocks are held while a page is read or changed, so that no outdated page enters the cache.
	pageLocks [64]wait.Mutex

	writing  wait.Mutex // held while pages are written or synced
	unsynced bool       // pages were written since the last sync; guarded by writing

	mu        sync.Mutex // also guards the content of the pages; never held during I/O
	directory directory
	dirty     map[int64]*page // the file lacks their last change
}

// openFiles opens the files of a label and a directory.
func openFiles(cfg Config, l label, d directory) (*files, error) {
	index, err := cfg.FS.OpenFile(cfg.IndexPath, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	pages, err := cfg.FS.OpenFile(cfg.PagesPath, os.O_RDWR, 0)
	if err != nil {
		return nil, errors.Join(err, index.Close())
	}
	return &files{
		index: index, pages: pages, indexSeal: l.indexSeal(), pageSeal: l.pageSeal(), cache: cfg.Cache,
		directory: d, dirty: make(map[int64]*page),
	}, nil
}

// close writes nothing.
func (f *files) close() {
	_ = errors.Join(f.index.Close(), f.pages.Close()) // only synced data counts
	f.cache.removeAll(f)
}

func (f *files) pageLock(number int64) *wait.Mutex {
	return &f.pageLocks[number%int64(len(f.pageLocks))]
}

// inMemory returns a page if that needs no read; otherwise nil. mu is held.
func (f *files) inMemory(number int64) *page {
	if p := f.directory.state(number).uniformPage(); p != nil {
		return p
	}
	if p := f.dirty[number]; p != nil {
		return p
	}
	p, _ := f.cache.pages.Get(cacheKey{f, number})
	return p
}

// withPage calls use for a page, with mu held.
func (f *files) withPage(number int64, use func(*page)) {
	lock := f.pageLock(number)
	lock.Lock()
	defer lock.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.inMemory(number)
	if p == nil {
		p = f.load(number)
	}
	use(p)
}

// load reads a page into the cache. Its lock and mu are held, and it frees mu meanwhile.
func (f *files) load(number int64) *page {
	f.mu.Unlock()
	buf := make([]byte, pageSize)
	_, _ = f.pages.ReadAt(buf, number*pageSize) // what is missing fails its CRC
	p := decodePage(buf, f.pageSeal, number)
	f.mu.Lock()
	if uniform := f.directory.state(number).uniformPage(); uniform != nil {
		return uniform
	}
	f.directory.setState(number, p.storedState())
	f.cache.pages.Add(cacheKey{f, number}, p)
	return p
}

// store replaces the sums of a span.
func (f *files) store(s span, sums []Sum) error {
	var tooManyDirty bool
	f.withPage(s.page, func(p *page) {
		if !p.damaged && slices.Equal(p.sums[s.first:s.end], sums) {
			return
		}
		if p == unknownPage || p == zeroPage {
			p = new(*p)
			f.cache.pages.Add(cacheKey{f, s.page}, p)
		}
		p.set(s.first, sums)
		f.dirty[s.page] = p
		f.directory.setState(s.page, p.storedState())
		tooManyDirty = len(f.dirty) > maxDirty
	})
	if !tooManyDirty {
		return nil
	}
	f.writing.Lock()
	defer f.writing.Unlock()
	return f.writeDirty()
}

// storeUniform gives all blocks of a span the Sum of a state that has a uniformPage.
func (f *files) storeUniform(s span, state pageState) error {
	if s.len() < pageSums {
		return f.store(s, state.uniformPage().sums[s.first:s.end])
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.directory.state(s.page).uniformPage() == nil { // a dirty page stays, because a running sync can refer to it
		f.cache.pages.Remove(cacheKey{f, s.page})
	}
	f.directory.setState(s.page, state)
	return nil
}

func (f *files) state(page int64) pageState {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.directory.state(page)
}

// reach returns an address from which on all checksums are unknown.
func (f *files) reach() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.directory.pages() * pageReach
}

// writeDirty writes the changed pages. writing is held.
func (f *files) writeDirty() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	buf := make([]byte, pageSize)
	for _, number := range slices.Sorted(maps.Keys(f.dirty)) {
		p := f.dirty[number]
		version := p.version
		p.encode(buf, f.pageSeal, number)
		f.unsynced = true
		f.mu.Unlock()
		_, err := f.pages.WriteAt(buf, number*pageSize)
		f.mu.Lock()
		if err != nil {
			return err
		}
		if f.dirty[number] == p && p.version == version {
			delete(f.dirty, number)
		}
	}
	return nil
}

// sync makes all earlier changes durable. After an error the files must not be used any more.
func (f *files) sync() error {
	f.writing.Lock()
	defer f.writing.Unlock()
	f.mu.Lock()
	sectors := f.directory.takeChanged(f.indexSeal) // first, so that it refers to no page that changes later
	f.mu.Unlock()
	if err := f.writeDirty(); err != nil {
		return err
	}
	if f.unsynced {
		if err := f.pages.Datasync(); err != nil {
			return err
		}
		f.unsynced = false
	}
	if len(sectors) == 0 {
		return nil
	}
	return f.writeIndex(sectors...)
}

// writeIndex writes sectors of the index file durably.
func (f *files) writeIndex(sectors ...indexSector) error {
	for _, sector := range sectors {
		if _, err := f.index.WriteAt(sector.data, sector.number*sectorSize); err != nil {
			return err
		}
	}
	return f.index.Datasync()
}
