package notifier

import (
	"slices"
	"strings"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/message"
	"mars/cluster/status"
	"mars/internal/format/redact"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
)

// topic is what one message begins and another ends: the outage of a node, or a condition of a host.
type topic struct {
	host      string
	problems  []message.Problem
	critical  bool
	resources []string            // sorted; an outage has none, because a further copy on a dead node is no news
	worst     map[string][]string // its critical conditions, with the resources that they stop
	slow      bool                // it is announced only after a longer delay

	outage      bool
	silence     time.Duration // of an outage
	incident    string        // topics with the same incident share their problems
	destination string        // the link of the destination whose failure it is
}

// outageKind is the kind of the incident of unreachable nodes, and the condition of a resource that is down.
const outageKind = "down"

func nodeKey(kind, node string) string { return kind + " " + node }

func problemKey(p status.Problem) string { return nodeKey(p.Condition, p.Host) }

// situation is a summary, sorted for notifications.
type situation struct {
	topics   map[string]*topic // by key
	expected map[string]bool   // the keys of problems that are no topic, but are not over either
	silence  map[string]time.Duration
	primary  map[string]string // the designated one, by resource
	unserved map[string]bool   // the resources with a designated primary, but without a running one
	notes    []message.Problem // incidents that are no problem, and advise the next step

	drained []string // nodes that may be off
	excused []string // resources that may lack a copy
}

func newSituation(sum *status.Summary) *situation {
	s := &situation{topics: make(map[string]*topic), expected: make(map[string]bool),
		silence: make(map[string]time.Duration), primary: make(map[string]string), unserved: make(map[string]bool)}
	for _, n := range sum.Nodes {
		s.addNode(n)
	}
	for _, r := range sum.Resources {
		if r.Primary != nil {
			s.primary[r.Resource] = *r.Primary
			s.unserved[r.Resource] = r.ServingPrimary() == ""
		}
		if slices.ContainsFunc(r.Members, s.isExcused) {
			s.excused = append(s.excused, r.Resource)
		}
	}
	folded := sum.Fold()
	for _, p := range folded {
		for _, part := range p.Parts {
			s.expected[problemKey(part)] = true // it lasts as a part of another problem
		}
		if p.Incident != nil {
			s.addIncident(p)
		}
	}
	for _, p := range folded {
		if p.Incident == nil {
			s.addProblem(p)
		}
	}
	return s
}

func (s *situation) addNode(n status.NodeSummary) {
	if n.State == "alive" {
		return
	}
	var silence time.Duration
	if n.NewsAge != nil {
		silence = time.Duration(*n.NewsAge * float64(time.Second))
	}
	s.silence[n.Host] = silence
	if n.Drained && silence < failover.DrainLimit {
		s.drained = append(s.drained, n.Host)
	}
}

// isExcused reports whether a copy is not healthy because of planned work or of a repair that is running.
func (s *situation) isExcused(m status.MemberSummary) bool {
	return slices.Contains(s.drained, m.Host) || (m.State != nil && m.State.Sync.Rest > 0)
}

func (s *situation) addIncident(p status.FoldedProblem) {
	in := p.Incident
	problem := describe(p)
	if in.Level == status.Info.String() {
		if in.Kind == "returned" {
			s.notes = append(s.notes, problem)
		}
		return
	}
	if len(in.Down) > 0 { // status needs half a minute for that, which a short delay does not wait for
		problem.Level = status.Critical.String()
	}
	for _, node := range in.Nodes {
		t := s.addNodeTopic(in.Kind, node, problem)
		t.incident = in.Kind
		t.addWorst(problem.Level, in.Kind, lists.Filter(in.Down, func(res string) bool { return s.primary[res] == node }))
	}
}

func (s *situation) addNodeTopic(kind, node string, problem message.Problem) *topic {
	t := s.add(nodeKey(kind, node), node, problem)
	t.outage = kind == outageKind
	t.silence = s.silence[node]
	return t
}

