package sim

import (
	cryptorand "crypto/rand"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/internal/auto/autorole"
	"mars/internal/format/schema"
)

// autoSeeds is the first seed with automatic failover. The range ends at scenarioSeeds.
const autoSeeds = 290_000_000

func (s *scenario) drawsAuto() bool { return s.seed >= autoSeeds && s.seed < scenarioSeeds }

// TestScenariosOfAutoFailover plays scenarios with voters and automatic failover.
func TestScenariosOfAutoFailover(t *testing.T) {
	nth := func(n uint64) uint64 { return autoSeeds + n%(scenarioSeeds-autoSeeds) }
	family{seed: nth, short: 2, fixed: 8, onlyFixed: true}.test(t)
}

func init() {
	cryptorand.Reader = electionRand{cryptorand.Reader}
	autorole.ClockOf = func(cfg autorole.Config) func() time.Time {
		if fs, ok := cfg.FS.(modelFS); ok {
			return fs.n.leaseClock.now
		}
		return time.Now
	}
}

// electionRand gives Raft its timeouts from math/rand, which package exact repeats. Other callers draw nothing there,
// because that would change the runs of recorded seeds.
type electionRand struct{ io.Reader }

func (r electionRand) Read(p []byte) (int, error) {
	const depth = 4 // above io.ReadAtLeast, io.ReadFull and rand.Int
	if _, file, _, _ := runtime.Caller(depth); !strings.Contains(file, "go.etcd.io/raft") {
		return r.Reader.Read(p)
	}
	for i := range p {
		p[i] = byte(rand.Uint32())
	}
	return len(p), nil
}

// autoOpening sets the rates of the clocks, the voters, the sync mode and automatic failover.
func (d drawer) autoOpening() string {
	var steps []string
	for _, n := range d.w.nodes {
		steps = append(steps, d.clockRate(n.name))
	}
	steps = append(steps, "must a: set-voters "+d.voters(), "must a: set-sync-mode r "+d.pick("sync 1", "sync 1", "near 1 200", "async", "async"),
		"must a: set-auto-failover r on"+d.failoverLimits(), "sleep 2s")
	d.scenario.length += len(steps)
	return joinSteps(steps...) + "\n"
}

func (d drawer) clockRate(n string) string {
	return "clock " + n + " " + d.pick("0.95", "0.95", "1", "1.05", "1.05")
}

// voters prefers the last nodes, which are no members at first.
func (d drawer) voters() string {
	list := slices.Clone(names[:len(d.w.nodes)])
	if len(list) == 5 && d.rng.IntN(3) == 0 {
		return strings.Join(list, " ")
	} else if d.rng.IntN(2) == 0 {
		d.rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	}
	return strings.Join(list[len(list)-3:], " ")
}

func (d drawer) failoverLimits() string {
	return " --max-loss=" + d.pick("2s", "2s", "5s") + d.pick("", "", " --after=5s", " --after=8s")
}

// autoSteps draws steps about automatic failover.
func (d drawer) autoSteps() string {
	p := d.primary()
	switch x := d.rng.IntN(16); {
	case len(p.voters().Nodes) == 0 && p.snapshot() != nil, x == 0:
		return d.vary(d.member() + ": set-voters " + d.pick(d.voters(), d.voters(), d.voters(), d.voters()+" --force", "none"))
	case p.failoverSettings().Switch != schema.FailoverOn && x < 10, x == 1:
		return d.vary(d.member() + ": set-auto-failover r on" + d.failoverLimits() +
			d.pick("", "", "", " --min-copies=2", " --after=3s", " --to="+d.secondary()))
	case x == 2:
		return d.vary(d.member() + ": set-auto-failover r " + d.pick("pause", "off"))
	case x == 3:
		return d.pick(d.failingDisk(), d.clockRate(d.member()))
	case x < 8:
		return d.whenHealthy("lose-primary " + d.pick("stop", "power-off", "isolate", "isolate", "isolate", "deafen", "mute", "fail", "fail-log"))
	case x < 11:
		return d.whenHealthy("keep-primary " + d.pick("witnesses", "witnesses", "restart", "crash", "cut", "to-standby", "from-standby", "stop", "power-cut"))
	}
	return d.overlappingOutages()
}

// whenHealthy heals the cluster before a step if that is necessary, and often opens the device on another node.
func (d drawer) whenHealthy(step string) string {
	if d.anyFault() || d.limit() != "" || !d.auto.armed || d.auto.manual {
		return "heal\n" + step
	}
	if n := d.nodeWith(func(n *node) bool { return n != d.primary() }); n != "" && !d.inUse() && d.rng.IntN(4) == 0 {
		return fmt.Sprintf("%s: open-device r\nload %[1]s\n%s", n, step)
	}
	return step
}

// overlappingOutages lets the primary fail under load, and adds a fault or a command in some stage of the takeover.
func (d drawer) overlappingOutages() string {
	outage := func(n string) string {
		if other := d.nodeWith(func(o *node) bool { return o.name != n }); other != "" && d.rng.IntN(4) == 0 {
			return d.pick("cut ", "one-way ") + d.pick(n+" "+other, other+" "+n)
		}
		return d.pick("isolate ", "isolate ", "stop ", "power-off ", "deafen ", "mute ", "crash ", "power-cut ", "restart ") + n
	}
	work := func() string { return fmt.Sprintf("work %dms", 100*d.rng.IntN(80)) }
	p, user := d.primary().name, d.involved()
	return joinSteps("load "+user, d.pick("", "", outage(d.secondary()), d.command()), outage(p), work(),
		d.pick(outage(d.secondary()), outage(d.w.nodes[d.rng.IntN(len(d.w.nodes))].name), d.command(), "boot "+p, "mend"),
		work(), d.write(), d.pick("", "mend", "mend"), "release "+user)
}
