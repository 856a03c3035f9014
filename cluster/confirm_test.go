package cluster

import (
	"bytes"
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"mars/cluster/daemon/export"
	"mars/internal/format/nbdproto"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/sys/linux"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// members returns a primary and a secondary of r that has everything.
func members(t *testing.T, r string) (a, b *testNode) {
	a, b = newPair(t, nil)
	a.create(r)
	b.join(r, "a")
	b.await("all is replayed", func() bool { return settled(a, b, r) })
	return a, b
}

// stopFetch returns when a knows that b fetches no more.
func stopFetch(a, b *testNode) {
	a.t.Helper()
	a.awaitLink("resource-r0/actual-b/is-copying", "1") // a 0 could be older than the order
	b.pauseFetch()
	a.awaitLink("resource-r0/actual-b/is-copying", "0")
}

// flushAsync starts a FLUSH.
func flushAsync(c *nbdclient.Client) <-chan error {
	ended := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), deadline)
		defer cancel()
		ended <- c.Flush(ctx)
	}()
	return ended
}

// TestSyncModes: with sync a FLUSH is answered only when the member has the data. With near it is answered without the
// member after a time limit, and the resource is shown as degraded until the member has caught up.
func TestSyncModes(t *testing.T) { fakeTime(t, testSyncModes) }

func testSyncModes(t *testing.T) {
	const r = "r0"
	a, b := members(t, r)
	if got := a.get("resource-r0/actual-a/sync-mode"); got != "" {
		t.Errorf("a resource without a sync mode shows %q", got)
	}
	mode := schema.SyncMode.Of(symlinktree.Resource(r)).Path
	shows := func(m string) {
		t.Helper()
		a.awaitLink("resource-r0/actual-a/sync-mode", m)
		b.awaitLink(mode, m)
	}
	degraded := func(want bool) {
		t.Helper()
		a.await("sync-degraded", func() bool {
			return (a.get("resource-r0/actual-a/sync-degraded") != "0.000000000") == want
		})
	}
	c := a.device(r)
	defer c.Close()
	a.put(mode, "sync,1")
	shows("sync,1")
	write(t, c, 0, []byte{1: 1, 4095: 0})
	if err := <-flushAsync(c); err != nil {
		t.Fatal(err)
	}
	degraded(false)

	stopFetch(a, b)
	write(t, c, 4096, []byte{2: 2, 4095: 0})
	f := flushAsync(c)
	a.awaitLink("resource-r0/actual-a/sync-waiting", "1")
	message := func() string { return a.get("resource-r0/actual-a/msg-wrn-sync-waiting") }
	a.await("names the member that lacks the data", func() bool { return strings.HasSuffix(message(), "do not have it: b") })
	select {
	case err := <-f:
		t.Fatalf("FLUSH is answered (%v) although b does not fetch", err)
	default:
	}
	b.put("resource-r0/todo-b/connect", "1")
	if err := <-f; err != nil {
		t.Fatal(err)
	}
	a.awaitLink("resource-r0/actual-a/sync-waiting", "0")
	a.await("withdraws the message", func() bool { return message() == symlinktree.MessageOK })

	a.put(mode, "near,1,300")
	shows("near,1,300")
	stopFetch(a, b)
	write(t, c, 8192, []byte{3: 3, 4095: 0})
	began := time.Now()
	if err := <-flushAsync(c); err != nil || time.Since(began) < 250*time.Millisecond {
		t.Fatalf("near: answered after %v (%v), want at least 250 ms and no error", time.Since(began), err)
	}
	degraded(true)
	b.put("resource-r0/todo-b/connect", "1")
	degraded(false)

	// Back to the default.
	a.put(mode, "async")
	shows("async")
	b.await("all is replayed", func() bool { return settled(a, b, r) })
}

// TestStopWhileFlushWaits: a FLUSH that waits for a member does not hold up the stop of marsd. It fails, and the node
// demotes itself in order.
func TestStopWhileFlushWaits(t *testing.T) { fakeTime(t, testStopWhileFlushWaits) }

