package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/internal/sys/wait"
	"mars/internal/testkit/packetpath"
)

// distantFlushTable measures how long applications in synchronous mode wait for a distant replica.
func distantFlushTable(ctx context.Context, o options, bin string, rep *report) error {
	t := &table{Title: "Writes and their FLUSH in synchronous mode, over 150 ms with " + o.distanceTCP,
		Head: []string{"row", "Mbit/s", "count", "first, s", "median", "p99", "longest", "goal"}}
	for _, row := range []struct {
		name, goal string
		mbit       int64
		queue      time.Duration
		measure    func(*distantPair, context.Context) (seconds []float64, err error)
	}{
		{"distance-burst", "2 s", 1000, 0, (*distantPair).flushBursts},
		{"distance-neighbours", "p99 0.45 s", 20, 2 * time.Second, (*distantPair).flushBesideOverload},
	} {
		if !o.rows.MatchString(row.name) {
			continue
		}
		p := newDistantPair(o, bin, row.name, row.mbit)
		p.shape.Queue = row.queue
		var seconds []float64
		err := p.start(ctx)
		if err == nil {
			seconds, err = row.measure(p, ctx)
		}
		p.stop()
		if err != nil {
			return fmt.Errorf("%s: %w", row.name, err)
		}
		t.Rows = append(t.Rows, []string{row.name, fmt.Sprint(row.mbit), fmt.Sprint(len(seconds)), figures(2, seconds[0]),
			figures(2, median(seconds)), figures(2, quantile(seconds, 0.99)), figures(2, quantile(seconds, 1)), row.goal})
	}
	if len(t.Rows) > 0 {
		rep.add(t)
	}
	return nil
}

// synchronous turns the delay of the WAN on for good, and then replicates r0 in synchronous mode.
func (p *distantPair) synchronous(ctx context.Context) error {
	p.path.Set(p.shape)
	return inOrder(ctx, p.replicate("r0"), p.a.command("set-sync-mode", "r0", "sync", "1"), p.a.command("wait-cluster"),
		p.a.writeAtRate("r0", 4096, unlimited))
}

// flushes writes and flushes so many bytes after each pause, and returns the seconds of each time.
func (p *distantPair) flushes(ctx context.Context, count int, bytes int64, pause time.Duration) (seconds []float64, err error) {
	for range count {
		if err := wait.Sleep(ctx, pause); err != nil {
			return nil, err
		}
		begin := time.Now()
		if err := p.a.writeAtRate("r0", bytes, unlimited)(ctx); err != nil {
			return nil, err
		}
		seconds = append(seconds, time.Since(begin).Seconds())
	}
	return seconds, nil
}

// flushBursts measures checkpoints of 64 MiB on an idle WAN. TCP begins each with a slow start.
func (p *distantPair) flushBursts(ctx context.Context) ([]float64, error) {
	if err := p.synchronous(ctx); err != nil {
		return nil, err
	}
	return p.flushes(ctx, 5, 64<<20, 3*time.Second)
}

// flushBesideOverload measures commits of 8 KiB, from the time at which four other resources begin to write twice as
// much as the WAN carries.
func (p *distantPair) flushBesideOverload(ctx context.Context) ([]float64, error) {
	var writers []step
	for i := range 4 {
		name := fmt.Sprint("busy", i)
		if err := p.replicate(name)(ctx); err != nil {
			return nil, err
		}
		writers = append(writers, p.a.writeAtRate(name, 2*p.amount(), p.shape.Rate/2))
	}
	if err := p.synchronous(ctx); err != nil {
		return nil, err
	}
	load, stop := context.WithCancel(ctx)
	ended := make(chan error)
	go func() { ended <- together(load, writers...) }()
	seconds, err := p.flushes(ctx, 1+int(p.o.distanceTime/packetpath.Distant), 8<<10, 50*time.Millisecond)
	stop()
	if loadErr := <-ended; !errors.Is(loadErr, context.Canceled) {
		err = errors.Join(err, loadErr)
	}
	return seconds, err
}
