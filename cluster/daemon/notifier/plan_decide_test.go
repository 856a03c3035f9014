package notifier

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/message"
	"mars/cluster/status"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
)

const (
	second = time.Second
	hour   = time.Hour
	never  = 1000 * hour
	look   = 5 * second
	uptime = hour // of the sender when a story begins
)

var (
	epoch   = time.Date(2027, 1, 5, 0, 0, 0, 0, time.UTC)
	webhook = conf.Destination{Kind: conf.Webhook, ID: "1234"}
)

// fact changes the observation at a time of a story.
type fact func(at time.Duration, o *Observation)

func during(from, to time.Duration, change func(lasted time.Duration, o *Observation)) fact {
	return func(at time.Duration, o *Observation) {
		if from <= at && at < to {
			change(at-from, o)
		}
	}
}

func problem(from, to time.Duration, level status.Severity, condition, host string, resources ...string) fact {
	return during(from, to, func(_ time.Duration, o *Observation) {
		o.Summary.Problems = append(o.Summary.Problems, status.Problem{Level: level.String(), Condition: condition, Host: host,
			Resources: resources, Text: condition + " on " + host, Effect: "it hurts", Command: "marsadm why r0", On: host})
	})
}

func nodeOf(o *Observation, host string) *status.NodeSummary {
	return &o.Summary.Nodes[slices.IndexFunc(o.Summary.Nodes, func(n status.NodeSummary) bool { return n.Host == host })]
}

// outage is reported as status does it for a secondary: as a warning after a minute, and as critical after five.
func outage(from, to time.Duration, host string) fact {
	return during(from, to, func(lasted time.Duration, o *Observation) {
		n := nodeOf(o, host)
		n.State = "silent"
		n.NewsAge = new(lasted.Seconds())
		level := status.DefaultLimits().Silent.Rising(lasted.Seconds())
		switch {
		case level == status.Info || n.Drained:
		case len(o.Summary.Incidents) > 0:
			o.Summary.Incidents[0].Nodes = append(o.Summary.Incidents[0].Nodes, host)
		default:
			o.Summary.Incidents = []status.Incident{{Kind: "down", Level: level.String(), Nodes: []string{host}, Text: host + " is unreachable"}}
		}
	})
}

// down is the outage of the primary of r0, which status warns of after 10 seconds.
func down(from, to time.Duration, host string) fact {
	return during(from, to, func(lasted time.Duration, o *Observation) {
		n := nodeOf(o, host)
		n.State = "silent"
		n.NewsAge = new(lasted.Seconds())
		o.Summary.Resources[0].Primary = &host
		if lasted >= 10*second {
			o.Summary.Incidents = append(o.Summary.Incidents, status.Incident{Kind: "down", Level: status.Warning.String(),
				Nodes: []string{host}, Down: []string{"r0"}, Text: "r0 is down"})
		}
	})
}

// blocked is a commit to r0 that waits for an unreachable node.
func blocked(from, to time.Duration, host string) fact {
	return during(from, to, func(_ time.Duration, o *Observation) {
		o.Summary.Problems = append(o.Summary.Problems, status.Problem{Level: status.Critical.String(),
			Condition: status.CondFlushWaits.Name, Host: "a", Resources: []string{"r0"}, SilentNode: host, Text: "commits wait"})
	})
}

// repeated lets a fact begin at each multiple of an interval.
func repeated(count int, interval time.Duration, f fact) fact {
	return func(at time.Duration, o *Observation) {
		if at < time.Duration(count)*interval {
			f(at%interval, o)
		}
	}
}

func drained(host string) fact {
	return func(_ time.Duration, o *Observation) { nodeOf(o, host).Drained = true }
}

func syncing(from, to time.Duration) fact {
	return during(from, to, func(_ time.Duration, o *Observation) {
		o.Summary.Resources[0].Members[0].State = &status.ReplicaState{Sync: status.ProgressReport{Rest: 1}}
	})
}

// failovers begin at a time, and follow each other at an interval.
func failovers(begin, interval time.Duration, count int) fact {
	return func(at time.Duration, o *Observation) {
		for i := range count {
			if when := begin + time.Duration(i)*interval; when <= at {
				o.Failovers = append(o.Failovers, SeenFailover{Node: "c", ID: fmt.Sprint(when), Time: epoch.Add(when),
					Resources: []string{fmt.Sprint("r", i)}, From: "b", To: "c", Automatic: true, Text: "Failover."})
			}
		}
	}
}

