package device

import (
	"bytes"
	"io/fs"
	"sync"
	"sync/atomic"
	"syscall"

	"mars/device/internal/disk"
	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
)

// medium is a file layer with bad sectors. As below the page cache, a write to a part of their blocks fails, and one of
// the whole block repairs them.
type medium struct {
	vfs.FS
	logReads    atomic.Int64 // bytes read from other files than the disk
	diskReads   atomic.Int64 // calls
	failedReads atomic.Int64

	mu  sync.Mutex
	bad []sectorOf
}

type sectorOf struct {
	path string
	off  int64
}

func (m *medium) spoil(path string, off int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bad = append(m.bad, sectorOf{path, off &^ 511})
}

// recoverAll makes the bad sectors readable again, with their content.
func (m *medium) recoverAll() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bad = nil
}

func (m *medium) badCount() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.bad)
}

func (m *medium) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := m.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return mediumFile{f, m, name}, nil
}

type mediumFile struct {
	vfs.File
	m    *medium
	path string
}

func (f mediumFile) ReadAt(p []byte, off int64) (int, error) {
	if f.path != diskPath {
		f.m.logReads.Add(int64(len(p)))
	} else {
		f.m.diskReads.Add(1)
	}
	span := extent.Range{Off: off, Len: int64(len(p))}
	f.m.mu.Lock()
	end := span.End()
	for _, s := range f.m.bad {
		if s.path == f.path && span.Overlaps(s.off, 512) {
			end = min(end, max(off, s.off))
		}
	}
	f.m.mu.Unlock()
	if end < span.End() {
		f.m.failedReads.Add(1)
		n, _ := f.File.ReadAt(p[:end-off], off)
		return n, syscall.EIO
	}
	return f.File.ReadAt(p, off)
}

func (f mediumFile) WriteAt(p []byte, off int64) (int, error) {
	if !f.m.admitWrite(f.path, extent.Range{Off: off, Len: int64(len(p))}) {
		return 0, syscall.EIO
	}
	return f.File.WriteAt(p, off)
}

func (f mediumFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	return f.WriteAt(bytes.Join(bufs, nil), off)
}

// admitWrite repairs the bad blocks in a range, unless that covers only a part of one.
func (m *medium) admitWrite(path string, span extent.Range) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	var rest []sectorOf
	for _, s := range m.bad {
		block := s.off &^ (disk.BlockSize - 1)
		if s.path != path || !span.Overlaps(block, disk.BlockSize) {
			rest = append(rest, s)
		} else if block < span.Off || span.End() < block+disk.BlockSize {
			return false
		}
	}
	m.bad = rest
	return true
}
