package scrubsums

import (
	"slices"
	"time"

	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
)

// A chunk that was found intact is not read again for the other parts of it that follow soon.
const (
	intactChunks = 64
	soundFor     = 10 * time.Second
)

// checkState is what the checks of all sources have in common.
type checkState struct {
	mu    wait.Mutex
	table *index   // of the scrub checksums; nil: not read yet
	wrong chunkSet // found so since table was read
	sound []intactChunk
}

type intactChunk struct {
	extent.Range
	at time.Time
}

// replaceTable renames the temporary table while no check reads the remembered one.
func (l *Store) replaceTable() error {
	l.checks.mu.Lock()
	defer l.checks.mu.Unlock()
	l.checks.table = nil
	return l.cfg.FS.Rename(l.cfg.Temporary, l.cfg.Remembered)
}

// digest is the scrub checksum of a chunk at a barrier.
type digest struct {
	extent.Range
	barrier string
	sum     Sum
	hasher  Hasher
}

func (d digest) matches(chunk []byte) bool { return d.hasher.SumOf(chunk, d.Off) == d.sum }

// nextDigest returns the first known digest of a chunk that a range touches, with onlyData the first of other content
// than zeroes. It can be outdated; see holds.
func (l *Store) nextDigest(r extent.Range, onlyData bool) (digest, bool) {
	c := &l.checks
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.table == nil {
		c.table = readIndex(l.cfg.FS, l.cfg.Remembered)
		c.wrong = newChunkSet(c.table.size)
		c.sound = nil
	}
	first, end := c.table.indexes(r)
	for i := first; i < end; i++ {
		f := c.table.frameOf(i)
		sum := f.at(i)
		if sum != Unknown && (sum != 0 || !onlyData) {
			return digest{c.table.rangeOf(i), c.table.barrier, sum, c.table.hasher}, true
		}
		if len(f.sums) == 1 {
			i = f.end - 1
		}
	}
	return digest{}, false
}

// holds reports whether the device has had no write to the chunk of a digest since its barrier. Writeback records a
// write before the disk has it, so the disk is asked first.
func (l *Store) holds(d digest) bool {
	l.mu.Lock()
	disk := l.disk
	l.mu.Unlock()
	if disk == nil || !disk.HasPresent(d.Range) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	intervals := l.record.since(d.barrier)
	return intervals != nil && !slices.ContainsFunc(intervals, func(p *interval) bool { return p.written.overlaps(d.Range) })
}

// forget makes a chunk count as written. That is stored with the next change of the record.
func (l *Store) forget(chunk extent.Range) {
	l.Writing(func(yield func(int64, int64) bool) { yield(chunk.Off, chunk.Len) })
}

// maxExtraRead bounds the cost of a check: its chunk is at most so many times as long as the read.
const maxExtraRead = 16

// needsWhole reports whether a read of so many bytes, which has only a part of a chunk, has to check all of that.
func (c *checkState) needsWhole(chunk extent.Range, read int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	justChecked := slices.ContainsFunc(c.sound, func(s intactChunk) bool { return s.Range == chunk && time.Since(s.at) < soundFor })
	affordable := chunk.Len <= maxExtraRead*read
	return c.wrong.overlaps(chunk) || (affordable && !justChecked)
}

func (c *checkState) noteSound(chunk extent.Range) {
	if chunk.Len <= MinChunk {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.sound) == intactChunks {
		c.sound = c.sound[1:]
	}
	c.sound = append(c.sound, intactChunk{chunk, time.Now()})
}

func (c *checkState) noteWrong(chunk extent.Range) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wrong.addRange(chunk)
}
