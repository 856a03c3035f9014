package plan

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// serviceCase is the situation of b. At first it is primary, and has prepared a service that it has not started.
type serviceCase struct {
	ServiceFacts
	facts   Facts
	links   map[string]string
	reports map[string]schema.ServiceReport // they answer the present keys and designation, unless they name others
}

type serviceChange = func(*serviceCase)

// serviceRow expects the steps without messages and reports, and the state that b reports afterwards.
type serviceRow struct {
	name    string
	changes []serviceChange
	steps   string
	state   schema.ServiceState
}

func given(changes ...serviceChange) []serviceChange { return changes }

func planService(t *testing.T, changes ...serviceChange) (steps string, report schema.ServiceReport) {
	c := serviceCase{facts: caughtUpFacts(), links: maps.Clone(base), reports: map[string]schema.ServiceReport{"b": {}}}
	maps.Copy(c.links, leadingTree("defaults/service-units", "db.service"))
	leading(&c.facts)
	c.Spec = service.Local{Units: []string{"db.service"}, Address: netip.MustParsePrefix("192.0.2.10/24")}
	c.Fresh = true
	c.ServiceState = ServiceState{Prepared: true, DevicesReady: true}
	for _, change := range changes {
		change(&c)
	}
	c.facts.Service = &c.ServiceFacts

	s := c.snapshot(t)
	report = schema.Service.Of("r0", "b").Get(s)
	var list []string
	for _, a := range decide(s, "r0", c.facts) {
		switch a := a.(type) {
		case ReportService:
			report = a.V
		case Say:
		default:
			if IsWork(a) {
				list = append(list, a.String())
			}
		}
	}
	return strings.Join(list, "; "), report
}

func (c *serviceCase) snapshot(t *testing.T) *symlinktree.Snapshot {
	tree := treeWith(t, c.links)
	set := func(path, value string) {
		if err := tree.Set(path, value); err != nil {
			t.Fatal(err)
		}
	}
	s := tree.Snapshot()
	for host, report := range c.reports {
		if report.Wish == "" {
			report.Wish = service.Wanted(s, "r0").Digest()
		}
		if report.Designation == 0 {
			report.Designation = schema.Primary.Of("r0").Read(s).Stamp
		}
		set(schema.Service.Of("r0", host).To(report))
		set(schema.Buildtag.Of(host).To("marsd-userspace[0.6]"))
		set(schema.Capability.Of(host).To(schema.Capable{Level: 6, Tag: "marsd-userspace[0.6]"}))
	}
	return tree.Snapshot()
}

func runServiceRows(t *testing.T, rows []serviceRow) {
	for _, r := range rows {
		t.Run(r.name, func(t *testing.T) {
			steps, report := planService(t, r.changes...)
			if steps != r.steps || report.State != r.state {
				t.Errorf("got %q and %+v, want %q and the state %q", steps, report, r.steps, r.state)
			}
		})
	}
}

func linked(pairs ...string) serviceChange {
	return func(c *serviceCase) { c.links = with(c.links, pairs...) }
}

func onNode(change func(*Facts)) serviceChange {
	return func(c *serviceCase) { change(&c.facts) }
}

func reportedBy(host string, r schema.ServiceReport) serviceChange {
	return func(c *serviceCase) { c.reports[host] = r }
}

func failedStep(step ServiceStep, count int, age time.Duration) serviceChange {
	return func(c *serviceCase) {
		c.Failure = ServiceFailure{Step: step, Text: "exit 1", Count: count, Age: age}
	}
}

func duringStep(step ServiceStep) serviceChange {
	return func(c *serviceCase) {
		c.Step = step
		c.Fresh = false
	}
}

func partlyUp(c *serviceCase) {
	c.StartRecorded = true
	c.AnyUp = true
}

func unitsUp(c *serviceCase) {
	partlyUp(c)
	c.AllUp = true
}

func allUp(c *serviceCase) {
	unitsUp(c)
	c.StaysUp = true
	c.HeldAddress = c.Spec.Address
	c.reports["b"] = schema.ServiceReport{State: schema.ServiceRunning, Active: true}
}

func lacksUnit(c *serviceCase)   { c.Obstacles = []service.Obstacle{{Text: "it lacks db.service"}} }
func unprepared(c *serviceCase)  { c.Prepared = false }
func reserved(c *serviceCase)    { c.Reserved = []string{""} }
func unformatted(c *serviceCase) { c.FormatDue = []string{""} }

