package main

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"syscall"
	"time"

	"mars/internal/testkit/realnode"
)

// traceTime is how long the fsyncs of an idle node are counted. Each marsd probes its /mars with one fsync in 10
// seconds.
const traceTime = 20 * time.Second

// idleCost is what an idle marsd uses.
type idleCost struct {
	percent float64 // of a core
	syncs   int     // in traceTime
}

// autoIdleTable compares idle clusters with automatic failover and without voters. All run at the same time.
func autoIdleTable(ctx context.Context, o options, bin string) (*table, error) {
	var clusters []*trio
	var steps []step
	costs := map[*marsNode]*idleCost{}
	for i, resources := range []int{1, 1, o.autoResources, o.autoResources} {
		c, err := startTrio(ctx, o, bin, resources, i%2 == 0)
		if err != nil {
			return nil, err
		}
		defer c.kill()
		clusters = append(clusters, c)
		for _, n := range c.nodes() {
			costs[n] = &idleCost{}
			steps = append(steps, func(context.Context) error { return costs[n].measure(n) })
		}
	}
	time.Sleep(startTime)
	if err := together(ctx, steps...); err != nil {
		return nil, err
	}
	t := &table{Title: "Automatic failover: idle nodes; the goal is at most 1 % of a core more, and no further sync",
		Head: []string{"resources", "node", "CPU % of a core", "without voters", fmt.Sprint("fsyncs in ", traceTime), "without voters"}}
	for i := 0; i < len(clusters); i += 2 {
		for k, role := range []string{"primary", "standby", "witness"} {
			with, without := costs[clusters[i].nodes()[k]], costs[clusters[i+1].nodes()[k]]
			t.Rows = append(t.Rows, []string{fmt.Sprint(clusters[i].resources), role,
				figures(2, with.percent), figures(2, without.percent), fmt.Sprint(with.syncs), fmt.Sprint(without.syncs)})
		}
	}
	return t, nil
}

// tracedSync leaves out sync_file_range, which makes nothing durable.
var tracedSync = regexp.MustCompile(`sync(fs)?\(`)

// measure takes the processor time first, because strace slows marsd down.
func (c *idleCost) measure(n *marsNode) (err error) {
	before := cpu(n.proc.Pid)
	time.Sleep(idleTime)
	c.percent = 100 * (cpu(n.proc.Pid) - before) / idleTime.Seconds()
	c.syncs, err = countSyncs(n, traceTime)
	return err
}

// countSyncs returns how many syncs a marsd makes in the next interval.
func countSyncs(n *marsNode, interval time.Duration) (int, error) {
	cmd := exec.Command("strace", "--follow-forks", "--trace=/sync", "--signal=none", fmt.Sprint("--attach=", n.proc.Pid))
	trace, err := realnode.Start(cmd, realnode.Log(n.Path("syncs")))
	if err != nil {
		return 0, err
	}
	time.Sleep(interval)
	if err := trace.Signal(syscall.SIGTERM); err != nil {
		return 0, fmt.Errorf("stop strace: %w\n%s", err, trace.Log.Tail(5))
	}
	_ = trace.Wait() // it reports the signal
	return len(tracedSync.FindAllString(trace.Log.Text(), -1)), nil
}
