package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"mars/internal/storage/snapshot"
)

// verifyTable compares marsadm verify of two members with a plain direct read of their disks. Both disks are on one
// file system, so the plain read has both at the same time, too.
func verifyTable(ctx context.Context, o options, bin string, rep *report) error {
	if !o.rows.MatchString("verify") {
		return nil
	}
	p, err := newPair(ctx, o, bin, "--verify-rate", "0")
	if err != nil {
		return err
	}
	defer p.stop()
	t := &table{Title: fmt.Sprintf("Scrub of two members with %d MiB of noise, from the command to its result", o.syncSize>>20),
		Head: []string{"disks", "marsadm verify s", "direct read s", "direct read / verify", "% of the size on the wire"}}
	for _, c := range []struct {
		name   string
		change func() error
		args   []string
	}{
		{"equal", func() error { return nil }, nil},
		{"1 % different, with --repair", func() error { return spoil(p.b.disk, o.syncSize) }, []string{"--repair", "--from=nodea"}},
	} {
		var ours, plain, ratio, wire []float64
		for range max(1, min(3, o.rounds)) {
			if err := c.change(); err != nil {
				return err
			}
			read, err := readDirectly(p.a.disk, p.b.disk)
			if err != nil {
				return err
			}
			before, begin := loopback(), time.Now()
			if _, err := p.a.adm(ctx, append([]string{"verify", "r0"}, c.args...)...); err != nil {
				return err
			}
			took := time.Since(begin).Seconds()
			ours = append(ours, took)
			plain = append(plain, read)
			ratio = append(ratio, read/took)
			wire = append(wire, 100*float64(loopback()-before)/float64(o.syncSize))
		}
		lo, hi := bounds(ratio)
		t.Rows = append(t.Rows, []string{c.name, fmt.Sprintf("%.2f", median(ours)), fmt.Sprintf("%.2f", median(plain)),
			fmt.Sprintf("**%.2f** (%.2f..%.2f)", median(ratio), lo, hi), fmt.Sprintf("%.3f", median(wire))})
	}
	rep.add(t)
	return nil
}

// readDirectly reads files at the same time, each as dd iflag=direct bs=1M does.
func readDirectly(paths ...string) (seconds float64, err error) {
	begin, errs := time.Now(), make([]error, len(paths))
	var wg sync.WaitGroup
	for i, path := range paths {
		wg.Go(func() {
			f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECT, 0)
			if err != nil {
				errs[i] = err
				return
			}
			defer f.Close()
			for buf := snapshot.AlignedBuffer(1 << 20); err == nil; {
				_, err = f.Read(buf)
			}
			if err != io.EOF {
				errs[i] = err
			}
		})
	}
	wg.Wait()
	return time.Since(begin).Seconds(), errors.Join(errs...)
}
