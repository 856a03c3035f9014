package cluster

import (
	"context"
	"io/fs"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mars/internal/format/value"
	"mars/internal/testkit/eventfs"
	"mars/internal/testkit/testutil"
)

// counting counts directory entries and file attributes that are read.
type counting struct {
	*eventfs.FS
	reads *atomic.Int64
}

func (c counting) ReadDir(dir string) ([]fs.DirEntry, error) {
	list, err := c.FS.ReadDir(dir)
	c.reads.Add(int64(len(list)))
	return list, err
}

func (c counting) Lstat(name string) (fs.FileInfo, error) {
	c.reads.Add(1)
	return c.FS.Lstat(name)
}

// A replica catches up over many small logs. The work for each log must not depend on their number.
func TestCatchUpCost(t *testing.T) {
	testutil.Long(t)
	fakeTimeAlone(t, func(t *testing.T) {
		var read atomic.Int64 // names and attributes of files
		a, b := newPair(t, func(a, b *testNode) {
			a.cfg.LogRotateSize = 1
			for _, n := range []*testNode{a, b} {
				n.cfg.Scan = time.Second
				n.cfg.FS = counting{n.files.(*eventfs.FS), &read}
			}
		})
		a.create("r0")
		c := a.device("r0")
		defer c.Close()
		b.join("r0", "a")
		b.await("is settled", func() bool { return settled(a, b, "r0") })
		last := func() int { return int(value.LeadingInt(a.get("resource-r0/maxnr"))) }
		away := func(logs int) (readsEach, allocationsEach float64) {
			b.stop()
			for range logs {
				seq := last()
				write(t, c, int64(seq)*4096, []byte(strings.Repeat("x", 4096)))
				a.await("rotates", func() bool { return last() > seq })
			}
			if err := c.Flush(context.Background()); err != nil {
				t.Fatal(err)
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			readsBefore := read.Load()
			b.start()
			b.await("has caught up", func() bool {
				at, err := value.ParseReplay(b.get("resource-r0/replay-b"))
				return err == nil && at.Seq == last() && settled(a, b, "r0")
			})
			runtime.ReadMemStats(&after)
			return float64(read.Load()-readsBefore) / float64(logs), float64(after.Mallocs-before.Mallocs) / float64(logs)
		}
		fewReads, fewAllocations := away(20)
		reads, allocations := away(160)
		t.Logf("for each of 20 logs %.0f reads and %.0f allocations, for each of 160 %.0f and %.0f", fewReads, fewAllocations, reads, allocations)
		if reads > 1.5*fewReads || allocations > 1.5*fewAllocations {
			t.Error("a log costs more work where there are more logs: see the numbers above")
		}
	})
}
