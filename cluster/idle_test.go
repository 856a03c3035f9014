package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/cluster/daemon/worker"
)

// TestIdle: workers do not check an idle resource, on primary and secondary. A change that does not wake the worker is
// still noticed long before the next periodic check.
func TestIdle(t *testing.T) { fakeTime(t, testIdle) }

func testIdle(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	c := a.device("r0")
	defer c.Close()
	write(t, c, 4096, []byte(strings.Repeat("x", 8192)))
	b.join("r0", "a")
	if err := c.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
	want := contentSum(t, c)
	b.await("has the same disk", func() bool { return settled(a, b, "r0") && b.diskSum() == want })

	rounds := func(n *testNode) uint64 { return n.node.workers.Get("r0").Rounds() }
	resting := func() {
		t.Helper()
		for _, n := range []*testNode{a, b} {
			n.await("is idle", n.node.workers.Get("r0").Idle)
		}
	}
	const d = "resource-r0/"
	scan := a.cfg.Scan
	// One periodic round may fall into the interval.
	quiet := false
	for i := 0; i < 3 && !quiet; i++ {
		resting()
		wasA, wasB := rounds(a), rounds(b)
		time.Sleep(2 * worker.QuietScans * scan)
		quiet = rounds(a) == wasA && rounds(b) == wasB
	}
	if !quiet {
		t.Error("workers check an idle resource")
	}

	copied := filepath.Join(b.cfg.Root, d+"log-000000001-a")
	length := func() int64 {
		st, err := os.Stat(copied)
		if err != nil {
			return 0
		}
		return st.Size()
	}
	whole := length()
	change := func(name string, change error, seen func() bool) {
		t.Helper()
		if change != nil {
			t.Fatal(change)
		}
		begun := time.Now()
		a.await(name, seen)
		if took := time.Since(begun); took > 30*scan {
			t.Errorf("%s: noticed after %v, want at most 30 scans", name, took)
		}
	}
	resting()
	change("a copy of a log is truncated", os.Truncate(copied, 100), func() bool { return length() == whole })
	rate := func() string { return a.get(d + "actual-a/amount-if_rate") }
	change("a client reads", c.Read(context.Background(), make([]byte, 1<<20), 0), func() bool { return rate() != "0" })
	change("a client has read", nil, func() bool { return rate() == "0" })
	resting()
	change("a disk grows", os.Truncate(b.disk, size+4096), func() bool { return b.get(d+"actsize-b") == fmt.Sprint(size+4096) })
	change("an empty log asks for a rotation", os.WriteFile(filepath.Join(a.cfg.Root, d+"log-000000002-a"), nil, 0o600),
		func() bool { return a.get(d+"version-000000002-a") != "" })
}

// A wake-up without work costs one round.
func TestWorkerRestsAtOnce(t *testing.T) { fakeTime(t, testWorkerRestsAtOnce) }

func testWorkerRestsAtOnce(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	b.join("r0", "a")
	b.await("has r0", func() bool { return settled(a, b, "r0") })
	for _, n := range []*testNode{a, b} {
		w := n.node.workers.Get("r0")
		n.outlastChanges(w.Dir(), 50*n.cfg.Scan)
		n.await("is idle", w.Idle)
		before := w.Rounds()
		w.Wake()
		time.Sleep(20 * n.cfg.Scan)
		if got := w.Rounds() - before; got != 1 {
			t.Errorf("%s has had %d rounds", n.name, got)
		}
	}
}

// outlastChanges lets fake time pass until the last change of a directory is so long ago. Files carry the real time,
// which on a busy machine is ahead, and a worker does not rest while its clock is near the time of its directory.
func (n *testNode) outlastChanges(dir string, age time.Duration) {
	n.t.Helper()
	for pause := age; pause > 0; {
		time.Sleep(pause)
		info, err := os.Stat(dir)
		if err != nil {
			n.t.Fatal(err)
		}
		pause = age - time.Since(info.ModTime())
	}
}
