package forward

import (
	"errors"
	"hash/fnv"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"mars/internal/sys/linux"
	"mars/internal/sys/vfs"
)

// memory is the part of a write history that outlasts marsd, because the users of the device do.
type memory struct {
	attachment  uint64
	boot        uint64 // of this machine
	primaryBoot uint64 // welcome.Boot; 0: no primary has answered yet
	epoch       int64
	needed      Point // each history has to reach it
	newest      Point
	held        bool // see hello
	stale       bool
	superseded  bool // a primary has named another writer since it was held
	regrant     bool // see hello
	rebooted    bool // the attachment began in an earlier boot
}

// The file has a version, the number of the valid slot, and two slots. So a kill leaves a whole memory.
const (
	memoryVersion = 1
	slotWords     = 11
	slotSize      = 8 * slotWords
	memorySize    = 8 + 2*slotSize
)

// memoryFile stores a memory before each answer. It is never synced: no user of the device outlasts a power cut.
type memoryFile struct {
	file   vfs.File
	data   []byte
	mapped bool // data is the file, so store needs no system call
}

// bootOf returns a number other than 0 that identifies the present boot of a node.
func bootOf(node string) uint64 {
	sum := fnv.New64a()
	sum.Write([]byte(node + " " + linux.BootID()))
	return sum.Sum64() | 1
}

// openMemory returns the stored memory for the attachment and the boot of m. If there is none, it stores m.
func openMemory(fsys vfs.FS, path string, m memory) (*memoryFile, memory, error) {
	file, err := fsys.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, m, err
	}
	f := &memoryFile{file: file, data: make([]byte, memorySize)}
	if _, err = file.ReadAt(f.data, 0); err == nil || err == io.EOF {
		if stored := f.load(); stored.attachment == m.attachment && stored.boot == m.boot {
			m = stored
		}
		err = f.store(m)
	}
	if err != nil {
		return nil, m, errors.Join(err, file.Close())
	}
	if h, ok := file.(vfs.Fd); ok && vfs.InMemory(file) { // elsewhere a page fault could wait for a disk, or fail
		if data, err := unix.Mmap(int(h.Fd()), 0, memorySize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err == nil {
			f.data, f.mapped = data, true
		}
	}
	return f, m, nil
}

func (f *memoryFile) slot(n byte) []byte { return f.data[8+int(n&1)*slotSize:][:slotSize] }

func (f *memoryFile) load() memory {
	word := func(i int) uint64 { return le.Uint64(f.slot(f.data[1])[8*i:]) }
	point := func(i int) Point { return Point{word(i), int64(word(i + 1)), int64(word(i + 2))} }
	return memory{word(0), word(1), word(2), int64(word(3)), point(4), point(7),
		word(10)&1 != 0, word(10)&2 != 0 || f.data[0] != memoryVersion, word(10)&4 != 0, word(10)&8 != 0, word(10)&16 != 0}
}

func (f *memoryFile) store(m memory) (err error) {
	var flags uint64
	for i, set := range [...]bool{m.held, m.stale, m.superseded, m.regrant, m.rebooted} {
		if set {
			flags |= 1 << i
		}
	}
	next := f.data[1] ^ 1
	for i, word := range [slotWords]uint64{m.attachment, m.boot, m.primaryBoot, uint64(m.epoch), m.needed.Log, uint64(m.needed.Seq),
		uint64(m.needed.Offset), m.newest.Log, uint64(m.newest.Seq), uint64(m.newest.Offset), flags} {
		le.PutUint64(f.slot(next)[8*i:], word)
	}
	f.data[0], f.data[1] = memoryVersion, next
	if !f.mapped {
		_, err = f.file.WriteAt(f.data, 0)
	}
	return err
}

func (f *memoryFile) close() {
	if f.mapped {
		unix.Munmap(f.data)
	}
	f.file.Close()
}
