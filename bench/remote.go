package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"mars/transport"
)

// remoteSize is the size of the device in the tables of remote attachments, in bytes.
const remoteSize = 64 << 20

var (
	remoteReads  = load{name: "reads", block: 4096, reads: 100, depth: 32, conns: 1}
	remoteWrites = load{name: "writes", block: 4096, depth: 32, conns: 1}
)

// remoteTables measures devices that open-device has opened, and live handovers under them.
func remoteTables(ctx context.Context, o options, bin string, rep *report) (err error) {
	if !o.rows.MatchString("remote") {
		return nil
	}
	o.size = remoteSize
	for _, measure := range []func(context.Context, options, string, *report) error{attachmentTable, liveTable} {
		own := o
		if own.dir, err = tempIn(o, "remote"); err != nil {
			return err
		}
		if err := errors.Join(measure(ctx, own, bin, rep), os.RemoveAll(own.dir)); err != nil {
			return err
		}
	}
	return nil
}

// access is a way to the device of a primary, with the IOPS of each round.
type access struct {
	server        *server
	opener        *marsNode // nil: it needs no remote attachment
	reads, writes []float64
}

// attachmentTable compares a remote attachment on the primary with none, and one on a node without a replica with
// nbd-tcp.
func attachmentTable(ctx context.Context, o options, bin string, rep *report) error {
	address, err := freeAddress("127.0.0.63")
	if err != nil {
		return err
	}
	o.marsdArgs = []string{"--nbd-tcp=" + address}
	a, err := startNode(ctx, o, bin, o.dir)
	if err != nil {
		return err
	}
	defer a.stop()
	b, err := newMarsNode(bin, filepath.Join(o.dir, "opener"), "nodeb", "127.0.0.62", a.Secret)
	if err == nil {
		err = b.daemon(ctx)
	}
	if err != nil {
		return err
	}
	defer b.stop()
	port := &server{name: "nbd-tcp", socket: address, export: a.export, proc: a.proc}
	if port.tls, err = a.clientTLS(ctx); err != nil {
		return err
	}
	if _, err := b.adm(ctx, "join-cluster", a.Name, a.Addr, "--ip="+b.Addr); err != nil {
		return err
	}
	ways := []access{{server: &a.server, opener: a}, {server: &a.server}, {server: &b.server, opener: b}, {server: port}}
	for turn := range o.rounds * len(ways) {
		if err := ways[(turn+turn/len(ways))%len(ways)].measure(ctx, o); err != nil {
			return err
		}
		if err := errors.Join(a.view(ctx, "device-opened", "0"), a.settle(ctx), a.deleteLogs(ctx)); err != nil {
			return err
		}
	}
	rep.add(&table{Title: "Random requests of 4 KiB at depth 32 through a remote attachment", Head: []string{"IOPS", "attachment", "other", "ratio", "goal"},
		Rows: [][]string{
			comparedRow("reads on the primary, against the plain device", ways[0].reads, ways[1].reads, "0.98"),
			comparedRow("writes on the primary, against the plain device", ways[0].writes, ways[1].writes, "0.98"),
			comparedRow("forwarded reads, against nbd-tcp with TLS", ways[2].reads, ways[3].reads, "0.6"),
			comparedRow("forwarded writes, against nbd-tcp with TLS", ways[2].writes, ways[3].writes, "0.6"),
		}})
	return nil
}

// measure adds one round.
func (w *access) measure(ctx context.Context, o options) (err error) {
	if w.opener != nil {
		if _, err := w.opener.adm(ctx, "open-device", "r0"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, w.opener.admAll(ctx, []string{"close-device", "r0"})) }()
	}
	// Writeback may have dropped the disk from the page cache.
	_, errWarm := drive(ctx, w.server, load{block: 1 << 20, reads: 100, seq: true, depth: 1, conns: 1, count: o.size >> 20}, o)
	reads, errReads := remoteReads.measure(ctx, w.server, o)
	writes, errWrites := remoteWrites.measure(ctx, w.server, o)
	w.reads, w.writes = append(w.reads, reads.iops), append(w.writes, writes.iops)
	return errors.Join(errWarm, errReads, errWrites)
}

// clientTLS returns the configuration for a client of the node's nbd-tcp.
func (n *marsNode) clientTLS(ctx context.Context) (*tls.Config, error) {
	dir := n.Path("nbd-client")
	cmd := exec.CommandContext(ctx, filepath.Join(n.Bin, "marsd"), "nbd-client", dir)
	cmd.Env = append(n.Environ(), "MARSD_PPROF=")
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("marsd nbd-client: %w\n%s", err, out)
	}
	files, err := transport.LoadNBDServerTLS(dir+"/"+transport.NBDCertFile, dir+"/"+transport.NBDKeyFile, dir+"/"+transport.NBDCAFile)
	if err != nil {
		return nil, err
	}
	return &tls.Config{ServerName: n.Name, Certificates: files.Certificates, RootCAs: files.ClientCAs}, nil
}

// liveTable moves the primary role away from a writer under full load, and back to it while it is nearly idle.
func liveTable(ctx context.Context, o options, bin string, rep *report) error {
	a, b, err := startPairNodes(ctx, o, bin, o.dir)
	if err != nil {
		return err
	}
	defer a.stop()
	if _, err := a.adm(ctx, "open-device", "r0"); err != nil {
		return err
	}
	rows := []struct {
		name, goal string
		load       load
		from, to   *marsNode
		longest    []float64
	}{
		{"at depth 32; the primary role leaves the writer", "2", remoteWrites, a, b, nil},
		{"one every 10 ms; the primary role returns", "0.5", load{block: 4096, depth: 1, pause: 10 * time.Millisecond}, b, a, nil},
	}
	for turn := range o.rounds * len(rows) {
		r := &rows[turn%len(rows)]
		if err := errors.Join(r.from.writeBack(ctx), r.to.view(ctx, "work-rest", "0")); err != nil {
			return err
		}
		longest, err := longestDuring(ctx, o, &a.server, r.load, r.to.command("primary", "r0", "--live"))
		if err != nil {
			return err
		}
		r.longest = append(r.longest, longest.Seconds())
	}
	t := &table{Title: "The longest request during a live handover", Head: []string{"random writes of 4 KiB", "median s", "worst s", "goal"}}
	for _, r := range rows {
		t.Rows = append(t.Rows, secondsRow(r.name, r.longest, r.goal))
	}
	rep.add(t)
	return nil
}

// secondsRow shows the median and the worst time of the rounds.
func secondsRow(name string, seconds []float64, goal string) []string {
	return []string{name, figures(2, median(seconds)), figures(2, quantile(seconds, 1)), goal}
}

// longestDuring runs a load for o.runtime, and returns its longest request during the event that follows.
func longestDuring(ctx context.Context, o options, s *server, l load, event step) (time.Duration, error) {
	g, err := dialGenerator(ctx, s, l, 0)
	if err != nil {
		return 0, err
	}
	defer g.nc.Close()
	g.from, g.end = time.Now().Add(o.runtime), time.Now().Add(time.Hour)
	result := make(chan error, 1)
	go func() { result <- g.run() }()
	time.Sleep(o.runtime)
	if err := event(ctx); err != nil {
		return 0, err
	}
	time.Sleep(warmUp)
	g.stopped.Store(true)
	if err := <-result; err != nil {
		return 0, err
	}
	return slices.Max(g.times), nil
}
