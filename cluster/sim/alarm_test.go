package sim

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"mars/cluster"
)

// alarmDelay is notify-delay. It is half the default, because the cost of a run grows with its simulated time.
const alarmDelay = 30 * time.Second

// alarmPlan is a run for the oracle for alarms. Node 0 is the primary, node 1 has the other copy.
type alarmPlan struct {
	nodes              int
	delay              time.Duration
	webhook, heartbeat bool // the destinations of all nodes
	harmless           bool // no alarm is allowed
	steps              []alarmStep
}

// alarmStep is a fault of a node, of the webhook, or a command. The times are seconds.
type alarmStep struct {
	at, lasts int
	node      int
	how       kind // kill, powerCut, restart or reload
	refusal   refusal
	command   string // for the resource
}

// repeat returns a step that happens several times, at an interval.
func (s alarmStep) repeat(count, interval int) (steps []alarmStep) {
	for i := range count {
		step := s
		step.at += i * interval
		steps = append(steps, step)
	}
	return steps
}

// rollingUpgrade replaces marsd on one node after the other.
func rollingUpgrade(nodes int, how kind, at, interval int) (steps []alarmStep) {
	for node := range nodes {
		steps = append(steps, alarmStep{at: at + node*interval, lasts: 3, node: node, how: how})
	}
	return steps
}

// drawAlarmPlan draws a rolling upgrade for each fifth seed. The others get outages of the primary, restarts of all nodes,
// and a failing webhook.
func drawAlarmPlan(seed uint64) alarmPlan {
	r := rand.New(rand.NewPCG(seed, 0x616c61726d))
	between := func(least, most int) int { return least + r.IntN(most-least+1) }
	failure := func() kind { return []kind{kill, powerCut, restart}[r.IntN(3)] }
	p := alarmPlan{nodes: between(2, 3), delay: alarmDelay, webhook: seed%3 != 0, heartbeat: seed%3 != 1, harmless: seed%5 == 0}
	if p.harmless {
		p.steps = rollingUpgrade(p.nodes, []kind{reload, restart}[r.IntN(2)], between(5, 60), between(8, 45))
		return p
	}
	const end = 240
	for at := between(20, 60); at < end; at += between(8, 70) {
		lasts := []int{between(3, 12), between(13, 29), between(13, 29), between(28, 70)}[r.IntN(4)]
		p.steps = append(p.steps, alarmStep{at: at, lasts: lasts, how: failure()})
		at += lasts
	}
	for node := 1; node < p.nodes; node++ {
		longestLife := []int{6, 25, 200}[r.IntN(3)]
		for at := between(10, 200); at < end; at += between(3, longestLife) {
			lasts := []int{1, 1, 1, between(2, 40)}[r.IntN(4)]
			p.steps = append(p.steps, alarmStep{at: at, lasts: lasts, node: node, how: failure()})
			at += lasts
		}
	}
	refusals := []refusal{refusesAll, refusesWarnings, refusesLong, isUnreachable, isBusy}
	for at := between(10, 300); at < end; at += between(10, 200) {
		lasts := between(10, 120)
		p.steps = append(p.steps, alarmStep{at: at, lasts: lasts, refusal: refusals[r.IntN(len(refusals))]})
		at += lasts
	}
	return p
}

// configure gives a marsd the destinations, and lets it do its other work rarely.
func (p alarmPlan) configure(to *receiver, inc *incarnation, c *cluster.Config) {
	c.NotifyDelay = p.delay
	c.NotifyTransport = &receiverClient{receiver: to, inc: inc}
	c.DiskPresent = func(string) bool { return true }
	if p.webhook {
		c.Notify = []string{"http://receiver.invalid/messages"}
	}
	if p.heartbeat {
		c.NotifyHeartbeat = "http://receiver.invalid/heartbeats"
	}
	c.SyncInterval = time.Second
	c.SpaceInterval = 5 * time.Second
}

func (s alarmStep) perform(w *world, to *receiver) {
	lasts := time.Duration(s.lasts) * time.Second
	switch {
	case s.refusal != "":
		w.note("the webhook %s for %v", s.refusal, lasts)
		to.set(s.refusal)
		time.AfterFunc(lasts, func() { to.set("") })
	case s.command != "":
		w.launch(func() { w.nodes[s.node].succeeds(commandTime, []string{s.command}) })
	default:
		w.happen(event{kind: s.how, node: s.node, to: s.node, lasts: lasts, arg: uint64(s.at)})
	}
}

// play runs the plan, and then long enough for each alarm to show.
func (p alarmPlan) play(t *testing.T, seed uint64, log *record) *result {
	to := &receiver{}
	last := slices.MaxFunc(p.steps, func(a, b alarmStep) int { return cmp.Compare(a.at+a.lasts, b.at+b.lasts) })
	length := last.at + last.lasts + secondOf(3*alarmDelay)
	if p.heartbeat {
		length = last.at + last.lasts + secondOf((missedHeartbeats+3)*min(p.delay, time.Minute))
	}
	script := func(w *world) {
		for _, n := range w.nodes {
			n.unused = true
		}
		judge := &alarmJudge{receiver: to, w: w, plan: p}
		for now := range length {
			w.until(time.Duration(now) * time.Second)
			judge.noteSecond()
			for _, s := range p.steps {
				if s.at == now {
					s.perform(w, to)
				}
			}
		}
		to.mu.Lock()
		defer to.mu.Unlock()
		judge.checkAlarms()
		if p.harmless {
			judge.checkSilence()
		}
	}
	s := &schedule{seed: seed, nodes: p.nodes, members: 2, disk: size, clocks: make([]time.Duration, p.nodes)}
	return run(t, s, options{log: log, script: script, configure: func(inc *incarnation, c *cluster.Config) { p.configure(to, inc, c) }})
}

