package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
	"mars/transport"
)

// idleResources lists the numbers of resources in the idle table.
var idleResources = []int{1, 100, 500}

// idleTable measures what marsd uses on two idle nodes, with one resource and with hundreds. Node a is the primary of
// all.
func idleTable(ctx context.Context, o options, bin string, rep *report) error {
	t := &table{Title: fmt.Sprintf("Idle, %v", idleTime),
		Head: []string{"resources", "node", "CPU % of a core", "RSS MiB", "threads", "file descriptors"}}
	for _, n := range idleResources {
		if !o.rows.MatchString(fmt.Sprint("idle-", n)) {
			continue
		}
		rows, err := idleOnce(ctx, o, bin, n)
		if err != nil {
			return err
		}
		t.Rows = append(t.Rows, rows...)
	}
	if len(t.Rows) == 0 {
		return nil
	}
	rep.add(t)
	return nil
}

const (
	// idleTime is the duration of a measurement. It includes everything that marsd does once a minute.
	idleTime = time.Minute
	// startTime is how long the nodes run before the measurement. After one minute marsd reads the directories again
	// that have changed at the start.
	startTime = 2 * time.Minute
)

func idleOnce(ctx context.Context, o options, bin string, resources int) (rows [][]string, err error) {
	dir, err := tempIn(o, fmt.Sprintf("idle-%d", resources))
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	nodes, err := startPlanted(ctx, o, bin, dir, resources)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		defer n.stop()
	}
	time.Sleep(startTime)
	var before []float64
	for _, n := range nodes {
		before = append(before, cpu(n.proc.Pid))
	}
	var profiles []*profiling
	for _, n := range nodes {
		if p := startProfile(o, &n.server, fmt.Sprintf("idle-%d-%s", resources, n.Name), idleTime); p != nil {
			profiles = append(profiles, p)
		}
	}
	time.Sleep(idleTime)
	for _, p := range profiles {
		if err := p.finish(); err != nil {
			return nil, err
		}
	}
	for i, n := range nodes {
		pid := n.proc.Pid
		used := cpu(pid) - before[i]
		now, _ := rss(pid)
		rows = append(rows, []string{fmt.Sprint(resources), n.Name, fmt.Sprintf("%.2f", 100*used/idleTime.Seconds()),
			fmt.Sprint(now >> 20), fmt.Sprint(entries(pid, "task")), fmt.Sprint(entries(pid, "fd"))})
	}
	return rows, nil
}

// startPlanted starts a primary and a secondary of small resources. After an error, the end of ctx kills them.
func startPlanted(ctx context.Context, o options, bin, dir string, resources int) ([]*marsNode, error) {
	nodes, err := plantPair(o, bin, dir, resources)
	if err != nil {
		return nil, err
	}
	_, err = startPair(ctx, nodes, resources)
	return nodes, err
}

// plantPair prepares the trees and disks of a primary and a secondary.
func plantPair(o options, bin, dir string, resources int) (nodes []*marsNode, err error) {
	secret := filepath.Join(dir, "secret")
	if err := transport.WriteSecret(secret, transport.NewSecret()); err != nil {
		return nil, err
	}
	for i, name := range []string{"nodea", "nodeb"} {
		n, err := newMarsNode(bin, filepath.Join(dir, name), name, fmt.Sprintf("127.0.0.%d", 66+i), secret)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, n)
	}
	for _, n := range nodes {
		if err := plant(n, nodes, resources); err != nil {
			return nil, err
		}
		if o.profile != "" {
			n.pprof = filepath.Join(dir, n.Name+".pprof")
		}
	}
	return nodes, nil
}

// startTimes tells how long after the start of marsd the first and the last device have appeared.
type startTimes struct{ first, last time.Duration }

