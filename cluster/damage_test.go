package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/cluster/plan"
	"mars/internal/format/value"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/logdamage"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// flip damages one byte of a logfile.
func flip(t *testing.T, path string, at int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0) // in place, because marsd notices a copy that is briefly truncated
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], at); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 0x20
	if _, err := f.WriteAt(b[:], at); err != nil {
		t.Fatal(err)
	}
}

// noSplit fails the test if a node reports a split brain.
func noSplit(t *testing.T, nodes ...*testNode) {
	t.Helper()
	for _, n := range nodes {
		if v := n.get("resource-r0/actual-" + n.name + "/msg-" + plan.ReasonSplitBrain); v != "" && v != "OK" {
			t.Errorf("%s reports a split brain: %s", n.name, v)
		}
	}
}

func flush(t *testing.T, c *nbdclient.Client) {
	t.Helper()
	if err := c.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
}

// rotateLog asks for log number seq, as marsadm log-rotate does.
func (n *testNode) rotateLog(seq int) {
	n.t.Helper()
	f, err := os.OpenFile(filepath.Join(n.cfg.Root, "resource-r0", log(seq, n.name).String()), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		n.t.Fatal(err)
	}
	f.Close()
	n.await("has rotated", func() bool { return n.node.workers.Get("r0").Engine().Status().Current.Seq == seq })
}

