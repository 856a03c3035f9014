package sim

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"mars/device"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/lists"
)

// This file knows the true loss and the true outage of each failover, and checks that status, the command, the events
// and the report never state a better one. It uses the versions of the model, and no calculation of the product.

// lossMutants has the scenario and the rule that notice each mistake of mutants.Product about these statements.
var lossMutants = map[string]struct{ scenario, rule string }{
	"stored-heartbeat-is-contact":   {"loss-stored-heartbeat", "loss"},
	"late-heartbeat-is-witnessed":   {"loss-cut-off-successor", "must"},
	"isolation-is-no-doubt":         {"loss-isolated-successor", "loss"},
	"old-mode-is-trusted":           {"loss-changed-mode", "loss"},
	"page-cache-is-trusted":         {"loss-blackout", "must"},
	"old-stop-is-final":             {"loss-old-stop", "loss"},
	"all-silence-is-doubt":          {"loss-ordinary", "must"},
	"ordinary-loss-is-unknown":      {"loss-ordinary", "vague"},
	"measurement-is-ignored":        {"loss-ordinary", "measured"},
	"measurement-skips-split-brain": {"loss-other-branch", "loss"},
	"kill-forgets-failover":         {"loss-killed-successor", "record"},
	"last-writer-is-old-primary":    {"loss-behind-handover", "record"},
	"detection-is-no-outage":        {"loss-failed-log", "outage"},
}

const (
	// lossSlack and outageSlack cover the delay with which the model sees a write or a device.
	lossSlack, outageSlack = time.Second, 2 * time.Second
	// vagueOutage is how far the RTO of an ordinary failover may exceed the true outage.
	vagueOutage = 5 * time.Second
	// recordTime is the time within which an event has to be in the log of its node.
	recordTime = 40 * time.Second
)

// claimsModel has what the model has observed about failovers.
type claimsModel struct {
	failovers []*trueFailover

	promotedAt  time.Duration // when the present primary has replaced another one
	lookedAt    time.Duration // the last look of the model
	downAt      time.Duration // since when the primary is stopped or cannot log; 0: it is not
	logFails    bool          // that is the cause
	partitionAt time.Duration // when a fault of the network has last existed
	status      string        // what the step "ask-status" has shown for the next failover
}

// trueFailover is what has really happened in a failover.
type trueFailover struct {
	from, to *node
	at       time.Duration // when the new device has appeared
	outage   time.Duration // at least; 0: the old primary still had a working device
	logFails bool
	lost     []*version // the writes that the successor lacks, the oldest one first
	ordinary bool       // the stop of the primary was the only fault
	// hidden is set if the old primary has written behind a failed network, while the successor was running. No node can
	// tell that from a dead primary, or learn of a change of its mode.
	hidden bool
}

// flushedSpan returns the time from the first lost write to the last one that was flushed by a time. ok is false if
// no flushed write is lost.
func (f *trueFailover) flushedSpan(until time.Duration) (span time.Duration, ok bool) {
	for _, v := range slices.Backward(f.lost) {
		if v.flushed && v.from <= until {
			return v.from - f.lost[0].from, true
		}
	}
	return 0, false
}

// observeOutage follows each look at the devices.
func (m *model) observeOutage() {
	x := &m.claims
	x.lookedAt = m.w.now()
	if len(m.mendNet) > 0 {
		x.partitionAt = m.w.now()
	}
	d := m.device(m.latest)
	stillFails := x.downAt > 0 && x.logFails && m.machines[m.latest].diskFault == "fail-log" // each new log fails, too
	logFails := stillFails || (d != nil && d.eng.Status().Mode == device.LogFailed)
	switch {
	case !logFails && !m.machines[m.latest].stopped:
		x.downAt = 0
	case x.downAt == 0:
		x.downAt, x.logFails = m.w.now(), logFails
	}
}

