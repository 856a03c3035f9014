package cluster

import (
	"fmt"
	"path/filepath"
	"testing"

	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// While b is away, a bit flips in a record that only a has, and that its disk has long had.
func TestOneDamagedRecordStopsNoReturningReplica(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ automatic, rotated bool }{{true, true}, {true, false}, {false, false}} {
		runInFakeTime(t, fmt.Sprintf("%+v", c), func(t *testing.T) {
			a, b, dev := filledPair(t)
			defer dev.Close()
			if c.automatic { // that is the default
				a.edit(func(tr *symlinktree.Tree) error { return tr.Delete(schema.AutoResync.Of("r0").Path) })
			}
			b.await("is in sync", func() bool { return b.get(d0+"replay-b") == a.logEnd().String()+",0" && settled(a, b, "r0") })
			a.rotateLog(2)
			b.awaitLink(d0+"replay-b", log(2, "a").String()+",0,0")
			b.stop()

			write(t, dev, 1<<20, pattern('x'))
			intact := a.logEnd()
			write(t, dev, 3<<20, pattern('y'))
			write(t, dev, 5<<20, pattern('z'))
			flush(t, dev)
			a.awaitLink(d0+"replay-a", a.logEnd().String()+",0")
			if c.rotated {
				a.rotateLog(3)
			}
			flip(t, filepath.Join(a.cfg.Root, d0, intact.Log.String()), intact.Offset+200)

			b.start()
			b.await("needs a resync", func() bool { return pool.Outdated(b.node.tree, "r0", "b") })
			if !c.automatic {
				b.resync(intact.String(), a)
			}
			b.await("has resynced", func() bool { return settled(a, b, "r0") })
			if b.diskSum() != contentSum(t, dev) {
				t.Error("b reports that it is in sync, but its disk differs from the device")
			}
			if compared := b.comparedBytes(); compared == 0 || compared > size/8 {
				t.Errorf("%d bytes were compared, want only the changed blocks", compared)
			}
			a.awaitLink(schema.Overdue.Of("r0", "b").Path, "")
		})
	}
}