func TestServiceStarts(t *testing.T) {
	outdated := func(c *serviceCase) { c.SpecNeedsStop = true }
	stopsOnA := reportedBy("a", schema.ServiceReport{State: schema.ServiceStopping, Active: true})
	gaveUp := failedStep(StepStart, 3, time.Hour)
	runServiceRows(t, []serviceRow{
		{"no look yet", given(duringStep("")), "", ""},
		{"prepare", given(unprepared), "prepare-service", "starting"},
		{"format", given(unformatted, reserved), "format", "starting"},
		{"start", nil, "start-service", "starting"},
		{"a new address", given(unitsUp), "hold-address", "starting"},
		{"it can still die", given(unitsUp, func(c *serviceCase) { c.HeldAddress = c.Spec.Address }), "", "starting"},
		{"runs", given(allUp), "", "running"},
		{"grow", given(allUp, func(c *serviceCase) { c.GrowDue = []string{""} }), "grow-filesystem", "running"},

		{"no export", given(func(c *serviceCase) { c.facts.Exported = false }), "export", "starting"},
		{"no block device", given(func(c *serviceCase) { c.DevicesReady = false }), "", "starting"},
		{"held back", given(func(c *serviceCase) { c.Spec = service.Local{Held: c.Spec.Units} }), "", "stopped"},
		{"the predecessor stops", given(stopsOnA), "", "starting"},
		{"a takeover does not wait", given(stopsOnA, linked("todo-b/accept-loss", "log-000000001-a,100")), "start-service", "starting"},
		{"the predecessor is silent", given(stopsOnA, func(c *serviceCase) { c.facts.Alive = nil }), "start-service", "starting"},

		{"an obstacle", given(lacksUnit), "", "failed"},
		{"an obstacle stops nothing", given(allUp, lacksUnit), "", "running"},
		{"new keys", given(allUp, outdated, unprepared), "stop-service", "stopping"},
		{"a pause after a failure", given(failedStep(StepStart, 2, 0)), "", "starting"},
		{"the last attempt", given(failedStep(StepStart, 2, time.Second)), "start-service", "starting"},
		{"the mounts stay for a repair", given(partlyUp, gaveUp), "", "failed"},
		{"started by hand", given(unitsUp, gaveUp), "hold-address", "starting"},
		{"designated again", given(gaveUp, reportedBy("b", schema.ServiceReport{Designation: 1 << 62})),
			"forget-service-failures; start-service", "starting"},
	})
}

func health(h ServiceHealth) serviceChange { return func(c *serviceCase) { c.Health = h } }

var (
	briefFault   = ServiceFault{Text: "it fails"}
	lastingFault = ServiceFault{Text: "it fails", Lasts: true}
	noCarrier    = health(ServiceHealth{Network: lastingFault})
)

func inRestartLoop(count int) serviceChange {
	return func(c *serviceCase) {
		c.Failure = ServiceFailure{Step: StepStart, Text: "it loops", Count: count, Age: time.Minute, Loops: true}
	}
}

func TestServiceHealth(t *testing.T) {
	failedOnce := failedStep(StepStart, 1, time.Second)
	gaveUp := failedStep(StepStart, 3, time.Hour)
	hangs := health(ServiceHealth{Check: lastingFault})
	died := func(c *serviceCase) { c.Died = "it has ended" }
	paused := func(c *serviceCase) { c.Paused = true }
	lacksNetwork := func(c *serviceCase) {
		c.NetworkFault = "no network"
		c.LacksNetwork = true
	}
	wasFull := reportedBy("b", schema.ServiceReport{State: schema.ServiceFailed, Failure: "exit 1", Full: "/srv"})
	runServiceRows(t, []serviceRow{
		{"brief faults", given(allUp, health(ServiceHealth{Network: briefFault, Filesystem: briefFault, Check: briefFault})), "", "running"},
		{"a death", given(partlyUp, died, failedOnce), "restart-service", "starting"},
		{"the start of an earlier marsd", given(partlyUp), "start-service", "starting"},
		{"a hang", given(allUp, hangs, failedOnce), "restart-service", "starting"},
		{"the third hang", given(allUp, hangs, gaveUp), "", "failed"},
		{"a drain of a hanging service", given(allUp, hangs, linked("primary", "(none)")), "stop-failed-service", "stopping"},
		{"before the first success", given(allUp, reportedBy("b", schema.ServiceReport{}), health(ServiceHealth{CheckPending: true})), "", "starting"},
		{"a dead file system", given(allUp, health(ServiceHealth{Filesystem: lastingFault}), failedOnce), "evict-and-restart-service", "starting"},
		{"no address", given(allUp, health(ServiceHealth{Address: lastingFault}), failedOnce), "restart-service", "starting"},
		{"systemd restarts it", given(allUp, inRestartLoop(2)), "", "running"},
		{"a restart loop", given(allUp, inRestartLoop(3)), "", "failed"},
		{"no carrier and no standby", given(allUp, noCarrier), "", "failed"},
		{"no carrier at the start", given(noCarrier), "start-service", "failed"},
		{"no network at the start", given(lacksNetwork), "", "starting"},
		{"an upgrade", given(partlyUp, died, paused), "", "starting"},
		{"it removes the unit meanwhile", given(partlyUp, died, paused, lacksUnit), "", "starting"},
		{"a command ends the wait", given(partlyUp, died, paused, reportedBy("b", schema.ServiceReport{Designation: 1 << 62})),
			"forget-service-failures; restart-service", "starting"},
		{"still full", given(partlyUp, died, gaveUp, wasFull, health(ServiceHealth{Full: "/srv"})), "", "failed"},
		{"space again", given(partlyUp, died, gaveUp, wasFull), "forget-service-failures; restart-service", "starting"},
	})
}

