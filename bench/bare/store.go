package main

import (
	"errors"
	"io"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/sys/pagecache"
)

// Sizes, in bytes.
const (
	blockSize     = 4096
	maxRequest    = 1 << 20
	allocateAhead = 16 << 20 // space after the end of the log, so that a sync need not write allocation maps
)

// The log is synced as marsd syncs it by default.
const (
	syncInterval = 10 * time.Millisecond // after a write
	maxUnsynced  = 32 << 20              // bytes; beyond it writers wait
)

// extent is a range of the device, in bytes.
type extent struct{ off, len int64 }

// blocks returns the whole blocks that cover x.
func (x extent) blocks() extent {
	before := x.off % blockSize
	return extent{x.off - before, (before + x.len + blockSize - 1) / blockSize * blockSize}
}

// file is the log or the disk, with its account in the budget of the page cache.
type file struct {
	*os.File
	fd     int
	cached *pagecache.File
}

func openFile(name string, flags int, b *pagecache.Budget, kind pagecache.Kind) file {
	f := must(os.OpenFile(name, os.O_RDWR|flags, 0o600))
	fd := int(f.Fd())
	return file{f, fd, pagecache.Open(b, kind, func(off, length int64) { pagecache.Drop(fd, off, length) })}
}

// write writes length bytes from parts with one system call.
func (f file) write(parts [][]byte, off, length int64) {
	if n := must(unix.Pwritev(f.fd, parts, off)); int64(n) != length {
		check(io.ErrShortWrite)
	}
	f.cached.Add(off, length)
}

// store is a disk, and a log that has nothing but the data of the writes.
type store struct {
	disk, log file
	window    int64          // bytes of log that writeback takes at a time
	index     []atomic.Int64 // for each block 1 + its position in the log; 0: the disk has it
	shipper   *shipper       // nil: no replica
	blocking  atomic.Bool    // the file system has no RWF_NOWAIT

	partialMu    sync.Mutex // held while a part of a block is changed
	appendMu     sync.Mutex
	allocated    int64        // the log has space up to here
	end          atomic.Int64 // of the log
	writes       atomic.Int64 // appended since the last writeback began
	syncMu       sync.Mutex
	durable      atomic.Int64
	writebackMu  sync.Mutex
	taken        atomic.Int64 // writeback has begun for the log up to here
	syncDue      signal
	writebackDue signal
}

// signal wakes one goroutine.
type signal chan struct{}

func (s signal) fire() {
	select {
	case s <- struct{}{}:
	default:
	}
}

func openStore(disk, log string, cache int64) *store {
	b := pagecache.New(cache)
	s := &store{disk: openFile(disk, 0, b, pagecache.Disk), log: openFile(log, os.O_CREATE|os.O_EXCL, b, pagecache.Log),
		window: pagecache.Window(b), syncDue: make(signal, 1), writebackDue: make(signal, 1)}
	s.index = make([]atomic.Int64, must(s.disk.Stat()).Size()/blockSize)
	var fs unix.Statfs_t
	check(unix.Fstatfs(s.log.fd, &fs))
	if fs.Type == unix.TMPFS_MAGIC {
		s.allocated = math.MaxInt64 // there it would only cost time
	}
	return s
}

func (s *store) size() int64 { return int64(len(s.index)) * blockSize }

// append logs writes. The concatenation of data is their content.
func (s *store) append(writes []extent, data [][]byte) {
	var length int64
	for _, w := range writes {
		length += w.len
	}
	s.appendMu.Lock()
	pos := s.end.Load()
	if pos+length > s.allocated {
		s.allocated = pos + length + allocateAhead
		_ = unix.Fallocate(s.log.fd, unix.FALLOC_FL_KEEP_SIZE, pos, s.allocated-pos) // it only saves time
	}
	s.log.write(data, pos, length)
	for _, w := range writes {
		for block := w.off / blockSize; block < (w.off+w.len)/blockSize; block++ {
			s.index[block].Store(pos + 1)
			pos += blockSize
		}
	}
	if s.shipper != nil {
		s.shipper.add(writes)
	}
	s.end.Store(pos)
	s.writes.Add(int64(len(writes)))
	s.appendMu.Unlock()

	if s.needsWriteback() {
		s.writebackDue.fire()
	}
	if pos-s.durable.Load() > maxUnsynced {
		s.syncTo(pos - maxUnsynced)
	}
	s.syncDue.fire()
}

// syncTo makes the log durable at least up to pos.
func (s *store) syncTo(pos int64) {
	s.syncMu.Lock()
	defer s.syncMu.Unlock()
	if s.durable.Load() >= pos {
		return
	}
	end := s.end.Load()
	check(unix.Fdatasync(s.log.fd))
	s.durable.Store(end)
	if s.shipper != nil {
		s.shipper.due.fire()
	}
}

func (s *store) syncLoop() {
	for range s.syncDue {
		time.Sleep(syncInterval)
		s.syncTo(s.end.Load())
	}
}

// read fills p from log and disk. Unless wait is set, it returns false if a part is not in the page cache.
func (s *store) read(p []byte, off int64, wait bool) bool {
	for len(p) > 0 {
		block := off / blockSize
		first, n := s.index[block].Load(), int64(blockSize)
		for ; n < int64(len(p)); n += blockSize {
			if next := s.index[block+n/blockSize].Load(); (first == 0 && next != 0) || (first != 0 && next != first+n) {
				break
			}
		}
		f, at := s.disk, off
		if first != 0 {
			f, at = s.log, first-1
			f.cached.Add(at, n)
		} else {
			f.cached.Keep(at)
		}
		if wait || s.blocking.Load() {
			must(f.ReadAt(p[:n], at))
		} else if got, err := unix.Preadv2(f.fd, [][]byte{p[:n]}, at, unix.RWF_NOWAIT); int64(got) != n {
			s.blocking.Store(errors.Is(err, unix.EOPNOTSUPP))
			return false
		}
		p, off = p[n:], off+n
	}
	return true
}

// readAround returns the content of the blocks that cover x, and the part of it that is x.
func (s *store) readAround(x extent) (whole, part []byte) {
	whole = make([]byte, x.blocks().len)
	s.read(whole, x.blocks().off, true)
	return whole, whole[x.off%blockSize:][:x.len]
}

// writePartial logs a write that is not made of whole blocks, as mkfs sends them.
func (s *store) writePartial(x extent, data []byte) {
	s.partialMu.Lock()
	defer s.partialMu.Unlock()
	whole, part := s.readAround(x)
	copy(part, data)
	s.append([]extent{x.blocks()}, [][]byte{whole})
}

// settle writes everything back, also on the replica, and frees the log. No read may be in flight.
func (s *store) settle() {
	end := s.end.Load()
	s.syncTo(end)
	s.writeBack()
	if s.shipper != nil {
		s.shipper.settle()
	}
	if end > 0 {
		check(unix.Fallocate(s.log.fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, end))
	}
}
