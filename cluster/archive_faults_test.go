package cluster

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/job"
	"mars/cluster/model/policy"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/testkit/mutants"
)

// compared runs a scrub that finds the disks equal, and checks the result for the archive and the backup.
func (x archived) compared(want schema.VerifyOutcome) {
	x.t.Helper()
	link, tree := schema.ArchivesCompared.Of("r0", x.writer.name), x.writer.node.workers.Get("r0").Tree
	before := link.Get(tree).Order
	x.nodes[0].verify(schema.VerifyCompare, "a equal, b equal")
	x.writer.await("has compared its targets", func() bool { return link.Get(tree).Order > before && !link.Get(tree).Running })
	if got := link.Get(tree); got.Archive != want || got.Backup != want {
		x.t.Fatalf("%+v, want %s", got, want)
	}
}

// TestArchiveIsVerified: all disks change outside of the log. A scrub finds that in both backup targets, and the next
// images have it.
func TestArchiveIsVerified(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newArchived(t, schema.ArchiveRetention{Keep: time.Hour}, "a", "b")
		turnChecksumsOff(x.nodes...)
		backup := x
		backup.target = t.TempDir()
		order := job.ArchiveOrder{Action: job.ArchiveBackUp, Target: backup.target}
		x.order(order, "done")
		for i, value := range []string{"B", "A"} { // the second change takes the first one back
			for _, n := range x.nodes {
				f, _ := os.OpenFile(n.disk, os.O_WRONLY, 0)
				f.WriteAt([]byte(value), 5<<20)
				f.Close()
			}
			x.compared(schema.CopyDifferent)
			at := x.store(byte(i + 1))
			x.order(order, "done")
			x.compared(schema.CopyEqual)
			if value == "A" && (!x.has(at, 2) || !backup.has(at, 2)) {
				t.Error("the newest moment is missing")
			}
		}
		if len(x.objects("day.")) != 1 || len(backup.objects("backup.")) != 1 {
			t.Error("all blocks were stored again")
		}
	})
}

// TestArchiveReadsBack: marsd finds damaged data without any command, and stores it again.
func TestArchiveReadsBack(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newArchived(t, schema.ArchiveRetention{Keep: 7 * 24 * time.Hour}, "a")
		base := x.objects("day")[0]
		data, _ := os.ReadFile(base)
		data[len(data)-1]++
		os.WriteFile(base, data, 0o600)
		x.pass(time.Hour)
		x.writer.await("reports the damage", func() bool { return x.state().Gap != "" })
		if !x.has(x.store(1), 1) {
			t.Error("the newest moment is missing")
		}
	})
}

// TestArchiveNoticesLostBase: uploads succeed after the objects were deleted, but marsd does not take that for a backup.
func TestArchiveNoticesLostBase(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newArchived(t, schema.ArchiveRetention{Keep: 7 * 24 * time.Hour}, "a")
		if err := os.RemoveAll(filepath.Dir(x.objects("day")[0])); err != nil {
			t.Fatal(err)
		}
		deleted := time.Now()
		for x.state().Gap == "" {
			if time.Since(deleted) > 30*time.Second {
				t.Fatal("the loss of the base is not reported")
			}
			x.writeBlock(4096, 1)
			time.Sleep(time.Second) // the time is fake
		}
		x.writer.await("stores a new base", func() bool { return len(x.objects("day")) > 0 })
		if !x.has(x.store(1), 1) {
			t.Error("the newest recovery point is missing")
		}
	})
}

var lostBaseMutants = mutants.Group{
	Run: "TestArchiveNoticesLostBase$",
	Mutants: []mutants.Mutant{
		{Name: "a successful upload stands for the whole archive",
			In: "archiver.follower.checkBase", Old: "!errors.Is(err, fs.ErrNotExist)", New: "err == nil || errors.Is(err, fs.ErrNotExist)"},
	},
}

// TestArchiveKeepsEachBackup: each way to find a loss reaches the status, and another target changes nothing about it.
func TestArchiveKeepsEachBackup(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newArchived(t, schema.ArchiveRetention{Keep: time.Hour}, "a", "b")
		x.target = t.TempDir()
		first := job.ArchiveOrder{Action: job.ArchiveBackUp, Target: x.target, MaxAge: new(time.Hour)}
		second := job.ArchiveOrder{Action: job.ArchiveBackUp, Target: t.TempDir()}
		shown := func(o job.ArchiveOrder) policy.Backup {
			return policy.BackupIn(x.writer.node.workers.Get("r0").Tree, "r0", "b", o.Target)
		}
		want := func(problem string) {
			t.Helper()
			x.order(second, "done")
			if a, b := shown(first), shown(second); !strings.Contains(a.Problem, problem) || (problem == "" && a.Problem != "") ||
				a.MaxAge != 3600 || b.MaxAge != 0 || b.Problem != "" {
				t.Fatalf("%+v and %+v, want the problem %q", a, b, problem)
			}
		}
		x.order(first, "done")
		x.order(first, "done")
		want("")
		os.Remove(x.objects("backup.")[0])
		x.compared(schema.CopyEqual)
		if shown(first).Compared != schema.CopySkipped {
			t.Errorf("without its base: %+v", shown(first))
		}
		want("lost")
		x.order(first, "done")

		os.Rename(x.target, x.target+"~")
		x.order(first, "failed,")
		want("missing")
		os.Rename(x.target+"~", x.target)
		learn := job.ArchiveOrder{Action: job.ArchiveLearn, Target: x.target}
		x.order(learn, "done")
		want("")

		base := x.objects("backup.")[0]
		x.writer.cfg.FS = &fullFS{FS: x.writer.cfg.FS, dir: x.target, file: base}
		x.pass(time.Second)
		text, _ := json.Marshal(archive.OrderFile{Findings: []string{strings.TrimPrefix(base, x.target+"/")}})
		learn.AccessFile = t.TempDir() + "/findings"
		os.WriteFile(learn.AccessFile, text, 0o600)
		x.order(learn, "done")
		want("lost")
		x.order(job.ArchiveOrder{Action: job.ArchiveOff, Target: x.target}, "done")
		if shown(first).Target != "" || shown(second).To == 0 {
			t.Errorf("after off: %+v and %+v", shown(first), shown(second))
		}
	})
}