func TestFormatWaitsForClients(t *testing.T) {
	opened := func(volume string) serviceChange {
		return func(c *serviceCase) { c.InUse = []string{volume} }
	}
	runServiceRows(t, []serviceRow{
		{"before the start", given(unformatted, opened("")), "", "starting"},
		{"beside the service", given(allUp, unformatted, opened("")), "", "running"},
		{"a client of another volume", given(allUp, unformatted, reserved, opened("v")), "format", "running"},
		{"it came before the reservation", given(unformatted, reserved, opened("")), "release-volumes", "starting"},
		{"no format is due", given(opened("")), "start-service", "starting"},
	})
}

func TestServiceStops(t *testing.T) {
	released := linked("primary", "(none)")
	closes := func(c *serviceCase) { c.facts.Closing = true }
	deposed := func(c *serviceCase) { c.facts.Deposed = true }
	deviceEnds := func(c *serviceCase) { c.DeviceEnds = true }
	restarted := func(c *serviceCase) {
		c.StaysUp = false
		c.HeldAddress = netip.Prefix{}
	}
	succeeded := func(c *serviceCase) {
		c.facts.Failover = &FailoverFacts{Record: schema.RoleRecord{Holder: "a", Phase: schema.RoleHeld}}
	}
	keysRemoved := func(c *serviceCase) {
		c.Spec = service.Local{}
		delete(c.links, "defaults/service-units")
	}
	hasOtherUser := func(c *serviceCase) { c.StopObstacle = "the process 9 (bash) uses /srv/db" }
	stuck := failedStep(StepStop, 1, 0)
	runServiceRows(t, []serviceRow{
		{"handover", given(allUp, released), "stop-service", "stopping"},
		{"forced failover", given(allUp, linked("primary", "a")), "drop-address; stop-service", "stopping"},
		{"its start has failed, and the role returns", given(partlyUp, linked("primary", "a"), reportedBy("b", schema.ServiceReport{Failure: "exit 1"})),
			"evict-service", "stopping"},
		{"it has failed", given(partlyUp, released, reportedBy("b", schema.ServiceReport{Failure: "exit 1"})), "stop-failed-service", "stopping"},
		{"another user keeps it running", given(allUp, released, hasOtherUser), "", "stuck"},
		{"but not without the role", given(allUp, released, hasOtherUser, deposed), "kill-service; demote", "stopping"},
		{"nor in a shutdown", given(allUp, released, hasOtherUser, func(c *serviceCase) { c.ShutsDown = true }), "stop-service", "stopping"},
		{"the role waits", given(released, duringStep(StepStop)), "", ""},
		{"the role follows", given(released), "demote", "stopped"},
		{"a start is cancelled", given(released, duringStep(StepStart)), "stop-service", ""},
		{"a format is not", given(released, duringStep(StepFormat)), "", ""},
		{"stuck", given(allUp, released, stuck), "", "stuck"},
		{"another attempt", given(allUp, released, failedStep(StepStop, 9, time.Minute)), "stop-service", "stuck"},
		{"the role has returned", given(partlyUp, stuck), "forget-service-failures; start-service", "starting"},
		{"deposed", given(allUp, deposed), "kill-service; demote", "stopping"},
		{"deposed during a stop", given(deposed, duringStep(StepStop)), "kill-service; demote", ""},
		{"the keys are removed", given(allUp, keysRemoved), "stop-service", "stopping"},
		{"the report ends", given(keysRemoved, reportedBy("b", schema.ServiceReport{State: "stopping"})), "", ""},

		{"reload", given(allUp, closes), "demote", "running"},
		{"the next marsd starts", given(allUp, restarted, onNode(detached)), "attach", "running"},
		{"the next marsd serves", given(allUp, restarted), "hold-address", "running"},
		{"the next marsd has a successor", given(allUp, restarted, onNode(detached), succeeded), "kill-service; attach", "stopping"},
		{"the device ends with marsd", given(allUp, closes, deviceEnds), "stop-service", "stopping"},
		{"marsd ends in any case", given(allUp, closes, deviceEnds, stuck), "demote", "stuck"},
		{"shutdown", given(func(c *serviceCase) { c.ShutsDown = true }), "", "stopped"},

		{"rewind", given(allUp, onNode(rewindWaits)), "stop-service", "stopping"},
		{"the rewind follows", given(onNode(rewindWaits)), "close-device", "stopped"},
		{"no rewind under the service", given(allUp, onNode(rewindWaits), stuck), "refuse rewind", "stuck"},
		{"a rewind can repair it", given(onNode(rewindWaits), failedStep(StepStart, 3, 0)),
			"forget-service-failures; close-device", "stopped"},
	})
}