func (p alarmPlan) test(t *testing.T, seed uint64) {
	log := &record{}
	if r := p.play(t, seed, log); len(r.found) > 0 {
		t.Errorf("%+v\nfound: %.1200v\nwhat happened, with the logs of the nodes: %s", p, r.found[0], log.save(fmt.Sprint("alarms-", seed)))
	}
}

// TestAlarms plays drawn plans: the first seeds, or those of -sim.first and -sim.seeds.
func TestAlarms(t *testing.T) {
	cases := newCases(t)
	for i := range variants(1, 10, 100) {
		seed := *firstFlag + i
		cases.run(fmt.Sprint(seed), func(t *testing.T) { drawAlarmPlan(seed).test(t, seed) })
	}
}

// alarmStories has a plan for each way in which an alarm was lost.
var alarmStories = map[string]alarmPlan{
	"flapping": {nodes: 2, delay: alarmDelay, webhook: true,
		steps: alarmStep{at: 20, lasts: 20, how: kill}.repeat(2, 40)},
	"crash loop": {nodes: 2, delay: alarmDelay, webhook: true,
		steps: alarmStep{at: 20, lasts: 5, how: kill}.repeat(12, 9)},
	"crash loop with only a heartbeat": {nodes: 2, delay: alarmDelay, heartbeat: true,
		steps: alarmStep{at: 50, lasts: 8, how: kill}.repeat(6, 45)},
	"flapping with only a heartbeat": {nodes: 2, delay: alarmDelay, heartbeat: true,
		steps: alarmStep{at: 50, lasts: 20, how: kill}.repeat(2, 80)},
	"each node sees one outage": {nodes: 3, delay: alarmDelay, webhook: true, steps: []alarmStep{
		{at: 18, lasts: 24, node: 2, how: kill}, {at: 20, lasts: 20, how: kill},
		{at: 68, lasts: 24, node: 1, how: kill}, {at: 70, lasts: 20, how: kill}}},
	"the only witness restarts": {nodes: 2, delay: alarmDelay, webhook: true,
		steps: append(alarmStep{at: 20, lasts: 20, how: kill}.repeat(2, 50), alarmStep{at: 55, lasts: 1, node: 1, how: powerCut})},
	"the sender never gets past its start": {nodes: 3, delay: alarmDelay, webhook: true,
		steps: append(alarmStep{at: 20, lasts: 1, node: 1, how: kill}.repeat(28, 5), alarmStep{at: 25, lasts: 130, how: kill})},
	"the primary returns alone": {nodes: 2, delay: alarmDelay, webhook: true, steps: []alarmStep{
		{at: 20, lasts: 22, how: kill}, {at: 40, lasts: 22, node: 1, how: kill}}},
	"a warning is refused": {nodes: 2, delay: alarmDelay, webhook: true, steps: []alarmStep{
		{at: 1, lasts: 200, refusal: refusesWarnings}, {at: 10, node: 1, command: "pause-replay"}, {at: 80, lasts: 60, how: kill}}},
	"the webhook is busy": {nodes: 2, delay: alarmDelay, webhook: true, steps: []alarmStep{
		{at: 1, lasts: 90, refusal: isBusy}, {at: 20, lasts: 45, how: kill}}},
	"upgrade": {nodes: 3, delay: alarmDelay, webhook: true, heartbeat: true, harmless: true,
		steps: rollingUpgrade(3, restart, 45, 10)},
	"upgrade with a long delay": {nodes: 2, delay: time.Hour, webhook: true, heartbeat: true, harmless: true,
		steps: rollingUpgrade(2, reload, 90, 10)},
}

func TestAlarmStories(t *testing.T) {
	cases := newCases(t, "flapping")
	for i, name := range slices.Sorted(maps.Keys(alarmStories)) {
		cases.run(name, func(t *testing.T) { alarmStories[name].test(t, uint64(1000+i)) })
	}
}

// alarmMutants has the story and the rule that notice each mutant of the notifier.
var alarmMutants = map[string]struct{ story, rule string }{
	"alarm-needs-one-outage":   {"flapping", "alarm"},
	"alarm-misses-restarts":    {"crash loop", "alarm"},
	"alarm-keeps-heartbeat":    {"flapping with only a heartbeat", "alarm"},
	"alarm-of-one-witness":     {"each node sees one outage", "alarm"},
	"alarm-forgotten":          {"the only witness restarts", "alarm"},
	"alarm-waits-for-restarts": {"the sender never gets past its start", "alarm"},
	"alarm-needs-silence":      {"the primary returns alone", "alarm"},
	"alarm-behind-refusal":     {"a warning is refused", "alarm"},
	"alarm-floods-server":      {"the webhook is busy", "retry-after"},
	"alarm-by-upgrade":         {"upgrade with a long delay", "false-alarm"},
}

func noticeInAlarmStory(t *testing.T, story, rule string) {
	if r := alarmStories[story].play(t, 1, &record{}); !r.has(rule) {
		t.Errorf("%s: findings %.600v, want %s", *productMutant, r.found, rule)
	}
}
