package cluster

import (
	"testing"
	"time"

	"mars/internal/format/schema"
)

// The primary tells a node without a copy since when a member lacks writes. The idle time before them does not count.
func TestLagIsPublished(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		nodes := newTestNodes(t, "a", "b", "c")
		a, b, outsider := nodes["a"], nodes["b"], nodes["c"]
		for _, n := range nodes {
			n.makeDisk('A')
			n.start()
		}
		a.create("r0")
		a.device("r0").Close()
		b.join("r0", "a")
		b.await("is settled", func() bool { return settled(a, b, "r0") })
		b.pauseFetch()
		time.Sleep(20 * time.Second) // fake time

		written := time.Now()
		client := a.device("r0")
		write(t, client, 0, pattern('X'))
		client.Close()
		lacked := func() schema.LackedWrites { return schema.Lagging.Of("r0", "a").Get(outsider.node.tree)["b"] }
		outsider.await("knows the lag", func() bool { return lacked().InLogs != 0 })
		if off := lacked().InLogs.Time().Sub(written); off.Abs() > 2*time.Second {
			t.Errorf("the oldest lacked write is dated %v after its time", off)
		}
		b.put(schema.Connect.Of("r0", "b").To(true))
		outsider.await("knows the end of the lag", func() bool { return lacked() == schema.LackedWrites{} })
	})
}
