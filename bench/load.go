package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"time"
)

// result has the results of one measurement. Latencies are in microseconds.
type result struct {
	iops           float64
	p50, p99, p999 float64
	cpuPerGB       float64       // CPU seconds of the server per 10^9 bytes
	rss            float64       // peak memory of the server in bytes
	bytes          int64         // the bytes that fio has read and written
	runtime        time.Duration // of fio

	worstP99, longest float64 // of reads, writes or FLUSH, whichever is slowest; only from fio
}

// load is one row of the table.
type load struct {
	name  string
	block int64
	reads int  // percentage of reads; the rest are writes
	seq   bool // sequential, otherwise random
	depth int  // requests in flight on each connection
	conns int
	flush int   // writes of a slot before each FLUSH; 0: never
	fua   bool  // each write has FUA
	count int64 // number of requests on each connection; 0: limited by time

	pause time.Duration // after each reply
}

// loads returns all rows of the table.
func loads() []load {
	var list []load
	sizes := []struct {
		name  string
		block int64
	}{{"4k", 4 << 10}, {"64k", 64 << 10}, {"1M", 1 << 20}}
	kinds := []struct {
		name  string
		reads int
	}{{"write", 0}, {"read", 100}, {"70:30", 70}}
	each := func(f func(depth, conns int)) {
		for _, depth := range []int{1, 32} {
			for _, conns := range []int{1, 4} {
				f(depth, conns)
			}
		}
	}
	for _, size := range sizes {
		for _, kind := range kinds {
			each(func(depth, conns int) {
				// More connections with large requests would measure the memory for the queue.
				if conns > 1 && (size.block == 1<<20 || (size.block > 4096 && depth == 1)) {
					return
				}
				list = append(list, load{name: fmt.Sprintf("%s %s qd%d x%d", kind.name, size.name, depth, conns),
					block: size.block, reads: kind.reads, seq: size.block == 1<<20, depth: depth, conns: conns})
			})
		}
	}
	for _, d := range []load{{name: "flush1", flush: 1}, {name: "flush16", flush: 16}, {name: "fua", fua: true}} {
		each(func(depth, conns int) {
			l := d
			l.name = fmt.Sprintf("write 4k %s qd%d x%d", d.name, depth, conns)
			l.block = 4096
			l.depth = depth
			l.conns = conns
			list = append(list, l)
		})
	}
	return list
}

// durable reports whether the load needs FLUSH or FUA.
func (l load) durable() bool { return l.fua || l.flush > 0 }

// measure runs the load once.
func (l load) measure(ctx context.Context, s *server, o options) (result, error) {
	if l.block >= 1<<20 {
		o.runtime *= 3 // otherwise a slow disk might complete no request
	}
	r, err := drive(ctx, s, l, o)
	if err != nil {
		return r, fmt.Errorf("%s on %s: %w", l.name, s.name, err)
	}
	_, peak := rss(s.proc.Pid)
	r.rss = float64(peak)
	return r, nil
}

// fioArgs returns the options with which fio creates the same load.
func (l load) fioArgs(o options) []string {
	if l.block >= 1<<20 {
		o.runtime *= 3
	}
	return append(l.fioPattern(), "--time_based", fmt.Sprintf("--ramp_time=%dms", warmUp.Milliseconds()),
		fmt.Sprintf("--runtime=%dms", o.runtime.Milliseconds()))
}

// fioPattern is fioArgs without a duration.
func (l load) fioPattern() []string {
	rw := map[int]string{0: "write", 100: "read"}[l.reads]
	if rw == "" {
		rw = "rw"
	}
	if !l.seq {
		rw = "rand" + rw
	}
	args := []string{"--name=bench", "--rw=" + rw, fmt.Sprint("--bs=", l.block), fmt.Sprint("--iodepth=", l.depth),
		fmt.Sprint("--numjobs=", l.conns), "--randrepeat=0", "--thread", "--group_reporting", "--output-format=json"}
	if rw == "rw" || rw == "randrw" {
		args = append(args, fmt.Sprint("--rwmixread=", l.reads))
	}
	if l.flush > 0 {
		args = append(args, fmt.Sprint("--fdatasync=", l.flush))
	}
	return args
}

// fio runs fio and returns the sum of reads and writes.
func fio(ctx context.Context, args []string) (result, error) {
	cmd := exec.CommandContext(ctx, "fio", args...)
	out, err := cmd.Output()
	if err != nil {
		return result{}, fmt.Errorf("fio: %w: %s", err, out)
	}
	return parseFio(out)
}

// parseFio reads the output of fio.
func parseFio(out []byte) (result, error) {
	// fio may print messages before the JSON document.
	if i := strings.IndexByte(string(out), '{'); i > 0 {
		out = out[i:]
	}
	type latency struct {
		Max        float64
		Percentile map[string]float64
	}
	type dir struct {
		Iops    float64
		Bytes   int64   `json:"io_bytes"`
		Runtime int64   // in ms
		Clat    latency `json:"clat_ns"`
		Lat     latency `json:"lat_ns"` // FLUSH has only this
	}
	var doc struct {
		Jobs []struct{ Read, Write, Sync dir }
	}
	if err := json.Unmarshal(out, &doc); err != nil || len(doc.Jobs) == 0 {
		return result{}, fmt.Errorf("fio output: %w", err)
	}
	j := doc.Jobs[0]
	d := j.Write
	if d.Iops == 0 {
		d = j.Read
	}
	pc := d.Clat.Percentile
	r := result{iops: j.Read.Iops + j.Write.Iops, bytes: j.Read.Bytes + j.Write.Bytes, runtime: time.Duration(d.Runtime) * time.Millisecond,
		p50: pc["50.000000"] / 1e3, p99: pc["99.000000"] / 1e3, p999: pc["99.900000"] / 1e3}
	for _, l := range []latency{j.Read.Clat, j.Write.Clat, j.Sync.Lat} {
		r.worstP99 = max(r.worstP99, l.Percentile["99.000000"]/1e3)
		r.longest = max(r.longest, l.Max/1e3)
	}
	return r, nil
}

// foreign runs the load with fio's own NBD client, as a cross-check of this one.
func (l load) foreign(ctx context.Context, s *server, o options) (result, error) {
	return fio(ctx, overNBD(l.fioArgs(o), s))
}

// overNBD changes options of fio so that it sends their load to a server.
func overNBD(args []string, s *server) []string {
	for i, a := range args {
		args[i] = strings.Replace(a, "--fdatasync=", "--fsync=", 1) // fio's NBD engine supports only --fsync
	}
	return append(args, "--ioengine=nbd", "--uri="+s.uri())
}

// rawFile runs the load on a file without a server, which shows the limits of disk and page cache.
func (l load) rawFile(ctx context.Context, path string, o options) (result, error) {
	args := append(l.fioArgs(o), "--ioengine=io_uring", "--filename="+path, fmt.Sprint("--size=", o.size))
	if l.fua {
		args = append(args, "--sync=dsync")
	}
	return fio(ctx, args)
}
