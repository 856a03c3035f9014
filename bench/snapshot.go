package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// snapshotTable measures what snapshots cost: taking one, reading one, writes of clients, and memory.
func snapshotTable(ctx context.Context, o options, bin string, rep *report) error {
	if !o.rows.MatchString("snapshot") {
		return nil
	}
	o.size = o.syncSize / 2
	o.rounds = min(o.rounds, 3)
	o.runtime = max(o.runtime, time.Second)
	t := &table{Title: fmt.Sprintf("Snapshots: reads and writes on %d MiB, with a replica", o.size>>20),
		Head: []string{"what", "with a snapshot", "without", "ratio", "goal"}}
	for _, measure := range []func(context.Context, options, string, string) ([][]string, error){hugeSnapshotRows, pairSnapshotRows} {
		dir, err := tempIn(o, "snapshot")
		if err != nil {
			return err
		}
		rows, err := measure(ctx, o, bin, dir)
		if err := errors.Join(err, os.RemoveAll(dir)); err != nil {
			return fmt.Errorf("snapshots: %w", err)
		}
		t.Rows = append(t.Rows, rows...)
	}
	rep.add(t)
	return nil
}

// withSnapshot runs f while the node has a new snapshot, which f gets as a server. It returns how many seconds marsadm
// has needed to take the snapshot.
func (n *marsNode) withSnapshot(ctx context.Context, f func(*server) error) (seconds float64, err error) {
	begin := time.Now()
	if _, err := n.adm(ctx, "snapshot", "r0", "bench"); err != nil {
		return 0, err
	}
	seconds = time.Since(begin).Seconds()
	s := &server{name: "snapshot", export: "r0@bench", socket: n.Socket("r0@bench"), proc: n.proc}
	if err := f(s); err != nil {
		return 0, err
	}
	_, err = n.adm(ctx, "snapshot-delete", "r0", "bench")
	return seconds, err
}

// hugeSnapshotRows measures memory, and the time to take a snapshot, with a sparse disk of 1 TiB.
func hugeSnapshotRows(ctx context.Context, o options, bin, dir string) (rows [][]string, err error) {
	n, err := newMarsNode(bin, dir, "nodea", "127.0.0.61", filepath.Join(dir, "secret"))
	if err != nil {
		return nil, err
	}
	if err := errors.Join(os.WriteFile(n.disk, nil, 0o600), os.Truncate(n.disk, 1<<40)); err != nil {
		return nil, err
	}
	if err := n.create(ctx); err != nil {
		return nil, err
	}
	defer n.stop()
	for _, busy := range []bool{false, true} {
		var took []float64
		for range o.rounds {
			seconds, err := n.timeSnapshot(ctx, o, busy)
			if err != nil {
				return nil, err
			}
			took = append(took, seconds)
		}
		what := map[bool]string{false: "idle", true: "during 4 KiB random writes with a FLUSH after every 16"}[busy]
		rows = append(rows, []string{"`marsadm snapshot` of 1 TiB, " + what + ", s", medianCell(took), "-", "-", "0.2"})
	}
	const writes = 1 << 15
	var resident [2]float64 // MiB, without and with a snapshot
	scatter := func(i int) error {
		if _, err := drive(ctx, &n.server, load{block: 4096, depth: 32, conns: 1, count: writes}, o); err != nil {
			return err
		}
		err := n.writeBack(ctx)
		_, peak := rss(n.proc.Pid)
		resident[i] = float64(peak) / (1 << 20)
		return err
	}
	if err := scatter(0); err != nil {
		return nil, err
	}
	if _, err := n.withSnapshot(ctx, func(*server) error { return scatter(1) }); err != nil {
		return nil, err
	}
	what := fmt.Sprintf("peak memory of marsd after %d writes scattered over 1 TiB, MiB", writes)
	return append(rows, comparedRow(what, resident[1:], resident[:1], "bounded")), nil
}

// timeSnapshot returns the seconds that taking a snapshot needs. If busy is set, a client has written for half of
// o.runtime, and goes on for the other half.
func (n *marsNode) timeSnapshot(ctx context.Context, o options, busy bool) (float64, error) {
	loaded := make(chan error, 1)
	if busy {
		go func() {
			_, err := drive(ctx, &n.server, load{block: 4096, depth: 1, conns: 1, flush: 16}, o)
			loaded <- err
		}()
		time.Sleep(o.runtime / 2)
	} else {
		loaded <- nil
	}
	seconds, err := n.withSnapshot(ctx, func(*server) error { return <-loaded })
	if err != nil {
		return 0, err
	}
	return seconds, n.writeBack(ctx)
}

