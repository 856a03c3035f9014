package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"
)

// pathTable measures the bytes of pgbench on the network and in the recovery window. It counts all traffic of the
// loopback interface.
func pathTable(ctx context.Context, o options, bin string, rep *report) (err error) {
	if !o.rows.MatchString("line") {
		return nil
	}
	o.size, o.marsdArgs = databaseSize, []string{"--compression=always"}
	if o.dir, err = tempIn(o, "line"); err != nil {
		return err
	}
	defer os.RemoveAll(o.dir)
	a, b, err := startPairNodes(ctx, o, bin, o.dir)
	if err != nil {
		return err
	}
	defer a.stop()
	db, err := startDatabase(ctx, &a.server)
	if err != nil {
		return err
	}
	defer db.stop()
	t := &table{Title: "pgbench on the network, with compression = always",
		Head: []string{"the replica", "WAL MB", "log MB", "network MB", "network / log", "goal"}}
	var logs []string // of the latest row
	for _, row := range []struct {
		name, goal string
		before     [][]string // commands on the replica
	}{
		{"follows live", "0.08", nil},
		{"catches up", "0.06", [][]string{{"set-retention", "r0", "24h"}, {"pause-replay", "r0"}, {"pause-fetch", "r0"}}},
	} {
		if err := errors.Join(db.settle(ctx), a.admAll(ctx, []string{"log-rotate", "r0"}), b.admAll(ctx, row.before...)); err != nil {
			return err
		}
		before, _ := filepath.Glob(a.logs) // the pattern is valid
		first := before[len(before)-1]
		walBefore, errBefore := db.checkpoint(ctx)
		sent := -loopbackBytes()
		_, errLoad := db.pgbench(ctx, o.transactions)
		wal, errAfter := db.checkpoint(ctx)
		logs, _ = filepath.Glob(a.logs)
		logs = slices.DeleteFunc(logs, func(log string) bool { return log < first })
		size := float64(sumFiles(logs, fileLength)) // before writeBack, which deletes replayed logs
		if err := errors.Join(errBefore, errLoad, errAfter, a.writeBack(ctx), b.admAll(ctx, []string{"resume-fetch", "r0"}),
			b.view(ctx, "fetch-rest", "0")); err != nil {
			return err
		}
		sent += loopbackBytes()
		t.Rows = append(t.Rows, []string{row.name, figures(0, (wal-walBefore)/1e6), figures(0, size/1e6), figures(1, sent/1e6),
			figures(3, sent/size), row.goal})
	}
	rep.add(t)
	return keptLogTable(ctx, b, logs, rep)
}

func fileLength(name string) (int64, error) {
	info, err := os.Stat(name)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// loopbackBytes returns the counter of the loopback interface; 0 if it is not readable.
func loopbackBytes() (n float64) {
	text, _ := os.ReadFile("/sys/class/net/lo/statistics/tx_bytes")
	_, _ = fmt.Sscan(string(text), &n)
	return n
}

// keptLogTable lets a replica with retention replay the fetched logs, and shows what a compressed copy would save and
// cost.
func keptLogTable(ctx context.Context, b *marsNode, logs []string, rep *report) error {
	begin := time.Now()
	if err := errors.Join(b.admAll(ctx, []string{"resume-replay", "r0"}), b.view(ctx, "work-rest", "0")); err != nil {
		return err
	}
	replay := time.Since(begin).Seconds()
	window := sumFiles([]string{filepath.Join(b.Root(), "resource-r0", "local-*", "snapshot*")}, allocatedBytes)
	t := &table{Title: fmt.Sprintf("The recovery window of that log: %d MB, replayed in %.2f s", window/1e6, replay),
		Head: []string{"bare copy of the log in pieces of 1 MiB, synced", "MB", "s"}}
	packer, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		return err
	}
	for i, pack := range []func(p, buf []byte) []byte{func(p, _ []byte) []byte { return p }, packer.EncodeAll} {
		begin = time.Now()
		n, err := copyPieces(logs, b.Path(fmt.Sprint("copy", i)), pack)
		if err != nil {
			return err
		}
		t.Rows = append(t.Rows, []string{[]string{"plain", "zstd"}[i], figures(0, float64(n)/1e6), figures(2, time.Since(begin).Seconds())})
	}
	rep.add(t)
	return nil
}

// copyPieces writes what pack makes of each MiB of some files, and returns the length of the copy.
func copyPieces(from []string, to string, pack func(p, buf []byte) []byte) (length int, err error) {
	var files []io.Reader
	for _, name := range from {
		f, err := os.Open(name)
		if err != nil {
			return 0, err
		}
		defer f.Close()
		files = append(files, f)
	}
	src := io.MultiReader(files...)
	dst, err := os.Create(to)
	if err != nil {
		return 0, err
	}
	defer dst.Close()
	for piece, buf := make([]byte, 1<<20), make([]byte, 0, 2<<20); err == nil; {
		var n int
		if n, err = src.Read(piece); err == nil {
			n, err = dst.Write(pack(piece[:n], buf))
			length += n
		}
	}
	if err == io.EOF {
		err = dst.Sync()
	}
	return length, err
}
