package cluster

import (
	"fmt"
	"strings"
	"testing"
)

// A sync meets emergency mode on its source. It waits, and starts over after the gap.
func TestSyncStartsOverAfterAGap(t *testing.T) {
	t.Parallel()
	for name, sync := range map[string]string{"waiting": "1", "paused": "0"} {
		runInFakeTime(t, name, func(t *testing.T) { syncMeetsGap(t, sync) })
	}
}

func syncMeetsGap(t *testing.T, sync string) {
	a, b, c := filledPair(t)
	defer c.Close()
	b.await("is in sync", func() bool { return settled(a, b, "r0") })
	b.put(d0+"todo-b/sync", "0")
	b.put(d0+"syncstatus-b", fmt.Sprint(1<<20))
	a.put(d0+"todo-a/emergency-limit", "100")
	a.awaitLink(d0+"actual-a/is-emergency", "1")
	write(t, c, 2<<20, pattern('e'))
	b.await("knows of the emergency", func() bool { return b.get(d0+"actual-a/is-emergency") == "1" })
	b.put(d0+"todo-b/sync", sync)
	if sync == "1" {
		b.await("reports the waiting sync", func() bool { return strings.Contains(b.get(d0+"actual-b/msg-inf-sync-start"), "starts again") })
	}
	a.put(d0+"todo-a/emergency-limit", "0")
	a.awaitLink(d0+"actual-a/is-emergency", "0")
	write(t, c, 3<<20, pattern('f'))
	flush(t, c)
	b.put(d0+"todo-b/sync", "1")
	want := contentSum(t, c)
	b.await("has what a has", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	noSplit(t, a, b)
}
