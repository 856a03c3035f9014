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

// outcomeOf returns what has become of an announced problem. It ends only when it has ended for each of its resources.
// If only some of them were deleted, it is solved, and the cause names them.
func (w *watch) outcomeOf(key string, told schema.ToldProblem) status.Outcome {
	if w.topics[key] != nil || w.expected[key] {
		return status.Outcome{Kind: status.OutcomeLasts}
	}
	if key == nodeKey(outageKind, told.Host) {
		return w.outcomeOfOutage(told.Host)
	}
	ofNode := w.outcomeFor("", key, told)
	if ofNode.Kind == status.OutcomeDeleted {
		return ofNode
	}
	var deleted []string
	var deletion status.Outcome
	for _, resource := range w.possibleResources(told) {
		switch outcome := w.outcomeFor(resource, key, told); {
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

// outcomeFor returns what has become of an announced problem for one resource, or for its node if that is empty.
func (w *watch) outcomeFor(resource, key string, told schema.ToldProblem) status.Outcome {
	condition, _, _ := strings.Cut(key, " ")
	return w.OutcomeOf(resource, told.Host, condition, w.Time.Sub(time.Unix(told.Time, 0)))
}

// possibleResources returns the resources of an announced problem. If the ledger may lack some, that can be any.
func (w *watch) possibleResources(told schema.ToldProblem) []string {
	names := slices.Clone(told.Names)
	if len(names) < told.Resources {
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
