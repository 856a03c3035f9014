package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/cluster/daemon/logs"
	"mars/cluster/plan"
)

// The log that a primary is writing is removed. The primary continues in the next log, and writes the removed one again
// for a replica that lacks a part of it. If that fails, it names the members that need a full sync.
func TestRemovedLog(t *testing.T) {
	for _, name := range []string{"written again", "lost"} {
		runInFakeTime(t, name, func(t *testing.T) { testRemovedLog(t, name == "lost") })
	}
}

func testRemovedLog(t *testing.T, lost bool) {
	a, b := newPair(t, nil)
	a.create("r0")
	c := a.device("r0")
	b.join("r0", "a")
	write(t, c, 0, pattern('1'))
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	b.pauseFetch()
	write(t, c, 4096, pattern('2'))
	flush(t, c)

	dir := filepath.Join(a.cfg.Root, d0)
	obstacle := filepath.Join(dir, ".tmp-log-000000001-a")
	if lost { // prevents the copy
		if err := os.MkdirAll(filepath.Join(obstacle, "x"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Remove(filepath.Join(dir, "log-000000001-a")); err != nil {
		t.Fatal(err)
	}
	a.await("continues in the next log", func() bool { return strings.HasPrefix(a.get(d0+"replay-a"), "log-000000002-a") })
	key := logs.KeyLogRemoved
	if lost {
		key = plan.ReasonLogLost
	}
	msg := d0 + "actual-a/msg-" + key
	a.await("names the removed log", func() bool { return strings.Contains(a.get(msg), "log-000000001-a") })
	if err := os.RemoveAll(obstacle); err != nil {
		t.Fatal(err)
	}
	write(t, c, 8192, pattern('3'))
	flush(t, c)
	want := contentSum(t, c)
	b.put(d0+"todo-b/connect", "1")
	if lost {
		b.invalidate("r0", "a")
		a.awaitLink(msg, "OK")
	}
	b.await("has the same disk", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}