// noteTruth follows the appearance of a device on n. The one before it was on old, and had the version head. c is the
// failover that has caused it; nil: none.
func (m *model) noteTruth(c *command, n, old *node, head *version) {
	x := &m.claims
	if n == old {
		return
	}
	f := &trueFailover{from: old, to: n, at: m.w.now(), logFails: x.logFails}
	if x.downAt > 0 {
		f.outage = x.lookedAt - x.downAt
	}
	for v := head; v != nil && len(v.parents) > 0 && v.from > x.promotedAt && !v.leadsTo(m.heads[n]); v = v.parent() {
		if m.difference(v.parent().state, v.state) != "" {
			f.lost = slices.Insert(f.lost, 0, v)
		}
	}
	if len(f.lost) > 0 {
		wasRunning := time.Duration(n.startedAt.Load()) < f.lost[0].from
		f.hidden = wasRunning && x.partitionAt >= f.lost[0].from
	}
	status := x.status
	x.promotedAt, x.downAt, x.status = m.w.now(), 0, ""
	if c == nil {
		return
	}
	f.ordinary = c.ordinary != "" && m.machines[old].stopped && c.faults == m.faults
	c.truth = f
	x.failovers = append(x.failovers, f)
	m.checkStatusClaim(f, status)
}

// The durations in the loss that status states for a primary that is down.
var (
	statedKnown  = regexp.MustCompile(`\(up to (\d+) s\)`)
	statedUnseen = regexp.MustCompile(`writes since about (\d+) s ago are unknown here`)
)

func statedSpan(pattern *regexp.Regexp, text string) (span time.Duration) {
	if found := pattern.FindStringSubmatch(text); found != nil {
		span, _ = time.ParseDuration(found[1] + "s") // the pattern has only digits
	}
	return span
}

// askStatus keeps what status shows on a node, for the next failover.
func (m *model) askStatus(n *node) {
	_, text := n.marsadm(scenarioTimeout, "status")
	m.claims.status = strings.Join(strings.Fields(text), " ")
}

// checkStatusClaim: the writes that status has named as lost or unknown cover the true loss.
func (m *model) checkStatusClaim(f *trueFailover, text string) {
	span, isLost := f.flushedSpan(f.at)
	if text == "" || !isLost {
		return
	}
	stated := statedSpan(statedKnown, text) + statedSpan(statedUnseen, text)
	if stated == 0 || stated < span-lossSlack {
		m.w.violation("loss", "the failover loses flushed writes of %v, and status has shown: %s", span, text)
	}
}

// checkCommandClaims: a failover that has succeeded has kept its limit, and has denied no loss.
func (m *model) checkCommandClaims(c *command) {
	f := c.truth
	if f == nil || !c.hasWorked() || c.args[0] != "failover" || c.has("--force") {
		return
	}
	span, isLost := f.flushedSpan(c.began)
	if !isLost {
		return
	}
	if strings.Contains(c.text, "no write is lost that a FLUSH") && !f.hidden {
		m.w.violation("loss", "%q has lost flushed writes, and says: %s", c, c.text)
	}
	looksDead := f.hidden && m.machines[f.from].isolated
	for _, arg := range c.args {
		text, isLimit := strings.CutPrefix(arg, "--max-loss=")
		limit, _ := time.ParseDuration(text) // 0 has no unit
		if isLimit && span > limit+lossSlack && !looksDead {
			m.w.violation("loss", "%q has lost flushed writes of %v: %s", c, span, c.text)
		}
	}
}

// eventOf returns the event of a failover as the log of its successor has it now, with all later figures.
func (m *model) eventOf(f *trueFailover) (e eventlog.Event, ok bool) {
	if f.to.snapshot() == nil {
		return e, false
	}
	events, _ := eventlog.At(f.to.files(), root, f.to.name).Read(eventlog.Filter{Resource: string(res)}) // checkEvents reports an error
	matching := lists.Filter(eventlog.Failovers(events), func(e eventlog.Event) bool {
		isNear := (e.Time.Sub(m.w.begin) - f.at).Abs() < outageSlack
		return isNear && e.Failover.From == f.from.name && e.Failover.To == f.to.name
	})
	if len(matching) != 1 {
		return e, false
	}
	return matching[0], true
}

// checkEventClaims checks the events of all failovers.
func (m *model) checkEventClaims() {
	for _, f := range m.claims.failovers {
		if e, ok := m.eventOf(f); ok {
			m.checkFigures(f, "the event", *e.Failover)
		}
	}
}

