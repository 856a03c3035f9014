package cluster

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/job"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/sys/vfs"
	"mars/logfile"
)

// archived is a cluster whose last node writes an archive.
type archived struct {
	verified
	writer *testNode
	target string
}

func newArchived(t *testing.T, policy schema.ArchiveRetention, names ...string) archived {
	x := archived{verified: newVerified(t, nil, names...), target: t.TempDir()}
	x.writer = x.nodes[len(names)-1]
	x.writer.retain()
	x.order(job.ArchiveOrder{Action: job.ArchiveSet, Target: x.target, Policy: policy, Interval: time.Second}, "done")
	x.order(job.ArchiveOrder{Action: job.ArchiveWait}, "done")
	return x
}

func (x archived) order(o job.ArchiveOrder, want string) {
	x.t.Helper()
	text, _ := json.Marshal(o)
	x.writer.job("archive,"+string(text), want)
}

// store fills a block with its number, and returns the position when the archive has it.
func (x archived) store(block byte) logfile.Position {
	x.t.Helper()
	x.writeBlock(int64(block)*4096, block)
	x.order(job.ArchiveOrder{Action: job.ArchiveWait}, "done")
	return x.nodes[0].logEnd()
}

// pass lets time pass. The nodes are down meanwhile, because their timers would take long.
func (x archived) pass(span time.Duration) {
	for _, n := range x.nodes {
		n.stop()
	}
	for _, name := range x.objects("*") { // the files have the time of the machine, and not that of the test
		if info, err := os.Stat(name); err == nil {
			os.Chtimes(name, time.Time{}, timeline.Later(info.ModTime(), x.timeOf(name)))
		}
	}
	time.Sleep(span)
	for _, n := range x.nodes {
		n.start()
	}
	x.nodes[0].device("r0").Close()
	if err := x.writer.node.workers.Get("r0").PITR.TakePoint(x.t.Context()); err != nil { // as marsd does within minutes
		x.t.Fatal(err)
	}
}

func (x archived) timeOf(object string) time.Time {
	at, _ := time.Parse("20060102T150405", strings.Split(filepath.Base(object), ".")[3])
	return at
}

func (x archived) objects(kind string) []string {
	list, _ := filepath.Glob(x.target + "/*/*/[0-9]*." + kind + ".*")
	return list
}

func (x archived) state() schema.ArchiveState {
	return schema.Archived.Of("r0", x.writer.name).Get(x.writer.node.workers.Get("r0").Tree)
}

// restoredImage is an archive.Disk.
type restoredImage []byte

func (d restoredImage) ReadAt(p []byte, off int64) (int, error)  { return copy(p, d[off:]), nil }
func (d restoredImage) WriteAt(p []byte, off int64) (int, error) { return copy(d[off:], p), nil }
func (d restoredImage) Zero(off, length int64) error             { clear(d[off:][:length]); return nil }

// find returns the recovery point of the archive at a position.
func (x archived) find(at logfile.Position) (*archive.Place, error) {
	x.t.Helper()
	ctx := x.t.Context()
	s, key, _ := archive.Access{}.Open(x.target, vfs.OS, time.Now)
	a, err := archive.Open(ctx, s, archive.ResourceDir("r0", x.writer.get("uuid")), key, time.Time{})
	if err != nil {
		x.t.Fatal(err)
	}
	pointInTime, _ := timeline.ParsePointInTime(at.String(), time.Now())
	return a.Find(ctx, pointInTime, "")
}

// has reports whether the archive has a position. That has to have exactly the blocks 1 to last.
func (x archived) has(at logfile.Position, last byte) bool {
	x.t.Helper()
	ctx := x.t.Context()
	p, err := x.find(at)
	if err != nil {
		x.t.Log(err)
		return false
	}
	got, want := make(restoredImage, p.Layout.Size()), bytes.Repeat([]byte{'A'}, int(p.Layout.Size()))
	for block := byte(1); block <= last; block++ {
		copy(want[int(block)*4096:], bytes.Repeat([]byte{block}, 4096))
	}
	if err := p.Restore(ctx, map[string]archive.Disk{"": got}, false, func(_, _ int64) {}); err != nil || !bytes.Equal(got, want) {
		x.t.Fatalf("the restore of %v does not have the blocks 1 to %d: %v", at, last, err)
	}
	return true
}

// TestArchiveOverDays: marsd adds steps and days that have only the changes, and deletes expired writes.
func TestArchiveOverDays(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newArchived(t, schema.ArchiveRetention{Keep: 24 * time.Hour}, "a")
		var pointsInTime []logfile.Position
		for range 12 {
			x.pass(9 * time.Hour)
			pointsInTime = append(pointsInTime, x.store(byte(len(pointsInTime)+1)))
		}
		for i, at := range pointsInTime {
			if kept := x.has(at, byte(i+1)); (!kept && i >= len(pointsInTime)-3) || (kept && i == 0) {
				t.Errorf("write %d of %d is kept: %v", i+1, len(pointsInTime), kept)
			}
		}
		days, steps := x.objects("day"), x.objects("step")
		if s := x.state(); len(days) < 3 || len(steps) == 0 || len(x.objects("day.")) != 1 || s.Gap != "" || s.Problem != "" {
			t.Errorf("%+v, with the objects\n%s", s, strings.Join(x.objects("*"), "\n"))
		}
	})
}