// clockJump sets the clocks of the sender and of later events.
func clockJump(from, by time.Duration) fact {
	return during(from, never, func(_ time.Duration, o *Observation) {
		o.Time = o.Time.Add(by)
		for i, f := range o.Failovers {
			if f.Time.After(epoch.Add(from)) {
				o.Failovers[i].Time = f.Time.Add(by)
			}
		}
	})
}

func observe(at time.Duration, facts []fact) Observation {
	o := Observation{Now: uptime + at, Time: epoch.Add(at), Stamp: epoch.Add(at), Summary: &status.Summary{
		Nodes:     []status.NodeSummary{{Host: "a", State: "alive"}, {Host: "b", State: "alive"}, {Host: "c", State: "alive"}},
		Resources: []status.ResourceSummary{{Resource: "r0", Members: []status.MemberSummary{{Host: "b"}}}}}}
	o.OutcomeOf = func(_, host, _ string, _ time.Duration) status.Outcome {
		if n := slices.IndexFunc(o.Summary.Nodes, func(n status.NodeSummary) bool { return n.Host == host && n.State != "alive" }); n >= 0 {
			return status.Outcome{Kind: status.OutcomeUnknown, Cause: host + " is unreachable"}
		}
		return status.Outcome{Kind: status.OutcomeSolved}
	}
	for _, f := range facts {
		f(at, &o)
	}
	return o
}

type story struct {
	name     string
	facts    []fact
	length   time.Duration // 0: an hour
	takeover time.Duration // when another node continues with the ledger; 0: never
	want     string
}

// play returns the time and the kind of each message, with its numbers of problems, failovers and ends.
func (s story) play() string {
	var sent []string
	o := &outbox{to: webhook}
	w := newWatch("a", conf.DefaultNotifyDelay)
	for at := time.Duration(0); at < max(s.length, hour); at += look {
		if at == s.takeover && at > 0 {
			w = newWatch("c", conf.DefaultNotifyDelay)
		}
		w.Observe(observe(at, s.facts))
		if at == 0 {
			o.Told = w.FirstLedger(0)
		}
		o.record(w)
		d := w.Decide(webhook, o.Told, o.knownOutages())
		o.Told = d.Ledger
		o.record(w)
		if m := d.Message; m != nil {
			count := 0
			for _, f := range m.Failovers {
				count += f.Count
			}
			sent = append(sent, fmt.Sprintf("%v %s %d/%d/%d", at, m.Kind, len(m.Problems), count, len(m.Resolved)))
		}
	}
	return strings.Join(sent, ", ")
}

