package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"mars/internal/sys/nbdclient"
)

// syncTable measures how long a replica with a different disk takes to become consistent, compared with rsync and
// nbdcopy, which make one file equal to another. It also measures the duration of a handover and the lag of a replica.
func syncTable(ctx context.Context, o options, bin string, rep *report) error {
	if !o.rows.MatchString("sync") && !o.rows.MatchString("handover") && !o.rows.MatchString("lag") {
		return nil
	}
	p, err := newPair(ctx, o, bin)
	if err != nil {
		return err
	}
	defer p.stop()
	for _, step := range []struct {
		name string
		do   func(context.Context, options, *report) error
	}{{"sync", p.syncs}, {"lag", p.lag}, {"handover", p.handovers}} {
		if o.rows.MatchString(step.name) {
			if err := step.do(ctx, o, rep); err != nil {
				return err
			}
		}
	}
	return nil
}

// pair is a primary a and its replica b.
type pair struct {
	dir  string
	a, b *marsNode
}

// newPair starts both nodes with further arguments of marsd, and waits until b is consistent.
func newPair(ctx context.Context, o options, bin string, args ...string) (p *pair, err error) {
	p = &pair{}
	if p.dir, err = tempIn(o, "pair"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			p.stop()
		}
	}()
	secret := filepath.Join(p.dir, "secret")
	if p.a, err = newMarsNode(bin, filepath.Join(p.dir, "a"), "nodea", "127.0.0.64", secret); err != nil {
		return nil, err
	}
	b, err := newMarsNode(bin, filepath.Join(p.dir, "b"), "nodeb", "127.0.0.65", secret)
	if err != nil {
		return nil, err
	}
	p.a.Args, b.Args = args, args
	if err := noise(p.a.disk, o.syncSize, 1); err != nil {
		return nil, err
	}
	if err := noise(b.disk, o.syncSize, 1); err != nil {
		return nil, err
	}
	if err := p.a.create(ctx); err != nil {
		return nil, err
	}
	if err := b.daemon(ctx); err != nil {
		return nil, err
	}
	p.b = b
	for _, words := range [][]string{{"join-cluster", p.a.Name, p.a.Addr, "--ip=" + b.Addr}, {"join-resource", "r0", b.disk}} {
		if _, err := b.adm(ctx, words...); err != nil {
			return nil, err
		}
	}
	if err := b.view(ctx, "is-consistent", "1"); err != nil {
		return p, err
	}
	return p, errors.Join(p.a.prepareChecksums(ctx, o.checksums), b.prepareChecksums(ctx, o.checksums))
}

func (p *pair) stop() {
	for _, n := range []*marsNode{p.b, p.a} {
		if n != nil && n.proc != nil {
			n.stop()
		}
	}
	os.RemoveAll(p.dir)
}

// noise fills a file with incompressible data.
func noise(path string, size int64, seed uint64) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	r := rand.NewChaCha8([32]byte{byte(seed)})
	buf := make([]byte, 4<<20)
	for off := int64(0); off < size; off += int64(len(buf)) {
		r.Read(buf)
		if _, err := f.WriteAt(buf[:min(int64(len(buf)), size-off)], off); err != nil {
			return err
		}
	}
	return f.Sync()
}

// spoil overwrites one of every hundred blocks of 64 KiB in a file.
func spoil(path string, size int64) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	buf := make([]byte, 64<<10)
	r := rand.NewChaCha8([32]byte{9})
	for off := int64(0); off+int64(len(buf)) <= size; off += 100 * int64(len(buf)) {
		r.Read(buf)
		if _, err := f.WriteAt(buf, off); err != nil {
			return err
		}
	}
	return f.Sync()
}

// loopback returns the number of bytes sent over the loopback interface.
func loopback() (n int64) {
	b, err := os.ReadFile("/sys/class/net/lo/statistics/tx_bytes")
	if err != nil {
		return 0
	}
	n, _ = strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
	return n
}

