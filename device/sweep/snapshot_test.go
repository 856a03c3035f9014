package sweep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"testing"
	"time"

	"mars/device"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
	"mars/logfile"
)

// newSnapshotRun returns a run that takes snapshots.
func newSnapshotRun(seed uint64, w *workload, meta crashfs.Metadata) *run {
	r := newRun(seed, w, device.DurabilityFlush, meta)
	r.snapshots = true
	return r
}

// drawSnapshot draws a task that takes a snapshot: always the first one, and up to two more. The tests of package
// snapshot cut the power while snapshots are deleted and merged.
func (r *run) drawSnapshot() []func() bool {
	if !r.snapshots || (r.wanted > 0 && (r.wanted == 3 || !r.chance(15))) {
		return nil
	}
	name := fmt.Sprint(r.wanted)
	r.wanted++
	return []func() bool{r.thread("snapshot", []string{"reshape"}, func() error {
		_, err := r.n.e.TakeSnapshot(r.ctx, snapshot.Spec{Name: name})
		if err == nil {
			r.taken.Add(1)
			_, err = r.n.e.TakeSnapshot(r.ctx, snapshot.NextPoint) // it does nothing without retention
		}
		return err
	})}
}

// checkSnapshots checks that no snapshot is lost, and that each one has the log up to its position (P19).
func (c *checker) checkSnapshots(s *state, n *node) error {
	list := n.snapshots.List()
	if int64(len(list)) < s.taken {
		return fmt.Errorf("P19: %d snapshots were taken, %d exist", s.taken, len(list))
	}
	for _, info := range list {
		p, err := c.read(n.snapshots.Get(info.Name), info.Size)
		if err != nil {
			return fmt.Errorf("P19: %w: %s", err, info.Detail)
		}
		if want, ok := c.images[info.At]; !ok || hashOf(p) != want {
			return fmt.Errorf("P19: snapshot %s is not the log up to %v", info.Name, info.At)
		}
	}
	return nil
}

// retains reports whether the run has point-in-time recovery. The other half of the runs with snapshots does not, nor
// does one that adds volumes: that leaves a gap in the recovery window.
func (r *run) retains() bool {
	return r.snapshots && r.meta == crashfs.Unordered && r.mutant == nil && !r.w.reshapes
}

// beginPITR switches retention on before the first write.
func (r *run) beginPITR() error {
	if err := snapshot.RecoveryWindowOf(r.n.snapshots).SetPolicy(timeline.Policy{Keep: 1000 * time.Hour}); err != nil {
		return err
	}
	_, err := r.n.snapshots.Take(snapshot.NextPoint, r.n.told.pos, r.n.e.Size())
	return err
}

// checkRecoveryWindow checks that the timeline reaches the disk without a gap, and opens one position up to end. Later ones
// are those of the check, not of the run.
func (c *checker) checkRecoveryWindow(s *state, n *node, end logfile.Position) error {
	if !c.retains() {
		return nil
	}
	window := snapshot.RecoveryWindowOf(n.snapshots)
	told, _ := n.promises()
	line := window.Timeline()
	if _, ok := line.Cut(told.pos); !ok || !line.Growing() || len(line.Ranges()) != 1 {
		return fmt.Errorf("the timeline does not lead to the disk at %v: %+v", told.pos, line)
	}
	kept := slices.DeleteFunc(slices.Collect(maps.Keys(c.images)), func(at logfile.Position) bool {
		_, ok := line.Cut(at)
		return !ok || before(end, at) || at.Offset == 0 // a power cut in a rotation can shorten the log before it
	})
	if len(kept) == 0 {
		return nil
	}
	slices.SortFunc(kept, func(a, b logfile.Position) int { return cmp.Or(a.Log.Compare(b.Log), cmp.Compare(a.Offset, b.Offset)) })
	at := kept[(s.cut+s.variant)%len(kept)]
	var p []byte
	snap, err := window.Open(context.Background(), snapshot.Spec{Name: "past"}, timeline.PointInTime{At: at})
	if err == nil {
		p, err = c.read(snap, snap.Size())
		err = errors.Join(err, n.snapshots.Delete("past"))
	}
	if err != nil || hashOf(p) != c.images[at] {
		return fmt.Errorf("P19: the past at %v is not the log up to there: %v", at, err)
	}
	return nil
}

// skipOldData does not sync the files of periods after they were created.
func skipOldData(m *mutant, f *mutantFile) error {
	if path.Ext(f.name) == ".old" && !m.run.s.running("snapshot") {
		return nil
	}
	return f.File.Datasync()
}

// snapshotMutants: the sweep finds mistakes in saving old data. TestMutants has the mistakes of the file layer.
var snapshotMutants = mutants.Group{
	Run: "^TestSweep$/././snapshots",
	Mutants: []mutants.Mutant{
		{Name: "old data is saved too late",
			In: "disk.Writer.BeginCycle", Old: "\tif hook := w.cfg.BeforeOverwrite; hook != nil {",
			New: "OLD\nfor off := range ranges { w.dev.WriteAt(make([]byte, 512), off); break }"},
		{Name: "old data is saved twice",
			In: "snapshot.saver.saveUnsaved", Old: "has == absent && part.n > 0", New: "has <= withData && part.n > 0"},
		{Name: "the log is kept too late", In: "device.follower.BeforeMemtable", Old: "End: l.End, Writes", New: "End: l.Start, Writes"},
		{Name: "the position is published before it is recorded",
			In: "snapshot.Store.Move", Old: "\ts.change.Lock()\n\tvar err error\n", New: "\terr := publish()\n\ts.change.Lock()\n"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, snapshotMutants)
}
