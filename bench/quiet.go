package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/nbdclient"
	"mars/internal/sys/wait"
)

// quietRelease is the version to which the goals of the quiet rows refer.
const quietRelease = "e04bd93"

const (
	trickleResources = 50
	trickleWarmUp    = 15 * time.Second
	trickleTime      = 15 * time.Second // of the processor time, and again of the syncs
	restingResources = 500
	wakeTime         = 15 * time.Second // in which all work after a wake-up is done
)

// quietFigure is a result of a quiet row. Less is better.
type quietFigure struct {
	what string
	goal float64 // as a multiple of the figure of quietRelease
}

// quietRow is a measurement with a primary and a secondary of many small resources.
type quietRow struct {
	name      string
	resources int
	figures   []quietFigure
	measure   func(ctx context.Context, o options, running []*marsNode) ([]float64, error) // in the order of figures
}

func quietRows() []quietRow {
	return []quietRow{
		{"quiet-trickle", trickleResources, []quietFigure{
			{"50 resources that write a little: primary, % of a core", 0.5}, {"the same: secondary", 0.5},
			{"50 resources that write a little: primary, syncs/s", 0.5}, {"the same: secondary", 0.5},
		}, measureTrickle},
		{"quiet-wake", restingResources, []quietFigure{{"waking 500 idle resources, processor seconds", 0.3}}, measureWake},
		{"quiet-start", restingResources, []quietFigure{
			{"start with 500 resources: first device, s", 0.33}, {"the same: last device", 1},
		}, measureStart},
	}
}

// quietTable compares the costs of many resources that do little with those in another version.
func quietTable(ctx context.Context, o options, bin string, rep *report) error {
	t := &table{Title: "Quiet resources beside " + o.quietBase, Head: []string{"what", "ratio", "goal", "marsd / " + o.quietBase}}
	base := ""
	for _, row := range quietRows() {
		if !o.rows.MatchString(row.name) {
			continue
		}
		if base == "" {
			var err error
			if base, err = otherPrograms(o, "quiet", o.quietBase); err != nil || base == "" {
				return err
			}
		}
		if err := row.compare(ctx, o, [2]string{bin, base}, t); err != nil {
			return fmt.Errorf("%s: %w", row.name, err)
		}
	}
	if len(t.Rows) > 0 {
		rep.add(t)
	}
	return nil
}

// compare lets two versions take turns, and adds the medians to t.
func (r quietRow) compare(ctx context.Context, o options, programs [2]string, t *table) error {
	samples := make([][2][]float64, len(r.figures))
	for round := range o.quietRounds {
		for turn := range programs {
			version := (round + turn) % len(programs)
			own := o
			if version > 0 {
				own.profile = "" // the other version is built without profiles
			}
			err := onIdlePair(ctx, own, programs[version], r.resources, func(nodes []*marsNode) error {
				values, err := r.measure(ctx, own, nodes)
				for i, v := range values {
					samples[i][version] = append(samples[i][version], v)
				}
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	for i, f := range r.figures {
		ours, theirs := median(samples[i][0]), median(samples[i][1])
		t.row(f.what, ours/theirs, f.goal, fmt.Sprintf("%.2f / %.2f", ours, theirs))
	}
	return nil
}

// measureTrickle takes the processor time first, because strace slows marsd down.
func measureTrickle(ctx context.Context, o options, nodes []*marsNode) ([]float64, error) {
	load, stop := context.WithCancel(ctx)
	defer stop()
	percent, syncs := make([]float64, len(nodes)), make([]float64, len(nodes))
	var measurements []step
	for i, n := range nodes {
		measurements = append(measurements, func(context.Context) error {
			time.Sleep(trickleWarmUp)
			profile := startProfile(o, &n.server, "quiet-trickle-"+n.Name, trickleTime)
			percent[i] = 100 * processorDuring(n, trickleTime) / trickleTime.Seconds()
			count, err := countSyncs(n, trickleTime)
			syncs[i] = float64(count) / trickleTime.Seconds()
			if profile != nil {
				err = errors.Join(err, profile.finish())
			}
			return err
		})
	}
	var clients sync.WaitGroup
	errs := make([]error, trickleResources)
	for i := range errs {
		clients.Go(func() { errs[i] = trickle(load, nodes[0], string(idleResource(i))) })
	}
	err := together(ctx, measurements...)
	stop()
	clients.Wait()
	return append(percent, syncs...), cmp.Or(err, cmp.Or(errs...))
}

// trickle gives a resource four writes of 8 KiB and a FLUSH a second, until ctx ends.
func trickle(ctx context.Context, n *marsNode, resource string) error {
	const blockSize, blocks, perSecond = 8 << 10, 128, 4
	c, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: n.Socket(resource), Export: resource})
	if err != nil {
		return err
	}
	defer c.Close()
	data, noise := make([]byte, blockSize), rand.NewChaCha8([32]byte{})
	time.Sleep(rand.N(time.Second))
	tick := time.NewTicker(time.Second / perSecond)
	defer tick.Stop()
	for i := 0; wait.For(ctx, tick.C) == nil; i++ {
		_, _ = noise.Read(data) // it cannot fail
		err := c.Write(ctx, data, rand.Int64N(blocks)*blockSize)
		if err == nil && i%perSecond == 0 {
			err = c.Flush(ctx)
		}
		if err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// processorDuring returns the processor seconds that a marsd uses in the next interval.
func processorDuring(n *marsNode, interval time.Duration) float64 {
	before := cpu(n.proc.Pid)
	time.Sleep(interval)
	return cpu(n.proc.Pid) - before
}

// measureWake wakes all resources of the primary once. What it uses without a wake-up does not count.
func measureWake(_ context.Context, _ options, nodes []*marsNode) ([]float64, error) {
	n := nodes[0]
	time.Sleep(quietTime) // the secondary's last links have woken the primary
	resting := processorDuring(n, wakeTime)
	if err := os.Symlink("1", filepath.Join(n.Root(), schema.Trigger.Of(n.Name).Path)); err != nil {
		return nil, err
	}
	return []float64{processorDuring(n, wakeTime) - resting}, nil
}

// measureStart stops both nodes, and starts them together.
func measureStart(ctx context.Context, o options, nodes []*marsNode) ([]float64, error) {
	for _, n := range nodes {
		n.stop()
	}
	took, err := startPair(ctx, nodes, restingResources)
	return []float64{took.first.Seconds(), took.last.Seconds()}, err
}
