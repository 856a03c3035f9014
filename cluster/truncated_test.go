package cluster

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/internal/sys/nbdclient"
)

func (n *testNode) truncate(log string) {
	n.t.Helper()
	if err := os.Truncate(filepath.Join(n.cfg.Root, log), 0); err != nil {
		n.t.Fatal(err)
	}
}

// fillBlocks writes some blocks with one letter.
func fillBlocks(t *testing.T, c *nbdclient.Client, letter string) {
	t.Helper()
	for i := range 8 {
		write(t, c, int64(i)*65536, []byte(strings.Repeat(letter, 4096)))
	}
	if err := c.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
}

// replicated returns a pair of nodes with equal disks, and a client of the primary a.
func replicated(t *testing.T) (a, b *testNode, c *nbdclient.Client) {
	t.Helper()
	a, b = newPair(t, nil)
	a.create("r0")
	c = a.device("r0")
	b.join("r0", "a")
	fillBlocks(t, c, "x")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	return a, b, c
}

// TestTruncatedLog: another program truncates the log of a primary whose disk has all writes. The primary continues in
// the next log.
func TestTruncatedLog(t *testing.T) { fakeTime(t, testTruncatedLog) }

func testTruncatedLog(t *testing.T) {
	a, b, c := replicated(t)
	defer c.Close()
	a.truncate("resource-r0/log-000000001-a")
	fillBlocks(t, c, "y")
	a.await("continues in the next log", func() bool { return a.get("resource-r0/version-000000002-a") != "" })
	a.await("reports the truncation", func() bool {
		said := a.get("resource-r0/actual-a/msg-err-log-removed") + a.get("resource-r0/actual-a/msg-wrn-log-removed")
		return strings.Contains(said, "log-000000001-a")
	})
	want := contentSum(t, c)
	b.await("is settled again", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
}

// TestTruncatedLogLost: the log of a primary is truncated while its disk lacks writes. Neither clients nor the disk get
// zeroes instead, and the other member can be promoted with all data.
func TestTruncatedLogLost(t *testing.T) { fakeTime(t, testTruncatedLogLost) }

func testTruncatedLogLost(t *testing.T) {
	a, b := newPair(t, func(a, b *testNode) { a.cfg.WritebackAge = 20 * time.Second })
	a.create("r0")
	c := a.device("r0")
	defer c.Close()
	b.join("r0", "a")
	b.await("is settled", func() bool { return b.get("resource-r0/syncstatus-b") == b.get("resource-r0/size") })
	fillBlocks(t, c, "x")
	want := contentSum(t, c)
	log := "resource-r0/log-000000001-a"
	b.await("has everything", func() bool { return b.diskSum() == want })
	before := a.diskSum()
	a.truncate(log)
	p := make([]byte, 4096)
	if err := c.Read(context.Background(), p, 0); err == nil && !bytes.Equal(p, bytes.Repeat([]byte("x"), 4096)) {
		t.Errorf("a client reads %q, want its data or an error", p[:8])
	}
	a.await("reports the loss", func() bool {
		return a.get("resource-r0/actual-a/log-damage") != "" && a.get("resource-r0/actual-a/log-damage") != "0"
	})
	if a.diskSum() != before {
		t.Error("the disk has changed although the log is lost")
	}
	b.put("resource-r0/primary", "b")
	d := b.device("r0")
	defer d.Close()
	if contentSum(t, d) != want {
		t.Error("the new primary lacks writes")
	}
}

// TestTruncatedCopy: a secondary fetches a truncated copy again.
func TestTruncatedCopy(t *testing.T) { fakeTime(t, testTruncatedCopy) }

func testTruncatedCopy(t *testing.T) {
	a, b, c := replicated(t)
	defer c.Close()
	log := "resource-r0/log-000000001-a"
	b.truncate(log)
	fillBlocks(t, c, "y")
	b.await("has the log again", func() bool {
		mine, err := os.ReadFile(filepath.Join(b.cfg.Root, log))
		theirs, aerr := os.ReadFile(filepath.Join(a.cfg.Root, log))
		return err == nil && aerr == nil && len(mine) > 0 && bytes.Equal(mine, theirs)
	})
	want := contentSum(t, c)
	b.await("is settled again", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
}

// TestChangedCopy: another program damages a copy that has already been replayed. The secondary reports that.
func TestChangedCopy(t *testing.T) { fakeTime(t, testChangedCopy) }

func testChangedCopy(t *testing.T) {
	a, b, c := replicated(t)
	defer c.Close()
	next, err := os.Create(filepath.Join(a.cfg.Root, "resource-r0/log-000000002-a")) // as log-rotate does
	if err != nil {
		t.Fatal(err)
	}
	next.Close()
	b.await("is in the next log", func() bool { return strings.HasPrefix(b.get("resource-r0/replay-b"), "log-000000002-a") })
	said := func() string { return b.get("resource-r0/actual-b/msg-wrn-log-changed") }
	name := filepath.Join(b.cfg.Root, "resource-r0/log-000000001-a")
	content, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	modified := time.Unix(1e9, 0)
	overwrite := func(p []byte) {
		f, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.WriteAt(p, 0); err != nil {
			t.Fatal(err)
		}
		// In fake time, this write can fall into the same tick of the kernel as the last one, and keep its time.
		modified = modified.Add(time.Second)
		if err := os.Chtimes(name, time.Time{}, modified); err != nil {
			t.Fatal(err)
		}
	}
	fillBlocks(t, c, "y")
	b.await("is settled again", func() bool { return settled(a, b, "r0") })
	time.Sleep(3 * b.cfg.Scan) // in fake time: a scan of the directory notes when the copy was last written
	if said() != "" {
		t.Errorf("an intact copy is reported as changed: %s", said())
	}
	overwrite(append(bytes.Clone(content[:5000]), "damage"...))
	fillBlocks(t, c, "z")
	b.await("reports the damage", func() bool { return strings.Contains(said(), "log-000000001-a") })
	overwrite(content)
	fillBlocks(t, c, "u")
	b.await("withdraws the report", func() bool { return !strings.Contains(said(), "log-000000001-a") })
}