// startPair starts the nodes of plantPair, and waits until all resources have a device and replicate.
func startPair(ctx context.Context, nodes []*marsNode, resources int) (took startTimes, err error) {
	begin := time.Now()
	var devices, copies []string // the links that are not 1 yet
	for i := range resources {
		devices = append(devices, filepath.Join(nodes[0].Root(), schema.StatusDir.Of(idleResource(i), "nodea").Path+"/if-on"))
		copies = append(copies, filepath.Join(nodes[1].Root(), schema.StatusDir.Of(idleResource(i), "nodeb").Path+"/is-copying"))
	}
	for _, n := range nodes {
		if err := n.daemon(ctx); err != nil {
			return took, err
		}
	}
	isSet := func(link string) bool {
		v, _ := os.Readlink(link)
		return v == "1"
	}
	for ; len(devices)+len(copies) > 0; time.Sleep(100 * time.Millisecond) {
		if time.Since(begin) > 10*time.Minute || ctx.Err() != nil {
			return took, fmt.Errorf("%s does not become 1", slices.Concat(devices, copies)[0])
		}
		missing := len(devices)
		devices = slices.DeleteFunc(devices, isSet)
		copies = slices.DeleteFunc(copies, isSet)
		if len(devices) < missing {
			took.last = time.Since(begin)
			took.first = cmp.Or(took.first, took.last)
		}
	}
	return took, nil
}

func entries(pid int, what string) int {
	list, _ := os.ReadDir(fmt.Sprintf("/proc/%d/%s", pid, what))
	return len(list)
}

func idleResource(i int) symlinktree.Resource {
	return symlinktree.Resource(fmt.Sprintf("r%d", i))
}

// plant writes the tree of a cluster whose resources were created and synced long ago.
func plant(n *marsNode, nodes []*marsNode, resources int) error {
	t, err := symlinktree.Open(n.Root(), symlinktree.Options{Node: n.Name})
	if err != nil {
		return err
	}
	stamp, errs := symlinktree.Stamp(time.Now().Add(-time.Hour).Truncate(time.Hour).UnixNano()), []error(nil)
	set := func(path, value string) {
		stamp++
		errs = append(errs, t.SetAt(path, value, stamp))
	}
	first := nodes[0].Name
	v0 := symlinktree.Version{Digest: symlinktree.ZeroDigest, Origin: first}
	v1 := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: 1, Origin: first, Prev: v0.Head()}
	set(schema.UUID.Path, "bench_1.000000000")
	for _, m := range nodes {
		set(schema.Address.Of(m.Name).Path, m.Addr)
	}
	for i := range resources {
		r := idleResource(i)
		disk := filepath.Join(n.Dir, "disk-"+string(r))
		if err := errors.Join(os.WriteFile(disk, nil, 0o600), os.Truncate(disk, 1<<20)); err != nil {
			return err
		}
		set(schema.Size.Of(r).Path, "1048576")
		set(schema.Primary.Of(r).Path, first)
		set(schema.MaxNr.Of(r).Path, "1")
		for _, m := range nodes {
			set(schema.Disk.Of(r, m.Name).Path, filepath.Join(m.Dir, "disk-"+string(r)))
			set(schema.Device.Of(r, m.Name).Path, string(r))
			for _, sw := range []string{"attach", "connect", "sync",
				"allow-replay"} {
				set(schema.TodoDir.Of(r, m.Name).Path+"/"+sw, "1")
			}
			set(schema.SyncStatus.Of(r, m.Name).Path, "1048576")
			set(schema.Replay.Of(r, m.Name).Path, symlinktree.Replay{Seq: 1, Origin: first}.String())
			if m.Name == first {
				set(schema.Version.Of(r, 0, m.Name).Path, v0.String())
			}
			set(schema.Version.Of(r, 1, m.Name).Path, v1.String())
		}
		if n.Name == first {
			if err := os.WriteFile(filepath.Join(n.Root(), schema.Log.Of(r, 1, first).Path), nil, 0o600); err != nil {
				return err
			}
		}
	}
	return errors.Join(errs...)
}
