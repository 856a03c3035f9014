package blockindex

import (
	"log/slog"
	"math"
	"math/rand/v2"
	"runtime"
	"testing"

	"mars/internal/sys/vfs"
)

// largeDevice is a prime number of blocks, about 8 TiB.
const largeDevice = math.MaxInt32

// scattered is a List of single blocks all over largeDevice. Its value is the distance between them.
type scattered int64

func (s scattered) Entries(from, to int64) (entries []Entry, next int64, err error) {
	for next = from; next < min(to, from+memoryEntries); next++ {
		block := (next + 1) * int64(s) % largeDevice
		entries = append(entries, Entry{First: block, End: block + 1, Slot: 3})
	}
	return entries, next, nil
}

// BenchmarkMonth indexes 720 deltas with 21 million blocks, and measures Open and lookups.
func BenchmarkMonth(b *testing.B) {
	const count, entries = 720, 30_000
	cfg := Config{FS: vfs.OS, Room: func(string, int64) error { return nil }, Log: slog.Default()}
	x, dir, rng := New(cfg), b.TempDir(), rand.New(rand.NewPCG(1, 1))
	defer func() { x.Close() }()
	var deltas []*Delta
	for id := range uint64(count) {
		p := &Delta{ID: id, Dir: dir, List: scattered(1 + rng.Int64N(largeDevice-1))}
		x.Add(p)
		if err := x.Extend(p, entries); err != nil {
			b.Fatal(err)
		}
		deltas = append(deltas, p)
	}
	x.background.Wait()
	b.Run("open", func(b *testing.B) {
		for b.Loop() {
			x.Close()
			x = New(cfg)
			x.Open([]string{dir}, deltas)
			x.background.Wait()
		}
		b.ReportMetric(float64(x.files()), "files")
	})
	for name, from := range map[string]uint64{"oldest": 0, "newest": count - 1} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				block := rng.Int64N(largeDevice)
				if err := x.Lookup(Range{from, count}, block, block+1, func(Hit) bool { return true }); err != nil {
					b.Fatal(err)
				}
			}
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			b.ReportMetric(float64(m.HeapAlloc>>10), "KiB")
		})
	}
}
