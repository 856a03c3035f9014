package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// sustainedLoads returns the loads that outlast the caches. They run one after the other on the same server, whose
// disk is not cached at first.
func sustainedLoads() []load {
	return []load{
		{name: "4 KiB random writes", block: 4 << 10, depth: 32, conns: 1},
		{name: "1 MiB writes in order", block: 1 << 20, seq: true, depth: 8, conns: 1},
		{name: "1 MiB reads in order, after those writes", block: 1 << 20, reads: 100, seq: true, depth: 8, conns: 1},
		{name: "16 KiB random, half reads", block: 16 << 10, reads: 50, depth: 16, conns: 1},
	}
}

// sustained is the result of one load on one server.
type sustained struct {
	rate     float64 // MB/s
	cpu      float64 // processor seconds for 10^9 bytes, with the writeback that follows the load
	cacheMiB float64 // most that the server's files had in the page cache, in the second half of the load
}

// sustainedTable measures marsd alone, marsd with a replica, nbdkit and the bare system calls on a large device.
func sustainedTable(ctx context.Context, o options, bin string, rep *report) error {
	if !o.rows.MatchString("sustained") {
		return nil
	}
	o.size, o.runtime = o.sustainedSize, o.sustainedTime
	pair := starter{name: "pair", start: func(ctx context.Context, o options, dir string) (*server, error) { return startPair(ctx, o, bin, dir) }}
	var results [][]sustained
	for _, st := range []starter{starters(bin)[0], starters(bin)[1], pair} {
		list, err := runSustained(ctx, o, st)
		if err != nil {
			return fmt.Errorf("sustained loads on %s: %w", st.name, err)
		}
		results = append(results, list)
	}
	t := &table{Title: fmt.Sprintf("Sustained loads: %v on %d MiB", o.runtime, o.size>>20), Head: []string{"load", "marsd MB/s", "of nbdkit", "of the bare calls",
		"CPU s/GB: marsd, nbdkit", "page cache MiB: marsd, nbdkit", "with a replica: of marsd alone", "CPU of the primary: of marsd alone"}}
	for i, l := range sustainedLoads() {
		mars, nbdkit, replicated, ofBare := results[0][i], results[1][i], results[2][i], "-"
		if l.seq && l.reads == 0 {
			bare, err := bareWrites(ctx, o, l)
			if err != nil {
				return err
			}
			ofBare = fmt.Sprintf("%.2f of %.0f", mars.rate/bare, bare)
		}
		t.Rows = append(t.Rows, []string{l.name, fmt.Sprintf("%.0f", mars.rate), fmt.Sprintf("%.2f", mars.rate/nbdkit.rate), ofBare,
			fmt.Sprintf("%.1f, %.1f", mars.cpu, nbdkit.cpu), fmt.Sprintf("%.0f, %.0f", mars.cacheMiB, nbdkit.cacheMiB),
			fmt.Sprintf("%.2f", replicated.rate/mars.rate), fmt.Sprintf("%.2f", replicated.cpu/mars.cpu)})
	}
	t.print()
	rep.Tables = append(rep.Tables, t)
	return nil
}

// runSustained runs all loads on a new server.
func runSustained(ctx context.Context, o options, st starter) (list []sustained, err error) {
	dir, err := os.MkdirTemp(o.dir, "run-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	s, err := st.start(ctx, o, dir)
	if err != nil {
		return nil, err
	}
	defer os.Remove(s.disk)
	defer s.stop()
	if err := dropCache(s.disk); err != nil {
		return nil, err
	}
	for _, l := range sustainedLoads() {
		unix.Sync()
		before := cpu(s.proc.Process.Pid)
		peak := watchCache(o.runtime/2, s.disk, filepath.Join(dir, "mars", "resource-*", "log-*"))
		r, err := drive(ctx, s, l, o)
		cached, start := peak(), time.Now()
		if err == nil {
			err = flushServer(ctx, s)
		}
		if err != nil {
			return nil, err
		}
		bytes := r.iops * o.runtime.Seconds() * float64(l.block)
		rate := bytes / 1e6 / (o.runtime + time.Since(start)).Seconds()
		if s.settle != nil {
			if err := s.settle(ctx); err != nil {
				return nil, err
			}
		}
		list = append(list, sustained{rate, (cpu(s.proc.Process.Pid) - before) / (bytes / 1e9), float64(cached >> 20)})
	}
	return list, nil
}

// dropCache removes a file from the page cache.
func dropCache(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}

// flushServer sends a FLUSH, so that a load includes the time for making its writes durable.
func flushServer(ctx context.Context, s *server) error {
	_, err := drive(ctx, s, load{block: 4096, depth: 1, conns: 1, flush: 1, count: 2}, options{size: 4096})
	return err
}

// watchCache samples, after a delay, how many bytes the files that match the patterns have in the page cache. peak ends
// that and returns the largest sum; 0 before Linux 6.5.
func watchCache(delay time.Duration, patterns ...string) (peak func() int64) {
	stop, result := make(chan struct{}), make(chan int64)
	go func() {
		var most int64
		for wait := delay; ; wait = 250 * time.Millisecond {
			select {
			case <-stop:
				result <- most
				return
			case <-time.After(wait):
				most = max(most, cachedBytes(patterns))
			}
		}
	}()
	return func() int64 { close(stop); return <-result }
}

func cachedBytes(patterns []string) (sum int64) {
	for _, pattern := range patterns {
		names, _ := filepath.Glob(pattern)
		for _, name := range names {
			f, err := os.Open(name)
			if err != nil {
				continue // a tombstone
			}
			var st unix.Cachestat_t
			if unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &st, 0) == nil {
				sum += int64(st.Cache) * int64(os.Getpagesize())
			}
			f.Close()
		}
	}
	return sum
}

// Steps of the bare calls, in bytes: a sync follows as often as in a log of marsd under load, and pages are dropped as
// with its default budget.
const (
	bareSyncStep = 32 << 20
	bareCached   = 256 << 20
)

// bareWrites returns the MB/s of the system calls that sequential writes need, without a server: each byte is appended
// to one file and overwrites a part of another one.
func bareWrites(ctx context.Context, o options, l load) (float64, error) {
	name, err := preparedDisk(o, "bare")
	if err != nil {
		return 0, err
	}
	defer os.Remove(name)
	disk, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer disk.Close()
	log, err := os.CreateTemp(o.dir, "bare-log-")
	if err != nil {
		return 0, err
	}
	defer os.Remove(log.Name())
	defer log.Close()
	if err := dropCache(name); err != nil {
		return 0, err
	}
	buf, done, start := make([]byte, l.block), int64(0), time.Now()
	for ; time.Since(start) < o.runtime && err == nil; done += bareSyncStep {
		var wg sync.WaitGroup
		var logErr error
		wg.Go(func() { logErr = writeStep(log, buf, done, max(done-bareCached, 0)) })
		err = writeStep(disk, buf, done%o.size, (done+o.size-bareCached)%o.size)
		wg.Wait()
		err = errors.Join(err, logErr, ctx.Err())
	}
	return float64(done) / 1e6 / time.Since(start).Seconds(), err
}

// writeStep writes and syncs one step at off, and drops the pages of the step at old.
func writeStep(f *os.File, buf []byte, off, old int64) error {
	for end := off + bareSyncStep; off < end; off += int64(len(buf)) {
		if _, err := f.WriteAt(buf, off); err != nil {
			return err
		}
	}
	return errors.Join(unix.Fdatasync(int(f.Fd())), unix.Fadvise(int(f.Fd()), old, bareSyncStep, unix.FADV_DONTNEED))
}
