//go:build e2e

package csi_test

import (
	"fmt"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// processorTime returns the time that processes have run, without that of their children.
func processorTime(list ...*process) (sum time.Duration) {
	for _, p := range list {
		sum += realnode.ProcessorTime(p.Pid)
	}
	return sum
}

// cost is that of a call, in ms: the mean of its duration, and of the processor time that all processes take for it.
type cost struct {
	call               string
	elapsed, processor float64
}

// measureCosts takes volumes through their life, and returns the cost of each step.
func (c *cluster) measureCosts(beside int) (costs []cost) {
	const count = 15
	const quietTime, idleTime = 12 * time.Second, 5 * time.Second // until marsd takes a resource for idle; between its polls
	all := []*process{c.controller, c.a.driver, c.b.driver, c.a.marsd, c.b.marsd, c.c.marsd}
	time.Sleep(quietTime)
	before := processorTime(all...)
	time.Sleep(idleTime)
	idleShare := (processorTime(all...) - before).Seconds() / idleTime.Seconds()
	var list []*volume
	for i := range count {
		list = append(list, newVolume(fmt.Sprintf("m%d-%d", beside, i), "ext4", 8*mib))
	}
	for _, step := range []struct {
		name string
		call func(*volume) error
	}{{"create", c.create}, {"mount", c.a.mount}, {"unmount", c.a.unmount}, {"delete", c.delete}} {
		begin, before := time.Now(), processorTime(all...)
		for _, v := range list {
			must(c.t, step.call(v))
		}
		elapsed, used := time.Since(begin).Seconds(), (processorTime(all...) - before).Seconds()
		costs = append(costs, cost{step.name, 1000 * elapsed / count, 1000 * (used - idleShare*elapsed) / count})
	}
	return costs
}

// callAll makes a call for each volume, several at a time.
func (c *cluster) callAll(call func(*volume) error, list []*volume) {
	var calls errgroup.Group
	calls.SetLimit(4)
	for _, v := range list {
		calls.Go(func() error { return call(v) })
	}
	must(c.t, calls.Wait())
}

// TestManyVolumes creates 200 volumes and deletes them. It prints for package bench what the calls cost beside 20 and
// beside 200.
func TestManyVolumes(t *testing.T) {
	testutil.Soak(t)
	c := newCluster(t)
	var list []*volume
	for i := range 200 {
		list = append(list, newVolume(fmt.Sprint("v", i), "ext4", 8*mib))
	}
	c.callAll(c.create, list[:20])
	few := c.measureCosts(20)
	c.callAll(c.create, list[20:])
	for i, many := range c.measureCosts(200) {
		fmt.Printf("cost of %s %.1f %.1f ms, processor %.1f %.1f ms\n", many.call, few[i].elapsed, many.elapsed, few[i].processor, many.processor)
	}
	if len(c.leftovers()) < 200 {
		t.Fatal("the search for leftovers does not find the volumes")
	}
	c.callAll(c.delete, list)
	c.awaitEmpty()
}
