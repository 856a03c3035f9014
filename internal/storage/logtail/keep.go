package logtail

import (
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/internal/sys/pagecache"
)

// origin says where the bytes of a log come from.
type origin int

const (
	fetched origin = iota
	own            // this node has encoded them
)

// growth tells whether logs grow fast enough for a block. Otherwise many resources with few writes would take all blocks,
// and leave them nearly empty.
type growth struct {
	since     time.Time
	bytes     int64 // appended since then
	busyUntil time.Time
}

// growthTime is the time in which busy logs grow by half a block.
const growthTime = time.Second

// noteAppend counts n appended bytes. mu is held.
func (t *Tail) noteAppend(n int) {
	g := &t.growth
	now := time.Now()
	if now.Sub(g.since) > growthTime {
		g.since = now
		g.bytes = 0
	}
	g.bytes += int64(n)
	if g.bytes >= t.blockSize/2 {
		*g = growth{since: now, busyUntil: now.Add(growthTime)}
	}
}

// WantCopies says whether further fetched bytes stay in memory. That pays only while replay follows them closely.
func (t *Tail) WantCopies(on bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.wantsCopies = on
}

// KeepCopy is told the fetched bytes that were appended to a logfile at off.
func (t *Tail) KeepCopy(log logrecord.Name, off int64, p []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.noteAppend(len(p))
	appended := extent.Range{Off: off, Len: int64(len(p))}
	if b := t.ownerOf(log, off, p); b != nil {
		b.noteWritten(appended) // an Intake has filled it
	} else if t.wantsCopies {
		t.keep(log, appended, &vectors{first: p}, fetched)
	}
}

// KeepOwn is told the records that this node has encoded, and appended to a logfile in that range.
func (t *Tail) KeepOwn(log logrecord.Name, appended extent.Range, records [][]byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.noteAppend(int(appended.Len))
	t.keep(log, appended, &vectors{rest: records}, own)
}

// keep copies a written range of a log into blocks, as far as there are any. mu is held, except during the copies.
func (t *Tail) keep(log logrecord.Name, r extent.Range, source *vectors, from origin) {
	for off := r.Off; off < r.End(); {
		room := t.claim(log, off, r.End(), from)
		if room.block == nil {
			return
		}
		t.mu.Unlock()
		source.fill(room.Bytes)
		t.mu.Lock()
		filled := extent.Between(off, room.end())
		room.block.noteWritten(filled)
		if from == own {
			room.block.noteChecked(filled)
		}
		room.block.leave()
		off = filled.End()
	}
}

// claim lends the memory for a range of a log, or for its part in the first block, so that the caller fills it. The Loan
// is empty if there is no block. mu is held.
func (t *Tail) claim(log logrecord.Name, off, end int64, from origin) Loan {
	at := t.placeOf(log, off)
	b := t.blocks[at]
	if b != nil && b.claimed != off {
		t.remove(at)
		b = nil
	}
	if b == nil {
		b = t.addBlock(at, off, from)
	}
	if b == nil {
		return Loan{}
	}
	b.claimed = min(end, at.Offset+t.blockSize)
	return t.loanOf(b, off, b.claimed)
}

// addBlock returns a new block that is filled from off on; nil if the logs get none. mu is held.
func (t *Tail) addBlock(at place, off int64, from origin) *block {
	now := time.Now()
	if now.After(t.growth.busyUntil) {
		return nil
	}
	if from == own && !pagecache.LogsHaveBuffer(t.budget) {
		return nil // the clients of a primary gain more from the cached pages of its disk
	}
	buffer := pagecache.TakeBuffer(t.budget)
	if buffer == nil {
		return nil
	}
	if t.blocks == nil {
		t.blocks = map[place]*block{}
	}
	b := &block{buffer: buffer, created: now, users: 1, written: extent.Range{Off: off}}
	t.blocks[at] = b
	t.planExpiry()
	return b
}

// noteWritten shows a filled range to readers, unless the one before it was never written. Tail.mu is held.
func (b *block) noteWritten(r extent.Range) {
	if r.Off == b.written.End() {
		b.written.Len += r.Len
	}
}

// vectors are the unread bytes of a vectored write.
type vectors struct {
	first []byte
	rest  [][]byte
}

// fill moves the next bytes to p.
func (v *vectors) fill(p []byte) {
	for len(p) > 0 {
		if len(v.first) == 0 {
			v.first = v.rest[0]
			v.rest = v.rest[1:]
		}
		n := copy(p, v.first)
		p = p[n:]
		v.first = v.first[n:]
	}
}
