package cluster

import (
	"bytes"
	"os"
	"testing"
	"time"
)

// A primary crashes before it has published its last writes, and its disk is lost. The other member fetches them from
// the log of that node, and is promoted.
func TestLastWritesWithoutDisk(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a, b := newPair(t, nil)
		a.create("r0")
		a.device("r0").Close()
		b.join("r0", "a")
		b.await("is settled", func() bool { return settled(a, b, "r0") })
		b.pauseFetch()
		a.stop()
		a.cfg.Publish = time.Hour
		a.start()
		c := a.device("r0")
		write(t, c, 8192, bytes.Repeat([]byte("last"), 1024))
		flush(t, c)
		want := contentSum(t, c)
		c.Close()
		a.kill()
		if err := os.Rename(a.disk, a.disk+".away"); err != nil {
			t.Fatal(err)
		}
		a.start()
		b.put("resource-r0/todo-b/connect", "1")
		b.await("has the last writes", func() bool { return b.diskSum() == want })
		b.awaitLink("resource-r0/actual-a/log-recovered", "1")
		b.put("resource-r0/primary", "b")
		c = b.device("r0")
		write(t, c, 0, bytes.Repeat([]byte("next"), 1024))
		flush(t, c)
		want = contentSum(t, c)
		c.Close()
		if err := os.Rename(a.disk+".away", a.disk); err != nil {
			t.Fatal(err)
		}
		a.await("follows with its old disk", func() bool { return a.diskSum() == want })
		noSplit(t, a, b)
	})
}
