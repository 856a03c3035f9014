//go:build e2e

package csi_test

import (
	"cmp"
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mars/cluster/admin"
	"mars/internal/testkit/testutil"
)

// tainted is a Node that is out of service.
const tainted = `{"spec": {"taints": [{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]}}`

// pauseFetch returns when the node of client fetches no more logs of v. Pause alone returns before marsd has stopped.
func pauseFetch(t *testing.T, client *admin.Client, v *volume) {
	t.Helper()
	must(t, errorOf(client.Pause(t.Context(), v.Name, admin.ActivityFetch, admin.SwitchOptions{})))
	must(t, client.Wait(t.Context(), v.Name, "is-fetch-off", admin.Options{}))
}

// TestFailover: a node takes over only from a silent node that is out of service, within the loss that a volume allows.
func TestFailover(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c, ctx := newCluster(t), t.Context()
	use := func(name string, parameters ...string) *volume {
		v := c.a.use(newVolume(name, "block", mib, parameters...))
		c.a.write(v, "replicated")
		return v
	}
	awaitLag := func(v *volume, lags bool) {
		testutil.WaitFor(t, timeout, "b knows how much it lacks", func() bool {
			must(t, errorOf(c.b.admin.WaitCluster(ctx, admin.WaitClusterOptions{})))
			st, err := c.b.admin.Status(ctx, v.Name, admin.Options{})
			return err == nil && st.Behind > 0 == lags
		})
	}
	current, manual, strict := use("current"), use("manual", "maxLoss=manual"), use("strict", "syncMode=sync")
	lagging, tolerant := use("lagging"), use("tolerant", "maxLoss=1h")
	for _, v := range []*volume{lagging, tolerant} {
		awaitLag(v, false)
		must(t, c.b.admin.Wait(ctx, v.Name, "is-fetch-on", admin.Options{})) // an "off" could be older than the pause
		pauseFetch(t, c.b.admin, v)
		c.a.write(v, "lost")
		awaitLag(v, true)
	}
	c.objects.Store(c.a.name, tainted)
	wantRefusal(t, c.b.mount(current), codes.FailedPrecondition, "in use on a.test")

	c.a.marsd.Kill()
	c.a.driver.Kill()
	c.objects.Delete(c.a.name)
	wantRefusal(t, c.b.mount(current), codes.FailedPrecondition, "taints are not known")
	c.objects.Store(c.a.name, `{"spec": {"taints": [{"key": "node.kubernetes.io/unreachable"}]}}`)
	wantRefusal(t, c.b.mount(current), codes.FailedPrecondition, "kubectl taint node a.test")
	c.objects.Store(c.a.name, tainted)
	wantRefusal(t, c.b.mount(manual), codes.FailedPrecondition, "marsadm failover manual")
	wantRefusal(t, c.b.mount(lagging), codes.FailedPrecondition, "it would lose")
	wantRefusal(t, c.b.mount(strict), codes.FailedPrecondition, "set-sync-mode strict async")
	wantRefusal(t, c.b.mount(strict), codes.FailedPrecondition, "set-sync-mode strict async")
	must(t, errorOf(c.b.admin.Failover(ctx, []string{"manual", "lagging"}, admin.FailoverOptions{Yes: true})))
	must(t, errorOf(c.b.admin.SetSyncMode(ctx, "strict", admin.SyncModeOptions{})))
	all := []*volume{current, manual, strict, lagging, tolerant}
	for _, v := range all {
		must(t, c.b.mount(v))
		c.b.wantContent(v, "replicated")
		c.b.write(v, "after the takeover")
		must(t, syscall.Unmount(c.a.target(v), 0)) // a boots
		must(t, syscall.Unmount(c.a.staging(v)+"/device", 0))
	}

	must(t, c.b.marsd.Signal(syscall.SIGSTOP))
	c.c.marsd.Kill()
	c.a.marsd.start()
	c.a.driver.start()
	testutil.WaitFor(t, timeout, "a waits for the other members", func() bool {
		st, _ := c.a.admin.Status(ctx, current.Name, admin.Options{})
		return slices.ContainsFunc(st.Conditions, func(c admin.Condition) bool { return c.Name == "primary-awaits-contact" })
	})
	var refusal error
	testutil.WaitFor(t, timeout, "the driver has deleted its old stage", func() bool {
		refusal = c.a.mount(current)
		return status.Code(refusal) != codes.Aborted
	})
	wantRefusal(t, refusal, codes.FailedPrecondition, "b.test may have newer data")
	must(t, c.b.marsd.Signal(syscall.SIGCONT))
	c.c.marsd.start()
	must(t, c.b.unmount(lagging))
	testutil.WaitFor(t, timeout, "a knows the new primary", func() bool {
		st, _ := c.a.admin.Status(ctx, lagging.Name, admin.Options{})
		return st.Primary == c.b.Name
	})
	c.repeat(func() error { return c.b.mount(lagging) }) // the old stage of a does not keep the volume
	must(t, c.b.unmount(lagging))
	wantRefusal(t, c.a.mount(lagging), codes.FailedPrecondition, "split brain")
	must(t, errorOf(c.a.admin.Invalidate(ctx, lagging.Name, admin.InvalidateOptions{Yes: true})))
	must(t, c.a.admin.Wait(ctx, lagging.Name, "is-consistent", admin.Options{}))
	c.repeat(func() error { return c.a.mount(lagging) })
	c.a.wantContent(lagging, "after the takeover")
	must(t, c.a.unmount(lagging))
	for _, v := range all {
		c.b.discard(v)
	}
	c.awaitEmpty()
}

