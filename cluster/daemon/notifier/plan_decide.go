package notifier

import (
	"maps"
	"slices"
	"time"

	"mars/cluster/model/message"
	"mars/cluster/status"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// reminderInterval is how often a critical problem is repeated.
const reminderInterval = 24 * time.Hour

// reportedSilence is the time after which status reports an unreachable node by default.
var reportedSilence = time.Duration(status.DefaultLimits().Silent.Warn) * time.Second

// decision is what a destination gets now.
type decision struct {
	Message *message.Notice // nil: nothing
	Ledger  schema.Ledger   // after that message
	Waiting bool            // a message can become due soon, without a change in the cluster
}

// news is one reason for a message.
type news struct {
	kind     message.NoticeKind
	key      string       // of a topic
	failover SeenFailover // of KindFailover
	further  []string     // the resources that an announced topic has reached
	cause    string       // of an end: what was deleted, if anything

	due    time.Duration // it is not announced earlier
	latest time.Duration // until then it waits for other news
}

// Decide compares the last observation with what a destination has been told. outages has the records of all nodes.
func (w *watch) Decide(to conf.Destination, ledger schema.Ledger, outages []schema.Outage) decision {
	return w.withFlapping(outages, ledger).decide(to, ledger)
}

func (w *watch) decide(to conf.Destination, ledger schema.Ledger) decision {
	all := slices.Concat(w.newProblems(to, w.withoutRepaired(ledger)), w.newFailovers(ledger), w.endedProblems(ledger))
	due := lists.Filter(all, func(n news) bool { return n.due <= w.Now })
	if len(due) == 0 || w.waitsForMore(all, due) {
		soon := slices.ContainsFunc(all, func(n news) bool { return n.due <= w.Now+w.delay })
		return decision{Ledger: ledger, Waiting: soon || w.outageIsNear()}
	}
	due = w.withRelated(all, due)
	next := w.record(ledger, due)
	return decision{Message: w.compose(due, ledger, next), Ledger: next, Waiting: true}
}

// outageIsNear reports whether a node has been unreachable so briefly that status may not call it a problem yet.
func (w *watch) outageIsNear() bool {
	limit := reportedSilence + w.gatherTime()
	for _, silence := range w.silence {
		if 0 < silence && silence < limit {
			return true
		}
	}
	return false
}

// MayEndSoon reports whether an outage is so new that it can end before its message. Its length then has to be exact.
func (w *watch) MayEndSoon() bool {
	for _, silence := range w.silence {
		if 0 < silence && silence < time.Minute {
			return true
		}
	}
	return false
}

// HasNewSpell reports whether a trouble has not lasted long enough for its message yet.
func (w *watch) HasNewSpell() bool {
	for _, s := range w.spells {
		if w.Now-s.since < w.delay+w.gatherTime() {
			return true
		}
	}
	return false
}

// waitsForMore reports whether further news becomes due in time to join the message.
func (w *watch) waitsForMore(all, due []news) bool {
	deadline := slices.Min(lists.Map(due, func(n news) time.Duration { return n.latest }))
	return slices.ContainsFunc(all, func(n news) bool { return n.due > w.Now && n.due <= deadline })
}

// withRelated adds the news that would otherwise cause a second message about the same incident.
func (w *watch) withRelated(all, due []news) []news {
	incidents := make(map[string]bool)
	for _, n := range due {
		if n.kind == message.NoticeProblem && w.topics[n.key].incident != "" {
			incidents[w.topics[n.key].incident] = true
		}
	}
	return lists.Filter(all, func(n news) bool {
		sameIncident := n.kind == message.NoticeProblem && incidents[w.topics[n.key].incident]
		return n.due <= w.Now || sameIncident || n.kind == message.NoticeFailover
	})
}

// newProblems returns the problems that are new, have a new aspect, or are critical for another day.
func (w *watch) newProblems(to conf.Destination, ledger schema.Ledger) (list []news) {
	for _, key := range slices.Sorted(maps.Keys(w.topics)) {
		t := w.topics[key]
		told, isTold := ledger.Open[key]
		untold := lists.Filter(t.aspects(key), func(a aspect) bool { return !t.isTold(a, ledger) })
		n := news{kind: message.NoticeProblem, key: key}
		switch {
		case destinationOf(t) == to.ID && (to.IsURL() || t.host == w.node):
			continue // it would arrive only when it is no longer true
		case !isTold:
			n.due = w.confirmedAt(aspect{key: key})
		case len(untold) > 0:
			n.due = slices.Min(lists.Map(untold, w.confirmedAt))
			n.further = furtherResources(untold)
		case t.critical && w.Time.Sub(time.Unix(told.Time, 0)).Abs() >= reminderInterval:
			n.kind = message.NoticeReminder
			n.due = w.Now
		default:
			continue
		}
		n.latest = n.due + w.gatherTime()
		list = append(list, n)
	}
	return list
}

func furtherResources(untold []aspect) (resources []string) {
	for _, a := range untold {
		if a.resource != "" {
			resources = append(resources, a.resource)
		}
	}
	return union(resources, nil)
}

// newFailovers lets a failover wait for the message about the outage that has caused it.
func (w *watch) newFailovers(ledger schema.Ledger) (list []news) {
	for _, f := range w.untoldFailovers(ledger) {
		n := news{kind: message.NoticeFailover, failover: f, due: w.failovers[f.key()] + w.failoverDelay()}
		if silence, silent := w.silence[f.From]; silent {
			n.due = max(n.due, silentSince(w.Now, silence)+w.delay+w.gatherTime()/4)
			n.due = min(n.due, w.failovers[f.key()]+w.delay+w.gatherTime())
		}
		n.latest = n.due + w.gatherTime()
		list = append(list, n)
	}
	return list
}

// endedProblems returns the announced problems that are solved or deleted. Their end waits for the problems that can follow them.
func (w *watch) endedProblems(ledger schema.Ledger) (list []news) {
	for _, key := range slices.Sorted(maps.Keys(ledger.Open)) {
		outcome := w.outcomeOf(key, ledger.Open[key])
		kind, hasEnded := endKinds[outcome.Kind]
		if !hasEnded {
			delete(w.gone, key)
			continue
		}
		if _, known := w.gone[key]; !known {
			w.gone[key] = w.Now
		}
		due := w.gone[key] + w.endDelay()
		list = append(list, news{kind: kind, key: key, cause: outcome.Cause, due: due, latest: due + w.delay})
	}
	return list
}

// Bounds of what the ledger remembers of a problem.
const (
	maxToldText  = 160 // bytes
	maxToldNames = 300 // resources; beyond that, only their number counts
)

// record returns the ledger after a message with this news.
func (w *watch) record(ledger schema.Ledger, list []news) schema.Ledger {
	next := successor(ledger, w.node)
	for _, n := range list {
		switch n.kind {
		case message.NoticeFailover:
			next.Failovers[n.failover.Node] = n.failover.markAfter(next)
		case message.NoticeResolved, message.NoticeDeleted:
			delete(next.Open, n.key)
		default:
			next.Open[n.key] = w.toldProblem(n.key, ledger.Open[n.key])
		}
	}
	return next
}

// toldProblem returns the entry of the ledger for a topic. It keeps the earlier resources whose end was not observed.
func (w *watch) toldProblem(key string, before schema.ToldProblem) schema.ToldProblem {
	t := w.topics[key]
	names := union(t.resources, lists.Filter(before.Names, func(res string) bool { return !w.hasEndedFor(res, key, before) }))
	told := schema.ToldProblem{Host: t.host, Text: clip(t.problems[0].Text, maxToldText), Critical: t.critical,
		Resources: len(names), Names: names[:min(len(names), maxToldNames)], Worst: t.worst, Time: w.Time.Unix()}
	for _, resources := range t.worst {
		if len(resources) > maxToldNames {
			told.Worst = nil
		}
	}
	return told
}