func testStopWhileFlushWaits(t *testing.T) {
	const r = "r0"
	a, b := members(t, r)
	c := a.device(r)
	defer c.Close()
	a.put(schema.SyncMode.Of(symlinktree.Resource(r)).Path, "sync,1")
	a.awaitLink("resource-r0/actual-a/sync-mode", "sync,1")
	b.stop()
	write(t, c, 0, []byte{1: 1, 4095: 0})
	f := flushAsync(c)
	a.awaitLink("resource-r0/actual-a/sync-waiting", "1")
	began := time.Now()
	a.stop()
	if took := time.Since(began); took > 2*export.LeaveTimeout {
		t.Errorf("the stop took %v", took)
	}
	if err := <-f; err == nil {
		t.Error("FLUSH succeeds although b lacks its data")
	}
	if got := a.get("resource-r0/actual-a/is-primary"); got != "0" {
		t.Errorf("is-primary of the stopped node is %q", got)
	}
}

// TestLeaveWithoutMembers: a primary that leaves its device records that its log is durable, also if no member confirms it.
func TestLeaveWithoutMembers(t *testing.T) {
	t.Parallel()
	const boot = "resource-r0/local-a/unflushed-boot"
	a, k := newKernelNode(t)
	k.mount(0)
	a.put("resource-r0/sync-mode", "sync,1")
	a.awaitLink(actualA+"sync-mode", "sync,1")
	a.put(boot, linux.BootID())
	a.await("has read the link", func() bool { _, ok := a.node.tree.Get(boot); return ok })
	k.mustWrite(0, "x")
	a.stop()
	if got := a.get(boot); got != "" {
		t.Errorf("writes of the boot %q still count as unflushed", got)
	}
}

// TestReplayDelayByLinks: a member with a replay delay fetches the log, and replays it when the delay is removed.
func TestReplayDelayByLinks(t *testing.T) { fakeTime(t, testReplayDelayByLinks) }

func testReplayDelayByLinks(t *testing.T) {
	const r = "r0"
	a, b := members(t, r)
	b.put("resource-r0/todo-b/replay-delay", "3600")
	b.pauseFetch() // the round that stops the fetch has also seen the delay
	b.put("resource-r0/todo-b/connect", "1")
	before := b.diskSum()
	c := a.device(r)
	write(t, c, 0, []byte{9: 9, 4095: 0})
	if err := c.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.await("the log is fetched", func() bool {
		own, _ := value.ParseVersion(a.get("resource-r0/version-000000001-a"))
		copied, _ := value.ParseVersion(a.get("resource-r0/version-000000001-b"))
		return own.Pos > 0 && own.Pos == copied.Pos
	})
	pos, _ := value.ParseReplay(b.get("resource-r0/replay-b"))
	if b.diskSum() != before || pos.Min != 0 {
		t.Fatalf("a delayed replica has replayed up to %+v", pos)
	}
	b.put("resource-r0/todo-b/replay-delay", "0")
	b.await("all is replayed", func() bool { return settled(a, b, r) })
	sum := contentSum(t, c)
	c.Close()
	if b.diskSum() != sum {
		t.Error("the disks differ after the delay was removed")
	}
}

// TestDegradedStays: after a FLUSH that was answered without b, the resource stays degraded until b has the data, also
// after a change of the mode and a restart of the primary.
func TestDegradedStays(t *testing.T) { fakeTime(t, testDegradedStays) }

func testDegradedStays(t *testing.T) {
	const r = "r0"
	const state = "resource-r0/actual-a/sync-degraded"
	a, b := members(t, r)
	c := a.device(r)
	stopFetch(a, b)
	write(t, c, 0, []byte{1: 1, 4095: 0})
	if err := c.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.Close()
	alone := func(n *testNode) bool { v := n.get(state); return v != "" && v != "0.000000000" }
	a.put(schema.SyncMode.Of(symlinktree.Resource(r)).Path, "near,1,100")
	a.awaitLink("resource-r0/actual-a/sync-mode", "near,1,100")
	b.await("the state of a", func() bool { return b.get(state) != "" })
	if !alone(b) {
		t.Error("sync-degraded says that b has everything, but it lacks a FLUSH from before the mode was set")
	}

	a.stop()
	if !alone(a) || a.get("resource-r0/actual-a/sync-mode") != "near,1,100" {
		t.Errorf("b lacks data, but the stopped a has changed sync-degraded to %s", a.get(state))
	}
	a.start()
	a.await("the device is there again, and b still lacks something", func() bool {
		if !alone(a) {
			t.Fatalf("sync-degraded says that b has everything")
		}
		return a.get("resource-r0/actual-a/if-on") == "1"
	})
	b.put("resource-r0/todo-b/connect", "1")
	a.await("b has everything", func() bool { return !alone(a) })

	b.put("resource-r0/primary", "b")
	b.awaitLink("resource-r0/actual-b/if-on", "1")
	a.awaitLink("resource-r0/actual-a/is-primary", "0")
	b.await("a has everything", func() bool { return !alone(a) && b.get("resource-r0/actual-b/sync-degraded") == "0.000000000" })
}

