package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// benchVolumes is the number of volumes that volumeTable compares with one.
const benchVolumes = 16

// volumeTable compares a resource of many volumes with a resource of one volume that is as large as all of them. Both
// have as many clients.
func volumeTable(ctx context.Context, o options, bin string, rep *report) error {
	if !o.rows.MatchString("volumes") {
		return nil
	}
	o.size = o.syncSize
	t := &table{
		Title: fmt.Sprintf("Volumes: %d clients on %d MiB, until the disks have all writes", benchVolumes, o.size>>20),
		Head:  []string{"what", fmt.Sprint(benchVolumes, " volumes"), "one volume", "ratio", "goal"},
	}
	var resources [2]*volumeResource
	for i, count := range []int{benchVolumes, 1} {
		dir, err := tempIn(o, fmt.Sprint("volumes", count))
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		if resources[i], err = startVolumes(ctx, o, bin, dir, fmt.Sprint("127.0.0.", 61+i), count); err != nil {
			return fmt.Errorf("volumes: %w", err)
		}
		defer resources[i].stop()
	}
	each := o.size / benchVolumes
	for _, l := range []load{
		{name: "1 MiB writes in order", block: 1 << 20, seq: true, depth: 2, conns: 1, count: each >> 20},
		{name: "4 KiB random writes", block: 4096, depth: 2, conns: 1, count: each / 4096 / 2},
		{name: "4 KiB random writes, FLUSH after 16", block: 4096, depth: 1, conns: 1, flush: 16, count: each / 4096 / 4},
		{name: "4 KiB random reads", block: 4096, reads: 100, depth: 2, conns: 1, count: each / 4096},
	} {
		var rates [2][]float64
		for round := range 2 * o.rounds {
			i := (round + round/2) % 2 // the first resource of a round changes
			rate, err := resources[i].rate(ctx, o, l)
			if err != nil {
				return fmt.Errorf("volumes: %w", err)
			}
			rates[i] = append(rates[i], rate)
		}
		t.Rows = append(t.Rows, comparedRow(l.name+", MB/s", rates[0], rates[1], "0.9"))
	}
	rep.add(t)
	return nil
}

// volumeResource is a node with one resource, and the exports of its volumes.
type volumeResource struct {
	*marsNode
	volumes []*server
}

// startVolumes starts a node whose resource has count volumes of o.size bytes in all. Their disks are written once.
func startVolumes(ctx context.Context, o options, bin, dir, ip string, count int) (*volumeResource, error) {
	n, err := newMarsNode(bin, dir, "nodea", ip, filepath.Join(dir, "secret"))
	if err != nil {
		return nil, err
	}
	content := slices.Repeat([]byte{1}, int(o.size)/count)
	if err := os.WriteFile(n.disk, content, 0o600); err != nil {
		return nil, err
	}
	if err := n.create(ctx); err != nil {
		return nil, err
	}
	r := &volumeResource{n, []*server{&n.server}}
	for i := 1; i < count && err == nil; i++ {
		name := fmt.Sprint("v", i)
		if err = os.WriteFile(n.disk+name, content, 0o600); err == nil {
			_, err = n.adm(ctx, "add-volume", "r0", name, n.disk+name)
		}
		r.volumes = append(r.volumes, &server{export: "r0." + name,
			socket: n.Socket("r0." + name), proc: n.proc})
	}
	if err != nil {
		n.stop()
	}
	return r, err
}

// rate runs a load with benchVolumes clients, which are spread over the volumes, and returns MB/s.
func (r *volumeResource) rate(ctx context.Context, o options, l load) (float64, error) {
	o.size /= int64(len(r.volumes))
	l.conns = benchVolumes / len(r.volumes)
	begin, errs := time.Now(), make([]error, len(r.volumes))
	var wg sync.WaitGroup
	for i, v := range r.volumes {
		wg.Go(func() { _, errs[i] = drive(ctx, v, l, o) })
	}
	wg.Wait()
	if l.reads == 0 {
		errs = append(errs, r.writeBack(ctx))
	}
	return float64(benchVolumes*l.count*l.block) / 1e6 / time.Since(begin).Seconds(), errors.Join(errs...)
}