func TestStories(t *testing.T) {
	const warning, critical = status.Warning, status.Critical
	const minute = time.Minute
	for _, s := range []story{
		{name: "a brief condition", facts: []fact{problem(0, 55*second, critical, "disk-full", "b")}},
		{name: "a lasting one", facts: []fact{problem(0, 10*minute, warning, "detached", "b")},
			want: "1m0s problem 1/0/0, 10m30s resolved 0/0/1"},
		{name: "a short gap neither delays nor ends it",
			facts: []fact{problem(0, 30*second, warning, "detached", "b"), problem(40*second, 2*minute, warning, "detached", "b"),
				problem(140*second, never, warning, "detached", "b")},
			want: "1m0s problem 1/0/0"},
		{name: "two brief ones do not add up",
			facts: []fact{problem(0, 40*second, warning, "detached", "b"), problem(70*second, 110*second, warning, "detached", "b")}},
		{name: "problems that begin together",
			facts: []fact{problem(0, never, warning, "detached", "b"), problem(15*second, never, warning, "space-used", "c")},
			want:  "1m15s problem 2/0/0"},
		{name: "a warning becomes critical, and flaps",
			facts: []fact{problem(0, never, warning, "space-used", "b"), problem(5*minute, 7*minute, critical, "space-used", "b"),
				problem(9*minute, 12*minute, critical, "space-used", "b")},
			want: "1m0s problem 1/0/0, 6m0s problem 1/0/0"},
		{name: "a critical condition reaches another resource",
			facts: []fact{problem(0, never, critical, "disk-failed", "b", "r0"), problem(5*minute, never, critical, "disk-failed", "b", "r1")},
			want:  "1m0s problem 1/0/0, 6m0s problem 2/0/0"},
		{name: "a warning reaches another resource",
			facts: []fact{problem(0, never, warning, "drill-failed", "b", "r0"), problem(5*minute, never, warning, "drill-failed", "b", "r1")},
			want:  "1m0s problem 1/0/0, 6m0s problem 2/0/0"},
		{name: "a repaired resource fails again, while another one keeps the problem open",
			facts: []fact{problem(0, never, warning, "drill-failed", "b", "r0"), problem(0, 5*minute, warning, "drill-failed", "b", "r1"),
				problem(20*minute, never, warning, "drill-failed", "b", "r1")},
			want: "1m0s problem 2/0/0, 21m0s problem 2/0/0"},
		{name: "the same with a critical problem",
			facts: []fact{problem(0, never, critical, "disk-failed", "b", "r0"), problem(0, 5*minute, critical, "disk-failed", "b", "r1"),
				problem(20*minute, never, critical, "disk-failed", "b", "r1")},
			want: "1m0s problem 2/0/0, 21m0s problem 2/0/0"},
		{name: "it reaches another one only briefly",
			facts: []fact{problem(0, never, warning, "drill-failed", "b", "r0"), problem(5*minute, 330*second, warning, "drill-failed", "b", "r1")},
			want:  "1m0s problem 1/0/0"},
		{name: "a critical condition moves to another resource",
			facts: []fact{problem(0, 5*minute, critical, "disk-failed", "b", "r0"), problem(5*minute, never, critical, "disk-failed", "b", "r1")},
			want:  "1m0s problem 1/0/0, 6m0s problem 1/0/0"},
		{name: "the second resource becomes critical, too",
			facts: []fact{problem(0, never, critical, "service-full", "b", "r0"), problem(0, 5*minute, warning, "service-full", "b", "r1"),
				problem(5*minute, never, critical, "service-full", "b", "r1")},
			want: "1m0s problem 2/0/0, 6m0s problem 2/0/0"},
		{name: "only a critical problem is repeated daily", length: 50 * hour,
			facts: []fact{problem(0, never, critical, "disk-failed", "b"), problem(0, never, warning, "detached", "c")},
			want:  "1m0s problem 2/0/0, 24h1m0s reminder 1/0/0, 48h1m0s reminder 1/0/0"},
		{name: "a clock that is set back by a year", length: 26 * hour,
			facts: []fact{problem(0, never, critical, "disk-failed", "b"), clockJump(hour, -365*24*hour)},
			want:  "1m0s problem 1/0/0, 1h0m0s reminder 1/0/0, 25h0m0s reminder 1/0/0"},
		{name: "a clock that jumps confirms nothing",
			facts: []fact{problem(0, 50*second, critical, "disk-failed", "b"), clockJump(10*second, 48*hour)}},

		{name: "a quick reboot", facts: []fact{outage(0, 55*second, "b")}},
		{name: "a node with 100 resources dies",
			facts: []fact{outage(0, 20*minute, "b"), failovers(10*second, 400*time.Millisecond, 100)},
			want:  "1m5s problem 1/100/0, 6m0s problem 1/0/0, 20m30s resolved 0/0/1"},
		{name: "two nodes die", facts: []fact{outage(0, 20*minute, "b"), outage(0, 20*minute, "c")},
			want: "1m0s problem 1/0/0, 6m0s problem 1/0/0, 20m30s resolved 0/0/2"},
		{name: "a node returns with a problem",
			facts: []fact{outage(0, 10*minute, "b"), problem(10*minute+10*second, never, critical, "split-brain", "b")},
			want:  "1m0s problem 1/0/0, 6m0s problem 1/0/0, 11m10s problem 1/0/1"},
		{name: "a node returns, and catches up",
			facts: []fact{outage(0, 10*minute, "b"), problem(10*minute, 20*minute, warning, "replica-behind", "b", "r0")},
			want:  "1m0s problem 1/0/0, 6m0s problem 1/0/0, 10m30s resolved 0/0/1"},
		{name: "a lag that lasts", facts: []fact{problem(0, never, warning, "replica-behind", "b", "r0")}, want: "15m0s problem 1/0/0"},
		{name: "an outage hides a problem, and does not end it",
			facts: []fact{problem(0, 5*minute, critical, "disk-failed", "b"), outage(5*minute, never, "b")},
			want:  "1m0s problem 1/0/0, 6m0s problem 1/0/0, 11m0s problem 1/0/0"},

		{name: "a commit blocks after the message", facts: []fact{outage(0, 4*minute, "b"), blocked(2*minute, 4*minute, "b")},
			want: "1m0s problem 1/0/0, 3m0s problem 2/0/0, 4m30s resolved 0/0/1"},
		{name: "a commit blocks when the outage is critical already", facts: []fact{outage(0, never, "b"), blocked(20*minute, never, "b")},
			want: "1m0s problem 1/0/0, 6m0s problem 1/0/0, 21m0s problem 2/0/0"},

		{name: "a dead primary is critical at once", facts: []fact{down(0, never, "b")}, want: "1m0s problem 1/0/0"},
		{name: "a primary reboots", facts: []fact{down(0, 50*second, "b")}},
		{name: "it reboots each quarter of an hour", facts: []fact{repeated(4, 15*minute, down(0, 50*second, "b"))}},
		{name: "it is in a loop of reboots", facts: []fact{repeated(20, minute, down(0, 40*second, "b"))},
			want: "1m20s problem 1/0/0, 30m15s resolved 0/0/1"},
		{name: "a new sender adds the second outage of the primary to the first", takeover: 50 * second,
			facts: []fact{repeated(2, minute, down(0, 40*second, "b"))},
			want:  "1m20s problem 1/0/0, 12m15s resolved 0/0/1"},
		{name: "the outages of two primaries add up", facts: []fact{down(0, 40*second, "b"), down(5*minute, 340*second, "c")},
			want: "5m20s problem 1/0/0, 16m15s resolved 0/0/1"},
		{name: "a primary returns, and waits for the other member",
			facts: []fact{down(0, 40*second, "b"), problem(40*second, 80*second, critical, "primary-awaits-contact", "b", "r0")},
			want:  "1m20s problem 1/0/0, 11m55s resolved 0/0/1"},
		{name: "an application is down for 80 seconds, under two conditions",
			facts: []fact{problem(0, 30*second, warning, "service-unhealthy", "b", "r0"),
				problem(30*second, 80*second, critical, "service-not-ready", "b", "r0")},
			want: "1m20s problem 1/0/0, 11m55s resolved 0/0/1"},
		{name: "an application crashes again and again",
			facts: []fact{repeated(3, 90*second, problem(0, 25*second, warning, "service-starting", "b", "r0"))},
			want:  "3m10s problem 1/0/0, 14m0s resolved 0/0/1"},
		{name: "an application moves there and back",
			facts: []fact{repeated(2, 5*minute, problem(0, 25*second, warning, "service-starting", "b", "r0"))}},
		{name: "an outage ends just before its message", facts: []fact{down(0, minute, "b")},
			want: "1m0s problem 1/0/0, 11m35s resolved 0/0/1"},
		{name: "an announced outage does not count again", facts: []fact{down(0, 2*minute, "b"), down(5*minute, 340*second, "b")},
			want: "1m0s problem 1/0/0, 2m30s resolved 0/0/1"},
		{name: "another critical problem does not hide the flapping",
			facts: []fact{problem(0, never, critical, "disk-failed", "c", "r0"), down(5*minute, 340*second, "b"), down(6*minute, 400*second, "b")},
			want:  "1m0s problem 1/0/0, 6m20s problem 1/0/0, 17m15s resolved 0/0/1"},
		{name: "commits block again and again", facts: []fact{repeated(3, minute, blocked(0, 30*second, "b"))},
			want: "1m30s problem 1/0/0, 13m5s resolved 0/0/1"},

		{name: "a failover without an outage", facts: []fact{failovers(minute, 0, 1)}, want: "1m15s failover 0/1/0"},
		{name: "a failover from a node that returns soon", facts: []fact{outage(0, 40*second, "b"), failovers(10*second, 0, 1)},
			want: "40s failover 0/1/0"},
		{name: "a forced failover after the message", facts: []fact{outage(0, never, "b"), failovers(10*minute, second, 10)},
			want: "1m0s problem 1/0/0, 6m0s problem 1/0/0, 10m25s failover 0/10/0"},
		{name: "a failover from a drained node", facts: []fact{drained("b"), outage(0, never, "b"), failovers(10*second, 0, 1)},
			want: "1m5s failover 0/1/0"},
		{name: "old failovers are history", facts: []fact{failovers(-hour, second, 3)}},
		{name: "a failover after its clock was set back",
			facts: []fact{failovers(minute, 10*minute, 2), clockJump(5*minute, -48*hour)},
			want:  "1m15s failover 0/1/0, 11m15s failover 0/1/0"},

		{name: "a drained node is off",
			facts: []fact{drained("b"), outage(0, never, "b"), problem(0, never, warning, "copies-missing", "a", "r0")}},
		{name: "an initial sync", facts: []fact{syncing(0, never), problem(0, never, warning, "sync-running", "b", "r0"),
			problem(0, never, warning, "copies-missing", "a", "r0")}},
		{name: "a copy that nobody makes", facts: []fact{problem(0, never, warning, "copies-missing", "a", "r0")},
			want: "15m0s problem 1/0/0"},
		{name: "a missing copy is not over when its sync begins",
			facts: []fact{problem(0, 40*minute, warning, "copies-missing", "a", "r0"), syncing(20*minute, 40*minute)},
			want:  "15m0s problem 1/0/0, 40m30s resolved 0/0/1"},

		{name: "a successor repeats nothing, and announces the end", takeover: 5 * minute,
			facts: []fact{outage(0, 10*minute, "b"), failovers(10*second, second, 5)},
			want:  "1m5s problem 1/5/0, 6m0s problem 1/0/0, 10m30s resolved 0/0/1"},
		{name: "a successor announces what is left", takeover: 30 * second,
			facts: []fact{outage(0, never, "b"), failovers(10*second, second, 5)},
			want:  "1m5s problem 1/5/0, 6m0s problem 1/0/0"},
	} {
		if got := s.play(); got != s.want {
			t.Errorf("%s:\n got %s\nwant %s", s.name, got, s.want)
		}
	}
}

