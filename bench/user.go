package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// userLoads returns the loads of userTable.
func userLoads() []load {
	return []load{
		{name: "write, depth 1", depth: 1},
		{name: "write, depth 32", depth: 32},
		{name: "read, depth 32", depth: 32, reads: 100},
		{name: "FLUSH after each write, depth 1", depth: 1, flush: 1},
		{name: "FLUSH after each write, depth 32", depth: 32, flush: 1},
		{name: "FLUSH after 16 writes, depth 1", depth: 1, flush: 16},
	}
}

// userTable measures random 4 KiB requests of fio's NBD client on marsd, nbdkit, and marsd with a replica, in turn, and
// afterwards a reference for each load on this machine (userReference).
func userTable(ctx context.Context, o options, bin string, rep *report) error {
	if !o.rows.MatchString("fio") {
		return nil
	}
	o.runtime = max(o.runtime, 2*time.Second)
	var servers []starter
	for _, st := range starters(bin) {
		if slices.Contains([]string{"marsd", "nbdkit file", "nbdkit memory"}, st.name) {
			st.foreign, st.unsafe = true, "" // nbdkit memory answers FLUSH at once
			servers = append(servers, st)
		}
	}
	servers = append(servers, withReplica(bin, false))
	t := &table{Title: "fio, beside nbdkit", Head: []string{"4 KiB random", "marsd IOPS", "nbdkit IOPS", "ratio",
		"reference IOPS", "marsd / reference", "with a replica, of that alone"}}
	for _, l := range userLoads() {
		l.block, l.conns = 4096, 1
		cells, err := l.compare(ctx, o, servers, o.rounds)
		if err != nil {
			return err
		}
		reference, more, err := userReference(ctx, o, l, cells, servers[1])
		if err != nil {
			return err
		}
		rep.Cells = append(append(rep.Cells, cells...), more...)
		ofReference := make([]float64, o.rounds)
		for i, v := range cells[0].IOPS {
			ofReference[i] = v / reference[i]
		}
		t.Rows = append(t.Rows, []string{l.name, fmt.Sprintf("%.0f", median(cells[0].IOPS)),
			fmt.Sprintf("%.0f", median(cells[1].IOPS)), medianCell(cells[1].Ratio),
			fmt.Sprintf("%.0f", median(reference)), medianCell(ofReference), fmt.Sprintf("%.2f", 1/median(cells[3].Ratio))})
	}
	rep.add(t)
	return nil
}

// flushTable measures what a replica on a file system of its own costs a client that sends a FLUSH after each write.
func flushTable(ctx context.Context, o options, bin string, rep *report) error {
	if !o.rows.MatchString("replica-flush") {
		return nil
	}
	o.runtime = max(o.runtime, 2*time.Second)
	alone := starters(bin)[0]
	alone.foreign = true
	l := load{name: "FLUSH after each write, depth 1, IOPS", block: 4096, depth: 1, conns: 1, flush: 1}
	cells, err := l.compare(ctx, o, []starter{withReplica(bin, true), alone}, o.rounds)
	if err != nil {
		return err
	}
	rep.add(&table{Title: "FLUSH with a replica on tmpfs", Head: []string{"4 KiB random", "with a replica", "alone", "ratio", "goal"},
		Rows: [][]string{comparedRow(l.name, cells[0].IOPS, cells[1].IOPS, "0.8")}})
	return nil
}

// medianCell formats the median of some figures, and their range.
func medianCell(values []float64) string {
	lo, hi := bounds(values)
	return fmt.Sprintf("%.2f (%.2f..%.2f)", median(values), lo, hi)
}

// userReference returns what the machine allows a server that logs all writes, in IOPS for each round, and the cells of
// further measurements. cells are those of marsd, nbdkit file and nbdkit memory.
//   - Reads: nbdkit without storage, which is the protocol alone.
//   - Writes: nbdkit while bare system calls write as much to a log as marsd did.
//   - Writes with FLUSH: the protocol alone, and after it the bare system calls of the log.
func userReference(ctx context.Context, o options, l load, cells []*cell, nbdkit starter) (iops []float64, more []*cell, err error) {
	protocol := cells[2].IOPS
	switch {
	case l.reads > 0:
		return protocol, nil, nil
	case l.flush == 0:
		more, err = l.compare(ctx, o, []starter{besideLog(nbdkit, l, median(cells[0].IOPS))}, o.rounds)
		if err != nil {
			return nil, nil, err
		}
		return more[0].IOPS, more, nil
	}
	more, err = l.compare(ctx, o, []starter{{name: "bare log", bare: bareLog}}, o.rounds)
	if err != nil {
		return nil, nil, err
	}
	for i, v := range more[0].IOPS {
		iops = append(iops, 1/(1/protocol[i]+1/v))
	}
	return iops, more, nil
}

// besideLog is a server beside a process that writes a log for iops writes/s to the same file system, and syncs it as
// often as marsd.
func besideLog(st starter, l load, iops float64) starter {
	const syncs = 100 // a second
	alone := st.start
	st.name += " beside a bare log"
	st.start = func(ctx context.Context, o options, dir string) (*server, error) {
		s, err := alone(ctx, o, dir)
		if err != nil {
			return nil, err
		}
		bytes := int64(l.depth) * l.block
		log := exec.CommandContext(ctx, "fio", "--name=log", "--ioengine=psync", "--rw=write", "--size=4G",
			"--filename="+filepath.Join(dir, "log"), fmt.Sprint("--bs=", bytes),
			fmt.Sprintf("--rate=%.0f", iops*float64(l.block)), fmt.Sprint("--fdatasync=", max(1, int(iops)/l.depth/syncs)))
		if err := log.Start(); err != nil {
			s.stop()
			return nil, err
		}
		ended := make(chan error, 1)
		go func() { ended <- log.Wait() }()
		stop := s.stop
		s.stop = func() {
			select {
			case err := <-ended:
				fmt.Fprintf(os.Stderr, "the log beside %s ended early, so its figure is too high: %v\n", s.name, err)
			default:
				log.Process.Signal(syscall.SIGTERM)
				<-ended
			}
			stop()
		}
		return s, nil
	}
	return st
}

// bareLog runs the load as system calls on a log file that is already allocated: one write for all requests in flight,
// and one fdatasync.
func bareLog(ctx context.Context, o options, l load) (result, error) {
	disk, err := preparedDisk(o, "bare log")
	if err != nil {
		return result{}, err
	}
	writes := l.depth
	if l.depth > 1 {
		writes = l.depth * l.flush / (l.flush + 1) // the others in flight are FLUSH requests
	}
	r, err := fio(ctx, []string{"--name=bench", "--ioengine=psync", "--rw=write", "--filename=" + disk,
		fmt.Sprint("--size=", o.size), fmt.Sprint("--bs=", l.block*int64(writes)),
		fmt.Sprint("--fdatasync=", l.flush), "--time_based", "--thread", "--output-format=json",
		fmt.Sprintf("--runtime=%dms", o.runtime.Milliseconds())})
	r.iops *= float64(writes)
	return r, err
}
