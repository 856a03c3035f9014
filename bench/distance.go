package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"mars/internal/testkit/packetpath"
	"mars/internal/testkit/realnode"
)

// transfer is the cost of one operation over the WAN.
type transfer struct {
	seconds float64
	bytes   int64 // in both directions, with the headers of the packets
	early   int64 // those of rampUp; 0 if the operation was shorter
}

// rampUp covers a command, new connections and the slow start of TCP.
const rampUp = 5 * time.Second

// gainAfterRampUp returns the rate after rampUp, as a multiple of the mean rate.
func (t transfer) gainAfterRampUp() float64 {
	return float64(t.bytes-t.early) / (t.seconds - rampUp.Seconds()) / (float64(t.bytes) / t.seconds)
}

func (t transfer) plus(other transfer) transfer {
	return transfer{seconds: t.seconds + other.seconds, bytes: t.bytes + other.bytes}
}

// distanceRow compares an operation of marsd with a reference.
type distanceRow struct {
	name, reference, goal string
	mbit                  int64
	loss                  float64
	measure               func(*distantPair, context.Context) (ours, reference transfer, err error)
}

// distanceTable measures copies over a WAN with a round trip of 150 ms. Each row runs once, on new nodes.
func distanceTable(ctx context.Context, o options, bin string, rep *report) error {
	t := &table{Title: "Over a WAN with a round trip of 150 ms and " + o.distanceTCP, Head: []string{"row", "Mbit/s", "loss, %", "s", "MB",
		"reference", "its s", "its MB", "speed / reference", "the same after 5 s", "bytes / reference", "goal"}}
	const lossy = 0.001
	for _, row := range []distanceRow{
		{"distance-live", "the bandwidth", "speed 0.9", 100, 0, (*distantPair).liveLog},
		{"distance-live-loss", "the bandwidth", "speed 0.7", 100, lossy, (*distantPair).liveLog},
		{"distance-catchup", "the bandwidth", "speed 0.9", 100, 0, (*distantPair).catchUp},
		{"distance-catchup-loss", "the bandwidth", "speed 0.7", 100, lossy, (*distantPair).catchUp},
		{"distance-sync", "the bandwidth", "speed 0.9", 100, 0, (*distantPair).syncDifferent},
		{"distance-sync-loss", "the bandwidth", "speed 0.7", 100, lossy, (*distantPair).syncDifferent},
		{"distance-1gbit", "the bandwidth", "speed 0.9", 1000, 0, (*distantPair).syncDifferent},
		{"distance-two", "one replica", "bytes 1.1", 100, 0, (*distantPair).twoReplicas},
		{"distance-scattered", "rsync --inplace", "speed above 1", o.distanceMbit, 0, (*distantPair).syncScattered},
		{"distance-rejoin", "catching up", "speed 0.67, bytes 1.5", o.distanceMbit, 0, (*distantPair).rejoin},
		{"distance-rewind", "the bandwidth", "speed 0.7", o.distanceMbit, 0, (*distantPair).rewind},
		{"distance-move", "the bandwidth", "speed 0.7", o.distanceMbit, 0, (*distantPair).move},
	} {
		if !o.rows.MatchString(row.name) {
			continue
		}
		p := newDistantPair(o, bin, row.name, row.mbit)
		p.shape.Loss = row.loss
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
		speed := ref.seconds / ours.seconds
		later := ""
		if row.reference == "the bandwidth" && ours.early > 0 {
			later = figures(2, speed*ours.gainAfterRampUp())
		}
		t.Rows = append(t.Rows, []string{row.name, fmt.Sprint(row.mbit), fmt.Sprint(100 * row.loss), figures(1, ours.seconds), mb(ours.bytes),
			row.reference, figures(1, ref.seconds), mb(ref.bytes),
			"**" + figures(2, speed) + "**", later, figures(2, float64(ours.bytes)/float64(ref.bytes)), row.goal})
	}
	if len(t.Rows) > 0 {
		rep.add(t)
	}
	return nil
}

// distantPair is a cluster with a in the east of a WAN, and b in the west. The WAN has its delay only during a
// measurement.
type distantPair struct {
	pair
	o         options
	bin, name string
	shape     packetpath.Shape
	path      *packetpath.Path
	hosts     map[*marsNode]*packetpath.Host
}

func newDistantPair(o options, bin, name string, mbit int64) *distantPair {
	return &distantPair{o: o, bin: bin, name: name, hosts: map[*marsNode]*packetpath.Host{},
		shape: packetpath.Shape{RoundTrip: packetpath.Distant, Rate: mbit * packetpath.Mbit}}
}

// start forms a cluster without a resource. Each node has a pool. Call stop also after an error.
func (p *distantPair) start(ctx context.Context) (err error) {
	p.path = packetpath.New(p.o.distanceTCP)
	if p.dir, err = tempIn(p.o, "distance"); err != nil {
		return err
	}
	if p.a, err = p.newNode("nodea", packetpath.East); err != nil {
		return err
	}
	if p.b, err = p.newNode("nodeb", packetpath.West); err != nil {
		return err
	}
	return inOrder(ctx, p.a.command("create-cluster", "--ip="+p.a.Addr), p.a.daemon, p.b.daemon,
		p.b.command("join-cluster", p.a.Name, p.a.Addr, "--ip="+p.b.Addr))
}

func (p *distantPair) newNode(name string, site packetpath.Site) (*marsNode, error) {
	host, err := p.path.Add(site)
	if err != nil {
		return nil, err
	}
	n, err := newMarsNode(p.bin, filepath.Join(p.dir, name), name, "127.0.0.1", filepath.Join(p.dir, "secret"))
	if err != nil {
		return nil, err
	}
	p.hosts[n] = host
	n.Addr = host.Addr
	n.Enter = host.Enter()
	n.Args = []string{fmt.Sprintf("--pools=fast dir=%s site=s%d", n.Path("pool"), site)}
	if p.o.profile != "" {
		n.pprof = n.Path("pprof")
	}
	return n, os.Mkdir(n.Path("pool"), 0o700)
}

func (p *distantPair) stop() {
	p.pair.stop()
	p.path.Close()
}

// amount returns the bytes that the WAN carries in the time of one transfer, in whole MiB.
func (p *distantPair) amount() int64 {
	return max(1, int64(float64(p.shape.Rate)*p.o.distanceTime.Seconds())>>20) << 20
}

// timed runs steps while the WAN has its delay, and stores their cost.
func (p *distantPair) timed(cost *transfer, steps ...step) step {
	return func(ctx context.Context) error {
		p.path.Set(p.shape)
		defer p.path.Set(packetpath.Shape{})
		p.path.Reset()
		begin := time.Now()
		var early atomic.Int64
		timer := time.AfterFunc(rampUp, func() { early.Store(p.carried()) })
		defer timer.Stop()
		err := inOrder(ctx, steps...)
		*cost = transfer{time.Since(begin).Seconds(), p.carried(), early.Load()}
		return err
	}
}

func (p *distantPair) carried() int64 {
	return p.path.Carried(packetpath.East, packetpath.West).Bytes + p.path.Carried(packetpath.West, packetpath.East).Bytes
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
