package scrub

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/logfile"
)

var (
	testLimits = limits{grace: 10 * time.Second, timeout: 10 * time.Minute}
	markAt     = logfile.Position{Log: logfile.Name{Seq: 3, Host: "a"}, Offset: 4096}
)

// running returns a comparison with the request 10 at the barrier 20.
func running() verifystate.State {
	order := schema.VerifyOrder{Token: 10, Mode: schema.VerifyCompare, Host: "a"}
	return verifystate.State{Order: order, Run: schema.VerifyRun{Order: order, Phase: schema.PhaseCompare, Began: 20, Mark: 20, Tries: 1, At: markAt}}
}

// compact removes empty words.
func compact(words ...any) string { return strings.Join(strings.Fields(fmt.Sprintln(words...)), " ") }

func TestPlanScan(t *testing.T) {
	type facts = *scanFacts
	own := func(f facts, state schema.ScanState) { f.own = schema.VerifyScan{Mark: 20, State: state} }
	for name, c := range map[string]struct {
		change func(facts)
		want   string // published state and reason, read, removed
	}{
		"at the mark":            {func(facts) {}, "read true []"},
		"reading":                {func(f facts) { own(f, schema.ScanReads) }, "true []"},
		"result of an older one": {func(f facts) { f.own = schema.VerifyScan{Mark: 5, State: schema.ScanDone} }, "read true []"},
		"detached":               {func(f facts) { own(f, schema.ScanReads); f.attached = false }, "false []"},
		"finished":               {func(f facts) { own(f, schema.ScanDone) }, "false [20]"},
		"before the mark":        {func(f facts) { f.snapshots = nil }, "wait false []"},
		"just after it":          {func(f facts) { f.snapshots, f.passed = nil, time.Second }, "wait false []"},
		"long after it":          {func(f facts) { f.snapshots, f.passed = nil, time.Minute }, "no missed-mark false []"},
		"another position":       {func(f facts) { f.snapshots[0].at.Offset++ }, "no missed-mark false []"},
		"snapshot ended":         {func(f facts) { f.snapshots[0].ended = "space" }, "no snapshot-ended false []"},
		"snapshot deleted":       {func(f facts) { own(f, schema.ScanReads); f.snapshots = nil }, "no snapshot-ended false []"},
		"reading fails":          {func(f facts) { f.failure = "no space" }, "no failed false []"},
		"failure is final":       {func(f facts) { own(f, schema.ScanFailed) }, "false [20]"},
		"sync ends after mark":   {func(f facts) { f.complete = false }, "no inconsistent false []"},
		"sync can end in time":   {func(f facts) { f.complete, f.snapshots = false, nil }, "wait false []"},
		"sync after the result":  {func(f facts) { own(f, schema.ScanDone); f.complete, f.snapshots = false, nil }, "no inconsistent false []"},
		"run has ended":          {func(f facts) { f.Run.Phase = schema.PhaseDone }, "false [20]"},
		"run is stopped":         {func(f facts) { f.Order = schema.VerifyOrder{Token: 30, Mode: schema.VerifyStop} }, "false [20]"},
		"run before its order":   {func(f facts) { f.Order = schema.VerifyOrder{} }, "read true []"},
		"newer mark":             {func(f facts) { f.Run.Mark = 25 }, "wait false [20]"},
		"log before the links":   {func(f facts) { f.State = verifystate.State{} }, "false []"},
		"links never come":       {func(f facts) { f.State, f.snapshots[0].known = verifystate.State{}, time.Hour }, "false [20]"},
		"a long scan":            {func(f facts) { f.snapshots[0].known = time.Hour }, "read true []"},
	} {
		f := scanFacts{State: running(), limits: testLimits, snapshots: []barrierSnapshot{{barrier: 20, at: markAt}}, attached: true, complete: true}
		c.change(&f)
		p := planScan(f)
		if got := compact(p.publish.State, p.publish.Reason, p.read, p.remove); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func describe(p leadPlan) string {
	words := []any{[]string{"wait", "order", "mark", "conclude", "abort"}[p.step]}
	if p.step == stepBarrier {
		words = append(words, p.run.Order.Token, p.run.Phase)
	}
	for _, m := range p.participants {
		words = append(words, m.name)
		if !p.agreed() {
			words = append(words, "<"+m.source)
		}
	}
	for _, a := range p.absent {
		words = append(words, a.name+":"+string(a.reason))
	}
	return compact(words...)
}

func TestPlanLead(t *testing.T) {
	type facts = *leadFacts
	// third replaces the member c.
	third := func(state schema.ScanState, obstacle schema.VerifyReason, blocked, stalled time.Duration) func(facts) {
		return func(f facts) {
			c := &f.members[2]
			c.scan.State, c.obstacle, c.blocked, c.stalled = state, obstacle, blocked, stalled
		}
	}
	both := func(a, b func(facts)) func(facts) { return func(f facts) { a(f); b(f) } }
	differs := func(i int) func(facts) { return func(f facts) { f.members[i].scan.Digest = "y" } }
	ended := func(f facts) { f.Run.Phase = schema.PhaseDone }
	ordered := func(f facts) { f.Order.Token = 30 }
	missed := func(f facts) {
		f.members[0].scan = schema.VerifyScan{State: schema.ScanFailed, Reason: schema.ReasonMissedMark}
	}
	failing := func(d time.Duration) func(facts) { return func(f facts) { f.failure, f.failing = "error", d } }
	const dead, minute, hour = schema.ReasonUnreachable, time.Minute, time.Hour
	for name, c := range map[string]struct {
		change func(facts)
		want   string
	}{
		"excluded order":     {both(ordered, func(f facts) { f.excluded = true }), "wait"},
		"all have read":      {func(facts) {}, "conclude a b c"},
		"idle":               {ended, "wait"},
		"due":                {both(ended, func(f facts) { f.due = true }), "order"},
		"new order":          {ordered, "mark 30 compare"},
		"stop":               {both(ordered, func(f facts) { f.Order.Mode = schema.VerifyStop }), "wait"},
		"unknown mode":       {both(ordered, func(f facts) { f.Order.Mode = "later" }), "wait"},
		"order that lost":    {both(ended, func(f facts) { f.Order.Token = 9 }), "wait"},
		"mark fails":         {both(ordered, failing(time.Second)), "mark 30 compare"},
		"mark fails long":    {both(ordered, failing(minute)), "abort a:failed b:failed c:failed"},
		"step fails":         {failing(minute), "conclude a b c"},
		"step fails long":    {failing(hour), "abort a:failed b:failed c:failed"},
		"mark is lost":       {missed, "mark 10 compare"},
		"lost in the repair": {both(missed, func(f facts) { f.Run.Phase = schema.PhaseRepair }), "mark 10 compare"},
		"lost in recheck":    {both(missed, func(f facts) { f.Run.Phase = schema.PhaseRecheck }), "mark 10 recheck"},
		"lost too often":     {both(missed, func(f facts) { f.Run.Tries = maxTries }), "conclude b c a:missed-mark"},

		"lags":                 {third(schema.ScanWaits, "", 0, minute), "wait"},
		"stalls":               {third(schema.ScanWaits, "", 0, hour), "conclude a b c:stalled"},
		"just paused":          {third(schema.ScanWaits, schema.ReasonPaused, time.Second, minute), "wait"},
		"paused":               {third(schema.ScanWaits, schema.ReasonPaused, minute, minute), "conclude a b c:paused"},
		"paused while reading": {third(schema.ScanReads, schema.ReasonPaused, hour, 1), "wait"},
		"restarts":             {third(schema.ScanReads, dead, minute, minute), "wait"},
		"dies while reading":   {third(schema.ScanReads, dead, hour, hour), "conclude a b c:unreachable"},
		"dies afterwards":      {third(schema.ScanDone, dead, hour, hour), "conclude a b c"},
		"grows":                {func(f facts) { f.members[0].scan.Size *= 2 }, "conclude b c a:other-size"},
		"one of two grows":     {func(f facts) { f.members = f.members[:2]; f.members[1].scan.Size *= 2 }, "conclude a b:other-size"},

		"c differs":           {differs(2), "conclude a <a b <a c <c"},
		"the primary differs": {differs(0), "conclude a <a b <b c <b"},
		"equally unreadable":  {func(f facts) { f.members[0].scan.Unreadable, f.members[1].scan.Unreadable = 1, 1 }, "conclude a <a b <b c <c"},
		"twin of a dead one":  {both(differs(0), third(schema.ScanDone, dead, hour, hour)), "conclude a <a b <b c <b"},
		"odd one restarts":    {both(differs(2), third(schema.ScanDone, dead, minute, hour)), "wait"},
		"odd one is dead":     {both(differs(2), third(schema.ScanDone, dead, hour, hour)), "conclude a b c:unreachable"},
		"digests are lost":    {both(differs(2), func(f facts) { f.members[2].lost = "gone" }), "conclude a b c:failed"},
	} {
		f := leadFacts{State: running(), limits: testLimits, node: "a"}
		for _, m := range []string{"a", "b", "c"} {
			f.members = append(f.members, memberFacts{name: m, scan: schema.VerifyScan{Mark: 20, State: schema.ScanDone, Size: 1 << 20, Digest: "x"}})
		}
		c.change(&f)
		if got := describe(planLead(f)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