// A primary with damage in its own log does not serve the device. It reports the position and the command that discards
// the rest of the log, and continues in a new log after consent to that loss. Its disk can have parts of the discarded
// writes, so the other replicas need a full sync.
func TestDamagedOwnLog(t *testing.T) {
	t.Parallel()
	for _, later := range []int{0, 1} {
		runInFakeTime(t, fmt.Sprintf("%d later logs", later), func(t *testing.T) {
			a, b, bad, c := brokenPair(t)
			write(t, c, 0, bytes.Repeat([]byte("1"), 4096))
			flush(t, c)
			kept := contentSum(t, c)
			b.await("is settled", func() bool { return settled(a, b, "r0") && b.diskSum() == kept })
			at := a.node.workers.Get("r0").Engine().Status().IngestEnd
			b.pauseFetch()       // b lacks the following writes
			bad.disk.Store(true) // no writeback: the restart needs the log
			write(t, c, 8192, bytes.Repeat([]byte("2"), 4096))
			write(t, c, 16384, bytes.Repeat([]byte("3"), 4096))
			flush(t, c)
			for i := range later {
				a.rotateLog(at.Log.Seq + 1 + i)
				write(t, c, 32768, bytes.Repeat([]byte("4"), 4096))
				flush(t, c)
			}
			c.Close()
			a.stop()
			bad.disk.Store(false)
			flip(t, filepath.Join(a.cfg.Root, "resource-r0", at.Log.String()), at.Offset+200)
			disk, err := os.OpenFile(a.disk, os.O_WRONLY, 0)
			if err == nil {
				_, err = disk.WriteAt(bytes.Repeat([]byte("2"), 512), 8192) // as if written back before the end
				err = errors.Join(err, disk.Close())
			}
			if err != nil {
				t.Fatal(err)
			}
			kept = a.diskSum()

			a.start()
			a.await("names the damage", func() bool {
				return strings.HasPrefix(a.get("resource-r0/actual-a/log-damage"), at.String()+",")
			})
			a.awaitLink("resource-r0/actual-a/replay-code", "-74,10101")
			a.await("names the command that helps", func() bool {
				m := a.get("resource-r0/actual-a/msg-" + plan.ReasonReplayStop)
				return strings.Contains(m, at.String()) && strings.Contains(m, "checksum") && strings.Contains(m, "marsadm primary --force r0")
			})
			// Neither the older switch alone nor consent to another loss is enough.
			a.put("resource-r0/todo-a/connect", "0", "resource-r0/todo-a/give-up", log(9, "a").String()+",5")
			tries := strings.Count(a.logs.String(), "action=recover")
			a.await("has tried again", func() bool { return strings.Count(a.logs.String(), "action=recover") > tries+2 })
			if a.get("resource-r0/actual-a/if-on") == "1" || a.get("resource-r0/actual-a/is-primary") == "1" || a.get("resource-r0/actual-a/log-recovered") != "0" {
				t.Fatal("a serves the device although its log is damaged")
			}
			a.put("resource-r0/todo-a/connect", "1", "resource-r0/todo-a/give-up", at.String())
			c = a.device("r0")
			defer c.Close()
			if contentSum(t, c) != kept {
				t.Error("the device differs from the disk as it was at the restart")
			}
			a.awaitLink("resource-r0/actual-a/log-damage", "0")
			a.awaitLink("resource-r0/actual-a/log-recovered", "1")
			if seq := a.node.workers.Get("r0").Engine().Status().Current.Seq; seq != at.Log.Seq+later+plan.HoleDistance {
				t.Errorf("continues in log %d, want a gap of replicaplan.HoleDistance", seq)
			}
			b.put("resource-r0/todo-b/connect", "1")
			write(t, c, 65536, bytes.Repeat([]byte("5"), 4096))
			flush(t, c)
			want := contentSum(t, c)
			b.await("reports the gap", func() bool {
				return strings.Contains(b.get("resource-r0/actual-b/msg-"+plan.ReasonHole), "marsadm invalidate r0")
			})
			b.invalidate("r0", "a")
			b.await("is copied", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
			noSplit(t, a, b)
			c.Close()

			// The content also survives one more restart.
			a.stop()
			a.start()
			c = a.device("r0")
			defer c.Close()
			if contentSum(t, c) != want {
				t.Error("content differs after another restart")
			}
		})
	}
}

// stoppedBeforeWriteback returns a stopped primary whose disk lacks the record at a position, a replica that has it, and
// the sum of the content.
func stoppedBeforeWriteback(t *testing.T) (a, b *testNode, at logfile.Position, want digest) {
	a, b, bad, c := brokenPair(t)
	write(t, c, 0, bytes.Repeat([]byte("1"), 4096))
	flush(t, c)
	want = contentSum(t, c)
	b.await("is settled", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
	at = a.node.workers.Get("r0").Engine().Status().IngestEnd
	bad.disk.Store(true) // no writeback: the restart needs the log
	write(t, c, 8192, bytes.Repeat([]byte("2"), 4096))
	flush(t, c)
	want = contentSum(t, c)
	b.await("has everything", func() bool { return b.diskSum() == want })
	c.Close()
	a.stop()
	bad.disk.Store(false)
	return a, b, at, want
}

// A primary takes a damaged record of its own log from the replica, and serves without a command.
func TestDamagedOwnLogRepaired(t *testing.T) { fakeTime(t, testDamagedOwnLogRepaired) }

func testDamagedOwnLogRepaired(t *testing.T) {
	a, b, at, want := stoppedBeforeWriteback(t)
	flip(t, filepath.Join(a.cfg.Root, "resource-r0", at.Log.String()), at.Offset+200)
	a.start()
	c := a.device("r0")
	defer c.Close()
	a.await("has everything", func() bool { return settled(a, b, "r0") && a.diskSum() == want })
	a.awaitLink("resource-r0/actual-a/log-damage", "0")
	noSplit(t, a, b)
}

// After a full sync from another member, damage in this node's log is irrelevant and no longer reported.
func TestDamagedOwnLogReplaced(t *testing.T) { fakeTime(t, testDamagedOwnLogReplaced) }

func testDamagedOwnLogReplaced(t *testing.T) {
	a, b, at, want := stoppedBeforeWriteback(t)
	if err := os.Truncate(filepath.Join(a.cfg.Root, "resource-r0", at.Log.String()), at.Offset+200); err != nil {
		t.Fatal(err)
	}
	a.start()
	a.await("names the damage", func() bool { return strings.HasPrefix(a.get("resource-r0/actual-a/log-damage"), at.String()+",") })
	b.force()
	b.device("r0").Close()
	b.put("resource-r0/todo-b/connect", "1")
	a.invalidate("r0", "b")
	a.await("is copied", func() bool { return settled(b, a, "r0") && a.diskSum() == want })
	a.awaitLink("resource-r0/actual-a/log-damage", "0")
	a.await("has no error", func() bool { return !strings.HasPrefix(a.get("resource-r0/actual-a/replay-code"), "-") })
}

// healthyLog returns an intact log of a with n writes.
func healthyLog(t *testing.T, n int) []byte {
	t.Helper()
	dir := t.TempDir()
	w, err := logfile.Create(dir, log(1, "a"), logfile.WriterOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range n {
		data := bytes.Repeat([]byte{byte(i + 1)}, 4096+512*i)
		if _, err := w.Append([]logfile.Entry{{Pos: int64(i) << 14, Code: logfile.CodeWrite, Data: data}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(filepath.Join(dir, log(1, "a").String()))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// primary --force on a secondary with a damaged copy replays the log up to the damage and continues in a new log of its
// own. These are samples; package device runs all kinds of damage.
func TestForceOverDamagedCopy(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	good := healthyLog(t, 6)
	borders := logdamage.Borders(good)
	ran := 0
	for _, c := range logdamage.Cases(1, [][]byte{good}, healthyLog(t, 3), size) {
		chosen := false
		for _, name := range []string{"payload bit flip, first", "end tag full of 0x5a, middle", "end tag zero, last", "cut inside the payload, middle",
			"sequence jump forward, last", "zeros from here on, middle", "random bytes after", "empty file", "missing file"} {
			chosen = chosen || strings.HasPrefix(c.Name, name)
		}
		if !chosen {
			continue
		}
		ran++
		runInFakeTime(t, c.Name, func(t *testing.T) {
			n := newTestNodes(t, "b")["b"]
			n.makeDisk('B')
			v1 := version(1, "a", int64(len(good)), "")
			n.put("ips/ip-a", "127.0.0.99:1", "resource-r0/size", fmt.Sprint(size), "resource-r0/data-a", "/a", "resource-r0/data-b", n.disk,
				"resource-r0/device-b", "r0", "resource-r0/primary", "b", "resource-r0/syncstatus-b", fmt.Sprint(size),
				"resource-r0/todo-b/attach", "1", "resource-r0/todo-b/connect", "0", "resource-r0/todo-b/allow-replay", "1",
				"resource-r0/replay-b", log(1, "a").String()+",0,0", "resource-r0/version-000000001-a", v1, "resource-r0/version-000000001-b", v1)
			n.force()
			if l := c.Logs[0]; !l.Absent {
				if err := os.WriteFile(filepath.Join(n.cfg.Root, "resource-r0", log(1, "a").String()), l.Data, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			n.start()
			n.consentToStart()
			dev := n.device("r0")
			defer dev.Close()
			want := bytes.Repeat([]byte("B"), size)
			for i, at := range borders[:len(borders)-1] {
				if at < c.Offset {
					copy(want[i<<14:], bytes.Repeat([]byte{byte(i + 1)}, 4096+512*i))
				}
			}
			got := make([]byte, size)
			if err := dev.Read(context.Background(), got, 0); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(got, want) {
				t.Error("the device does not have exactly the writes before the damage")
			}
			if cur := n.node.workers.Get("r0").Engine().Status().Current; cur != log(2, "b") {
				t.Errorf("continues in %v, want log 2 of b", cur)
			}
			v, err := value.ParseVersion(n.get("resource-r0/version-000000002-b"))
			if prev, ok := v.Predecessor(); err != nil || !ok || prev.Pos != min(c.Offset, int64(len(good))) {
				t.Errorf("by its version link the new log follows %v at %d, want %d (%v)", prev.Log(), prev.Pos, c.Offset, err)
			}
			write(t, dev, 0, make([]byte, 512))
			flush(t, dev)
		})
	}
	if ran != 9 {
		t.Errorf("%d cases, want 9", ran)
	}
}

// A flipped bit at the end of either copy of a log is no split brain when the fetch continues.
func TestFlippedBitWhereFetchContinues(t *testing.T) {
	t.Parallel()
	for damaged, role := range []string{"primary", "secondary"} {
		runInFakeTime(t, role, func(t *testing.T) {
			a, b, _, c := brokenPair(t)
			defer c.Close()
			write(t, c, 0, pattern('1'))
			flush(t, c)
			b.await("has the first write", func() bool { return settled(a, b, "r0") && diskHas(t, a, 0, "1") && diskHas(t, b, 0, "1") })
			b.pauseFetch()
			end := a.node.workers.Get("r0").Engine().Status().IngestEnd
			root := []*testNode{a, b}[damaged].cfg.Root
			flip(t, filepath.Join(root, "resource-r0", end.Log.String()), end.Offset-200)

			write(t, c, 0, pattern('2'))
			flush(t, c)
			b.put("resource-r0/todo-b/connect", "1")
			b.await("has the second write", func() bool { return settled(a, b, "r0") && diskHas(t, b, 0, "2") })
			noSplit(t, a, b)
		})
	}
}
