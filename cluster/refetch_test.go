package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/cluster/fetch"
	"mars/cluster/internal/planning"
	"mars/symlinktree"
)

// A log is damaged on the primary itself. The secondary stops before the damage with the same advice as marsadm
// why, and continues without a restart as soon as the log is repaired.
func TestRefetchAfterRepair(t *testing.T) { fakeTime(t, testRefetchAfterRepair) }

func testRefetchAfterRepair(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	c := a.device("r0")
	defer c.Close()
	write(t, c, 0, bytes.Repeat([]byte("1"), 4096))
	flush(t, c)
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	b.pauseFetch()
	at := a.node.workers.Get("r0").Engine().Status().IngestEnd
	write(t, c, 8192, bytes.Repeat([]byte("2"), 4096))
	flush(t, c)
	want := contentSum(t, c)
	path := filepath.Join(a.cfg.Root, "resource-r0", at.Log.String())
	repair := func() {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		var one [1]byte
		if _, err := f.ReadAt(one[:], at.Offset+200); err != nil {
			t.Fatal(err)
		}
		one[0] ^= 0x20
		if _, err := f.WriteAt(one[:], at.Offset+200); err != nil {
			t.Fatal(err)
		}
	}
	repair() // the first call damages the log
	b.put("resource-r0/todo-b/connect", "1")
	b.await("reports the damage, and stops fetching", func() bool {
		stop, refetch := b.get("resource-r0/actual-b/msg-"+planning.ReasonReplayStop), b.get("resource-r0/actual-b/msg-"+planning.ReasonRefetch)
		return strings.Contains(refetch, "the source is damaged, too") && strings.Contains(stop, "marsadm invalidate r0") && !strings.Contains(stop+refetch, "--force")
	})
	code := func() symlinktree.Entry { e, _ := b.node.tree.Entry("resource-r0/actual-b/replay-code"); return e }
	before := code()
	time.Sleep(3 * fetch.SlowRefetch * b.cfg.RetryMax) // it is fetched again with the same damage
	if now := code(); now != before || !strings.HasPrefix(now.Value, "-74") {
		t.Errorf("the damage was cleared during an attempt: %+v, then %+v", before, now)
	}
	repair()
	b.await("takes the repaired log in", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	for _, m := range []string{planning.ReasonReplayStop, planning.ReasonRefetch} {
		b.awaitLink("resource-r0/actual-b/msg-"+m, "OK")
	}
}
