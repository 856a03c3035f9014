package notifier

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/message"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
)

// Bounds of a message.
const (
	maxSubject    = 160 // bytes
	maxParagraphs = 8   // problems, groups of failovers, and ends, each
)

const timeLayout = "2006-01-02 15:04:05 MST"

// compose returns the message with this news. before and after are the ledgers around it.
func (w *watch) compose(list []news, before, after schema.Ledger) *message.Notice {
	m := &message.Notice{ID: fmt.Sprintf("%s-%d-%d", w.node, w.Time.Unix(), after.Version[w.node]), Cluster: w.Cluster,
		Node: w.node, Time: w.Time.Truncate(time.Second)}
	var failovers []SeenFailover
	for _, n := range list {
		switch n.kind {
		case message.NoticeFailover:
			failovers = append(failovers, n.failover)
		case message.NoticeResolved:
			m.Resolved = append(m.Resolved, solvedText(n, before.Open[n.key]))
		case message.NoticeDeleted:
			m.Deleted = append(m.Deleted, deletedText(n, before.Open[n.key]))
		default:
			m.Problems = appendNew(m.Problems, newestFirst(w.topics[n.key].problems, n.further))
		}
	}
	m.Unknown = w.unknownTexts(after)
	m.Failovers = groupFailovers(failovers)
	slices.SortStableFunc(m.Problems, func(a, b message.Problem) int { return cmp.Compare(rank(b.Level), rank(a.Level)) })
	m.Kind = kindOf(list)
	m.Level = levelOf(m)
	m.Subject = clip("MARS "+headline(m), maxSubject)
	omitted := truncate(&m.Problems) + truncate(&m.Failovers) + truncate(&m.Resolved) + truncate(&m.Deleted) + truncate(&m.Unknown)
	m.Text = w.text(m, omitted, len(after.Open))
	return m
}

// testMessage returns the message of marsadm notify-test.
func testMessage(cluster, node string, now time.Time) *message.Notice {
	m := &message.Notice{Subject: "MARS test message from " + node, Kind: message.NoticeTest, Level: status.Info.String(),
		ID: fmt.Sprintf("%s-%d-test", node, now.Unix()), Cluster: cluster, Node: node, Time: now.Truncate(time.Second)}
	m.Text = m.Subject + "\n\nNotifications from this node arrive here.\n\n" + signature(m)
	return m
}

// newestFirst puts the problems of the further resources before the others. It names these resources if the text may not.
func newestFirst(problems []message.Problem, further []string) []message.Problem {
	var newer, older []message.Problem
	for _, p := range problems {
		concerned := lists.Filter(further, func(res string) bool { return slices.Contains(p.Resources, res) })
		if len(p.Resources) == maxListed { // it can have any
			concerned = further
		}
		if len(concerned) == 0 {
			older = append(older, p)
			continue
		}
		if len(p.Resources) > maxNamed {
			p.Text += " (new: " + wording.Names(concerned, maxNamed) + ")"
		}
		newer = append(newer, p)
	}
	return append(newer, older...)
}

// shortForm returns a message with little more than its subject, for a destination that has refused the whole.
func shortForm(m *message.Notice) *message.Notice {
	short := &message.Notice{Subject: m.Subject, Kind: m.Kind, Level: m.Level, ID: m.ID, Cluster: m.Cluster, Node: m.Node, Time: m.Time}
	short.Text = m.Subject + "\n\nThe whole message was refused: see marsadm status.\n\n" + signature(m)
	return short
}

func appendNew(list, more []message.Problem) []message.Problem {
	for _, p := range more {
		if !slices.ContainsFunc(list, func(known message.Problem) bool { return known.Text == p.Text && known.On == p.On }) {
			list = append(list, p)
		}
	}
	return list
}

func truncate[T any](list *[]T) (omitted int) {
	omitted = max(0, len(*list)-maxParagraphs)
	*list = (*list)[:len(*list)-omitted]
	return omitted
}

func solvedText(n news, told schema.ToldProblem) string {
	text := cmp.Or(told.Text, n.key)
	switch {
	case n.key == nodeKey(outageKind, told.Host):
		text = told.Host + " is reachable again"
	case n.key == flappingKey:
		text = "the flapping has ended, which began like this: " + text
	case n.cause != "":
		text += " (" + n.cause + ")"
	}
	return clip(text, maxText)
}

func deletedText(n news, told schema.ToldProblem) string {
	if n.key == nodeKey(outageKind, told.Host) {
		return clip(n.cause, maxText)
	}
	return clip(n.cause+", which ends this problem: "+cmp.Or(told.Text, n.key), maxText)
}

// unknownTexts describes the open problems that cannot be observed now. They cause no message of their own, because the
// outage that hides them does.
func (w *watch) unknownTexts(ledger schema.Ledger) (texts []string) {
	for _, key := range slices.Sorted(maps.Keys(ledger.Open)) {
		told := ledger.Open[key]
		if outcome := w.outcomeOf(key, told); outcome.Kind == status.OutcomeUnknown {
			texts = append(texts, clip(outcome.Cause+", so this problem may last: "+cmp.Or(told.Text, key), maxText))
		}
	}
	return texts
}

