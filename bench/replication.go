package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"
)

// replicationTable measures log shipping and replay between two nodes, compared with plain copies of the same bytes.
func replicationTable(ctx context.Context, o options, bin string, rep *report) error {
	if !o.rows.MatchString("replication") {
		return nil
	}
	var ship, replay, tcp, cp, rssA, rssB, again, written []float64
	small := o
	small.size = overwritten
	for range o.rounds {
		m, err := replicateOnce(ctx, o, bin)
		if err != nil {
			return err
		}
		s, err := replicateOnce(ctx, small, bin)
		if err != nil {
			return err
		}
		again, written = append(again, s.replay), append(written, s.written)
		ship, replay = append(ship, m.ship), append(replay, m.replay)
		tcp, cp = append(tcp, m.tcp), append(cp, m.copy)
		rssA, rssB = append(rssA, m.rssA), append(rssB, m.rssB)
	}
	row := func(what string, ours []float64, against string, theirs []float64) []string {
		var ratio []float64
		for i := range ours {
			ratio = append(ratio, ours[i]/theirs[i])
		}
		lo, hi := bounds(ratio)
		return []string{what, fmt.Sprintf("%.0f", median(ours)), against, fmt.Sprintf("%.0f", median(theirs)),
			fmt.Sprintf("%.2f (%.2f..%.2f)", median(ratio), lo, hi)}
	}
	t := &table{Title: fmt.Sprintf("Replication (peak RSS: primary %.0f MiB, secondary %.0f MiB)", median(rssA), median(rssB)),
		Head: []string{"what", "MB/s", "against", "MB/s", "ratio"},
		Rows: [][]string{
			row("log shipping, loopback, TLS", ship, "plain TCP copy of the log to a synced file", tcp),
			row("replay of a 4k random-write log", replay, "plain sequential copy of the log, synced", cp),
			row(fmt.Sprintf("replay of such a log of a device of %d MiB, where most is overwritten", overwritten>>20),
				again, "writing that log", written),
		}}
	rep.add(t)
	return nil
}

// overwritten is the size in bytes of a device on which each block is written many times.
const overwritten = 64 << 20

// replication has the results, in MB/s of log and in MiB of memory.
type replication struct{ written, ship, replay, tcp, copy, rssA, rssB float64 }

// replicateOnce writes a log while fetch and replay are paused on the secondary. Then it measures the fetch, and after
// that the replay.
func replicateOnce(ctx context.Context, o options, bin string) (m replication, err error) {
	dir, err := tempIn(o, "replication")
	if err != nil {
		return m, err
	}
	defer os.RemoveAll(dir)
	secret := filepath.Join(dir, "secret")
	a, err := newMarsNode(bin, filepath.Join(dir, "a"), "nodea", "127.0.0.62", secret)
	if err != nil {
		return m, err
	}
	b, err := newMarsNode(bin, filepath.Join(dir, "b"), "nodeb", "127.0.0.63", secret)
	if err != nil {
		return m, err
	}
	if err := makeDisk(a.disk, o.size); err != nil {
		return m, err
	}
	if err := a.create(ctx); err != nil {
		return m, err
	}
	defer a.stop()
	if err := makeDisk(b.disk, o.size); err != nil {
		return m, err
	}
	if err := b.follow(ctx, a); err != nil {
		return m, err
	}
	defer b.stop()
	if err := b.admAll(ctx, []string{"pause-replay", "r0"}, []string{"pause-fetch", "r0"}); err != nil {
		return m, err
	}
	fill := o
	fill.runtime = max(o.runtime, 3*time.Second)
	begin := time.Now()
	if _, err := drive(ctx, &a.server, load{block: 4096, depth: 32, conns: 1}, fill); err != nil {
		return m, err
	}
	filled := time.Since(begin)
	logged, log, err := measureLogs(a)
	if err != nil {
		return m, err
	}
	had, _, err := measureLogs(b)
	if err != nil {
		return m, err
	}
	bytes := float64(logged - had)
	m.written = bytes / filled.Seconds() / 1e6

	begin = time.Now()
	if err := b.admAll(ctx, []string{"resume-fetch", "r0"}); err != nil {
		return m, err
	}
	for {
		if fetched, _, err := measureLogs(b); err == nil && fetched >= logged {
			break
		}
		if time.Since(begin) > 5*time.Minute || ctx.Err() != nil {
			return m, fmt.Errorf("fetch does not finish: %w", ctx.Err())
		}
		time.Sleep(time.Millisecond)
	}
	m.ship = bytes / time.Since(begin).Seconds() / 1e6

	begin = time.Now()
	if err := b.admAll(ctx, []string{"resume-replay", "r0"}); err != nil {
		return m, err
	}
	if err := b.view(ctx, "replay-rest", "0"); err != nil {
		return m, err
	}
	m.replay = bytes / time.Since(begin).Seconds() / 1e6
	if m.tcp, err = tcpCopy(log, filepath.Join(dir, "tcp")); err != nil {
		return m, err
	}
	if m.copy, err = fileCopy(log, filepath.Join(dir, "copy")); err != nil {
		return m, err
	}
	_, pa := rss(a.proc.Pid)
	_, pb := rss(b.proc.Pid)
	m.rssA, m.rssB = float64(pa>>20), float64(pb>>20)
	return m, nil
}

// measureLogs returns the bytes in all logs of a node, and the path of the longest one.
func measureLogs(n *marsNode) (bytes int64, longest string, err error) {
	paths, err := filepath.Glob(n.logs)
	if err != nil {
		return 0, "", err
	}
	var most int64
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return 0, "", err
		}
		bytes += info.Size()
		if info.Size() > most {
			most = info.Size()
			longest = path
		}
	}
	return bytes, longest, nil
}

// fileCopy is the reference for replay: a sequential copy of a log with one sync.
func fileCopy(from, to string) (mbs float64, err error) {
	src, err := os.Open(from)
	if err != nil {
		return 0, err
	}
	defer src.Close()
	return receive(src, to)
}

// tcpCopy is the reference for log shipping: a log over a TCP connection.
func tcpCopy(from, to string) (mbs float64, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer l.Close()
	go func() {
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		if f, err := os.Open(from); err == nil {
			io.Copy(c, f)
			f.Close()
		}
	}()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return 0, err
	}
	defer c.Close()
	return receive(c, to)
}

func receive(src io.Reader, to string) (float64, error) {
	begin := time.Now()
	dst, err := os.Create(to)
	if err != nil {
		return 0, err
	}
	defer dst.Close()
	n, err := io.CopyBuffer(struct{ io.Writer }{dst}, struct{ io.Reader }{src}, make([]byte, 256<<10))
	if err != nil {
		return 0, err
	}
	if err := dst.Sync(); err != nil {
		return 0, err
	}
	return float64(n) / time.Since(begin).Seconds() / 1e6, nil
}