// TestTaintEndsStartWait: a primary that starts without its replica serves once that node is marked out of service.
func TestTaintEndsStartWait(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	v := c.a.use(newVolume("alone", "block", mib))
	c.a.write(v, "before the outage")
	must(t, c.a.unmount(v))
	for _, n := range []*node{c.b, c.c, c.a} {
		n.marsd.Kill()
	}
	c.a.marsd.start()
	testutil.WaitFor(t, timeout, "a waits for the other members", func() bool {
		st, _ := c.a.admin.Status(t.Context(), v.Name, admin.Options{})
		return slices.ContainsFunc(st.Conditions, func(c admin.Condition) bool { return c.Name == "primary-awaits-contact" })
	})
	wantRefusal(t, c.a.mount(v), codes.FailedPrecondition, "may have newer data")

	c.objects.Store(c.b.name, tainted)
	c.objects.Store(c.c.name, tainted)
	c.repeat(func() error { return c.a.mount(v) })
	c.a.wantContent(v, "before the outage")
	must(t, c.a.unmount(v))
}

// TestDeadNode: a node that is out of service blocks neither a creation nor a deletion.
func TestDeadNode(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	used, begun := c.a.use(newVolume("used", "block", mib)), newVolume("begun", "block", mib, "copies=1")
	c.a.driver.Kill()
	c.a.marsd.Kill()
	ctx, cancel := context.WithCancel(t.Context())
	go func() { _, _ = c.CreateVolume(ctx, begun.CreateVolumeRequest) }()
	c.repeat(func() error { return errorOf(c.c.admin.Placement(ctx, begun.Name)) })
	cancel()
	wantRefusal(t, c.delete(used), codes.FailedPrecondition, "in use")

	c.objects.Store(c.a.name, tainted)
	must(t, c.delete(used))
	c.repeat(func() error { return c.create(begun) })
	must(t, c.b.mount(begun))
	c.b.discard(begun)
	must(t, syscall.Unmount(c.a.target(used), 0)) // a boots
	must(t, syscall.Unmount(c.a.staging(used)+"/device", 0))
	c.a.marsd.start()
	c.a.driver.start()
	c.awaitEmpty()
}

// TestCopyIsRedundant: a copy is not ready while a replica lacks a part of it.
func TestCopyIsRedundant(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c, ctx := newCluster(t), t.Context()
	source := c.a.use(newVolume("source", "block", mib))
	c.a.write(source, "content")
	snapshot, err := c.snapshot(source)
	must(t, err)
	must(t, c.a.unmount(source))
	c.a.driver.Kill() // delays the copy
	v, created := newVolume("copy", "block", mib).fromSnapshot(snapshot), make(chan error, 1)
	go func() { created <- c.create(v) }()
	testutil.WaitFor(t, timeout, "the copy is ordered", func() bool {
		records, _ := c.b.admin.Annotations(ctx)
		return records["csi-task-copy-copy"] != ""
	})
	pauseFetch(t, c.b.admin, v)
	c.a.driver.start()
	testutil.WaitFor(t, timeout, "the copy waits for b", func() bool {
		if len(created) > 0 {
			t.Fatalf("the creation has ended: %v", <-created)
		}
		st, _ := c.a.admin.Status(ctx, v.Name, admin.Options{})
		return slices.ContainsFunc(st.Conditions, func(c admin.Condition) bool { return c.Name == "flush-waits" })
	})
	must(t, errorOf(c.b.admin.Resume(ctx, v.Name, admin.ActivityFetch, admin.SwitchOptions{})))
	must(t, <-created)
	pauseFetch(t, c.b.admin, v)
	must(t, c.a.mount(v))
	c.a.wantContent(v, "content")
	c.a.write(v, "asynchronous again")
	c.a.discard(v)
}