func groupFailovers(list []SeenFailover) (groups []message.Failover) {
	for _, f := range list {
		i := slices.IndexFunc(groups, func(g message.Failover) bool {
			return g.From == f.From && g.To == f.To && g.Automatic == f.Automatic
		})
		if i < 0 {
			i = len(groups)
			groups = append(groups, message.Failover{From: f.From, To: f.To, Automatic: f.Automatic, Time: f.Time, Text: f.Text})
		}
		groups[i].Resources = append(groups[i].Resources, f.Resources...)
		groups[i].Count++
	}
	for i, g := range groups {
		slices.SortFunc(g.Resources, status.NaturalCompare)
		resources := slices.Compact(g.Resources)
		if g.Count > 1 {
			g.Text = fmt.Sprintf("%d %s failovers from %s to %s. marsadm events has the loss of each", g.Count, manner(g), g.From, g.To)
		}
		groups[i].Text = clip(wording.Names(resources, maxNamed)+": "+g.Text, maxText)
		groups[i].Resources = resources[:min(len(resources), maxListed)]
	}
	return groups
}

func manner(f message.Failover) string {
	if f.Automatic {
		return "automatic"
	}
	return "forced"
}

func rank(level string) int {
	return slices.Index([]string{status.Warning.String(), status.Undecided.String(), status.Critical.String()}, level)
}

func kindOf(list []news) message.NoticeKind {
	for _, kind := range []message.NoticeKind{message.NoticeProblem, message.NoticeFailover, message.NoticeReminder, message.NoticeDeleted} {
		if slices.ContainsFunc(list, func(n news) bool { return n.kind == kind }) {
			return kind
		}
	}
	return message.NoticeResolved
}

func levelOf(m *message.Notice) string {
	switch {
	case len(m.Problems) > 0 && m.Problems[0].Level != status.Warning.String():
		return status.Critical.String()
	case len(m.Problems)+len(m.Failovers)+len(m.Deleted) > 0:
		return status.Warning.String()
	}
	return status.Info.String()
}

func headline(m *message.Notice) string {
	failovers := 0
	for _, f := range m.Failovers {
		failovers += f.Count
	}
	switch {
	case m.Kind == message.NoticeResolved:
		return "RESOLVED: " + m.Resolved[0] + andMore(len(m.Resolved))
	case m.Kind == message.NoticeDeleted:
		return "DELETED: " + m.Deleted[0] + andMore(len(m.Deleted))
	case m.Kind == message.NoticeFailover:
		return "FAILOVER: " + m.Failovers[0].Text + andMore(len(m.Failovers))
	case m.Kind == message.NoticeReminder:
		return "still " + m.Level + ": " + m.Problems[0].Text + andMore(len(m.Problems))
	case failovers > 0:
		return m.Level + ", " + wording.Count(failovers, "failover", "failovers") + ": " + m.Problems[0].Text + andMore(len(m.Problems))
	}
	return m.Level + ": " + m.Problems[0].Text + andMore(len(m.Problems))
}

func andMore(count int) string {
	if count == 1 {
		return ""
	}
	return fmt.Sprintf(" (and %d more)", count-1)
}

// text returns the message for people. open is the number of announced problems that are not over.
func (w *watch) text(m *message.Notice, omitted, open int) string {
	paragraphs := []string{m.Subject}
	for _, p := range m.Problems {
		paragraphs = append(paragraphs, problemText(p.Level, p))
	}
	for _, f := range m.Failovers {
		paragraphs = append(paragraphs, "FAILOVER at "+f.Time.Local().Format(timeLayout)+" "+f.Text)
	}
	for _, text := range m.Resolved {
		paragraphs = append(paragraphs, "RESOLVED "+text)
	}
	for _, text := range m.Deleted {
		paragraphs = append(paragraphs, "DELETED "+text)
	}
	for _, text := range m.Unknown {
		paragraphs = append(paragraphs, "UNKNOWN "+text)
	}
	if omitted > 0 {
		paragraphs = append(paragraphs, fmt.Sprintf("%d more are left out: see marsadm status and marsadm events.", omitted))
	}
	if len(m.Resolved)+len(m.Failovers) > 0 {
		for _, note := range w.notes {
			paragraphs = append(paragraphs, problemText("NOTE", note))
		}
	}
	if len(m.Problems)+len(m.Failovers) == 0 && open > 0 {
		paragraphs = append(paragraphs, wording.Count(open, "other problem remains", "other problems remain")+": see marsadm status.")
	}
	return strings.Join(append(paragraphs, signature(m)), "\n\n")
}

func problemText(label string, p message.Problem) string {
	text := label + " " + p.Text
	if p.Loss != "" {
		text += "\n  loss: " + p.Loss
	}
	if p.Effect != "" {
		text += "\n  effect: " + p.Effect
	}
	switch {
	case p.Action != "" && p.On != "":
		text += "\n  action: on " + p.On + ": " + p.Action
	case p.Action != "":
		text += "\n  action: " + p.Action
	}
	return text
}

func signature(m *message.Notice) string {
	return "Reported by marsd on " + m.Node + " at " + m.Time.Format(timeLayout) + "."
}