func (p *pair) syncs(ctx context.Context, o options, rep *report) error {
	t := &table{Title: fmt.Sprintf("Resync of %d MiB of noise, until the target is consistent and synced", o.syncSize>>20),
		Head: []string{"target before", "marsd s", "marsd MiB sent", "rsync s", "rsync MiB sent", "rsync / marsd",
			"nbdcopy s", "nbdcopy / marsd"}}
	for _, c := range []struct {
		name string
		make func(path string) error
	}{
		{"identical", func(path string) error { return nil }},
		{"1 % different", func(path string) error { return spoil(path, o.syncSize) }},
		{"all different", func(path string) error { return noise(path, o.syncSize, 2) }},
	} {
		var ours, sent, rs, rsSent, rRatio, nc, nRatio []float64
		for range max(1, min(3, o.rounds)) {
			s, bytes, err := p.syncOnce(ctx, c.make)
			if err != nil {
				return err
			}
			ours, sent = append(ours, s), append(sent, bytes)
			target := filepath.Join(p.dir, "target")
			for _, peer := range []func() (float64, float64, error){
				func() (float64, float64, error) { return rsync(ctx, p.a.disk, target) },
				func() (float64, float64, error) { return nbdcopy(ctx, p.dir, p.a.disk, target) },
			} {
				if err := exec.CommandContext(ctx, "cp", p.a.disk, target).Run(); err != nil {
					return fmt.Errorf("copy: %w", err)
				}
				if err := c.make(target); err != nil {
					return err
				}
				exec.CommandContext(ctx, "sync", target).Run()
				took, bytes, err := peer()
				if err != nil {
					return err
				}
				if bytes >= 0 {
					rs = append(rs, took)
					rsSent = append(rsSent, bytes)
					rRatio = append(rRatio, took/s)
				} else {
					nc, nRatio = append(nc, took), append(nRatio, took/s)
				}
			}
			os.Remove(target)
		}
		f := func(v []float64) string { return fmt.Sprintf("%.1f", median(v)) }
		span := func(v []float64) string {
			lo, hi := bounds(v)
			return fmt.Sprintf("**%.2f** (%.2f..%.2f)", median(v), lo, hi)
		}
		t.Rows = append(t.Rows, []string{c.name, f(ours), f(sent), f(rs), f(rsSent), span(rRatio), f(nc), span(nRatio)})
	}
	rep.add(t)
	return nil
}

// syncOnce changes the disk of b and lets marsd compare all of it. The time runs from the command until the replica is
// consistent.
func (p *pair) syncOnce(ctx context.Context, change func(path string) error) (seconds, mib float64, err error) {
	if _, err := p.b.adm(ctx, "detach", "r0"); err != nil {
		return 0, 0, err
	}
	if err := p.b.view(ctx, "is-attach", "0"); err != nil {
		return 0, 0, err
	}
	if err := change(p.b.disk); err != nil {
		return 0, 0, err
	}
	before, begin := loopback(), time.Now()
	if _, err := p.b.adm(ctx, "invalidate", "r0", "--full"); err != nil {
		return 0, 0, err
	}
	for end := time.Now().Add(10 * time.Minute); ; time.Sleep(5 * time.Millisecond) {
		done, _ := os.Readlink(filepath.Join(p.b.Root(), "resource-r0", "syncstatus-nodeb"))
		if done == fmt.Sprint(p.size()) {
			break
		}
		if time.Now().After(end) || ctx.Err() != nil {
			return 0, 0, fmt.Errorf("the sync does not finish: %s, %w", done, ctx.Err())
		}
	}
	if err := p.b.view(ctx, "is-consistent", "1"); err != nil {
		return 0, 0, err
	}
	return time.Since(begin).Seconds(), float64(loopback()-before) / (1 << 20), nil
}

func (p *pair) size() int64 {
	v, _ := os.Readlink(filepath.Join(p.a.Root(), "resource-r0", "size"))
	n, _ := strconv.ParseInt(v, 10, 64)
	return n
}

var rsyncTotal = regexp.MustCompile(`Total bytes (?:sent|received): ([0-9,]+)`)

func rsync(ctx context.Context, from, to string) (seconds, mib float64, err error) {
	begin := time.Now()
	// The time stamps differ, so rsync must compare contents. --fsync makes the target as durable as a replica.
	out, err := exec.CommandContext(ctx, "rsync", "--inplace", "--no-whole-file", "--ignore-times", "--fsync",
		"--stats", from, to).CombinedOutput()
	if err != nil {
		return 0, 0, fmt.Errorf("rsync: %w\n%s", err, out)
	}
	seconds = time.Since(begin).Seconds()
	for _, m := range rsyncTotal.FindAllStringSubmatch(string(out), -1) {
		n, _ := strconv.ParseFloat(strings.ReplaceAll(m[1], ",", ""), 64)
		mib += n / (1 << 20)
	}
	return seconds, mib, nil
}