// TestUncheckedCopy: after a power cut the copy of a log can have the right length and wrong content. Then neither that
// log nor a later one counts as acknowledged until the damaged part was fetched again. Neither that nor the check of an
// intact copy needs replay.
func TestUncheckedCopy(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for name, c := range map[string]struct{ damaged, rotated bool }{"damaged": {true, true}, "sound": {false, true}, "sound, and still written": {false, false}} {
		damaged, rotated := c.damaged, c.rotated
		runInFakeTime(t, name, func(t *testing.T) {
			const r = "r0"
			a, b := members(t, r)
			c := a.device(r)
			defer c.Close()
			before := b.get(d0 + "version-000000001-b")
			b.put(d0+"todo-b/allow-replay", "0")
			b.awaitLink(d0+"actual-b/is-replaying", "0")
			write(t, c, 0, []byte{1: 1, 4095: 0})
			flush(t, c)
			length := int64(0)
			b.await("the log is fetched", func() bool {
				own, _ := value.ParseVersion(a.get(d0 + "version-000000001-a"))
				copied, _ := value.ParseVersion(a.get(d0 + "version-000000001-b"))
				length = own.Pos
				return own.Pos > 0 && own.Pos == copied.Pos
			})
			b.stop()
			b.put(d0+"version-000000001-b", before) // as if the copy was not synced before the power cut
			if damaged {
				flip(t, b.cfg.Root+"/"+d0+"log-000000001-a", length-200)
			}
			if rotated {
				a.rotateLog(2)
			}
			b.start()
			a.put(schema.SyncMode.Of(symlinktree.Resource(r)).Path, "sync,1")
			a.awaitLink(d0+"actual-a/sync-mode", "sync,1")

			write(t, c, 4096, []byte{2: 2, 4095: 0})
			flush(t, c)
			original, errA := os.ReadFile(a.cfg.Root + "/" + d0 + "log-000000001-a")
			copied, errB := os.ReadFile(b.cfg.Root + "/" + d0 + "log-000000001-a")
			if err := errors.Join(errA, errB); err != nil {
				t.Fatal(err)
			}
			if !bytes.HasPrefix(copied, original[:length]) {
				t.Fatal("FLUSH is answered although b lacks earlier data")
			}
			b.put(d0+"todo-b/allow-replay", "1")
			b.await("all is replayed", func() bool { return settled(a, b, r) })
		})
	}
}

// TestOldPrimaryConfirmsNothing: the mode of a successor does not apply to the old primary, in whichever order the
// links arrive, and also after a restart. It does when that node is promoted again.
func TestOldPrimaryConfirmsNothing(t *testing.T) {
	t.Parallel()
	for _, steps := range []string{"role mode", "mode shown role", "kill mode role start", "mode shown kill role start"} {
		t.Run(steps, func(t *testing.T) {
			t.Parallel()
			a, b, ka, _ := newKernelPair(t)
			durable := func() error { return ka.writeWith(nbdproto.CmdFlagFUA, 0, 0, make([]byte, 4096)) }
			ka.mount(0)
			defer ka.umount(0)
			a.put("resource-r0/sync-mode", "sync,1")
			a.awaitLink(actualA+"sync-mode", "sync,1")
			b.stop()
			now := symlinktree.Stamp(time.Now().UnixNano())
			arrives := func(link, value string, stamp symlinktree.Stamp) {
				a.edit(func(tr *symlinktree.Tree) error { return tr.SetAt("resource-r0/"+link, value, stamp) })
			}
			for step := range strings.FieldsSeq(steps) {
				map[string]func(){
					"role":  func() { arrives("todo-b/accept-loss", "log-000000001-a,0", now+1); arrives("primary", "b", now) },
					"mode":  func() { arrives("sync-mode", "async", now+2) },
					"shown": func() { a.awaitLink(actualA+"sync-mode", "async") },
					"kill":  a.kill,
					"start": a.start,
				}[step]()
			}
			a.awaitLink(actualA+"known-order", now.String())
			if err := durable(); !errors.Is(err, errDevice) {
				t.Errorf("a write with FUA beside a successor: error %v", err)
			}
			a.put("resource-r0/primary", "a")
			a.await("confirms again", func() bool { return durable() == nil })
		})
	}
}
