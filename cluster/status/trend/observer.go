package trend

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/status"
)

// samples returns a sample for each member of a resource.
func samples(members []status.MemberSummary, resource string, now time.Time) map[Series]Sample {
	out := make(map[Series]Sample)
	for _, m := range members {
		s := Sample{Time: now}
		if st := m.State; st != nil && !m.Silent {
			s = Sample{Time: now, Known: true, Write: st.WriteRate, Fetch: st.FetchRate, Replay: st.ReplayRate,
				Sync: st.Sync.Rate, SyncLeft: st.Sync.Rest}
			if m.Rest != nil && *m.Rest > 0 {
				s.Behind = *m.Rest
				if m.Lag != nil {
					s.Lag = *m.Lag
				}
			}
		}
		out[Series{resource, m.Host}] = s
	}
	return out
}

// conditionKinds has the conditions that are reported as events of a kind of their own.
var conditionKinds = map[string]struct {
	kind Kind
	text string // %s is the host
}{
	status.CondBehind.Name:             {FellBehind, "%s fell behind"},
	status.CondNotReplayed.Name:        {FellBehind, "%s fell behind"},
	status.CondBacklog.Name:            {FellBehind, "%s fell behind"},
	status.CondReplicaBehind.Name:      {FellBehind, "%s fell behind"},
	status.CondReplicaNotReplayed.Name: {FellBehind, "%s fell behind"},
	status.CondPrimarySilent.Name:      {PeerLost, "no contact with %s"},
	status.CondPrimarySilentLast.Name:  {PeerLost, "no contact with %s"},
	status.CondPrimaryUnheard.Name:     {PeerLost, "no contact with %s"},
	status.CondOldPrimarySilent.Name:   {PeerLost, "no contact with %s"},
	status.CondReplicaSilent.Name:      {PeerLost, "no contact with %s"},
	status.CondReplicaUnheard.Name:     {PeerLost, "no contact with %s"},
	status.CondReplicaStopped.Name:     {PeerLost, "marsd on %s stopped"},
	status.CondNotConnected.Name:       {PeerLost, "no connection with %s"},
	status.CondSecretDiffers.Name:      {PeerLost, "no connection with %s"},
	status.CondEmergency.Name:          {EmergencyBegun, "emergency mode on %s"},
}

// endTexts are the texts of events that end a condition; %s is the host.
var endTexts = map[Kind]string{CaughtUp: "%s caught up", PeerReturned: "%s is back",
	EmergencyEnded: "emergency mode on %s ended", SyncBegun: "%s began to sync", SyncEnded: "%s finished syncing"}

// confirmAfter is how long a condition has to last before it becomes an event.
const confirmAfter = 2 * pollInterval

// handoverGrace is how long a resource can have no primary before that becomes an event: a handover takes some seconds.
const handoverGrace = 10 * time.Second

// observer compares successive reports and derives events.
type observer struct {
	open           map[problem]Event     // reported conditions that still last
	pending        map[problem]time.Time // unconfirmed conditions, with the time at which they were first seen
	primary        map[string]string     // primary by resource
	withoutPrimary map[string]time.Time  // resources without a primary, with the time since when
	failedOver     map[string]int64      // Unix time of the last recorded failover, by resource
	last           map[Series]Sample
	severities     map[problem]status.Severity // the worst one of each open condition that this observer has seen
	causes         map[problem]string          // of the conditions that have begun, until the event log has them
	unobserved     map[problem]bool            // open conditions that were reported as unknown
	changed        []Event                     // news of conditions that stay open, until the event log has them
}

// newObserver continues from the recorded state.
func newObserver(t *Trend) *observer {
	o := &observer{open: openProblems(t.events), pending: make(map[problem]time.Time), primary: make(map[string]string),
		withoutPrimary: make(map[string]time.Time), failedOver: make(map[string]int64), last: make(map[Series]Sample),
		severities: make(map[problem]status.Severity), causes: make(map[problem]string), unobserved: make(map[problem]bool)}
	for _, e := range t.events {
		switch e.Kind {
		case RoleChanged:
			o.primary[e.Resource] = e.Host
		case FailedOver:
			o.failedOver[e.Resource] = e.Time.Unix()
		}
	}
	for s, c := range t.series {
		for _, p := range slices.Backward(c) {
			if p.known {
				o.last[s] = p.sample()
				break
			}
		}
	}
	return o
}

