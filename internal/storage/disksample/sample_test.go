package disksample

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"mars/internal/sys/vfs"
)

const (
	mib = 1 << 20
	tib = 1 << 40
)

// blockDevices opens files that show no holes, and counts what is read from them.
type blockDevices struct {
	vfs.FS
	read int64
}

type blockDevice struct {
	vfs.File
	owner *blockDevices
}

func (d *blockDevices) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	return blockDevice{f, d}, err
}

func (d blockDevice) ReadAt(p []byte, off int64) (int, error) {
	d.owner.read += int64(len(p))
	return d.File.ReadAt(p, off)
}

// sampleOf returns the sample of a sparse disk with some data at an offset.
func sampleOf(t *testing.T, files vfs.FS, size, off int64, data []byte) Sample {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(data, off); err != nil {
		t.Fatal(err)
	}
	s, err := Take(files, f.Name())
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Check(); err != nil {
		t.Error(err)
	}
	return s
}

func noise(seed byte, length int) []byte {
	data := make([]byte, length)
	rand.NewChaCha8([32]byte{seed}).Read(data)
	return data
}

func TestFindsData(t *testing.T) {
	for name, c := range map[string]struct {
		size, off int64
		data      []byte
		isFile    bool
	}{
		"anywhere on a small device":    {size: 64 * mib, off: 37*mib + 12345, data: []byte{1}},
		"in a last block that is short": {size: 8*mib + 512, off: 8*mib + 511, data: []byte{1}},
		"in the first MiB":              {size: tib, off: mib - 1, data: []byte{1}},
		"in the last MiB":               {size: tib, off: tib - mib, data: []byte{1}},
		"after a wiped signature":       {size: tib, off: 3 * mib, data: noise(1, 2*mib)},
		"anywhere in a sparse file":     {size: tib, off: tib/3 + 777, data: []byte{1}, isFile: true},
	} {
		t.Run(name, func(t *testing.T) {
			devices := &blockDevices{FS: vfs.OS}
			var files vfs.FS = devices
			if c.isFile {
				files = vfs.OS
			}
			if sampleOf(t, files, c.size, c.off, c.data).IsEmpty() {
				t.Error("the disk counts as empty")
			}
			if devices.read >= 80*mib {
				t.Errorf("%d bytes were read", devices.read)
			}
			if s := sampleOf(t, files, c.size, c.off, make([]byte, len(c.data))); !s.IsEmpty() {
				t.Errorf("written zeroes count as data: %v", s.Blocks)
			}
		})
	}
}

// withXFS returns data with the signature of a file system.
func withXFS(data []byte, uuid string) []byte {
	data = slices.Clone(data)
	copy(data, "XFSB")
	copy(data[32:], uuid)
	return data
}

func TestStemsFrom(t *testing.T) {
	const size = 8 * mib
	raw := noise(1, size)
	overwritten := func(data []byte, length int) []byte { return slices.Concat(data[:size-length], noise(2, length)) }
	for name, c := range map[string]struct {
		disk, volume []byte
		want         bool
	}{
		"equal":                            {raw, raw, true},
		"written since":                    {raw, overwritten(raw, size/4), true},
		"mostly different":                 {raw, overwritten(raw, size*3/4), false},
		"other data":                       {noise(3, size), raw, false},
		"empty volume":                     {raw, make([]byte, size), false},
		"metadata after the volume":        {raw, raw[:mib], true},
		"the file system, written since":   {withXFS(raw, "one"), overwritten(withXFS(raw, "one"), mib), true},
		"another file system, same layout": {withXFS(raw, "one"), withXFS(raw, "two"), false},
	} {
		t.Run(name, func(t *testing.T) {
			s := sampleOf(t, vfs.OS, size, 0, c.disk)
			if got, err := s.StemsFrom(bytes.NewReader(c.volume), int64(len(c.volume))); got != c.want || err != nil {
				t.Errorf("got %v, %v; want %v", got, err, c.want)
			}
		})
	}
}

func TestMark(t *testing.T) {
	mark := func(owner string, seed byte) string {
		return sampleOf(t, vfs.OS, 8*mib, 0, noise(seed, mib)).Mark(owner)
	}
	first := mark("r0", 1)
	if mark("r0", 1) != first || mark("r0", 2) == first || mark("r1", 1) == first {
		t.Error("the mark must depend on the content and on the owner, and on nothing else")
	}
}

func TestCheck(t *testing.T) {
	for _, blocks := range [][]Block{{{Off: -blockSize}}, {{Off: 1}}, make([]Block, maxBlocks+1)} {
		if (Sample{Blocks: blocks}).Check() == nil {
			t.Errorf("%d blocks from the offset %d pass", len(blocks), blocks[0].Off)
		}
	}
}
