package scrubsums

import (
	"io"
	"os"
	"sort"

	"mars/internal/sys/vfs"
)

// index reads the frames of a table in any order. It keeps no file open.
type index struct {
	header
	hasher  Hasher
	fs      vfs.FS
	path    string
	places  []place
	current frame // the one that was read last
}

// place tells which chunks a frame has, and its offset in the file.
type place struct{ first, end, offset int64 }

// readIndex reads a whole table. A missing one has no chunks.
func readIndex(fsys vfs.FS, path string) *index {
	x := &index{header: header{grid: gridOf(0)}, fs: fsys, path: path}
	file, err := fsys.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return x
	}
	defer file.Close()
	r := newReader(io.NewSectionReader(file, 0, maxSize))
	if r == nil {
		return x
	}
	x.header = r.header
	x.hasher = NewHasher(r.key)
	for offset := r.read; r.next(); offset = r.read {
		x.places = append(x.places, place{r.current.first, r.current.end, offset})
	}
	return x
}

// frameOf returns a frame that has a chunk.
func (x *index) frameOf(i int64) frame {
	if i < x.current.first || i >= x.current.end {
		x.current = x.load(i)
	}
	return x.current
}

func (x *index) load(i int64) frame {
	unknown := frame{i, x.count(), []Sum{Unknown}}
	n := sort.Search(len(x.places), func(n int) bool { return x.places[n].end > i })
	if n == len(x.places) {
		return unknown
	}
	p := x.places[n]
	unknown.end = p.end
	file, err := x.fs.OpenFile(x.path, os.O_RDONLY, 0)
	if err != nil {
		return unknown
	}
	defer file.Close()
	f, ok := x.readFrame(io.NewSectionReader(file, p.offset, maxSize), p.first)
	if !ok || f.end != p.end {
		return unknown
	}
	return f
}
