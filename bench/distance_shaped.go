package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"mars/internal/sys/wait"
	"mars/internal/testkit/packetpath"
)

const (
	// policerBurst is the time whose bytes the token bucket of a policer holds.
	policerBurst = 25 * time.Millisecond
	// followTime is the time in which marsd should follow a change of the bandwidth.
	followTime = 15 * time.Second
	// maxDropped is the largest acceptable share of dropped packets.
	maxDropped = 0.05
)

// shapedNetwork is a WAN whose provider limits the bandwidth with a policer or a short queue.
type shapedNetwork struct {
	name  string
	shape packetpath.Shape
	goal  float64 // share of the bandwidth
}

func shapedNetworks() (list []shapedNetwork) {
	for _, mbit := range []int64{20, 100} {
		rate := mbit * packetpath.Mbit
		policed := packetpath.Shape{RoundTrip: 40 * time.Millisecond, Rate: rate, Burst: policerBurst}
		list = append(list, shapedNetwork{fmt.Sprintf("policer-%d", mbit), policed, 0.8})
		for _, millis := range []int{10, 30} {
			queued := packetpath.Shape{RoundTrip: packetpath.Distant, Rate: rate, Queue: time.Duration(millis) * time.Millisecond}
			list = append(list, shapedNetwork{fmt.Sprintf("queue%d-%d", millis, mbit), queued, 0.7})
		}
	}
	return list
}

// bulkTransfer is a transfer that keeps a WAN busy.
type bulkTransfer struct {
	name     string
	prepare  func(p *distantPair, bytes int64) step
	start    func(p *distantPair) step
	received func(*marsNode) int64
}

var bulkTransfers = []bulkTransfer{
	{"catchup", (*distantPair).prepareBacklog, func(p *distantPair) step { return p.b.command("resume-fetch", "r0") }, (*marsNode).logBytes},
	{"sync", (*distantPair).prepareSync, func(p *distantPair) step { return p.b.command("join-resource", "r0", p.b.disk) }, (*marsNode).syncedBytes},
}

// shapedRun is one transfer over a shapedNetwork.
type shapedRun struct {
	*distantPair
	network  shapedNetwork
	transfer bulkTransfer
}

// shapedTable measures transfers behind policers and short queues: alone, beside one other flow, and while the
// bandwidth changes. Each row runs once, on new nodes.
func shapedTable(ctx context.Context, o options, bin string, rep *report) error {
	t := &table{Title: "Behind a policer or a short queue, with " + o.distanceTCP,
		Head: []string{"row", "share of the bandwidth", "dropped, %", "share of the other flow", "follows a fall; a rise, s", "goal"}}
	situations := []struct {
		name    string
		measure func(shapedRun, context.Context) ([]string, error)
	}{{"alone", shapedRun.alone}, {"shared", shapedRun.shared}, {"steps", shapedRun.steps}}
	for _, situation := range situations {
		for _, network := range shapedNetworks() {
			for _, transfer := range bulkTransfers {
				name := fmt.Sprintf("shaped-%s-%s-%s", situation.name, network.name, transfer.name)
				if !o.rows.MatchString(name) {
					continue
				}
				run := shapedRun{newDistantPair(o, bin, name, 0), network, transfer}
				cells, err := situation.measure(run, ctx)
				run.stop()
				if err != nil {
					return fmt.Errorf("%s: %w", name, err)
				}
				t.Rows = append(t.Rows, append([]string{name}, cells...))
			}
		}
	}
	if len(t.Rows) > 0 {
		rep.add(t)
	}
	return nil
}

// prepare forms the cluster with enough data to fill the network for that long, and shapes the network.
func (r shapedRun) prepare(ctx context.Context, duration time.Duration) error {
	bytes := int64(float64(r.network.shape.Rate)*duration.Seconds()) >> 20 << 20
	err := inOrder(ctx, r.start, r.transfer.prepare(r.distantPair, bytes))
	r.path.Set(r.network.shape)
	return err
}