// pairSnapshotRows measures reads and writes with a primary and a secondary.
func pairSnapshotRows(ctx context.Context, o options, bin, dir string) (rows [][]string, err error) {
	a, b, err := startPairNodes(ctx, o, bin, dir)
	if err != nil {
		return nil, err
	}
	defer os.Remove(a.server.disk)
	defer a.stop()
	for _, l := range []load{
		{name: "4 KiB random writes", block: 4 << 10, depth: 32, conns: 1, count: o.size / 4096 / 2},
		{name: "1 MiB writes in order", block: 1 << 20, seq: true, depth: 8, conns: 1, count: o.size >> 20},
	} {
		more, err := snapshotWriteRows(ctx, o, l, a, b)
		if err != nil {
			return nil, err
		}
		rows = append(rows, more...)
	}
	_, err = a.withSnapshot(ctx, func(s *server) error {
		for _, overwritten := range []int64{0, 10} {
			row, err := snapshotReadRow(ctx, o, a, s, overwritten)
			if err != nil {
				return err
			}
			rows = append(rows, row)
		}
		return nil
	})
	return rows, err
}

// snapshotWriteRows compares a load with a count on the primary a without a snapshot, with one on b and with one on a.
// Each measurement has a new snapshot, so that old data has to be saved. Writeback can follow after the load, so a
// second rate includes the time until both disks have all writes.
func snapshotWriteRows(ctx context.Context, o options, l load, a, b *marsNode) (rows [][]string, err error) {
	holders := []*marsNode{nil, b, a}
	client, settled := make([][]float64, len(holders)), make([][]float64, len(holders)) // MB/s
	for round := range o.rounds {
		for k := range holders {
			i := (k + round) % len(holders)
			measure := func(*server) error {
				begin, megabytes := time.Now(), float64(l.count*l.block)/1e6
				if _, err := drive(ctx, &a.server, l, o); err != nil {
					return err
				}
				client[i] = append(client[i], megabytes/time.Since(begin).Seconds())
				if err := a.settle(ctx); err != nil {
					return err
				}
				settled[i] = append(settled[i], megabytes/time.Since(begin).Seconds())
				return a.deleteLogs(ctx)
			}
			if holders[i] == nil {
				err = measure(nil)
			} else {
				_, err = holders[i].withSnapshot(ctx, measure)
			}
			if err != nil {
				return nil, err
			}
		}
	}
	for i, place := range []struct{ name, goal string }{{"secondary", "1.0"}, {"primary", "0.8"}} {
		rows = append(rows, comparedRow(l.name+", snapshot on the "+place.name+", MB/s", client[i+1], client[0], place.goal),
			comparedRow("the same until both disks have them, MB/s", settled[i+1], settled[0], "-"))
	}
	return rows, nil
}

// snapshotReadRow overwrites about a percentage of the device in random blocks of 4 KiB. Then it compares reading the
// snapshot s with reading the device.
func snapshotReadRow(ctx context.Context, o options, n *marsNode, s *server, percent int64) ([]string, error) {
	if percent > 0 {
		if _, err := drive(ctx, &n.server, load{block: 4096, depth: 32, conns: 1, count: o.size / 4096 * percent / 100}, o); err != nil {
			return nil, err
		}
	}
	if err := n.settle(ctx); err != nil {
		return nil, err
	}
	var rates [2][]float64
	for round := range 2 * o.rounds {
		i := (round + round/2) % 2 // the first reader of a round changes
		begin := time.Now()
		if _, err := drive(ctx, []*server{s, &n.server}[i],
			load{block: 1 << 20, reads: 100, seq: true, depth: 8, conns: 1, count: o.size >> 20}, o); err != nil {
			return nil, err
		}
		rates[i] = append(rates[i], float64(o.size)/1e6/time.Since(begin).Seconds())
	}
	return comparedRow(fmt.Sprintf("reading in order, %d %% overwritten since, against the device, MB/s", percent),
		rates[0], rates[1], "0.8"), nil
}

// comparedRow returns a row of snapshotTable from one value for each round.
func comparedRow(what string, with, without []float64, goal string) []string {
	ratios := make([]float64, len(with))
	for i := range with {
		ratios[i] = with[i] / without[i]
	}
	return []string{what, fmt.Sprintf("%.0f", median(with)), fmt.Sprintf("%.0f", median(without)), medianCell(ratios), goal}
}