func TestLeftAddressIsAdopted(t *testing.T) {
	left := func(c *serviceCase) {
		c.HeldAddress = netip.Prefix{}
		c.TakenAddress = netip.MustParsePrefix("192.0.2.9/24")
	}
	policiesNone := func(c *serviceCase) { c.Spec.Address = netip.Prefix{} }
	runServiceRows(t, []serviceRow{
		{"the service has failed", given(partlyUp, lacksUnit, left), "hold-address", "failed"},
		{"a new address waits", given(allUp, lacksUnit, left), "hold-address", "running"},
		{"the wish has none for this site", given(allUp, lacksUnit, policiesNone, left), "hold-address", "running"},
		{"not before the node serves", given(allUp, left, onNode(detached)), "attach", "running"},
		{"not without the role", given(allUp, left, linked("primary", "(none)")), "stop-service", "stopping"},
	})
}

func TestFailedServiceMoves(t *testing.T) {
	failed := func(changes ...serviceChange) []serviceChange {
		hasStandbys := func(c *serviceCase) {
			record := schema.RoleRecord{Holder: "b", Phase: schema.RoleHeld, Standbys: []schema.Standby{{Node: "a"}, {Node: "c"}}}
			c.facts.Failover = &FailoverFacts{Record: record}
			c.reports = map[string]schema.ServiceReport{"a": {}, "b": {State: schema.ServiceFailed, Failure: "exit 1"}, "c": {}}
		}
		switchedOn := linked("defaults/auto-failover", `{"switch":"on"}`)
		return slices.Concat(given(hasStandbys, switchedOn, failedStep(StepStart, 3, time.Minute)), changes)
	}
	onlyAStandsBy := func(lagOfC time.Duration, to ...string) serviceChange {
		return func(c *serviceCase) {
			facts := c.facts.Failover
			facts.Record.Standbys = facts.Record.Standbys[:1]
			facts.Record.Limits.After = 5 * time.Second
			facts.Choice = &RecordFacts{Members: []RecordMember{{Standby: schema.Standby{Node: "c"}, Reported: true, Lag: lagOfC}}}
			facts.Choice.Settings.To = to
		}
	}
	drained := linked("../"+schema.Drained.Of("a").Path, "1")
	tried := schema.ServiceReport{Failure: "exit 1"}
	lostNetwork := func(c *serviceCase) {
		c.Failure = ServiceFailure{}
		c.reports["b"] = schema.ServiceReport{State: schema.ServiceFailed, Fault: "no carrier"}
	}
	faulty := schema.ServiceReport{Fault: "no carrier"}
	full := func(c *serviceCase) {
		c.Health.Full = "/srv"
		c.reports["b"] = schema.ServiceReport{State: schema.ServiceFailed, Failure: "exit 1", Full: "/srv"}
	}
	runServiceRows(t, []serviceRow{
		{"a restart loop", failed(unitsUp, inRestartLoop(3)), "evict-service", "failed"},
		{"a full file system", failed(partlyUp, full), "", "failed"},
		{"no carrier", failed(allUp, lostNetwork, noCarrier), "evict-service", "failed"},
		{"no carrier anywhere", failed(allUp, lostNetwork, noCarrier, reportedBy("a", faulty), reportedBy("c", faulty)), "", "failed"},
		{"the carrier is back", failed(allUp, lostNetwork), "", "running"},
		{"it is back after the stop", failed(lostNetwork), "start-service", "starting"},
		{"one fails a test", failed(reportedBy("a", faulty)), "pass role to c", "failed"},
		{"the report comes first", failed(reportedBy("b", schema.ServiceReport{})), "", "failed"},
		{"a command comes first", failed(failedStep(StepStart, 3, 0)), "", "failed"},
		{"the rest stops", failed(partlyUp), "evict-service", "failed"},
		{"to a standby", failed(), "pass role to a", "failed"},
		{"one was tried", failed(reportedBy("a", tried)), "pass role to c", "failed"},
		{"one is unfit", failed(reportedBy("a", schema.ServiceReport{Unfit: "no unit"})), "pass role to c", "failed"},
		{"one has other keys", failed(reportedBy("a", schema.ServiceReport{Wish: "old"})), "pass role to c", "failed"},
		{"one is drained", failed(drained), "pass role to c", "failed"},
		{"only a drained one is left", failed(drained, reportedBy("c", tried)), "pass role to a", "failed"},
		{"that is off", failed(drained, reportedBy("c", tried), func(c *serviceCase) { c.facts.Alive = nil }), "", "failed"},
		{"that was tried", failed(drained, reportedBy("c", tried), reportedBy("a", tried)), "", "failed"},
		{"a further member", failed(reportedBy("a", tried), onlyAStandsBy(0)), "pass role to c", "failed"},
		{"it lags", failed(reportedBy("a", tried), onlyAStandsBy(time.Minute)), "", "failed"},
		{"it is not named", failed(reportedBy("a", tried), onlyAStandsBy(0, "a", "b")), "", "failed"},
		{"no circle", failed(partlyUp, reportedBy("a", tried), reportedBy("c", tried)), "", "failed"},
		{"paused", failed(linked("defaults/auto-failover", `{"switch":"pause"}`)), "", "failed"},
		{"another user", failed(func(c *serviceCase) { c.facts.OpenCount = 1 }), "", "failed"},
		{"not formatted", failed(unformatted), "", "failed"},
		{"repaired", failed(unitsUp), "hold-address", "starting"},
	})
}

