package emptymap

import (
	"bytes"
	"flag"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

var update = flag.Bool("update", false, "write the golden file")

const (
	path       = "/mars/local/empty"
	chunkBytes = chunkBlocks * BlockSize
	size       = 5*chunkBytes + 3*BlockSize
)

var quiet = slog.New(slog.DiscardHandler)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newMap(t testing.TB) (*crashfs.FS, *Map) {
	fsys := crashfs.New(1)
	must(t, fsys.MkdirAll("/mars"))
	fsys.SyncAll()
	m, _, _ := Open(fsys, path, quiet)
	return fsys, m
}

func labelOf(n int) Label { return Label{Disks: Digest{byte(n)}} }

func emptyRanges(m *Map) (list extent.Ranges) {
	for off := int64(0); off < size; {
		n, empty := m.Extent(off, size)
		if empty {
			list = append(list, extent.Range{Off: off, Len: n})
		}
		off += n
	}
	return list
}

// model says for each block whether it is empty.
type model [size / BlockSize]bool

func (m *model) apply(changes []Change) (list extent.Ranges) {
	for _, c := range changes {
		for at := c.Off - c.Off%BlockSize; at < c.Off+c.Len; at += BlockSize {
			if whole := at >= c.Off && at+BlockSize <= c.Off+c.Len; whole || !c.Empty {
				m[at/BlockSize] = c.Empty
			}
		}
	}
	for i, empty := range m {
		if empty {
			list.Add(extent.Range{Off: int64(i) * BlockSize, Len: BlockSize})
		}
	}
	return list
}

// draw returns a few long changes, or many short ones.
func draw(r *rand.Rand) (changes []Change) {
	count, longest := 2, int64(size)
	if r.IntN(2) == 0 {
		count, longest = 1<<(4*r.IntN(5)), 4*BlockSize
	}
	for range count {
		off := r.Int64N(size)
		changes = append(changes, Change{off, 1 + r.Int64N(min(longest, size-off)), r.IntN(2) == 0})
	}
	return changes
}

// A power cut at any time leaves the content and the label of the last Update, or of the running one.
func TestModelWithPowerCuts(t *testing.T) {
	r := rand.New(rand.NewPCG(testutil.Seed(t), 1))
	fsys, m := newMap(t)
	var blocks model
	want, rewrites := []extent.Ranges{nil}, 0 // by label
	fsys.OnOp(func(c *crashfs.Cut) {
		left, label, _ := Open(c.Crash(crashfs.Policies[r.IntN(len(crashfs.Policies))], r), path, quiet)
		if n := int(label.Disks[0]); n < len(want)-2 || !slices.Equal(emptyRanges(left), want[n]) {
			t.Errorf("a power cut before %v of update %d leaves a wrong map with label %d", c.Op.Kind, len(want)-1, n)
		}
		if c.Op.Kind == crashfs.OpRename {
			rewrites++
		}
	})
	changes := []Change{{0, size, true}}
	for n := 1; (n < 50 || rewrites < 3) && !t.Failed(); n, changes = n+1, draw(r) {
		want = append(want, blocks.apply(changes))
		must(t, m.Update(labelOf(n), slices.Values(changes)))
		if !slices.Equal(emptyRanges(m), want[n]) {
			t.Fatalf("the map differs from its model after update %d", n)
		}
		if r.IntN(8) == 0 {
			m.Close()
			m, _, _ = Open(fsys, path, quiet)
		}
	}
}

// sample returns a file with each kind of chunk and a journal, and its empty ranges.
func sample(t testing.TB) ([]byte, extent.Ranges) {
	fsys, m := newMap(t)
	changes := []Change{{chunkBytes + BlockSize, 3 * chunkBytes, true}}
	for i := range int64(maxBorders) {
		changes = append(changes, Change{3*chunkBytes + 2*i*BlockSize, 1, false})
	}
	must(t, m.Update(labelOf(1), slices.Values(changes)))
	must(t, m.Update(labelOf(2), slices.Values([]Change{{2 * chunkBytes, 1, false}, {0, BlockSize, true}})))
	file, err := fsys.ReadFile(path)
	must(t, err)
	return file, emptyRanges(m)
}

func openBytes(t testing.TB, file []byte) *Map {
	fsys, _ := newMap(t)
	must(t, vfs.WriteFile(fsys, path, file, false))
	m, _, _ := Open(fsys, path, quiet)
	return m
}

func TestGoldenFile(t *testing.T) {
	const golden = "testdata/empty"
	got, _ := sample(t)
	if *update {
		must(t, os.WriteFile(golden, got, 0o644))
	}
	if want, err := os.ReadFile(golden); !bytes.Equal(got, want) {
		t.Errorf("the file differs from %s (%v); a new format needs a new version number", golden, err)
	}
}

func TestDamageAddsNoEmptyRange(t *testing.T) {
	file, want := sample(t)
	for i := range file {
		flipped := bytes.Clone(file)
		flipped[i] ^= 1 << (i % 8)
		for _, damaged := range [][]byte{flipped, file[:i]} {
			for _, r := range emptyRanges(openBytes(t, damaged)) {
				for part, empty := range want.Split(r) {
					if !empty {
						t.Fatalf("damage at byte %d makes %v empty", i, part)
					}
				}
			}
		}
	}
}

func TestFailedUpdateRemovesFile(t *testing.T) {
	write := slices.Values([]Change{{0, 1, false}})
	for _, op := range []crashfs.OpKind{crashfs.OpWrite, crashfs.OpDatasync} {
		fsys, m := newMap(t)
		must(t, m.Update(labelOf(1), slices.Values([]Change{{0, size, true}})))
		repair := fsys.Inject(crashfs.Fault{Ops: op | crashfs.OpRemove, Err: syscall.EIO})
		if first, again := m.Update(labelOf(1), write), m.Update(labelOf(1), write); first == nil || again == nil {
			t.Errorf("Update allows a write although %v and the removal fail", op)
		}
		repair()
		must(t, m.Update(labelOf(1), write))
		if _, _, found := Open(fsys.Crash(crashfs.LoseAll, rand.New(rand.NewPCG(1, 1))), path, quiet); found || emptyRanges(m) != nil {
			t.Errorf("the map has survived a failed %v", op)
		}
	}
}

// FuzzFile also passes its input to the decoders that checksums protect.
func FuzzFile(f *testing.F) {
	file, _ := sample(f)
	f.Add(file)
	f.Add(appendEntry(appendUniform(nil, allEmpty), mixed, 0, 0))
	f.Add(appendSpan(nil, span{1, chunkBlocks + 1, true}))
	f.Fuzz(func(t *testing.T, p []byte) {
		emptyRanges(openBytes(t, p))
		new(bitmap).decode(p)
		newTable(nil).replay(p[:min(len(p), 8*spanSize)])
		if table, err := decodeDirectory(bytes.NewReader(p), p); err == nil {
			table.runEnd(0, maxBlocks, true)
		}
	})
}

// BenchmarkScatteredWrites writes to a trimmed disk of 10 TiB. -benchtime=12000000x is a day of a busy one.
func BenchmarkScatteredWrites(b *testing.B) {
	const size, cycle = 10 << 40, 1 << 15
	file := filepath.Join(b.TempDir(), "empty")
	m, _, _ := Open(vfs.OS, file, quiet)
	must(b, m.Update(labelOf(1), slices.Values([]Change{{0, size, true}})))
	var changes []Change
	for b.Loop() {
		if changes = append(changes, Change{rand.Int64N(size/BlockSize) * BlockSize, BlockSize, false}); len(changes) == cycle {
			must(b, m.Update(labelOf(1), slices.Values(changes)))
			changes = changes[:0]
		}
	}
	m.Close()
	begin := time.Now()
	m, _, _ = Open(vfs.OS, file, quiet)
	defer m.Close()
	b.ReportMetric(time.Since(begin).Seconds(), "s/start")
	var mem runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&mem)
	b.ReportMetric(float64(mem.HeapAlloc>>20), "MiB-memory")
	b.ReportMetric(float64(m.head.Journal.end()>>20), "MiB-file")
	b.ReportMetric(float64(m.head.Journal.Len/spanSize), "records")
}