// nbdcopy copies everything, which it reports as -1 MiB.
func nbdcopy(ctx context.Context, dir, from, to string) (seconds, mib float64, err error) {
	begin := time.Now()
	out, err := exec.CommandContext(ctx, "nbdcopy", "--flush", "--", "[", "nbdkit", "--exit-with-parent", "-r", "file",
		from, "]", to).CombinedOutput()
	if err != nil {
		return 0, 0, fmt.Errorf("nbdcopy: %w\n%s", err, out)
	}
	return time.Since(begin).Seconds(), -1, nil
}

// lag measures how long the log takes from the primary to the replica, at 20,000 writes per second.
func (p *pair) lag(ctx context.Context, o options, rep *report) error {
	const workers, rate = 32, 20000
	c, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: p.a.socket, Export: "r0"})
	if err != nil {
		return err
	}
	defer c.Close()
	length := max(4*o.runtime, 4*time.Second)
	ctx, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	var wg sync.WaitGroup
	var done [workers]int
	for w := range workers {
		wg.Go(func() {
			r, buf := rand.New(rand.NewPCG(uint64(w), 1)), make([]byte, 4096)
			next := time.Now()
			for ctx.Err() == nil {
				if c.Write(ctx, buf, r.Int64N(p.size()/4096)*4096) == nil {
					done[w]++
				}
				next = next.Add(workers * time.Second / rate)
				time.Sleep(time.Until(next))
			}
		})
	}
	name, err := p.current()
	if err != nil {
		return err
	}
	type sample struct {
		at   time.Time
		size int64
	}
	var written []sample
	var lags []float64
	first := 0
	for begin := time.Now(); ctx.Err() == nil; time.Sleep(time.Millisecond) {
		sa, errA := os.Stat(filepath.Join(p.a.Root(), "resource-r0", name))
		sb, errB := os.Stat(filepath.Join(p.b.Root(), "resource-r0", name))
		now := time.Now()
		if errA != nil || errB != nil {
			continue
		}
		written = append(written, sample{now, sa.Size()})
		// The oldest byte that b lacks was written after the last sample in which a had no more than b has now.
		for first+1 < len(written) && written[first+1].size <= sb.Size() {
			first++
		}
		if now.Sub(begin) > length/4 { // after a warm-up
			lag := 0.0
			if sb.Size() < sa.Size() {
				lag = float64(now.Sub(written[first].at).Microseconds()) / 1000
			}
			lags = append(lags, lag)
		}
	}
	wg.Wait()
	n := 0
	for _, d := range done {
		n += d
	}
	t := &table{Title: "Lag of the replica's log behind the primary's",
		Head: []string{"4k writes/s", "p50 ms", "p99 ms", "max ms", "samples"},
		Rows: [][]string{{fmt.Sprintf("%.0f", float64(n)/length.Seconds()), fmt.Sprintf("%.1f", quantile(lags, 0.5)),
			fmt.Sprintf("%.1f", quantile(lags, 0.99)),
			fmt.Sprintf("%.1f", quantile(lags, 1)), fmt.Sprint(len(lags))}}}
	rep.add(t)
	return nil
}

// current returns the name of the log that a writes.
func (p *pair) current() (string, error) {
	v, err := os.Readlink(filepath.Join(p.a.Root(), "resource-r0", "replay-nodea"))
	name, _, _ := strings.Cut(v, ",")
	return name, err
}

// handovers moves the primary role back and forth. The time runs from the command to the first successful read on the
// new primary.
func (p *pair) handovers(ctx context.Context, o options, rep *report) error {
	var took []float64
	to, from := p.b, p.a
	for range max(2, o.rounds) {
		if err := to.view(ctx, "work-rest", "0"); err != nil {
			return err
		}
		seconds, err := to.timePromotion(ctx, "primary", "r0")
		if err != nil {
			return err
		}
		took = append(took, seconds)
		to, from = from, to
	}
	rep.add(promotionTable("Planned handover, nothing left to replay", took))
	return nil
}