func TestServiceFailureIsRemembered(t *testing.T) {
	failedHere := reportedBy("b", schema.ServiceReport{Failure: "exit 1"})
	for name, c := range map[string]struct {
		changes []serviceChange
		want    string
	}{
		"at the failure":       {given(failedStep(StepStart, 3, 0)), "exit 1"},
		"not for the network":  {given(allUp, noCarrier), ""},
		"without the role":     {given(failedHere, linked("primary", "a")), "exit 1"},
		"during a new attempt": {given(failedHere, unitsUp), "exit 1"},
		"until it runs":        {given(allUp, failedHere), ""},
		"until new keys":       {given(reportedBy("b", schema.ServiceReport{Failure: "exit 1", Wish: "old"})), ""},
	} {
		if _, report := planService(t, c.changes...); report.Failure != c.want {
			t.Errorf("%s: the failure is %q, want %q", name, report.Failure, c.want)
		}
	}
}

func TestTemplatesAreOnlyPrepared(t *testing.T) {
	template := func(c *serviceCase) {
		c.Spec = service.Local{}
		c.Template = "app.service"
		c.links = with(c.links, "defaults/service-units", "", "systemd-want", "b")
	}
	runs := func(c *serviceCase) {
		allUp(c)
		c.StartRecorded = false
	}
	exited := func(code string) serviceChange { return linked("userspace/systemd-status-start-b", code) }
	died := func(c *serviceCase) { c.Died = "app.service has failed" }
	runServiceRows(t, []serviceRow{
		{"a new copy", given(template, unprepared), "prepare-service", "starting"},
		{"runs", given(template, runs), "", "running"},
		{"a former failure", given(template, died), "", "starting"},
		{"has died", given(template, exited("0"), died), "", "failed"},
		{"has not started", given(template, exited("1")), "", "failed"},
		{"has ended", given(template, exited("0")), "", "stopped"},
		{"the role does not wait", given(template, runs, linked("primary", "(none)")), "demote", "stopped"},
	})
}
