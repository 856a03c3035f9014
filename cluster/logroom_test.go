package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/logfile"
)

// smallFS reports the space of a file system that has nothing but the logs of r0.
type smallFS struct {
	vfs.FS
	total int64
}

func (f smallFS) FreeSpace(root string) (free, total int64, err error) {
	free = f.total
	logs, _ := logfile.List(f.FS, filepath.Join(root, d0)) // none before the resource exists
	for _, l := range logs {
		free -= l.Size
	}
	return max(0, free), f.total, nil
}

// Bursts that exceed the space of the replica, and together that of the primary, need neither cron nor emergency mode.
func TestReplayedLogsGiveWay(t *testing.T) { fakeTime(t, testReplayedLogsGiveWay) }

func testReplayedLogsGiveWay(t *testing.T) {
	const piece = 256 << 10
	a, b := newPair(t, func(a, b *testNode) {
		a.cfg.FS = smallFS{a.cfg.FS, 20 * mib}
		b.cfg.FS = smallFS{b.cfg.FS, 6 * mib}
	})
	a.create("r0")
	c := a.device("r0")
	defer c.Close()
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	for burst := range byte(3) {
		for off := int64(0); off < size; off += piece {
			write(t, c, off, bytes.Repeat([]byte{'1' + burst}, piece))
		}
		flush(t, c)
		want := contentSum(t, c)
		b.await("has the burst", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	}
	b.await("has room again", func() bool { return !schema.LogRoom.Of("b").Get(b.node.tree).Short })
}

// If a log cannot be rotated, its writers wait once, and then go on.
func TestFailedRotationStopsNoWriter(t *testing.T) { fakeTime(t, testFailedRotationStopsNoWriter) }

func testFailedRotationStopsNoWriter(t *testing.T) {
	a := newTestNodes(t, "a")["a"]
	a.cfg.FS = smallFS{a.cfg.FS, 16 * mib}
	a.makeDisk('A')
	a.start()
	a.create("r0")
	c := a.device("r0")
	defer c.Close()
	obstacle := filepath.Join(a.cfg.Root, d0, "log-000000002-a")
	if err := os.Mkdir(obstacle, 0o700); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(obstacle)
	began := time.Now()
	for range 6 {
		write(t, c, 0, bytes.Repeat([]byte{'1'}, mib))
	}
	if took := time.Since(began); took < time.Second || took >= 2*time.Second {
		t.Errorf("the writes took %v of fake time, want one wait of a second", took)
	}
}