// observe starts the transfer, and measures it after rampUp. It also returns the share of the bandwidth by which a
// counter of other bytes has risen meanwhile.
func (r shapedRun) observe(ctx context.Context, other func() int64) (cells []string, err error) {
	if err := inOrder(ctx, r.transfer.start(r.distantPair), sleep(rampUp)); err != nil {
		return nil, err
	}
	r.path.Reset()
	oursBefore := r.transfer.received(r.b)
	otherBefore := other()
	err = wait.Sleep(ctx, r.o.distanceTime)
	share := func(bytes int64) string {
		return figures(2, float64(bytes)/r.o.distanceTime.Seconds()/float64(r.network.shape.Rate))
	}
	dropped := r.path.Carried(packetpath.East, packetpath.West).Dropped()
	return []string{share(r.transfer.received(r.b) - oursBefore), figures(2, 100*dropped), share(other() - otherBefore)}, err
}

func (r shapedRun) alone(ctx context.Context) ([]string, error) {
	if err := r.prepare(ctx, rampUp+r.o.distanceTime); err != nil {
		return nil, err
	}
	cells, err := r.observe(ctx, func() int64 { return 0 })
	return append(cells, "", fmt.Sprintf("%.1f; under %.0f %% dropped", r.network.goal, 100*maxDropped)), err
}

// shared measures beside a flow that has the network for itself at first.
func (r shapedRun) shared(ctx context.Context) ([]string, error) {
	if err := r.prepare(ctx, rampUp+r.o.distanceTime); err != nil {
		return nil, err
	}
	other, err := r.path.Compete(ctx, packetpath.East, packetpath.West)
	if err != nil {
		return nil, err
	}
	defer other.Stop()
	if err := wait.Sleep(ctx, rampUp); err != nil {
		return nil, err
	}
	cells, err := r.observe(ctx, other.Received)
	return append(cells, "", "the other flow gets as much as beside version 0.5"), err
}

// steps lets the bandwidth fall to a fifth, and come back.
func (r shapedRun) steps(ctx context.Context) ([]string, error) {
	if err := r.prepare(ctx, 2*rampUp+2*followTime); err != nil {
		return nil, err
	}
	if err := inOrder(ctx, r.transfer.start(r.distantPair), sleep(2*rampUp)); err != nil {
		return nil, err
	}
	narrow := r.network.shape
	narrow.Rate /= 5
	fall := r.follow(ctx, narrow)
	rise := r.follow(ctx, r.network.shape)
	return []string{"", "", "", fall + "; " + rise, fmt.Sprintf("%.0f s", followTime.Seconds())}, context.Cause(ctx)
}

// follow changes the network for followTime. It returns after how many seconds the first two seconds have ended in
// which the traffic met the goals.
func (r shapedRun) follow(ctx context.Context, shape packetpath.Shape) string {
	const window = 2 * time.Second
	r.path.Set(shape)
	result := ""
	for elapsed := window; elapsed <= followTime; elapsed += window {
		r.path.Reset()
		_ = wait.Sleep(ctx, window) // the caller checks ctx
		counts := r.path.Carried(packetpath.East, packetpath.West)
		share := float64(counts.Bytes) / window.Seconds() / float64(shape.Rate)
		if result == "" && share >= r.network.goal && counts.Dropped() < maxDropped {
			result = fmt.Sprint(elapsed.Seconds())
		}
	}
	if result == "" {
		return "missed"
	}
	return result
}

func sleep(d time.Duration) step {
	return func(ctx context.Context) error { return wait.Sleep(ctx, d) }
}

// prepareBacklog makes b a replica whose fetch is paused, and which lacks so many bytes of log.
func (p *distantPair) prepareBacklog(bytes int64) step {
	return func(ctx context.Context) error {
		return inOrder(ctx, p.replicate("r0"), p.b.command("pause-fetch", "r0"), p.b.shows("is-fetch", "0"),
			p.a.writeAtRate("r0", bytes, unlimited))
	}
}

// prepareSync creates r0 on a, and a disk for b on which all data differs.
func (p *distantPair) prepareSync(bytes int64) step {
	return func(ctx context.Context) error {
		return inOrder(ctx, p.a.noisyDisk(bytes, 1), p.b.noisyDisk(bytes, 2), p.create)
	}
}

// logBytes returns the size of all logs of r0.
func (n *marsNode) logBytes() (bytes int64) {
	logs, _ := filepath.Glob(n.logs) // the pattern is valid
	for _, log := range logs {
		if info, err := os.Stat(log); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

// syncedBytes returns how far the initial sync of r0 has come.
func (n *marsNode) syncedBytes() int64 {
	bytes, _ := strconv.ParseInt(n.Link("resource-r0/syncstatus-"+n.Name), 10, 64) // 0 before it has begun
	return bytes
}
