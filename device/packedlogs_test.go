package device

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"

	"mars/internal/sys/vfs"
)

const (
	packedPage = 4096
	packedSlot = 512 // two bytes with the number of zeros at the start of a page, and the bytes that follow these zeros
)

// packedLogs adds content to a file system that keeps none, for logs whose payloads are zeros. Each page takes a small
// slot of a real file in dir, so the content needs no heap and little space.
type packedLogs struct {
	vfs.FS
	dir string
	mu  sync.Mutex
}

func (l *packedLogs) slotsOf(name string) string { return filepath.Join(l.dir, filepath.Base(name)) }

func (l *packedLogs) Rename(from, to string) error {
	return errors.Join(l.FS.Rename(from, to), os.Rename(l.slotsOf(from), l.slotsOf(to)))
}

func (l *packedLogs) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	file, err := l.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	slots, err := os.OpenFile(l.slotsOf(name), os.O_RDWR|os.O_CREATE, 0o600)
	return packedFile{file, slots, &l.mu}, err
}

type packedFile struct {
	vfs.File
	slots *os.File
	mu    *sync.Mutex
}

func (f packedFile) Close() error { return errors.Join(f.slots.Close(), f.File.Close()) }

func (f packedFile) load(number int64, page *[packedPage]byte) error {
	var slot [packedSlot]byte
	if _, err := f.slots.ReadAt(slot[:], number*packedSlot); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	copy(page[binary.BigEndian.Uint16(slot[:]):], slot[2:])
	return nil
}

func (f packedFile) store(number int64, page *[packedPage]byte) error {
	var slot [packedSlot]byte
	data := bytes.TrimLeft(page[:], "\x00")
	binary.BigEndian.PutUint16(slot[:], uint16(packedPage-len(data)))
	rest := data[copy(slot[2:], data):]
	if bytes.Count(rest, []byte{0}) != len(rest) {
		return errors.New("a page of the log does not fit into its slot")
	}
	_, err := f.slots.WriteAt(slot[:], number*packedSlot)
	return err
}

func (f packedFile) ReadAt(p []byte, off int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, readErr := f.File.ReadAt(p, off)
	for done := 0; done < n; {
		var page [packedPage]byte
		at := off + int64(done)
		if err := f.load(at/packedPage, &page); err != nil {
			return done, err
		}
		done += copy(p[done:n], page[at%packedPage:])
	}
	return n, readErr
}

func (f packedFile) WriteAt(p []byte, off int64) (int, error) {
	return f.WritevAt([][]byte{p}, off)
}

func (f packedFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	at := off
	for _, rest := range bufs {
		for len(rest) > 0 {
			var page [packedPage]byte
			if err := f.load(at/packedPage, &page); err != nil {
				return 0, err
			}
			n := copy(page[at%packedPage:], rest)
			if err := f.store(at/packedPage, &page); err != nil {
				return 0, err
			}
			rest = rest[n:]
			at += int64(n)
		}
	}
	return f.File.WritevAt(bufs, off)
}
