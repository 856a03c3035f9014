package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/sys/vfs"
)

// pitrTable measures what retention on a secondary costs, and how fast its recovery points open.
func pitrTable(ctx context.Context, o options, bin string, rep *report) (err error) {
	if !o.rows.MatchString("past") && !o.rows.MatchString("retention") {
		return nil
	}
	o.size, o.rounds = o.syncSize/2, min(o.rounds, 3)
	dir, err := tempIn(o, "past")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	a, b, err := startPairNodes(ctx, o, bin, dir)
	if err != nil {
		return err
	}
	defer os.Remove(a.server.disk)
	defer a.stop()
	t := &table{Title: fmt.Sprintf("Point-in-time recovery: 4 KiB random writes on %d MiB, retention on the secondary", o.size>>20),
		Head: []string{"what", "with retention", "without", "ratio", "goal"}}
	for _, measure := range []func(context.Context, options, *marsNode, *marsNode) ([][]string, error){retentionRows, recoveryPointRows} {
		rows, err := measure(ctx, o, a, b)
		if err != nil {
			return fmt.Errorf("point-in-time recovery: %w", err)
		}
		t.Rows = append(t.Rows, rows...)
		if !o.rows.MatchString("past") {
			break
		}
	}
	rep.add(t)
	return nil
}

// scatter writes so many bytes in random blocks of 4 KiB, and returns the MB/s.
func (n *marsNode) scatter(ctx context.Context, o options, bytes int64) (float64, error) {
	begin := time.Now()
	_, err := drive(ctx, &n.server, load{block: 4096, depth: 32, conns: 1, count: bytes / 4096}, o)
	return float64(bytes) / 1e6 / time.Since(begin).Seconds(), err
}

// retentionRows compares writes on a and replay on b with and without retention on b.
func retentionRows(ctx context.Context, o options, a, b *marsNode) ([][]string, error) {
	var writes, replay, bare [2][]float64 // MB/s without and with retention
	for round := range 2 * o.rounds {
		i := (round + round/2) % 2 // the first one of a round changes
		for _, span := range []string{"0", "24h"}[:i+1] {
			if _, err := b.adm(ctx, "set-retention", "r0", span, "--force"); err != nil {
				return nil, err
			}
		}
		rate, err := a.scatter(ctx, o, o.size)
		if err := errors.Join(err, a.settle(ctx), a.deleteLogs(ctx)); err != nil {
			return nil, err
		}
		writes[i] = append(writes[i], rate)
		if rate, err = replayRate(ctx, o, a, b); err != nil {
			return nil, err
		}
		replay[i] = append(replay[i], rate)
		if rate, err = bareReplay(a.disk, b.Path("copy"), 1+2*i); err != nil {
			return nil, err
		}
		bare[i] = append(bare[i], rate)
	}
	return [][]string{comparedRow("writes on the primary, MB/s", writes[1], writes[0], "1.0"),
		comparedRow("replay of a fetched log, MB/s", replay[1], replay[0], "0.6"),
		comparedRow("bare: three synced copies of as many bytes, and one, MB/s", bare[1], bare[0], "-")}, nil
}

// bareReplay returns the MB/s of a file at which so many synced copies of it are written.
func bareReplay(from, to string, copies int) (float64, error) {
	var seconds float64 // for one MB
	for range copies {
		rate, err := fileCopy(from, to)
		if err = errors.Join(err, os.Remove(to)); err != nil {
			return 0, err
		}
		seconds += 1 / rate
	}
	return 1 / seconds, nil
}

// replayRate returns the MB/s at which b replays a log that it has fetched before.
func replayRate(ctx context.Context, o options, a, b *marsNode) (float64, error) {
	if _, err := b.adm(ctx, "pause-replay", "r0"); err != nil {
		return 0, err
	}
	if _, err := a.scatter(ctx, o, o.size); err != nil {
		return 0, err
	}
	if err := errors.Join(a.writeBack(ctx), b.view(ctx, "fetch-rest", "0")); err != nil {
		return 0, err
	}
	begin := time.Now()
	if _, err := b.adm(ctx, "resume-replay", "r0"); err != nil {
		return 0, err
	}
	err := b.view(ctx, "work-rest", "0")
	return float64(o.size) / 1e6 / time.Since(begin).Seconds(), errors.Join(err, a.deleteLogs(ctx))
}

// recoveryPointRows measures the slowest recovery point, the space and the memory after o.recoveryWindowSize of writes,
// and after ten times as many.
func recoveryPointRows(ctx context.Context, o options, a, b *marsNode) (rows [][]string, err error) {
	for _, span := range []string{"0", "24h"} {
		if _, err := b.adm(ctx, "set-retention", "r0", span, "--force"); err != nil {
			return nil, err
		}
	}
	var written int64
	for i, want := range []int64{o.recoveryWindowSize, 10 * o.recoveryWindowSize} {
		for ; written < want; written += o.size {
			_, err := a.scatter(ctx, o, o.size)
			if err := errors.Join(err, a.settle(ctx), a.deleteLogs(ctx)); err != nil {
				return nil, err
			}
		}
		seconds, used, err := b.openSlowest(ctx)
		if err != nil {
			return nil, err
		}
		_, peak := rss(b.proc.Pid)
		after := fmt.Sprintf(" after %.1f GiB", float64(written)/(1<<30))
		rows = append(rows, []string{"opening the slowest recovery point" + after + ", s", fmt.Sprintf("%.2f", seconds),
			"-", "-", []string{"2", "4"}[i]},
			[]string{"space" + after + ", of the bytes written", fmt.Sprintf("%.2f", float64(used)/float64(written)), "-", "-", "2"},
			[]string{"peak memory of marsd" + after + ", MiB", strconv.FormatInt(peak>>20, 10), "-", "-", "bounded"})
	}
	return rows, nil
}

// openSlowest returns the seconds for a snapshot of the last write of the base snapshot with the longest log, and the
// bytes of all files of the recovery window.
func (n *marsNode) openSlowest(ctx context.Context) (seconds float64, used int64, err error) {
	line, err := snapshot.ReadTimeline(vfs.OS, n.stateDir())
	if err != nil || len(line.Points) == 0 {
		return 0, 0, errors.Join(err, errors.New("the recovery window is empty"))
	}
	longest := slices.MaxFunc(line.Points, func(p, q timeline.Point) int { return cmp.Compare(p.Length(), q.Length()) })
	begin := time.Now()
	if _, err := n.adm(ctx, "snapshot", "r0", "bench", "--at", longest.End().Time.Add(-time.Microsecond).Format(time.RFC3339Nano)); err != nil {
		return 0, 0, err
	}
	seconds = time.Since(begin).Seconds()
	used = n.recoveryWindowBytes()
	_, err = n.adm(ctx, "snapshot-delete", "r0", "bench")
	return seconds, used, err
}

func (n *marsNode) stateDir() string { return filepath.Join(n.Root(), "resource-r0", "local-"+n.Name) }

// recoveryWindowBytes returns the space of all files of snapshots and of the recovery window.
func (n *marsNode) recoveryWindowBytes() (used int64) {
	files, _ := filepath.Glob(filepath.Join(n.stateDir(), "snapshot*")) // the pattern is valid
	for _, name := range files {
		var st syscall.Stat_t
		if syscall.Stat(name, &st) == nil {
			used += st.Blocks * 512
		}
	}
	return used
}
