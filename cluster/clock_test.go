package cluster

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// A node with a wrong clock reports that within seconds, and withdraws the report when its clock is right again.
func TestClockIsCompared(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		var off atomic.Int64
		nodes := newTestNodes(t, "a", "b")
		a, b := nodes["a"], nodes["b"]
		b.cfg.Now = func() time.Time { return time.Now().Add(time.Duration(off.Load())) }
		a.start()
		b.start()
		b.await("has a heartbeat of a", func() bool { return b.get("actual-a/time") != "" })
		a.await("has a heartbeat of b", func() bool { return a.get("actual-b/time") != "" })
		said := func() string { return b.get(schema.HostStatusDir.Of("b").Path + "/msg-wrn-clock") }
		if v := said(); v != "" && v != symlinktree.MessageOK {
			t.Errorf("both clocks are right, and b reports: %s", v)
		}
		off.Store(int64(8 * time.Hour))
		begin := time.Now()
		a.await("knows that the clock of b is ahead", func() bool {
			return strings.Contains(a.get(schema.HostStatusDir.Of("b").Path+"/msg-wrn-clock"), "the clock of b is 8h0m0s ahead of that of a")
		})
		if took := time.Since(begin); took > 10*time.Second {
			t.Errorf("reported after %v, want at most 10 s", took)
		}
		off.Store(0)
		a.await("knows that the clock of b is right", func() bool {
			return a.get(schema.HostStatusDir.Of("b").Path+"/msg-wrn-clock") == symlinktree.MessageOK
		})
	})
}