// After a power failure of the whole cluster, the other nodes seem to have been down for hours.
func TestOutageCountsFromOwnStart(t *testing.T) {
	w := newWatch("a", conf.DefaultNotifyDelay)
	for now, wantMessage := range []bool{false, false, true} {
		o := observe(5*hour, []fact{outage(0, never, "b")})
		o.Now = time.Duration(now) * 30 * second
		w.Observe(o)
		if m := w.Decide(webhook, schema.Ledger{}, nil).Message; (m != nil) != wantMessage {
			t.Errorf("%v after the start: %+v", o.Now, m)
		}
	}
}

func TestRestartKeepsSightings(t *testing.T) {
	facts := []fact{problem(0, never, status.Warning, "detached", "b", "r0")}
	var lasted map[string]time.Duration
	for life, wantMessage := range []bool{false, true} {
		w := newWatch("a", conf.DefaultNotifyDelay)
		w.Resume(uptime, lasted)
		w.Observe(observe(0, facts))
		w.Observe(observe(30*second, facts))
		if m := w.Decide(webhook, schema.Ledger{}, nil).Message; (m != nil) != wantMessage || w.AllIsWell("x") == wantMessage {
			t.Errorf("life %d: %+v", life, m)
		}
		lasted = w.Lasted()
	}
}

