//go:build e2e

package power

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"mars/device"
	"mars/device/nbd"
	"mars/e2e/internal/rig"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

const (
	engineSize = 8 * rig.MiB
	blockSize  = 4096
)

// The hosts of engines are named by their roles.
const (
	primaryHost   = "primary"
	secondaryHost = "secondary"
)

var engineLog = logfile.Name{Seq: 1, Host: primaryHost}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// engineFiles says where an engine without marsd has its data.
type engineFiles struct{ Host, LogDir, Disk string }

// filesIn creates a sparse disk in a directory that also takes the log.
func filesIn(t testing.TB, host, dir string) engineFiles {
	f := engineFiles{Host: host, LogDir: dir, Disk: filepath.Join(dir, "image")}
	must(t, os.WriteFile(f.Disk, nil, 0o600))
	must(t, os.Truncate(f.Disk, engineSize))
	must(t, errors.Join(rig.SyncPath(f.Disk), rig.SyncPath(dir)))
	return f
}

func (f engineFiles) logPath() string { return filepath.Join(f.LogDir, engineLog.String()) }

// zone is a dirty zone in engineLog.
type zone struct{ Min, End int64 }

// journalFunc is a device.PositionStore that is told each new dirty zone.
type journalFunc func(zone)

func (f journalFunc) Dirty(_ logfile.Name, min, end int64) error {
	f(zone{min, end})
	return nil
}

func (f journalFunc) Checkpoint(log logfile.Name, min, end int64) error {
	return f.Dirty(log, min, end)
}

// engine is an Engine with its open files.
type engine struct {
	*device.Engine
	chain *logfile.Chain
	disk  *device.Disk
}

func (f engineFiles) open(t testing.TB, at zone, budget *pagecache.Budget, journal journalFunc) *engine {
	t.Helper()
	chain, err := logfile.OpenChain(vfs.OS, f.LogDir)
	must(t, err)
	chain.LimitCache(budget)
	disk, err := device.OpenDisk(vfs.OS, f.Disk)
	must(t, err)
	cfg := device.EngineConfig{
		Resource: "r0", Host: f.Host, Size: engineSize, Disk: disk, Chain: chain,
		Positions: journal, PageCache: budget, Log: slog.New(slog.DiscardHandler),
	}
	e, err := device.OpenEngine(context.Background(), cfg, logfile.Position{Log: engineLog, Offset: at.Min}, at.End)
	must(t, err)
	return &engine{Engine: e, chain: chain, disk: disk}
}

func (e *engine) becomePrimary(t testing.TB) {
	_, _, err := e.Recover(t.Context(), false)
	must(t, err)
	must(t, e.StartLogging(engineLog))
}

func (e *engine) logEnd() int64 { return e.Status().IngestEnd.Offset }

func (e *engine) close() error { return errors.Join(e.Close(), e.chain.Close(), e.disk.Close()) }

// drawRounds returns the writes for each cycle of writeback. Each write becomes one record. The first round shows the
// engine a busy log and a fast disk. The second one can bypass the page cache of the disk only in large runs, and the
// third one only in batches.
func drawRounds(seed uint64) [][]nbd.Op {
	rnd := rand.New(rand.NewPCG(seed, 11))
	write := func(off, length int) nbd.Op {
		stamp := fmt.Appendf(nil, "%016x", rnd.Uint64())
		return nbd.Op{Off: int64(off), Len: int64(length), Data: slices.Repeat(stamp, length/len(stamp))}
	}
	scatter := func() (ops []nbd.Op) {
		for i := range 400 {
			off := 2 * blockSize * rnd.IntN(engineSize/blockSize/2)
			if i%40 == 0 {
				ops = append(ops, write(off+512, 1024)) // goes through the page cache, beside direct writes
			} else {
				ops = append(ops, write(off, blockSize))
			}
		}
		return ops
	}
	var sequential []nbd.Op
	for off := rig.MiB; off < 3*rig.MiB; off += 4 * blockSize {
		sequential = append(sequential, write(off, 4*blockSize))
	}
	return [][]nbd.Op{scatter(), sequential, scatter()}
}

// engineLoad is the result of drawRounds, and the log that a primary makes of it.
type engineLoad struct {
	Seed      uint64
	Log       string  // path
	RoundEnds []int64 // offsets in the log

	writes []nbd.Op
	ends   []int64 // ends[n] is the length of the log with n writes
}

func newEngineLoad(t testing.TB) *engineLoad {
	files := filesIn(t, primaryHost, testutil.MemoryDir(t))
	l := &engineLoad{Seed: testutil.Seed(t), Log: files.logPath(), ends: []int64{0}}
	e := files.open(t, zone{}, nil, func(zone) {})
	e.becomePrimary(t)
	for _, round := range drawRounds(l.Seed) {
		for _, op := range round {
			must(t, e.Submit([]nbd.Op{op}))
			l.writes = append(l.writes, op)
			l.ends = append(l.ends, e.logEnd())
		}
		l.RoundEnds = append(l.RoundEnds, e.logEnd())
	}
	must(t, e.close())
	return l
}

// writesUpTo returns the number of complete records before an offset of the log.
func (l *engineLoad) writesUpTo(off int64) int {
	after, _ := slices.BinarySearch(l.ends, off+1)
	return after - 1
}

// imageAt returns the content of the device at an offset of the log.
func (l *engineLoad) imageAt(off int64) []byte {
	image := make([]byte, engineSize)
	for _, op := range l.writes[:l.writesUpTo(off)] {
		copy(image[op.Off:], op.Data)
	}
	return image
}