// checkFigures: the loss and the RTO that a source states are not too good, and known after an ordinary failover.
func (m *model) checkFigures(f *trueFailover, source string, stated eventlog.RoleChange) {
	m.demanded["stated loss"]++
	name := fmt.Sprintf("%s of the failover to %s at %v", source, f.to.name, f.at)
	span, isLost := f.flushedSpan(f.at - outageSlack)
	switch most := durationOf(stated.LossSeconds); {
	case most < 0 && (f.ordinary || stated.Automatic):
		m.w.violation("vague", "%s calls an ordinary loss unknown", name)
	case most < 0 || !isLost:
	case most == 0 && f.hidden && !stated.Measured && !stated.Automatic:
	case most == 0 || most < span-lossSlack:
		m.w.violation("loss", "%s states a loss of at most %v, and flushed writes of %v are lost", name, most, span)
	}
	rto := durationOf(stated.RTO)
	isCounted := !f.logFails || stated.Automatic // after a forced failover, the successor does not know when the log failed
	if rto >= 0 && isCounted && rto < f.outage-outageSlack {
		m.w.violation("outage", "%s states an RTO of %v, and the outage has lasted for %v", name, rto, f.outage)
	}
}

// durationOf returns -1 for an unknown figure.
func durationOf(seconds *float64) time.Duration {
	if seconds == nil {
		return -1
	}
	return time.Duration(*seconds * float64(time.Second))
}

// expectClaims is the step "claims": the events and the report have the last failover, and state what the word demands.
func (m *model) expectClaims(word string) {
	if len(m.claims.failovers) == 0 {
		m.w.violation("must", "no failover has happened")
		return
	}
	f := m.claims.failovers[len(m.claims.failovers)-1]
	var e eventlog.Event
	isRecorded := false
	isComplete := m.await(recordTime, func() bool {
		e, isRecorded = m.eventOf(f)
		return isRecorded && (word != "measured" || e.Failover.Measured)
	})
	switch {
	case !isRecorded:
		m.w.violation("record", "the failover to %s has no event, or several", f.to.name)
		return
	case !isComplete:
		m.w.violation("measured", "%s is back, and the loss is still an estimate: %s", f.from.name, e.Text)
		return
	}
	m.checkFigures(f, "the event", *e.Failover)
	reported := m.reportedFailover(f.to)
	m.checkFigures(f, "the report", reported)
	m.checkExactness(f, word, reported)
}

// reportedFailover returns the last failover in the report of a node.
func (m *model) reportedFailover(n *node) (last eventlog.RoleChange) {
	var report struct {
		Resources []struct{ Failovers []eventlog.RoleChange }
	}
	_, text := n.marsadm(scenarioTimeout, "report", string(res), "--json")
	err := json.NewDecoder(strings.NewReader(text)).Decode(&report)
	if err != nil || len(report.Resources) != 1 || len(report.Resources[0].Failovers) == 0 {
		m.w.violation("record", "the report on %s has no failover (%v): %s", n.name, err, text)
		return last
	}
	failovers := report.Resources[0].Failovers
	return failovers[len(failovers)-1]
}

// checkExactness: the figures are not worse than what the nodes can know.
func (m *model) checkExactness(f *trueFailover, word string, stated eventlog.RoleChange) {
	most, rto := durationOf(stated.LossSeconds), durationOf(stated.RTO)
	if f.ordinary && (rto < 0 || rto > f.outage+vagueOutage) {
		m.w.violation("vague", "the report states an RTO of %v for an ordinary outage of %v", rto, f.outage)
	}
	span, _ := f.flushedSpan(f.at)
	switch {
	case word == "lossless" && most != 0:
		m.w.violation("vague", "the report states a loss of %v in synchronous mode", most)
	case word == "lossy" && most == 0:
		m.w.violation("must", "the report rules out a loss, which no node can know")
	case word == "measured" && (most < 0 || most > span+lossSlack):
		m.w.violation("measured", "the report states a loss of %v, and the true one is %v", most, span)
	}
}