// observe compares a report with the previous one and returns samples and events.
func (o *observer) observe(
	r *status.Report, members []status.MemberSummary, findings []status.Finding, outcomeOf status.OutcomeFunc, now time.Time,
) (map[Series]Sample, []Event) {
	current := samples(members, r.Resource, now)
	events := append(o.failovers(r), o.role(r, now)...)
	for s, c := range current {
		if !c.Known {
			continue
		}
		if len(current) == 1 && r.DesignatedPrimary != nil && *r.DesignatedPrimary == s.Host {
			c.SyncLeft = 0 // create-resource writes the size before the progress
		}
		was, seen := o.last[s]
		switch {
		case c.SyncLeft > 0 && (!seen || was.SyncLeft == 0):
			events = append(events, Event{Time: now, Resource: s.Resource, Host: s.Host, Kind: SyncBegun,
				Text: fmt.Sprintf(endTexts[SyncBegun], s.Host)})
		case c.SyncLeft == 0 && was.SyncLeft > 0:
			events = append(events, Event{Time: now, Resource: s.Resource, Host: s.Host, Kind: SyncEnded,
				Text: fmt.Sprintf(endTexts[SyncEnded], s.Host)})
		}
		o.last[s] = c
	}
	return current, append(events, o.problems(r.Resource, findings, outcomeOf, now)...)
}

// failovers returns the automatic failovers that are not recorded yet, also those during which this node was down.
func (o *observer) failovers(r *status.Report) (events []Event) {
	if r.AutoFailover == nil {
		return nil
	}
	for _, t := range r.AutoFailover.Takeovers {
		if t.Time.Unix() > o.failedOver[r.Resource] {
			o.failedOver[r.Resource] = t.Time.Unix()
			events = append(events, Event{Time: t.Time, Resource: r.Resource, Host: t.To, Kind: FailedOver, Text: t.Event()})
		}
	}
	return events
}

func (o *observer) role(r *status.Report, now time.Time) []Event {
	primaries := withoutDeposed(r.ActualPrimaries, r.AutoFailover)
	primary, before := strings.Join(primaries, " "), o.primary[r.Resource]
	since, vacant := o.withoutPrimary[r.Resource]
	switch {
	case primary == before:
		delete(o.withoutPrimary, r.Resource)
		return nil
	case primary != "":
		since = now
	case !vacant:
		o.withoutPrimary[r.Resource] = now
		return nil
	case now.Sub(since) < handoverGrace:
		return nil
	}
	delete(o.withoutPrimary, r.Resource)
	o.primary[r.Resource] = primary
	e := Event{Time: since, Resource: r.Resource, Host: primary, Kind: RoleChanged, Text: primary + " is primary"}
	switch {
	case primary == "":
		e.Text = "no node is primary"
	case len(primaries) > 1:
		e.Text = strings.Join(primaries, " and ") + " are primary"
	}
	if i := slices.Index(primaries, before); i >= 0 && len(primaries) == 2 {
		e.Text = fmt.Sprintf("forced failover from %s to %s; %[1]s is not demoted yet", before, primaries[1-i])
	} else if before != "" {
		e.Text += " (previously " + strings.ReplaceAll(before, " ", " and ") + ")"
	}
	return []Event{e}
}

