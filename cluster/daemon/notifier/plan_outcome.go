package notifier

import (
	"slices"
	"strings"
	"time"

	"mars/cluster/model/message"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// endKinds has the outcomes that end a problem, with the kind of their message.
var endKinds = map[status.OutcomeKind]message.NoticeKind{
	status.OutcomeSolved:  message.NoticeResolved,
	status.OutcomeDeleted: message.NoticeDeleted,
}

// resourceNames returns the first resources of a topic for the ledger. The end of an outage does not depend on them.
func (t *topic) resourceNames() (names []string) {
	if t.outage {
		return nil
	}
	for _, p := range t.problems {
		names = append(names, p.Resources...)
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	return names[:min(len(names), maxListed)]
}

// outcomeOf returns what has become of an announced problem. It ends only when it has ended for each of its resources.
// If only some of them were deleted, it is solved, and the cause names them.
func (w *watch) outcomeOf(key string, told schema.ToldProblem) status.Outcome {
	if w.topics[key] != nil || w.expected[key] {
		return status.Outcome{Kind: status.OutcomeLasts}
	}
	if key == nodeKey(outageKind, told.Host) {
		return w.outcomeOfOutage(told.Host)
	}
	condition, _, _ := strings.Cut(key, " ")
	age := w.Time.Sub(time.Unix(told.Time, 0))
	ofNode := w.OutcomeOf("", told.Host, condition, age)
	if ofNode.Kind == status.OutcomeDeleted {
		return ofNode
	}
	var deleted []string
	var deletion status.Outcome
	for _, resource := range w.possibleResources(told) {
		switch outcome := w.OutcomeOf(resource, told.Host, condition, age); {
		case outcome.Kind == status.OutcomeLasts, outcome.Kind == status.OutcomeUnknown:
			return outcome
		case outcome.Kind == status.OutcomeDeleted && slices.Contains(told.Names, resource):
			deleted = append(deleted, resource)
			deletion = outcome
		}
	}
	switch len(deleted) {
	case 0:
		return ofNode
	case len(told.Names):
		return deletion
	}
	return status.Outcome{Kind: status.OutcomeSolved, Cause: "for " + wording.Names(deleted, maxNamed) + " only because " + deletion.Cause}
}

// possibleResources returns the resources of an announced problem. If the ledger may lack some, that can be any.
func (w *watch) possibleResources(told schema.ToldProblem) []string {
	names := slices.Clone(told.Names)
	lacksAll := len(names) == 0 && told.Resources > 0
	if lacksAll || len(names) == maxListed {
		for _, r := range w.Summary.Resources {
			names = append(names, r.Resource)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func (w *watch) outcomeOfOutage(host string) status.Outcome {
	_, isSilent := w.silence[host]
	inCluster := slices.ContainsFunc(w.Summary.Nodes, func(n status.NodeSummary) bool { return n.Host == host })
	switch {
	case isSilent:
		return status.Outcome{Kind: status.OutcomeLasts}
	case inCluster:
		return status.Outcome{Kind: status.OutcomeSolved}
	}
	return status.Outcome{Kind: status.OutcomeDeleted, Cause: host + " is no longer in the cluster"}
}
