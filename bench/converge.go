package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"mars/cluster"
	"mars/internal/format/schema"
	"mars/symlinktree"
	"mars/transport"
)

// convergeTable measures how long it takes until all nodes know a link that was written on one of them. All nodes run
// in this process and share its processors. They use TLS over loopback and gossip, as in production.
func convergeTable(ctx context.Context, o options, rep *report) error {
	if !o.rows.MatchString("converge") {
		return nil
	}
	t := &table{Title: "Convergence", Head: []string{"nodes", "all connected after s", "for CPU s",
		"then idle: CPU of one core", "known to all after ms: p50", "p99", "max"}}
	for _, n := range o.nodes {
		c, err := convergeOnce(ctx, o, n)
		if err != nil {
			return fmt.Errorf("%d nodes: %w", n, err)
		}
		t.Rows = append(t.Rows, []string{fmt.Sprint(n), fmt.Sprintf("%.1f", c.joined.Seconds()),
			fmt.Sprintf("%.1f", c.joinedCPU.Seconds()), fmt.Sprintf("%.0f %%", 100*c.idle),
			fmt.Sprintf("%.0f", quantile(c.ms, 0.5)), fmt.Sprintf("%.0f", quantile(c.ms, 0.99)), fmt.Sprintf("%.0f", quantile(c.ms, 1))})
	}
	rep.add(t)
	return nil
}

const (
	convergeChanges = 40
	convergePatient = 4 * time.Minute
	convergeIdle    = 10 * time.Second
)

func parseNodes(v string) (list []int, err error) {
	for f := range strings.SplitSeq(v, ",") {
		n, err := strconv.Atoi(f)
		if err != nil || n < 2 || n > 10000 {
			return nil, fmt.Errorf("invalid number of nodes %q, want 2 to 10000", f)
		}
		list = append(list, n)
	}
	return list, nil
}

type convergeNode struct {
	*cluster.Node
	name, root string
}

// convergence has the results for one number of nodes.
type convergence struct {
	joined, joinedCPU time.Duration
	idle              float64 // used processors while idle
	ms                []float64
}

// ownCPU returns the processor time that this process has used.
func ownCPU() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func convergeOnce(ctx context.Context, o options, count int) (c convergence, err error) {
	dir, err := tempIn(o, fmt.Sprintf("converge-%d", count))
	if err != nil {
		return c, err
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	secret := transport.NewSecret()
	stamp := symlinktree.Stamp(time.Now().Add(-time.Hour).Truncate(time.Hour).UnixNano())
	addr := func(i int) string { return fmt.Sprintf("127.66.%d.%d:7777", i/200, 1+i%200) }
	name := func(i int) string { return fmt.Sprintf("node%d", i) }
	var nodes []*convergeNode
	for i := range count {
		n := &convergeNode{name: name(i), root: filepath.Join(dir, name(i))}
		if err := os.Mkdir(n.root, 0o700); err != nil {
			return c, err
		}
		t, err := symlinktree.Open(n.root, symlinktree.Options{Node: n.name})
		if err != nil {
			return c, err
		}
		errs := []error{t.SetAt(schema.UUID.Path, "bench_1.000000000", stamp)}
		for j := range count {
			errs = append(errs, t.SetAt(schema.Address.Of(name(j)).Path, addr(j), stamp+1+symlinktree.Stamp(j)))
		}
		if err := errors.Join(errs...); err != nil {
			return c, err
		}
		cfg := cluster.DefaultConfig(n.root, n.name)
		cfg.Bind = addr(i)
		cfg.NBDDir = filepath.Join(dir, "nbd")
		cfg.Log = slog.New(slog.DiscardHandler)
		if cfg.Identity, err = transport.NewIdentity(secret, n.name, filepath.Join(dir, n.name+".key")); err != nil {
			return c, err
		}
		if n.Node, err = cluster.NewNode(cfg); err != nil {
			return c, err
		}
		nodes = append(nodes, n)
	}
	if o.profile != "" {
		stop, err := profileSelf(filepath.Join(o.profile, fmt.Sprintf("converge-%d.cpu.pprof", count)))
		if err != nil {
			return c, err
		}
		defer stop()
	}
	began, cpu := time.Now(), ownCPU()
	for _, n := range nodes {
		running.Go(func() {
			if err := n.Run(ctx); err != nil && ctx.Err() == nil {
				fmt.Fprintf(os.Stderr, "%s: %v\n", n.name, err)
			}
		})
	}
	for _, n := range nodes {
		<-n.Ready()
	}
	// Wait until each node has a heartbeat of every other one.
	for _, n := range nodes {
		for _, m := range nodes {
			if err := n.knows(ctx, schema.Time.Of(m.name).Path, ""); err != nil {
				return c, err
			}
		}
	}
	c.joined, c.joinedCPU = time.Since(began), ownCPU()-cpu
	began, cpu = time.Now(), ownCPU()
	time.Sleep(convergeIdle)
	c.idle = (ownCPU() - cpu).Seconds() / time.Since(began).Seconds()
	for i := range convergeChanges {
		time.Sleep(250 * time.Millisecond)
		writer := nodes[i%count]
		path, value := fmt.Sprintf("userspace/x%d", i%8), fmt.Sprint(i)
		at := time.Now()
		if err := writer.Tree().Set(path, value); err != nil {
			return c, err
		}
		for _, n := range nodes {
			if err := n.knows(ctx, path, value); err != nil {
				return c, err
			}
		}
		c.ms = append(c.ms, float64(time.Since(at).Microseconds())/1000)
	}
	return c, nil
}

// profileSelf writes a CPU profile of this process until stop is called.
func profileSelf(name string) (stop func(), err error) {
	f, err := os.Create(name)
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		f.Close()
		return nil, err
	}
	return func() { pprof.StopCPUProfile(); f.Close() }, nil
}

// knows waits until the node has the link with the value, or with any value if it is empty.
func (n *convergeNode) knows(ctx context.Context, path, value string) error {
	for end := time.Now().Add(convergePatient); ; time.Sleep(time.Millisecond) {
		if v, ok := n.Tree().Get(path); ok && (value == "" || v == value) {
			return nil
		}
		if time.Now().After(end) || ctx.Err() != nil {
			return fmt.Errorf("%s does not know %s -> %s", n.name, path, value)
		}
	}
}
