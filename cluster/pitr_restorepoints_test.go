package cluster

import (
	"fmt"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// The marks of a year outlast the span. A mark that cannot be kept is reported until it is deleted.
func TestRestorePointsAreKeptOrReported(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		const days = 365
		v := newVerified(t, nil, "a")
		a := v.nodes[0]
		state := func() schema.TimelineState { return schema.Retained.Of("r0", "a").Get(a.node.tree) }
		restorePoint := func(name string, at logfile.Position) {
			a.put(schema.Mark.Of("r0", name).To(schema.MarkedPosition{Time: a.node.tree.Clock().Now(), At: at}))
		}
		a.retain()
		for day := range days - 1 {
			restorePoint(fmt.Sprint("day", day), a.logEnd())
		}
		at, sum := a.fillWithNoise(1)
		restorePoint("last", at)
		inside := logfile.Position{Log: at.Log, Offset: at.Offset - 1}
		restorePoint("inside", inside)
		a.await("keeps all marks but one", func() bool { return state().Marks == days && state().Unkept.Name == "inside" })

		a.put(schema.Retention.Of("r0", "a").To(schema.RetentionPolicy{Keep: time.Second}))
		a.fillWithNoise(2)
		a.await("lets the position expire", func() bool { _, ok := a.pitr().Timeline().Cut(inside); return !ok })
		a.kill()
		a.start()
		a.device("r0").Close()
		a.retain()
		a.await("publishes its timeline", func() bool { return state().Policy().Keep == time.Hour })
		if a.recoveryWindowSum(at, size) != sum || state().Unkept.Count != 1 {
			t.Errorf("the last mark has another content, or the lost one is not reported: %+v", state())
		}
		a.edit(func(tr *symlinktree.Tree) error { return tr.Delete(schema.Mark.Of("r0", "inside").Path) })
		a.await("reports no mark", func() bool { return state().Unkept.Count == 0 })
	})
}
