package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/testkit/testutil"
)

// costPair is a primary and its replica in a directory of their own.
type costPair struct {
	o                  options
	primary, secondary *marsNode
}

func startCostPair(ctx context.Context, o options, bin string) (_ *costPair, err error) {
	if o.dir, err = os.MkdirTemp(o.dir, "cost-"); err != nil {
		return nil, err
	}
	a, b, err := startPairNodes(ctx, o, bin, o.dir)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(o.dir))
	}
	return &costPair{o, a, b}, nil
}

func (p *costPair) close() {
	p.primary.stop()
	os.RemoveAll(p.o.dir)
}

// measure runs the load of a row once, and leaves no work for the next one.
func (p *costPair) measure(ctx context.Context, row costRow) (costSample, error) {
	if err := p.prepareCache(row); err != nil {
		return nil, err
	}
	profiles := []*profiling{
		startProfile(p.o, &p.primary.server, row.name+" primary", p.o.runtime),
		startProfile(p.o, &p.secondary.server, row.name+" secondary", p.o.runtime),
	}
	sample, err := p.run(ctx, row)
	for _, profile := range profiles {
		if profile != nil {
			err = errors.Join(err, profile.finish())
		}
	}
	if err == nil && row.writes() {
		err = settleFully(ctx, &p.primary.server)
	}
	return sample, err
}

// prepareCache syncs the file system, and drops both disks from the page cache. If the row measures cached reads, it
// then reads the primary's disk into the cache.
func (p *costPair) prepareCache(row costRow) error {
	disk, err := os.Open(p.primary.disk)
	if err != nil {
		return err
	}
	defer disk.Close()
	err = errors.Join(unix.Syncfs(int(disk.Fd())), testutil.DropCached(p.primary.disk), testutil.DropCached(p.secondary.disk))
	if err == nil && row.reads > 0 && !row.cold {
		_, err = io.Copy(io.Discard, disk)
	}
	return err
}

// coldShare is the part of the device that cold random reads cover at most, so that few of them find what was read ahead.
const coldShare = 8

// fioArgs returns the options of fio for a row.
func (p *costPair) fioArgs(row costRow) []string {
	length := "--time_based"
	switch {
	case row.cold && row.seq:
		length = fmt.Sprint("--io_size=", p.o.size)
	case row.cold:
		length = fmt.Sprint("--io_size=", p.o.size/coldShare)
	case row.tmpfs:
		length = fmt.Sprint("--io_size=", p.o.size*tmpfsLogFactor)
	}
	args := append(row.fioPattern(), length, "--refill_buffers", fmt.Sprint("--size=", p.o.size),
		fmt.Sprintf("--runtime=%dms", p.o.runtime.Milliseconds()))
	return overNBD(args, &p.primary.server)
}

// run lets fio run a row, and counts until both disks have everything.
func (p *costPair) run(ctx context.Context, row costRow) (costSample, error) {
	primaryBefore, secondaryBefore := cpu(p.primary.proc.Pid), cpu(p.secondary.proc.Pid)
	ioBefore := processIO(p.primary.proc.Pid)
	r, err := fio(ctx, p.fioArgs(row))
	if err != nil {
		return nil, err
	}
	began := time.Now().Add(-r.runtime)
	megabytes, gigabytes := float64(r.bytes)/1e6, float64(r.bytes)/1e9
	if err := flushServer(ctx, &p.primary.server); err != nil {
		return nil, err
	}
	sample := costSample{clientRate: megabytes / time.Since(began).Seconds(), p99Request: r.worstP99 / 1e3, longestRequest: r.longest / 1e3}
	if row.writes() {
		if err := p.awaitDisks(ctx); err != nil {
			return nil, err
		}
		sample[settledRate] = megabytes / time.Since(began).Seconds()
		sample[secondaryTime] = (cpu(p.secondary.proc.Pid) - secondaryBefore) / gigabytes
	}
	sample[primaryTime] = (cpu(p.primary.proc.Pid) - primaryBefore) / gigabytes
	for figure, total := range processIO(p.primary.proc.Pid) {
		sample[figure] = (total - ioBefore[figure]) / float64(r.bytes/row.block)
	}
	return sample, nil
}

// processIO returns the I/O of a process since its start; nothing if the kernel does not count it.
func processIO(pid int) costSample {
	names := map[string]costFigure{"syscr": readCalls, "syscw": writeCalls, "read_bytes": readBytes, "write_bytes": writtenBytes}
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	totals := costSample{}
	for line := range strings.Lines(string(text)) {
		name, number, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if figure, isWanted := names[name]; isWanted {
			totals[figure], _ = strconv.ParseFloat(number, 64)
		}
	}
	return totals
}

// awaitDisks waits until both disks have all writes. It polls links, because marsadm would take the processors away.
func (p *costPair) awaitDisks(ctx context.Context) error {
	if _, err := p.primary.adm(ctx, "consistent", "r0", "--", "true"); err != nil {
		return err
	}
	position := func(n *marsNode) string {
		value, _ := os.Readlink(filepath.Join(n.Root(), "resource-r0", "replay-"+n.Name))
		return value
	}
	return p.secondary.proc.Await(time.Minute, "the replica has everything", func() bool {
		want := position(p.primary)
		return want != "" && position(p.secondary) == want
	})
}

// compareDisks returns an error if the disks differ.
func (p *costPair) compareDisks(ctx context.Context) error {
	if out, err := exec.CommandContext(ctx, "cmp", p.primary.disk, p.secondary.disk).CombinedOutput(); err != nil {
		return fmt.Errorf("compare the disks: %w: %s", err, out)
	}
	return nil
}