// TestArchiveAtStop: a write between two uploads ends the state "current" at once, and a stop of marsd stores that write.
func TestArchiveAtStop(t *testing.T) {
	for _, names := range [][]string{{"a"}, {"a", "b"}} {
		runInFakeTime(t, strings.Join(names, ""), func(t *testing.T) {
			policy := schema.ArchiveRetention{Keep: 24 * time.Hour}
			x := newArchived(t, policy, names...)
			x.order(job.ArchiveOrder{Action: job.ArchiveSet, Target: x.target, Policy: policy, Interval: 10 * time.Minute}, "done")
			x.store(1)
			x.writer.await("has a current archive", func() bool { return x.state().Current })
			x.writeBlock(2*4096, 2)
			began, end := time.Now(), x.nodes[0].logEnd()
			x.writer.await("has an archive that lacks a write", func() bool { return !x.state().Current })
			if took := time.Since(began); took > 2*x.writer.cfg.Scan {
				t.Errorf("the archive has counted as current for %v after a write", took)
			}
			if x.has(end, 2) {
				t.Fatal("the write was stored before the interval has passed")
			}
			x.writer.stop()
			if !x.has(end, 2) {
				t.Error("the archive lacks the last write")
			}
		})
	}
}

// TestArchiveAfterLongOutage: the target is away for longer than the retention. One image of the changes bridges the gap,
// and the archive gets the marks within it.
func TestArchiveAfterLongOutage(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newArchived(t, schema.ArchiveRetention{Keep: 7 * 24 * time.Hour}, "a")
		before := x.store(1)
		os.Rename(x.target, x.target+".away")
		marks := map[byte]logfile.Position{}
		for block := byte(2); block < 7; block++ {
			x.writeBlock(int64(block)*4096, block)
			if block < 4 {
				a, name := x.writer, fmt.Sprint("m", block)
				marks[block] = a.logEnd()
				a.put(schema.Mark.Of("r0", name).To(schema.MarkedPosition{Time: a.node.tree.Clock().Now(), At: marks[block]}))
				a.await("keeps the mark", func() bool {
					_, kept := snapshot.RecoveryWindowOf(a.node.workers.Get("r0").Snapshots.Store).Timeline().RestorePoint(name)
					return kept
				})
			}
			x.writer.await("reports the outage", func() bool { return x.state().Problem != "" && !x.state().Current })
			x.pass(29 * time.Minute) // a longer downtime would not count
		}
		if err := os.Rename(x.target+".away", x.target); err != nil {
			t.Fatal("marsd has written to the place of the missing mount:", err)
		}
		if after := x.store(7); !x.has(before, 1) || !x.has(after, 7) || x.state().Gap == "" || len(x.objects("day.")) != 1 {
			t.Errorf("%+v, with the objects\n%s", x.state(), strings.Join(x.objects("*"), "\n"))
		}
		for block, at := range marks {
			if !x.has(at, block) {
				t.Errorf("the mark after block %d is missing", block)
			}
		}
	})
}

// TestArchiveOfWrongCopy: a member whose copy differs stores the log, but no image.
func TestArchiveOfWrongCopy(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newArchived(t, schema.ArchiveRetention{Keep: time.Hour}, "a", "b", "c")
		backup := x
		backup.target = t.TempDir()
		order := job.ArchiveOrder{Action: job.ArchiveBackUp, Target: backup.target}
		turnChecksumsOff(x.nodes...)
		x.nodes[0].verify(schema.VerifyCompare, "a equal, b equal, c equal") // so each copy has a vote
		x.writer.flip(5 << 20)
		x.nodes[0].verify(schema.VerifyCompare, "a equal, b equal, c different odd")
		at := x.store(1)
		x.order(order, "failed,the image cannot be stored")
		if !x.has(at, 1) {
			t.Error("the archive lacks a write")
		}
		x.nodes[0].verify(schema.VerifyRepair, "a equal, b equal, c repaired")
		at = x.store(2)
		x.order(order, "done")
		if !x.has(at, 2) || !backup.has(at, 2) {
			t.Error("a moment after the repair is missing")
		}
	})
}

// TestArchiveOfRepairedCopy: the writer learns of a difference only when it has stored the writes of the repair. The
// recovery points between its last image and the repair are flagged, and later ones are not.
func TestArchiveOfRepairedCopy(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newArchived(t, schema.ArchiveRetention{Keep: time.Hour}, "a", "b")
		turnChecksumsOff(x.nodes...)
		wrong := x.store(1)
		repaired := x.store(2)
		x.writer.put(schema.Differed.Of("r0", "b").To(repaired))
		later := x.store(3)
		for at, wantDoubt := range map[logfile.Position]bool{wrong: true, repaired: false, later: false} {
			p, err := x.find(at)
			if err != nil {
				t.Fatal(err)
			}
			if hasDoubt := p.Doubt() != ""; hasDoubt != wantDoubt {
				t.Errorf("the doubt about %v is %q, want one: %v", at, p.Doubt(), wantDoubt)
			}
		}
	})
}