// problems returns events for the conditions of a resource ("": the node) that have begun or ended.
func (o *observer) problems(resource string, findings []status.Finding, outcomeOf status.OutcomeFunc, now time.Time) []Event {
	var events []Event
	there := make(map[problem]bool)
	for _, f := range status.Problems(findings) {
		if f.Is(status.CondSyncRunning, status.CondSyncStarting, status.CondSyncQueued) {
			continue // the amount that is left reports the begin and the end of a sync
		}
		p := newProblem(resource, f.About, f.Name)
		if _, told := o.open[p]; told || there[p] {
			there[p] = true
			o.noteSeverity(p, f, now)
			continue
		}
		there[p] = true
		first, seen := o.pending[p]
		if !seen {
			o.pending[p] = now
		}
		if !seen || now.Sub(first) < confirmAfter {
			continue
		}
		delete(o.pending, p)
		e := Event{Time: first, Resource: resource, Host: f.About, Kind: ProblemFound, Condition: f.Name, Text: shortText(f)}
		if k, ok := conditionKinds[f.Name]; ok {
			e.Kind, e.Text = k.kind, fmt.Sprintf(k.text, f.About)
		} else if cause, ok := strings.CutPrefix(f.Problem, e.Text+": "); ok {
			o.causes[p] = cause
		}
		if f.Is(status.CondPrimarySilent, status.CondPrimarySilentLast) {
			o.causes[p] = "it is the primary, so the resource may be down"
		}
		o.open[p] = e
		o.severities[p] = f.Severity
		events = append(events, e)
	}
	for p := range o.pending {
		if p.resource == resource && !there[p] {
			delete(o.pending, p)
		}
	}
	for p, e := range o.open {
		if p.resource != resource || there[p] {
			continue
		}
		switch outcome := outcomeOf(resource, p.host, e.Condition, now.Sub(e.Time)); outcome.Kind {
		case status.OutcomeLasts:
		case status.OutcomeUnknown:
			o.noteUnobserved(p, outcome, now)
		default:
			events = append(events, o.end(p, outcome, now))
		}
	}
	slices.SortStableFunc(events, func(a, b Event) int { return a.Time.Compare(b.Time) })
	return events
}

// end forgets an open condition, and returns its last event.
func (o *observer) end(p problem, outcome status.Outcome, now time.Time) Event {
	begin := o.open[p]
	delete(o.open, p)
	delete(o.severities, p)
	delete(o.unobserved, p)
	return outcomeEvent(begin, outcome, now)
}

// outcomeEvent returns the event that tells what has become of a condition.
func outcomeEvent(begin Event, outcome status.Outcome, now time.Time) Event {
	e := Event{Time: now, Resource: begin.Resource, Host: begin.Host, Condition: begin.Condition}
	switch outcome.Kind {
	case status.OutcomeUnknown:
		e.Kind, e.Text = ProblemUnknown, "unknown, because "+outcome.Cause+": "+begin.Text
	case status.OutcomeDeleted:
		e.Kind, e.Text = ProblemDeleted, "ended, because "+outcome.Cause+": "+begin.Text
	default:
		e.Kind, e.Text = endKind[begin.Kind], "solved: "+begin.Text
	}
	if text, ok := endTexts[e.Kind]; ok {
		e.Text = fmt.Sprintf(text, e.Host)
	}
	return e
}

// nextConfirmation returns when the next report can confirm a change; zero: no change is waiting.
func (o *observer) nextConfirmation(resource string) (at time.Time) {
	if since, vacant := o.withoutPrimary[resource]; vacant {
		at = since.Add(handoverGrace)
	}
	for p, first := range o.pending {
		if end := first.Add(confirmAfter); p.resource == resource && (at.IsZero() || end.Before(at)) {
			at = end
		}
	}
	return at
}

// shortText returns a finding without its details, in at most textLimit bytes.
func shortText(f status.Finding) string {
	s := f.Problem
	if !f.Is(status.CondMessage, status.CondBrokenLink, status.CondClockOff) {
		s, _, _ = strings.Cut(s, ": ")
	}
	if len(s) > textLimit {
		s = strings.ToValidUTF8(s[:textLimit-3], "") + "..."
	}
	return s
}

// withoutDeposed drops the primary that the last failover has fenced. Its links stay until it returns.
func withoutDeposed(primaries []string, r *status.AutoFailoverReport) []string {
	if r == nil || len(r.Takeovers) == 0 || len(primaries) < 2 {
		return primaries
	}
	last := r.Takeovers[len(r.Takeovers)-1]
	return slices.DeleteFunc(slices.Clone(primaries), func(p string) bool { return p == last.From && r.Holder == last.To })
}
