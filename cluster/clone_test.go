package cluster

import (
	"path/filepath"
	"testing"

	"mars/cluster/model/job"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/symlinktree"
)

// The copy of a clone waits for space. Its logs are deleted, and its recovery window begins afterwards.
func TestFillClone(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a, _, bad, c := brokenPair(t, endEmergencySoon)
		c.Close()
		a.retain()
		a.disk += "-source"
		a.makeDisk('S')
		a.create("source")
		a.device("source").Close()
		if _, err := a.node.workers.Get("source").Engine().TakeSnapshot(t.Context(), snapshot.Spec{Name: "s"}); err != nil {
			t.Fatal(err)
		}
		link := schema.Incomplete.Of("r0")
		a.put(link.To(schema.CloneOrder{Source: "source", Snapshot: "s", Token: "T"}))
		o, fill := a.newJob("r0"), job.Fill.Request(job.FillArgs{Order: "T"}).String()
		bad.free.Store(31 * mib)
		o.await(fill, "wait,the copy waits for space")
		bad.free.Store(64 * mib)
		o.await(fill, "done,")
		if a.pitr().Timeline().Growing() {
			t.Error("the incomplete clone has a past")
		}
		last := a.logEnd().Log
		a.rotateLog(last.Seq + 1)
		a.await("deletes the log", func() bool { return !isRegular(filepath.Join(a.cfg.Root, d0, last.String())) })
		a.edit(func(tr *symlinktree.Tree) error { return tr.Delete(link.Path) })
		a.await("has a timeline", func() bool { return a.pitr().Timeline().Growing() })
	})
}

// The recovery window of a member that lags may never get the present content, so the primary keeps that itself.
func TestRewindBesideLaggingRecoveryWindow(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		x := newVerified(t, nil, "a", "b")
		a, b := x.nodes[0], x.nodes[1]
		b.retain()
		a.await("hears of the past of b", func() bool { return schema.Retained.Of("r0", "b").Get(a.node.tree).Growing })
		w := a.node.workers.Get("r0")
		snap, err := w.Engine().TakeSnapshot(t.Context(), snapshot.Spec{Name: "s"})
		if err != nil {
			t.Fatal(err)
		}
		b.put(schema.Connect.Of("r0", "b").To(false))
		x.writeBlock(0, 7)
		a.awaitLink(d0+"actual-a/open-count", "0")
		pointInTime := schema.SnapshotPointInTime{Name: "s", Host: "a", At: snap.Info().At.String()}
		result, err := job.Rewind.Result(a.runJob("T", job.Rewind.Request(job.RewindArgs{Moment: pointInTime.String()})))
		if err != nil || result.Undo != "before-rewind-1" {
			t.Errorf("got %v, %v; want the snapshot before-rewind-1", result, err)
		}
	})
}

// The next marsd repeats a rollback whose request is still there. It names the snapshot of the first attempt.
func TestRepeatedRewindKeepsUndo(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a := newSnapshotNode(t)
		w := a.node.workers.Get("r0")
		snap, err := w.Engine().TakeSnapshot(t.Context(), snapshot.Spec{Name: "s"})
		if err != nil {
			t.Fatal(err)
		}
		a.fillWithNoise(1)
		a.awaitLink(d0+"actual-a/open-count", "0")
		pointInTime := schema.SnapshotPointInTime{Name: "s", Host: "a", At: snap.Info().At.String()}
		for range 2 {
			result, err := job.Rewind.Result(a.runJob("T", job.Rewind.Request(job.RewindArgs{Moment: pointInTime.String()})))
			if err != nil || result.Undo != "before-rewind-1" {
				t.Fatalf("result %v, %v; want the undo before-rewind-1", result, err)
			}
		}
	})
}
