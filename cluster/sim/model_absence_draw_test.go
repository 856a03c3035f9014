package sim

import (
	"fmt"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// absenceSeeds is the first seed with a small /mars and long absences. The range ends at crowdSeeds.
const absenceSeeds = 260_000_000

func (s *scenario) drawsAbsence() bool { return s.seed >= absenceSeeds && s.seed < crowdSeeds }

// TestScenariosOfAbsence plays scenarios in which a member misses more log than /mars can hold. The short tier plays only
// the file absence-power-cut.
func TestScenariosOfAbsence(t *testing.T) {
	nth := func(n uint64) uint64 { return absenceSeeds + n%(crowdSeeds-absenceSeeds) }
	family{seed: nth, fixed: 4, faulty: []uint64{265509540}, onlyFixed: true}.test(t)
}

// Negative control: the rules find logs that stay for an absent member, and a member that waits for a command.
func TestAbsenceRules(t *testing.T) {
	testutil.Long(t)
	for rule, steps := range map[string]string{
		"P28-others": "must a: set-sync-mode r sync 2;stop c;flood 9",
		"P28-return": "must a: set-auto-resync r off;stop c;flood 9;mend;returns c",
	} {
		t.Run(rule, func(t *testing.T) {
			once(t)
			t.Parallel()
			s := &scenario{seed: absenceSeeds, nodes: 3, members: 3, steps: strings.Split(steps, ";")}
			if r := s.play(t, options{}); !r.has(rule) {
				t.Errorf("findings %.600v, want %s", r.found, rule)
			}
		})
	}
}

// absence is the state of a drawn absence. Its stages are drawn one by one, because each can move the role.
type absence struct {
	stages    []func(drawer) string // those that are left
	count     int                   // of the absences so far
	member    *node
	automatic bool // the member has to return by itself
}

// absenceSteps draws the next stage of an absence; "" if there is none. Each scenario has one or two absences, which
// lengthen it.
func (d drawer) absenceSteps() string {
	a := &d.away
	stepsLeft := d.scenario.length - len(d.scenario.steps)
	overdue := a.count == 0 && stepsLeft < scenarioLength*3/4
	if len(a.stages) == 0 && a.count < 2 && (overdue || d.rng.IntN(25) == 0) {
		a.count++
		a.stages = []func(drawer) string{drawer.beforeAbsence, drawer.departure,
			drawer.duringAbsence, drawer.duringAbsence, drawer.duringAbsence, drawer.homecoming}
	}
	if len(a.stages) == 0 {
		return ""
	}
	stage := a.stages[0]
	a.stages = a.stages[1:]
	text := stage(d)
	d.scenario.length += 1 + strings.Count(text, "\n")
	return text
}

func (d drawer) beforeAbsence() string { return joinSteps("heal", d.keptPointsInTime()) }

// departure lets a secondary fail or pause. No FLUSH needs it, because it would then keep its logs.
func (d drawer) departure() string {
	a := &d.away
	p := d.primary()
	a.member = d.w.named(d.secondary())
	if a.member == p {
		a.stages = nil
		return d.write()
	}
	setting := d.pick("on", "on", "on", "off")
	a.automatic = setting == "on"
	steps := []string{"must " + p.name + ": set-auto-resync r " + setting}
	if d.hasVoters {
		steps = append(steps, p.name+": set-auto-failover r on --max-loss=2s --min-copies=1")
	}
	leave := d.pick("stop %s", "power-off %s", "isolate %s", "%s: pause-fetch r", "%s: pause-replay r", "%s: down r")
	return joinSteps(append(steps, "must "+p.name+": set-sync-mode r async", "sleep 1s", d.rareWrite(), fmt.Sprintf(leave, a.member.name))...)
}

// rareWrite writes one block that no flood overwrites, so that a single log has it.
func (d drawer) rareWrite() string {
	return fmt.Sprintf("write %s %d 1", d.deviceName(), floodBlocks+d.rng.IntN(scenarioSize/blockSize-floodBlocks))
}

// duringAbsence fills a part of /mars. Then it moves the role, changes the device or stops a machine.
func (d drawer) duringAbsence() string {
	p := d.primary().name
	other := d.memberWith(func(n *node) bool { return n != d.primary() && n != d.away.member })
	events := []string{drawRewind(d), drawResize(d), d.pick("power-cut ", "power-loss ") + p,
		d.pick("power-cut ", "crash ", "restart ") + other, p + ": cron"}
	if other != p {
		handover := other + ": primary r"
		failover := joinSteps(d.pick("stop ", "power-off ")+p, "fail-over "+other, d.pick("", "boot "+p))
		events = append(events, handover, handover, failover)
	}
	return joinSteps(d.rareWrite(), "flood "+d.pick("3", "3", "4", "7"), d.pick(events...), d.rareWrite())
}

// homecoming ends the absence, often with a fault or further writes at about the time of the sync.
func (d drawer) homecoming() string {
	n := d.away.member.name
	p := d.primary().name
	steps := []string{"reconnect", "boot " + n, n + ": up r", fmt.Sprintf("sleep %dms", d.rng.IntN(6000)),
		d.pick("", d.rareWrite(), "flood 5", "power-cut "+n, "power-cut "+p), "mend"}
	if d.away.automatic {
		steps = append(steps, "returns "+n)
	}
	return joinSteps(append(steps, "heal")...)
}
