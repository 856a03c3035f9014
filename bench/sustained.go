package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
)

// The indexes of sustainedLoads.
const (
	smallWrites = iota
	largeWrites
	largeReads
	mixed
)

// sustainedLoads returns the loads that outlast the caches. They run one after the other on the same server, whose
// disk is not cached at first.
func sustainedLoads() []load {
	return []load{
		smallWrites: {name: "4 KiB random writes", block: 4 << 10, depth: 32, conns: 1},
		largeWrites: {name: "1 MiB writes in order", block: 1 << 20, seq: true, depth: 8, conns: 1},
		largeReads:  {name: "1 MiB reads in order, after those writes", block: 1 << 20, reads: 100, seq: true, depth: 8, conns: 1},
		mixed:       {name: "16 KiB random, half reads", block: 16 << 10, reads: 50, depth: 16, conns: 1},
	}
}

// sustained is the result of one load on one server.
type sustained struct {
	rate     float64 // MB/s, until a FLUSH after the load is answered
	cpu      float64 // processor seconds for 10^9 bytes, with the writeback that follows the load
	cacheMiB float64 // most that the server's files had in the page cache, in the second half of the load; 0: unknown
}

// comparison has the results of all servers for one load.
type comparison struct {
	alone, replicated sustained // marsd
	nbdkit            sustained
}

// place is a directory in which the sustained loads are measured.
type place struct {
	name    string
	tmpfs   bool
	results []comparison // for each load; nil: not measured
}

// tmpfsLogFactor limits a load on tmpfs, where the log takes memory, to so many times the size of the device.
const tmpfsLogFactor = 2

// sustainedTables measures marsd and nbdkit on a large device, in the directory and on tmpfs.
func sustainedTables(ctx context.Context, o options, bin string, rep *report) error {
	if !o.rows.MatchString("sustained") {
		return nil
	}
	o.size = o.sustainedSize
	o.runtime = o.sustainedTime
	o.oneDisk = true
	places := []*place{{name: "disk"}, {name: "tmpfs", tmpfs: true}}
	for _, p := range places {
		if p.tmpfs {
			o.dir, o.runtime = o.tmpfs, o.runtime/2
			if err := checkTmpfs(o.dir, 2*(1+tmpfsLogFactor)*o.size); err != nil { // disk and log of two nodes
				fmt.Printf("\nNo sustained loads on tmpfs: %v; see -sustained-size\n", err)
				continue
			}
		}
		if err := p.measure(ctx, o, bin); err != nil {
			return err
		}
		t := p.table(o)
		rep.add(t)
	}
	t := goalTable(places)
	rep.add(t)
	return nil
}

// checkTmpfs returns an error unless dir is on a tmpfs for which there are so many bytes of room and of memory.
func checkTmpfs(dir string, need int64) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil || fs.Type != unix.TMPFS_MAGIC {
		return fmt.Errorf("-tmpfs %q is not a directory on a tmpfs", dir)
	}
	info, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return err
	}
	var availableKiB int64
	_, rest, _ := strings.Cut(string(info), "MemAvailable:")
	if _, err := fmt.Sscan(rest, &availableKiB); err != nil {
		return fmt.Errorf("available memory: %w", err)
	}
	if room := min(int64(fs.Bavail)*int64(fs.Bsize), availableKiB<<10); room < need {
		return fmt.Errorf("they need %d MiB in %s, and %d MiB are available", need>>20, dir, room>>20)
	}
	return nil
}

// measure runs the loads on one server after the other. All use the same disk. marsd with its replica is the first, so
// that their disks are still equal and the initial sync is short.
func (p *place) measure(ctx context.Context, o options, bin string) (err error) {
	if o.dir, err = os.MkdirTemp(o.dir, "sustained-"); err != nil {
		return err
	}
	defer os.RemoveAll(o.dir)
	var results [][]sustained
	for _, st := range []starter{withReplica(bin, false), starters(bin)[0], starters(bin)[1]} {
		list, err := p.run(ctx, o, st)
		if err != nil {
			return fmt.Errorf("sustained loads on %s, %s: %w", p.name, st.name, err)
		}
		results = append(results, list)
	}
	for i := range sustainedLoads() {
		p.results = append(p.results, comparison{replicated: results[0][i], alone: results[1][i], nbdkit: results[2][i]})
	}
	return nil
}

