package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// transfer is the cost of one operation over the long line.
type transfer struct {
	seconds float64
	faultnet.Traffic
}

// distanceRow compares an operation of marsd with a reference.
type distanceRow struct {
	name, reference, goal string
	mbit                  int64
	measure               func(*distantPair, context.Context) (ours, reference transfer, err error)
}

// distanceTable measures copies over a line with a round trip of 150 ms. Each row runs once, on new nodes.
func distanceTable(ctx context.Context, o options, bin string, rep *report) error {
	t := &table{Title: "Over a line with a round trip of 150 ms", Head: []string{"row", "Mbit/s", "s", "MB", "round trips",
		"most MB in flight", "reference", "its s", "its MB", "speed / reference", "bytes / reference", "goal"}}
	for _, row := range []distanceRow{
		{"distance-100mbit", "TCP copy", "speed 0.9", 100, (*distantPair).syncDifferent},
		{"distance-1gbit", "TCP copy", "speed 0.9", 1000, (*distantPair).syncDifferent},
		{"distance-scattered", "rsync --inplace", "speed above 1", o.distanceMbit, (*distantPair).syncScattered},
		{"distance-rejoin", "catching up", "speed 0.67, bytes 1.5", o.distanceMbit, (*distantPair).rejoin},
		{"distance-rewind", "the line", "speed 0.7", o.distanceMbit, (*distantPair).rewind},
		{"distance-move", "the line", "speed 0.7", o.distanceMbit, (*distantPair).move},
	} {
		if !o.rows.MatchString(row.name) {
			continue
		}
		p := &distantPair{o: o, bin: bin, name: row.name, rate: row.mbit * faultnet.Mbit}
		var ours, ref transfer
		err := p.start(ctx)
		if err == nil {
			ours, ref, err = row.measure(p, ctx)
		}
		p.stop()
		if err != nil {
			return fmt.Errorf("%s: %w", row.name, err)
		}
		mb := func(bytes int64) string { return figures(1, float64(bytes)/1e6) }
		t.Rows = append(t.Rows, []string{row.name, fmt.Sprint(row.mbit), figures(1, ours.seconds), mb(ours.Bytes),
			fmt.Sprint(ours.RoundTrips), mb(ours.InFlight), row.reference, figures(1, ref.seconds), mb(ref.Bytes),
			"**" + figures(2, ref.seconds/ours.seconds) + "**", figures(2, float64(ours.Bytes)/float64(ref.Bytes)), row.goal})
	}
	if len(t.Rows) > 0 {
		rep.add(t)
	}
	return nil
}

// distantPair is a cluster with a in the east of a line, and b in the west. The line is long only during a measurement.
type distantPair struct {
	pair
	o         options
	bin, name string
	rate      int64 // bytes a second
	line      *faultnet.LongLine
}

// start forms a cluster without a resource. Each node has a pool. Call stop also after an error.
func (p *distantPair) start(ctx context.Context) (err error) {
	p.line = faultnet.NewLongLine()
	if p.dir, err = tempIn(p.o, "distance"); err != nil {
		return err
	}
	if p.a, err = p.newNode("nodea", faultnet.East); err != nil {
		return err
	}
	if p.b, err = p.newNode("nodeb", faultnet.West); err != nil {
		return err
	}
	return inOrder(ctx, p.a.command("create-cluster", "--ip="+p.a.Addr), p.a.daemon, p.b.daemon,
		p.b.command("join-cluster", p.a.Name, p.a.Addr, "--ip="+p.b.Addr))
}

func (p *distantPair) newNode(name string, site faultnet.Site) (*marsNode, error) {
	ip := testutil.Loopback()
	n, err := newMarsNode(p.bin, filepath.Join(p.dir, name), name, ip, filepath.Join(p.dir, "secret"))
	if err != nil {
		return nil, err
	}
	n.Addr, n.Args = ip, []string{"--pools=fast dir=" + n.Path("pool")}
	if p.o.profile != "" {
		n.pprof = n.Path("pprof")
	}
	return n, errors.Join(os.Mkdir(n.Path("pool"), 0o700), n.PlaceAt(p.line, site))
}

func (p *distantPair) stop() {
	p.pair.stop()
	p.line.Close()
}

// amount returns the bytes that the line carries in the time of one transfer, in whole MiB.
func (p *distantPair) amount() int64 {
	return max(1, int64(float64(p.rate)*p.o.distanceTime.Seconds())>>20) << 20
}

// timed runs steps while the line is long, and stores their cost.
func (p *distantPair) timed(cost *transfer, steps ...step) step {
	return func(ctx context.Context) error {
		p.line.Set(faultnet.Shape{RoundTrip: faultnet.Distant, Rate: p.rate})
		defer p.line.Set(faultnet.Shape{})
		p.line.Reset()
		begin := time.Now()
		err := inOrder(ctx, steps...)
		*cost = transfer{time.Since(begin).Seconds(), p.line.Traffic()}
		return err
	}
}

// profiled runs a step, and with -profile records both nodes for the time of one transfer.
func (p *distantPair) profiled(s step) step {
	return func(ctx context.Context) (err error) {
		for _, n := range []*marsNode{p.a, p.b} {
			if profile := startProfile(p.o, &n.server, p.name+"-"+n.Name, p.o.distanceTime); profile != nil {
				defer func() { err = errors.Join(err, profile.finish()) }()
			}
		}
		return s(ctx)
	}
}

// create makes r0 on the disk of a, and waits until b knows it.
func (p *distantPair) create(ctx context.Context) error {
	return inOrder(ctx, p.a.command("create-resource", "r0", p.a.disk), p.a.command("wait-resource", "r0", "is-device"),
		p.b.command("wait-cluster"))
}

// join makes b a consistent replica.
func (p *distantPair) join(ctx context.Context) error {
	return inOrder(ctx, p.b.command("join-resource", "r0", p.b.disk), p.b.reaches(p.a))
}

// compare checks that both disks have the same content.
func (p *distantPair) compare(context.Context) error {
	return realnode.CompareDisks(p.a.disk, p.b.disk)
}
