package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"mars/internal/sys/nbdclient"
)

const (
	failoverResources = 200
	quietTime         = 12 * time.Second // until marsd takes a resource for idle
)

// manyTable measures commands in clusters with hundreds of resources.
func manyTable(ctx context.Context, o options, bin string, rep *report) error {
	t := &table{Title: "Many resources", Head: []string{"what", "result", "goal", "measured"}}
	for _, row := range []struct {
		name      string
		resources int
		measure   func(context.Context, options, []*marsNode, *table) error
	}{{"many-views", commandResources, measureViews}, {"many-takeover", failoverResources, measureNodeFailover}} {
		if !o.rows.MatchString(row.name) {
			continue
		}
		if err := onIdlePair(ctx, o, bin, row.resources, func(nodes []*marsNode) error { return row.measure(ctx, o, nodes, t) }); err != nil {
			return err
		}
	}
	if o.rows.MatchString("many-csi") {
		if err := measureCSI(ctx, t); err != nil {
			return err
		}
	}
	if len(t.Rows) > 0 {
		rep.add(t)
	}
	return nil
}

// onIdlePair calls measure with a primary and a secondary of idle resources.
func onIdlePair(ctx context.Context, o options, bin string, resources int, measure func([]*marsNode) error) error {
	dir, err := tempIn(o, "many")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	nodes, err := startPlanted(ctx, o, bin, dir, resources)
	if err != nil {
		return err
	}
	for _, n := range nodes {
		defer func() { n.stop() }() // measure may start it again
	}
	time.Sleep(quietTime)
	return measure(nodes)
}

func measureViews(ctx context.Context, o options, nodes []*marsNode, t *table) error {
	for _, command := range []string{"view all", "check"} {
		var elapsed, processor []float64
		for range max(o.rounds, 9) {
			cmd, begin := nodes[0].Marsadm(ctx, strings.Fields(command)...), time.Now()
			if out, err := cmd.CombinedOutput(); err != nil && (command != "check" || cmd.ProcessState.ExitCode() != 1) { // 1 is a warning
				return fmt.Errorf("marsadm %s: %w\n%s", command, err, out)
			}
			elapsed, processor = append(elapsed, 1000*time.Since(begin).Seconds()), append(processor, processorMS(cmd))
		}
		t.row(fmt.Sprintf("%s of %d resources, ms", command, commandResources), median(elapsed), 100,
			fmt.Sprintf("%.0f ms of processor time", median(processor)))
	}
	return nil
}

// measureNodeFailover kills the primary, and measures the time until each device has answered a read on the other node.
func measureNodeFailover(ctx context.Context, o options, nodes []*marsNode, t *table) error {
	const goal = 20 * time.Second
	a, b := nodes[0], nodes[1]
	profile := startProfile(o, &b.server, "many-takeover", goal)
	a.proc.Kill()
	cmd := b.Marsadm(ctx, "failover", "--from", a.Name, "--max-loss=60s")
	begin := time.Now()
	before := cpu(b.proc.Pid)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("marsadm failover: %w\n%s", err, out)
	}
	for i := range failoverResources {
		if err := b.readOnce(ctx, string(idleResource(i))); err != nil {
			return err
		}
	}
	t.row(fmt.Sprintf("failover --from of %d resources, s", failoverResources), time.Since(begin).Seconds(), goal.Seconds(),
		fmt.Sprintf("processor time: marsadm %.1f s, marsd %.1f s", processorMS(cmd)/1000, cpu(b.proc.Pid)-before))
	if profile != nil {
		return profile.finish()
	}
	return nil
}

// readOnce reads the first block of a resource.
func (n *marsNode) readOnce(ctx context.Context, resource string) error {
	c, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: n.Socket(resource), Export: resource})
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Read(ctx, make([]byte, 4096), 0)
}

// measureCSI runs the test that has a client instead of Kubernetes, and adds the costs that it prints.
func measureCSI(ctx context.Context, t *table) error {
	cmd := exec.CommandContext(ctx, "go", "test", "-tags=e2e", "-vet=off", "-count=1", "-v", "-run=^TestManyVolumes$", "mars/e2e/csi")
	cmd.Env = append(cmd.Environ(), "MARS_TESTS=soak")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("measure the CSI driver: %w\n%s", err, out)
	}
	before := len(t.Rows)
	for line := range strings.Lines(string(out)) {
		var call string
		var few, many, fewCPU, manyCPU float64
		if _, err := fmt.Sscanf(line, "cost of %s %f %f ms, processor %f %f ms", &call, &few, &many, &fewCPU, &manyCPU); err == nil {
			t.row("CSI "+call+" beside 200 / 20 volumes", many/few, 1.2,
				fmt.Sprintf("%.0f / %.0f ms; processor time %.0f / %.0f ms", many, few, manyCPU, fewCPU))
		}
	}
	if len(t.Rows) == before {
		t.Rows = append(t.Rows, []string{"CSI", "-", "1.2", "needs root and nbdfuse"})
	}
	return nil
}
