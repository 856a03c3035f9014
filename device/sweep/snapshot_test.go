package sweep

import (
	"fmt"
	"path"
	"testing"

	"mars/device"
	"mars/internal/snapshot"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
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
	if !r.snapshots || r.wanted > 0 && (r.wanted == 3 || !r.chance(15)) {
		return nil
	}
	name := fmt.Sprint(r.wanted)
	r.wanted++
	return []func() bool{r.thread("snapshot", nil, func() error {
		_, err := r.n.e.TakeSnapshot(r.ctx, snapshot.Spec{Name: name})
		if err == nil {
			r.taken.Add(1)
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
	p := make([]byte, c.w.size)
	for _, info := range list {
		if err := n.snapshots.Get(info.Name).ReadAt(p, 0); err != nil {
			return fmt.Errorf("P19: %w: %s", err, info.Detail)
		}
		if want, ok := c.images[info.At]; !ok || hashOf(p) != want {
			return fmt.Errorf("P19: snapshot %s is not the log up to %v", info.Name, info.At)
		}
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

// Negative control: the sweep finds mistakes in saving old data. TestMutants has the mistakes of the file layer.
func TestSnapshotMutants(t *testing.T) {
	testutil.Long(t)
	for name, mistake := range map[string]overlay.Patch{
		"old data is saved too late": {File: "device/internal/disk/cycle.go", Old: "	if hook := w.cfg.BeforeOverwrite; hook != nil {",
			New: "	if hook := w.cfg.BeforeOverwrite; hook != nil {\nfor off := range ranges { w.dev.WriteAt(make([]byte, 512), off); break }"},
		"old data is saved twice": {File: "internal/snapshot/save.go", Old: " && w.places[i].file == nil }", New: " }"},
		"the position is published before it is recorded": {File: "internal/snapshot/position.go", Old: "	s.change.Lock()\n	var err error\n",
			New: "	err := publish()\n	s.change.Lock()\n"},
	} {
		t.Run(name, func(t *testing.T) { testutil.Detects(t, mistake, "-run", "^TestSweep$/././snapshots") })
	}
}
