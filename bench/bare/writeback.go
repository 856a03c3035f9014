package main

import "golang.org/x/sys/unix"

// Writeback starts as late as in marsd: after a window of large writes, or after maxPending of small ones.
const (
	largeWrite = 16 << 10 // bytes
	maxPending = 1 << 30  // bytes of log
)

// writeOutStep is the number of written bytes after which the kernel is told to send them to the device.
const writeOutStep = 4 << 20

func (s *store) needsWriteback() bool {
	pending := s.end.Load() - s.taken.Load()
	return pending >= maxPending || pending >= max(s.window, s.writes.Load()*largeWrite)
}

func (s *store) writebackLoop() {
	for range s.writebackDue {
		if s.needsWriteback() {
			s.writeBack()
		}
	}
}

// writeBack copies all that has been logged to the disk, one window at a time.
func (s *store) writeBack() {
	s.writebackMu.Lock()
	defer s.writebackMu.Unlock()
	s.appendMu.Lock()
	end := s.end.Load()
	from := s.taken.Swap(end)
	s.writes.Store(0)
	s.appendMu.Unlock()
	for ; from < end; from += s.window {
		s.writePart(from, min(from+s.window, end))
	}
}

// placed is a block of the device and its position in the log.
type placed struct{ block, pos int64 }

// writePart copies the blocks whose newest content is in [from, to) of the log, in the order of the disk. It maps the
// log, so that each byte is copied once.
func (s *store) writePart(from, to int64) {
	live := make([]placed, 0, (to-from)/blockSize)
	for block := range s.index {
		if pos := s.index[block].Load() - 1; pos >= from && pos < to {
			live = append(live, placed{int64(block), pos})
		}
	}
	if len(live) == 0 {
		return
	}
	start := from &^ int64(unix.Getpagesize()-1)
	unpin := s.log.cached.Pin(start, to-start)
	view := must(unix.Mmap(s.log.fd, start, int(to-start), unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE))
	var parts [][]byte
	var unsent, sentTo int64
	for rest := live; len(rest) > 0; {
		var n int
		parts, n = nextRun(parts[:0], rest, view, start)
		off, length := rest[0].block*blockSize, int64(n)*blockSize
		s.disk.write(parts, off, length)
		unsent += length
		if unsent >= writeOutStep {
			check(unix.SyncFileRange(s.disk.fd, sentTo, off+length-sentTo, unix.SYNC_FILE_RANGE_WRITE))
			unsent, sentTo = 0, off+length
		}
		rest = rest[n:]
	}
	check(unix.Munmap(view))
	unpin()
	check(unix.Fdatasync(s.disk.fd))
	for _, b := range live {
		s.index[b.block].CompareAndSwap(b.pos+1, 0)
	}
}

// nextRun appends the data of the first n blocks, which are neighbours on the disk, to parts. view has the log from
// position start on.
func nextRun(parts [][]byte, blocks []placed, view []byte, start int64) (_ [][]byte, n int) {
	for ; n < min(len(blocks), maxRequest/blockSize) && blocks[n].block == blocks[0].block+int64(n); n++ {
		if n > 0 && blocks[n].pos == blocks[n-1].pos+blockSize {
			last := &parts[len(parts)-1]
			*last = (*last)[:len(*last)+blockSize]
		} else {
			parts = append(parts, view[blocks[n].pos-start:][:blockSize])
		}
	}
	return parts, n
}
