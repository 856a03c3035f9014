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

	"mars/cluster/daemon/autorole"
	"mars/internal/format/schema"
)

// autoSeeds is the first seed with automatic failover. The range ends at scenarioSeeds.
const autoSeeds = 290_000_000

func (s *scenario) drawsAuto() bool {
	mixedIn := (s.drawsCluster() && s.seed%5 < 2) || (s.drawsAbsence() && s.seed%5 == 4) || (s.drawsService() && s.seed%5 < 3)
	return (s.seed >= autoSeeds && s.seed < scenarioSeeds) || s.drawsStrains() || mixedIn
}

// TestScenariosOfAutoFailover plays scenarios with voters and automatic failover. The short tier plays only files.
func TestScenariosOfAutoFailover(t *testing.T) {
	nth := func(n uint64) uint64 { return autoSeeds + n%(scenarioSeeds-autoSeeds) }
	family{seed: nth, fixed: 8, faulty: []uint64{nth(225), nth(277), nth(1071), nth(1155), nth(2029), nth(3025)}, onlyFixed: true}.test(t)
}

func init() {
	cryptorand.Reader = electionRand{cryptorand.Reader}
	autorole.ClockOf = func(cfg autorole.Config) func() time.Time {
		if fs, ok := cfg.FS.(modelFS); ok {
			return fs.n.leaseClock.now
		}
		return time.Now
	}
	autorole.ShutsDown = func(cfg autorole.Config) bool {
		fs, ok := cfg.FS.(modelFS)
		return ok && fs.n.shutsDown.Load()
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

// autoAttachment sets the rates of the clocks, the voters, the sync mode and automatic failover.
func (d drawer) autoAttachment() string {
	var steps []string
	allSync := fmt.Sprint("sync ", d.scenario.members-1)
	for _, n := range d.w.nodes {
		steps = append(steps, d.clockRate(n.name))
	}
	steps = append(steps, "must a: set-voters "+d.voters(), "must a: set-sync-mode r "+d.pick("sync 1", allSync, "near 1 200", "async", "async"),
		"must a: set-auto-failover r on"+d.failoverLimits()+" --min-copies=1", "sleep 2s")
	d.scenario.length += len(steps)
	if d.scenario.drawsStrains() {
		steps = append(steps, d.firstStrains())
	}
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
	switch x := d.rng.IntN(20); {
	case len(p.voters().Nodes) == 0 && p.snapshot() != nil, x == 0:
		return d.vary(d.member() + ": set-voters " + d.pick(d.voters(), d.voters(), d.voters(), d.voters()+" --force", "none"))
	case p.failoverSettings().Switch != schema.FailoverOn && x < 10, x == 1:
		return d.vary(d.member() + ": set-auto-failover r on" + d.failoverLimits() +
			d.pick("", " --min-copies=1", " --min-copies=1", " --min-copies=2", " --after=3s", " --to="+d.secondary()))
	case x == 2:
		return d.vary(d.member() + ": set-auto-failover r " + d.pick("pause", "off"))
	case x == 3:
		return d.pick(d.failingDisk(), d.clockRate(d.member()))
	case x < 8:
		return d.whenHealthy("lose-primary " + d.pick("stop", "power-off", "isolate", "isolate", "isolate", "deafen", "mute", "fail", "fail-log"))
	case x < 11:
		return d.whenHealthy("keep-primary " + d.pick("witnesses", "witnesses", "restart", "crash", "cut", "to-standby", "from-standby", "stop", "power-cut"))
	case x < 13:
		return fmt.Sprintf("break-at %d %s %s %s: primary r\n%s", 1+d.rng.IntN(6), d.pick("crash", "power-cut", "stop", "isolate"),
			d.member(), d.secondary(), d.write()) + d.pick("", "\nmend")
	case x < 16:
		return d.commandInOutage()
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

// outage draws a fault of a node or of one of its lines.
func (d drawer) outage(n string) string {
	if other := d.nodeWith(func(o *node) bool { return o.name != n }); other != "" && d.rng.IntN(4) == 0 {
		return d.pick("cut ", "one-way ") + d.pick(n+" "+other, other+" "+n)
	}
	return d.pick("isolate ", "isolate ", "stop ", "power-off ", "deafen ", "mute ", "crash ", "power-cut ", "restart ") + n
}

// workSpan often ends near the moment of a takeover.
func (d drawer) workSpan() string {
	return "work " + d.pick(fmt.Sprint(100*d.rng.IntN(90), "ms"), fmt.Sprint(4400+100*d.rng.IntN(15), "ms"))
}

func (d drawer) anyNode() string { return names[d.rng.IntN(len(d.w.nodes))] }

// commandInOutage lets the primary fail under load, and adds a command in some stage of the takeover.
func (d drawer) commandInOutage() string {
	user := d.involved()
	return joinSteps("load "+user, d.pick("", d.outage(d.anyNode()), d.command()), d.outage(d.primary().name), d.workSpan(),
		d.pick(d.command(), d.command(), d.member()+": "+d.pick("failover r", "primary r", "set-auto-failover r off", "set-voters none --force")),
		d.workSpan(), d.write(), d.pick("", "mend", "mend"), "release "+user)
}

// overlappingOutages lets several faults begin and end without a command. They count as few steps.
func (d drawer) overlappingOutages() string {
	user := d.involved()
	steps := []string{d.whenHealthy("unattended"), "load " + user, d.outage(d.primary().name)}
	for range 1 + d.rng.IntN(4) {
		steps = append(steps, d.workSpan(), d.write(), d.pick(d.outage(d.secondary()), d.outage(d.anyNode()), "boot "+d.member(),
			"reconnect\nsleep "+d.pick("0s", "200ms", "1s")+"\n"+d.outage(d.member())))
	}
	d.scenario.length += len(steps) / 2
	return joinSteps(append(steps, d.workSpan(), "recovers", "release "+user)...)
}