func TestShortDelayCallsDeadPrimaryCritical(t *testing.T) {
	w := newWatch("a", 2*second)
	w.Observe(observe(10*second, []fact{down(0, never, "b")}))
	if m := w.Decide(webhook, schema.Ledger{}, nil).Message; m == nil || m.Level != "CRITICAL" {
		t.Errorf("%+v", m)
	}
}

func TestMessageNamesFurtherResource(t *testing.T) {
	var many []string
	for i := range 30 {
		many = append(many, fmt.Sprint("r", i))
	}
	ledger := confirmed(problem(0, never, status.Warning, "drill-failed", "b", many...)).Decide(webhook, schema.Ledger{}, nil).Ledger
	many[29] = "www"
	m := confirmed(problem(0, never, status.Warning, "drill-failed", "b", many...)).Decide(webhook, ledger, nil).Message
	if m == nil || !strings.Contains(m.Subject, "(new: www)") {
		t.Errorf("%+v", m)
	}
}

// Version 0.7 stores neither the resources of a problem nor its critical conditions.
func TestLedgerOfPreviousReleaseCausesNoMessage(t *testing.T) {
	const stored = `{"sender":"b","version":{"b":2},"open":{"down b":{"host":"b","critical":true,"time":1799107200},
		"disk-failed c":{"host":"c","critical":true,"resources":2,"time":1799107200}}}`
	o := &outbox{to: webhook}
	must(t, json.Unmarshal([]byte(stored), &o.Told))
	w := confirmed(down(-hour, never, "b"), problem(0, never, status.Critical, "disk-failed", "c", "r0", "r1"))
	o.record(w)
	if m := w.Decide(webhook, o.Told, o.knownOutages()).Message; m != nil || len(o.Outages) > 0 {
		t.Errorf("%+v, outages %+v", m, o.Outages)
	}
}

