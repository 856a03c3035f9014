package cluster

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"mars/cluster/daemon/export"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// TestNudgeUpdatesOpenCount: when a node answers a request for changes, its open-count is current, also if nothing else
// has woken the worker since the last user closed the device.
func TestNudgeUpdatesOpenCount(t *testing.T) {
	t.Parallel()
	a := newTestNodes(t, "a")["a"]
	a.cfg.Scan, a.cfg.Heartbeat = time.Hour, time.Hour
	a.makeDisk('A')
	a.start()
	a.create("r0")
	c := a.device("r0")
	open := func(want int) {
		t.Helper()
		testutil.WaitFor(t, deadline, "the server has counted its clients", func() bool { return a.node.exports.NBD.OpenCount("r0") == want })
		if err := a.node.newHandler().Nudge(context.Background(), "b"); err != nil {
			t.Fatal(err)
		}
		if v, _ := a.node.tree.Get("resource-r0/actual-a/open-count"); v != string(rune('0'+want)) {
			t.Errorf("open-count %s after an answer that is newer than the change to %d", v, want)
		}
	}
	open(1)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	open(0)
}

// The same for a block device: marsd checks its mounts periodically, and again on a request for changes.
func TestNudgeUpdatesMounts(t *testing.T) {
	t.Parallel()
	a, k := newTestNodes(t, "a")["a"], newFakeKernel(t)
	k.look = time.Hour
	a.cfg.BlockDevices = k.devicesOf(a)
	a.makeDisk('A')
	a.start()
	a.create("r0")
	a.await("has a block device", func() bool { return k.name("r0") == "/dev/nbd0" && a.node.workers.Get("r0").Devices.Published() != nil })
	k.mount(0)
	a.node.workers.Get("r0").Devices.Look()
	a.awaitLink(actualA+"open-count", "1")
	k.umount(0)
	if err := a.node.newHandler().Nudge(context.Background(), "b"); err != nil {
		t.Fatal(err)
	}
	if v, _ := a.node.tree.Get(actualA + "open-count"); v != "0" {
		t.Errorf("open-count %s after an answer that is newer than the umount", v)
	}
}

// pausedDevices blocks the count of the users, and so each answer of the node, while pause is locked.
type pausedDevices struct {
	export.BlockDevices
	pause *sync.Mutex
}

func (d pausedDevices) Look() {
	d.pause.Lock()
	defer d.pause.Unlock()
	d.BlockDevices.Look()
}

// A trigger that marsadm writes while marsd answers an earlier one gets its own answer.
func TestTriggerDuringAnswer(t *testing.T) {
	t.Parallel()
	a := newTestNodes(t, "a")["a"]
	var pause sync.Mutex
	a.cfg.BlockDevices = pausedDevices{newFakeKernel(t).devicesOf(a), &pause}
	a.start()
	trigger, tree := schema.Trigger.Of("a"), a.node.tree
	func() {
		pause.Lock()
		defer pause.Unlock()
		a.put(trigger.Path, "2")
		a.await("takes the trigger before it answers", func() bool {
			_, err := os.Lstat(filepath.Join(a.cfg.Root, trigger.Path))
			return err != nil
		})
		a.put(trigger.Path, "2")
		a.await("sees the second trigger", func() bool { return trigger.Exists(tree) })
	}()
	a.await("answers the second trigger", func() bool { return !trigger.Exists(tree) && schema.Answered.Of("a").Exists(tree) })
}