// run runs all loads on a new server.
func (p *place) run(ctx context.Context, o options, st starter) (list []sustained, err error) {
	dir, err := os.MkdirTemp(o.dir, "run-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	s, err := st.start(ctx, o, dir)
	if err != nil {
		return nil, err
	}
	defer s.stop()
	if err := testutil.DropCached(s.disk); err != nil {
		return nil, err
	}
	for _, l := range sustainedLoads() {
		limit := int64(1 << 50)
		if p.tmpfs && s.logs != "" && l.reads < 100 {
			limit = tmpfsLogFactor * o.size * 100 / int64(100-l.reads)
		}
		r, err := sustain(ctx, o, s, l, limit)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", l.name, err)
		}
		list = append(list, r)
	}
	return list, nil
}

// sustain lets fio run one load of at most limit bytes, and waits for the work that it leaves.
func sustain(ctx context.Context, o options, s *server, l load, limit int64) (sustained, error) {
	if err := syncFile(s.disk); err != nil {
		return sustained{}, err
	}
	before, peak := cpu(s.proc.Pid), watchCache(o.runtime/2, s.disk, s.logs)
	profile := startProfile(o, s, "sustained "+l.name, o.runtime)
	r, err := fio(ctx, append(l.fioPattern(), "--ioengine=nbd", "--uri="+s.uri(), "--refill_buffers", "--norandommap",
		fmt.Sprint("--size=", o.size), fmt.Sprint("--io_size=", limit), fmt.Sprintf("--runtime=%dms", o.runtime.Milliseconds())))
	cached, start := peak(), time.Now()
	if err == nil {
		err = flushServer(ctx, s)
	}
	took := r.runtime + time.Since(start)
	if profile != nil {
		err = errors.Join(err, profile.finish())
	}
	if err == nil && s.settle != nil {
		err = settleFully(ctx, s)
	}
	bytes := float64(r.bytes)
	return sustained{bytes / 1e6 / took.Seconds(), (cpu(s.proc.Pid) - before) / (bytes / 1e9), float64(cached >> 20)}, err
}

// settleFully repeats s.settle until the logs of the server and its replica are deleted. Otherwise the next load would
// pay for that, and on tmpfs the logs would fill the memory.
func settleFully(ctx context.Context, s *server) error {
	const emptyLogs = 40 << 20 // bytes that two nodes allocate ahead
	for end := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		err := s.settle(ctx)
		if err == nil && s.deleteLogs != nil {
			err = s.deleteLogs(ctx)
		}
		if err != nil {
			return err
		}
		left := sumFiles([]string{s.logs, s.replicaLogs}, allocatedBytes)
		if left <= emptyLogs {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("%s has not deleted %d MiB of logs", s.name, left>>20)
		}
	}
}

func allocatedBytes(name string) (int64, error) {
	var st unix.Stat_t
	err := unix.Stat(name, &st)
	return st.Blocks * 512, err
}

// flushServer sends a FLUSH, so that a load includes the time for making its writes durable.
func flushServer(ctx context.Context, s *server) error {
	c, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: s.socket, Export: s.export})
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Flush(ctx)
}

// watchCache samples, after a delay, how many bytes the files that match the patterns have in the page cache. peak ends
// that and returns the largest sum; 0 before Linux 6.5, and on tmpfs.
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
				most = max(most, sumFiles(patterns, testutil.CachedBytes))
			}
		}
	}()
	return func() int64 { close(stop); return <-result }
}

// sumFiles adds the bytes of the files that match the patterns.
func sumFiles(patterns []string, bytes func(name string) (int64, error)) (sum int64) {
	for _, pattern := range patterns {
		names, _ := filepath.Glob(pattern)
		for _, name := range names {
			n, _ := bytes(name) // 0 for a tombstone
			sum += n
		}
	}
	return sum
}