// confirmed returns a watch that has seen the facts for long enough.
func confirmed(facts ...fact) *watch {
	w := newWatch("a", conf.DefaultNotifyDelay)
	w.Observe(observe(0, facts))
	w.Observe(observe(time.Minute, facts))
	return w
}

// The caller makes summaries rarely, unless a decision says that it is waiting.
func TestWaiting(t *testing.T) {
	for name, tt := range map[string]struct {
		facts []fact
		want  bool
	}{
		"all is well":           {nil, false},
		"a new problem":         {[]fact{problem(time.Minute, never, status.Warning, "detached", "b")}, true},
		"a lag":                 {[]fact{problem(0, never, status.Warning, "replica-behind", "b")}, false},
		"a node turns silent":   {[]fact{outage(50*second, never, "b")}, true},
		"a drained node is off": {[]fact{drained("b"), outage(-hour, never, "b")}, false},
	} {
		if d := confirmed(tt.facts...).Decide(webhook, schema.Ledger{}, nil); d.Waiting != tt.want || d.Message != nil {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

func TestFailingDestination(t *testing.T) {
	w := confirmed(problem(0, never, status.Warning, status.CondNotifyFailing.Name, "b"), func(_ time.Duration, o *Observation) {
		o.Summary.Problems[0].Link = schema.Notifier.Of("b", webhook.ID).Path
	})
	for to, isTold := range map[conf.Destination]bool{
		webhook:                           false,
		{Kind: conf.Webhook, ID: "other"}: true,
		{Kind: conf.Mail, ID: webhook.ID}: true, // the sendmail of this node works
	} {
		if m := w.Decide(to, schema.Ledger{}, nil).Message; (m != nil) != isTold {
			t.Errorf("%s %s gets %+v", to.Kind, to.ID, m)
		}
	}
	if !w.AllIsWell(webhook.ID) || w.AllIsWell("other") {
		t.Error("a heartbeat has to ignore its own failure, and no other")
	}
}

func TestMessageIsBoundedText(t *testing.T) {
	facts := []fact{problem(0, never, status.Critical, "message", "x\r\nBcc: y\x00"+strings.Repeat("ä", 5000))}
	for i := range 500 {
		facts = append(facts, problem(0, never, status.Warning, "detached", fmt.Sprint("host", i)))
	}
	m := confirmed(facts...).Decide(webhook, schema.Ledger{}, nil).Message
	if m.Kind != message.NoticeProblem || m.Level != "CRITICAL" || len(m.Subject) > maxSubject || strings.ContainsAny(m.Subject, "\r\n\x00") {
		t.Errorf("%s, %s: %q", m.Kind, m.Level, m.Subject)
	}
	for _, want := range []string{"493 more are left out", "\n  effect: it hurts\n  action: on host0: marsadm why r0\n"} {
		if !strings.Contains(m.Text, want) || len(m.Text) > 4000 || strings.Contains(m.Text, "\nBcc") {
			t.Errorf("want %q in a short text:\n%q", want, m.Text)
		}
	}
}

func TestClipKeepsWordsWhole(t *testing.T) {
	if got, want := clip("a was unreachable. No loss is known, except for new writes", 45), "a was unreachable. ..."; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if got, want := clip("back in service after 125 s", 26), "back in service after ..."; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
