package csi_test

import (
	"fmt"
	"testing"
	"time"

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

// printCosts takes ten volumes through their life, and prints the mean cost of each step.
func (c *cluster) printCosts(beside int) {
	const count = 10
	drivers, daemons := []*process{c.controller, c.a.driver, c.b.driver}, []*process{c.a.marsd, c.b.marsd, c.c.marsd}
	var list []*volume
	for i := range count {
		list = append(list, newVolume(fmt.Sprintf("m%d-%d", beside, i), "ext4", 8*mib))
	}
	for _, step := range []struct {
		name string
		call func(*volume) error
	}{{"create", c.create}, {"mount", c.a.mount}, {"unmount", c.a.unmount}, {"delete", c.delete}} {
		begin, driver, daemon := time.Now(), processorTime(drivers...), processorTime(daemons...)
		for _, v := range list {
			must(c.t, step.call(v))
		}
		c.t.Logf("%s beside %d volumes: %v; processor time of the drivers %v, of all marsd %v", step.name, beside,
			(time.Since(begin) / count).Round(time.Millisecond), (processorTime(drivers...)-driver)/count, (processorTime(daemons...)-daemon)/count)
	}
}

// TestManyVolumes creates 200 volumes and deletes them. It prints what the calls cost beside 20 and beside 200.
func TestManyVolumes(t *testing.T) {
	testutil.Soak(t)
	c := newCluster(t)
	var list []*volume
	for i := range 200 {
		list = append(list, newVolume(fmt.Sprint("v", i), "ext4", 8*mib))
		if must(t, c.create(list[i])); len(list) == 20 || len(list) == 200 {
			c.printCosts(len(list))
		}
	}
	if len(c.leftovers()) < 200 {
		t.Fatal("the search for leftovers does not find the volumes")
	}
	for _, v := range list {
		must(t, c.delete(v))
	}
	c.awaitEmpty()
}