// TestDamagedSuperblock: a volume that no longer looks formatted keeps its data, and so does its copy.
func TestDamagedSuperblock(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	for _, kind := range []string{"ext4", "xfs"} {
		v, raw := c.a.use(newVolume(kind, kind, 16*mib)), newVolume(kind, "block", 0)
		c.a.write(v, "precious")
		must(t, c.a.unmount(v))
		replaceSuperblock := func(block []byte) []byte {
			must(t, c.a.mount(raw))
			f, err := os.OpenFile(c.a.file(raw), os.O_RDWR|os.O_SYNC, 0)
			old := make([]byte, len(block))
			must(t, cmp.Or(err, errorOf(f.ReadAt(old, 0)), errorOf(f.WriteAt(block, 0)), f.Close(), c.a.unmount(raw)))
			return old
		}
		superblock := replaceSuperblock(make([]byte, 4096))
		copied := newVolume(kind+"-copy", kind, mib).fromVolume(v)
		must(t, c.create(copied))
		wantRefusal(t, c.b.mount(v), codes.Internal, "not formatted again")
		wantRefusal(t, c.b.mount(copied), codes.Internal, "not formatted again")
		replaceSuperblock(superblock)
		must(t, c.b.mount(v))
		c.b.wantContent(v, "precious")
		c.b.discard(v)
	}
}

// repeat repeats a call until it succeeds, as Kubernetes does.
func (c *cluster) repeat(call func() error) {
	c.t.Helper()
	var err error
	defer func() {
		if err != nil {
			c.t.Log(err)
		}
	}()
	testutil.WaitFor(c.t, timeout, "a repeated call succeeds", func() bool { err = call(); return err == nil })
}

// TestKills kills the drivers during each call, later each time, until the call succeeds.
func TestKills(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c, random, kills := newCluster(t), rand.New(rand.NewPCG(testutil.Seed(t), 0)), 0
	disturb := func(call func() error) {
		t.Helper()
		delay := 10 * time.Millisecond
		c.repeat(func() error {
			result := make(chan error)
			go func() { result <- call() }()
			select {
			case err := <-result:
				return err
			case <-time.After(delay):
			}
			for _, p := range []*process{c.controller, c.a.driver, c.b.driver} {
				p.restart()
			}
			kills++
			delay += time.Duration(random.Int64N(int64(delay)))
			err := <-result
			c.awaitDrivers()
			return err
		})
	}
	for _, kind := range []string{"ext4", "xfs", "block"} {
		v, snapshot := newVolume(kind, kind, 16*mib, "retention=1h", "syncMode=near"), ""
		disturb(func() error { return c.create(v) })
		disturb(func() error { return c.expand(v, v.made.CapacityBytes+8*mib) })
		disturb(func() error { return c.b.mount(v) })
		c.b.write(v, "first")
		disturb(func() (err error) { snapshot, err = c.snapshot(v); return err })
		c.b.write(v, "later")
		restored := newVolume(kind+"-restored", kind, mib).fromSnapshot(snapshot)
		disturb(func() error { return c.create(restored) })
		disturb(func() error { return c.deleteSnapshot(snapshot) })
		disturb(func() error { return c.b.unmount(v) })
		for want, v := range map[string]*volume{"first": restored, "later": v} {
			disturb(func() error { return c.a.mount(v) })
			c.a.wantContent(v, want)
			disturb(func() error { return c.a.unmount(v) })
			disturb(func() error { return c.delete(v) })
		}
	}
	t.Logf("%d kills", kills)
	c.awaitEmpty()
}

// TestSimultaneousMounts: of two nodes that stage a volume at once, at most one succeeds.
func TestSimultaneousMounts(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c, v := newCluster(t), newVolume("wanted", "block", mib)
	must(t, c.create(v))
	for round := range 20 {
		onB := make(chan error)
		time.AfterFunc(time.Duration(round)*5*time.Millisecond, func() { onB <- c.b.mount(v) })
		if errA, errB := c.a.mount(v), <-onB; errA == nil && errB == nil {
			t.Fatal("both nodes have mounted the volume")
		}
		c.repeat(func() error { return c.a.unmount(v) })
		c.repeat(func() error { return c.b.unmount(v) })
	}
	must(t, c.b.mount(v))
	c.b.discard(v)
}
