// Package rulestest has the trees with which the rules of several features are tested.
package rulestest

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"mars/cluster/model/history/historytest"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

// ThreeMembers is the primary a with 900 bytes of log. b has 600 of them, and c 300. Every link was written at 1000 s.
var ThreeMembers = func() memtree.Tree {
	t := memtree.Tree{"resource-r/size": "4096", "resource-r/primary": "a", "resource-r/userspace/last-primary": "a", "resource-r/actual-a/is-primary": "1"}
	for m, length := range map[string]int64{"a": 900, "b": 600, "c": 300} {
		t["ips/ip-"+m], t["actual-"+m+"/time"] = "10.0.0.1", "1000.000000000"
		t = t.With("data-"+m, "/disk", "syncstatus-"+m, "4096",
			"actual-"+m+"/is-attached", "1").With(StandsAt(m, 1, "a", length, "")...)
		for _, sw := range []string{"attach", "connect", "sync", "allow-replay"} {
			t = t.With("todo-"+m+"/"+sw, "1")
		}
	}
	return t
}()

// Holding returns the version link of a member that has length bytes of a log. prev is the link of the log before.
func Holding(m string, seq int, writer string, length int64, prev string) []string {
	return []string{fmt.Sprintf("version-%09d-%s", seq, m), symlinktree.NewVersion(seq, writer, length, prev).String()}
}

// StandsAt is Holding for a member that has also replayed these bytes.
func StandsAt(m string, seq int, writer string, length int64, prev string) []string {
	return append(Holding(m, seq, writer, length, prev), "replay-"+m, symlinktree.Replay{Seq: seq, Origin: writer, Min: length}.String())
}

var historySeeds = flag.Uint64("history.seeds", 40, "play so many generated histories")

// Played calls check after each step of generated histories.
func Played(t *testing.T, check func(t *testing.T, seed uint64, c *historytest.Cluster)) {
	for seed := uint64(1); seed <= *historySeeds; seed++ {
		c := historytest.New(seed)
		for range 60 {
			c.Step(false)
			check(t, seed, c)
			if t.Failed() {
				t.Fatalf("seed %d\n%s\n%v", seed, strings.Join(c.Events, "\n"), c.Tree.List(historytest.Resource.Dir()))
			}
		}
	}
}

// Values of version links.
const (
	V1     = "11111111111111111111111111111111,log-000000001-a,100:"
	V1late = "44444444444444444444444444444444,log-000000001-a,150:"
	V2a    = "77777777777777777777777777777777,log-000000002-a,7:11111111111111111111111111111111,log-000000001-a,100"
	v2c    = "55555555555555555555555555555555,log-000000002-c,5:88888888888888888888888888888888,log-000000001-a,60"
	V2b    = "22222222222222222222222222222222,log-000000002-b,9:11111111111111111111111111111111,log-000000001-a,100"
)

// TwoMembers has a as primary; b has everything.
var TwoMembers = memtree.Tree{
	"ips/ip-a": "10.0.0.1", "ips/ip-b": "10.0.0.2",
	"resource-r/size": "4096", "resource-r/primary": "a",
	"resource-r/data-a": "/d", "resource-r/data-b": "/d", "resource-r/device-a": "r", "resource-r/device-b": "r",
	"resource-r/replay-a": "log-000000001-a,100,0", "resource-r/replay-b": "log-000000001-a,100,0",
	"resource-r/version-000000001-a": V1, "resource-r/version-000000001-b": V1,
	"resource-r/syncstatus-a": "4096", "resource-r/syncstatus-b": "4096",
	"resource-r/todo-b/attach": "1", "resource-r/todo-b/connect": "1", "resource-r/todo-b/allow-replay": "1",
}

// Lone has a former member c that was cut off, became primary by force, wrote more logs than the others, and was
// removed by them.
var Lone = TwoMembers.With("data-c", symlinktree.Deleted, "actual-a/is-primary", "0", "version-000000002-c", v2c, "version-000000003-c",
	"66666666666666666666666666666666,log-000000003-c,5:"+strings.SplitN(v2c, ":", 2)[0])