func (s *situation) addProblem(p status.FoldedProblem) {
	key := problemKey(p.Problem)
	if status.NotServed.Has(p.Condition) {
		p.Level = status.Critical.String() // for status it can be a warning, because it is mostly brief
	}
	switch {
	case s.isExpected(p.Problem):
		s.expected[key] = true
		return
	case p.SilentNode != "":
		t := s.addNodeTopic(outageKind, p.SilentNode, describe(p))
		for _, part := range partsOf(p) {
			t.addWorst(part.Level, part.Condition, part.Resources)
		}
		return
	}
	destination := ""
	if p.Condition == status.CondNotifyFailing.Name {
		key = p.Link
		destination = p.Link
	}
	t := s.add(key, p.Host, describe(p))
	t.resources = union(t.resources, p.Resources)
	t.addWorst(p.Level, p.Condition, p.Resources)
	t.slow = status.PassingLag.Has(p.Condition) || status.PassingShortage.Has(p.Condition)
	t.destination = destination
}

// partsOf returns the problems of status that a folded one stands for.
func partsOf(p status.FoldedProblem) []status.Problem {
	if len(p.Parts) == 0 {
		return []status.Problem{p.Problem}
	}
	return p.Parts
}

// addWorst notes the resources of a condition, unless that is only a warning. All causes for which a resource is
// down count as one condition.
func (t *topic) addWorst(level, condition string, resources []string) {
	if status.NotServed.Has(condition) {
		condition = outageKind
	}
	if level != status.Warning.String() {
		t.worst[condition] = union(t.worst[condition], resources)
	}
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func (s *situation) isExpected(p status.Problem) bool {
	if !status.PassingShortage.Has(p.Condition) {
		return status.InProgress.Has(p.Condition)
	}
	return !slices.ContainsFunc(p.Resources, func(res string) bool { return !slices.Contains(s.excused, res) })
}

func (s *situation) add(key, host string, problem message.Problem) *topic {
	t := s.topics[key]
	if t == nil {
		t = &topic{host: host, worst: make(map[string][]string)}
		s.topics[key] = t
	}
	t.problems = append(t.problems, problem)
	t.critical = t.critical || problem.Level != status.Warning.String()
	return t
}

// Bounds of a message.
const (
	maxText   = 600 // bytes of one sentence
	maxListed = 20  // resources in a field
	maxNamed  = 3   // resources in a sentence
)

// describe returns a problem in the words of marsadm status.
func describe(p status.FoldedProblem) message.Problem {
	out := message.Problem{Level: p.Level, Condition: p.Condition, Text: p.Text, Effect: p.Effect, Action: p.Command, On: p.On}
	if p.Host != "" {
		out.Hosts = []string{p.Host}
	}
	if len(p.Resources) > 0 {
		out.Text = wording.Names(p.Resources, maxNamed) + ": " + p.Text
	}
	resources := slices.Clone(p.Resources)
	if in := p.Incident; in != nil {
		out.Condition = in.Kind
		out.Hosts = in.Nodes
		out.Loss = clip(in.Loss, maxText)
		for _, part := range p.Parts {
			resources = append(resources, part.Resources...)
		}
		slices.SortFunc(resources, status.NaturalCompare)
		resources = slices.Compact(resources)
	}
	out.Resources = resources[:min(len(resources), maxListed)]
	out.Text = clip(out.Text, maxText)
	out.Effect = clip(out.Effect, maxText)
	out.On = clip(out.On, maxText)
	out.Action = status.Printable(out.Action)
	if len(out.Action) > maxText || redact.Public(out.Action) != out.Action { // a part of a command is not safe to paste
		out.Action = "marsadm status"
	}
	return out
}

// clip returns a text as one printable line of at most limit bytes, without secrets and the output of programs.
func clip(text string, limit int) string {
	const dots = "..."
	text = status.Printable(redact.Public(text))
	if len(text) <= limit {
		return text
	}
	text = text[:limit-len(dots)]
	if stop := strings.LastIndex(text, ". "); stop > limit/3 {
		text = text[:stop+len(". ")] // a part of a sentence could mislead
	} else if blank := strings.LastIndexByte(text, ' '); blank > limit/2 {
		text = text[:blank+1] // a part of a word or a number could mislead
	}
	return strings.ToValidUTF8(text, "") + dots
}
