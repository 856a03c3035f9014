package pagecache

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
)

const mib = 1 << 20

// recorder notes the ranges that a budget drops, as NAME:OFFSET+LENGTH in KiB.
type recorder struct{ dropped []string }

func (r *recorder) open(b *Budget, kind Kind, name string) *File {
	return Open(b, kind, func(off, length int64) {
		r.dropped = append(r.dropped, fmt.Sprintf("%s:%d+%d", name, off>>10, length>>10))
	})
}

func TestDrops(t *testing.T) {
	for _, c := range []struct {
		name string
		use  func(log, disk *File)
		want []string
	}{
		{"a log alone can use all", func(log, _ *File) { log.Add(0, 8*mib) }, nil},
		{"the oldest part goes first", func(log, _ *File) { log.Add(0, 11*mib) }, []string{"log:0+2048", "log:2048+2048"}},
		{"a disk takes its half from the log", func(log, disk *File) { log.Add(0, 8*mib); disk.Add(0, 2*mib) }, []string{"log:0+2048"}},
		{"a disk takes no more", func(log, disk *File) { log.Add(0, 4*mib); disk.Add(0, 6*mib) }, []string{"disk:0+2048"}},
		{"a log takes its half from the disk", func(log, disk *File) { disk.Add(0, 8*mib); log.Add(0, 2*mib) }, []string{"disk:0+2048"}},
		{"a range that is written again counts once", func(_, disk *File) {
			for range 3 {
				disk.Add(0, 8*mib)
			}
		}, nil},
		{"a small write counts and drops only its pages", func(_, disk *File) {
			disk.Add(100*mib+5000, 100)
			disk.Add(0, 8*mib)
		}, []string{"disk:102404+4"}},
		{"a mapped range counts, and is dropped afterwards", func(log, _ *File) {
			log.Add(100*mib, 8*mib)
			unpin := log.Pin(0, 2*mib)
			synctest.Wait()
			unpin()
		}, []string{"log:102400+2048", "log:0+2048"}},
		{"many mapped ranges leave room for the log", func(log, _ *File) { log.Pin(0, 10*mib); log.Add(100*mib, 6*mib) }, nil},
		{"a chunk that a client has read stays", func(_, disk *File) {
			disk.Add(0, 8*mib)
			disk.Keep(4096)
			disk.Add(8*mib, 4*mib)
		}, []string{"disk:2048+2048"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var r recorder
			b := New(8 * mib)
			c.use(r.open(b, Log, "log"), r.open(b, Disk, "disk"))
			synctest.Wait()
			if !slices.Equal(r.dropped, c.want) {
				t.Errorf("%s: dropped %q, want %q", c.name, r.dropped, c.want)
			}
		})
	}
}

// Dropping begins an eighth below the limit. The reserve comes from the half of the disks, not from that of the logs.
func TestReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r recorder
		b := New(512 * mib)
		r.open(b, Disk, "disk").Add(0, 512*mib)
		r.open(b, Log, "log").Add(0, 512*mib)
		synctest.Wait()
		if logs, disks := b.queues[Log].bytes, b.queues[Disk].bytes; logs != 256*mib || disks != 192*mib {
			t.Errorf("logs keep %d MiB and disks %d MiB, want 256 and 192", logs/mib, disks/mib)
		}
	})
}

// The accounts do not grow with the amount that is written.
func TestAccountsStayBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(8 * mib)
		log := Open(b, Log, func(int64, int64) {})
		for off := int64(0); off < 1<<32; off += mib {
			log.Add(off, mib)
			synctest.Wait()
		}
		if q := b.queues[Log]; len(log.chunks) != 4 || len(q.chunks) != 4 || q.bytes != 8*mib {
			t.Errorf("%d chunks in the file, %d in the queue, %d bytes", len(log.chunks), len(q.chunks), q.bytes)
		}
	})
}

func TestNoLimit(t *testing.T) {
	f := Open(New(0), Log, func(int64, int64) { t.Error("a range was dropped") })
	f.Add(0, 1<<40)
	f.Keep(0)
}
