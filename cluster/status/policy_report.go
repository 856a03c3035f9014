package status

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/model/setting"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
)

// WishReport is a key of cluster.yaml that is not satisfied, with the cause.
type WishReport struct {
	Resource     string `json:"resource"` // empty for the voters
	Key          string `json:"key"`
	State        string `json:"state"` // "on its way" or "not met"
	Cause        string `json:"cause"`
	NeedsCommand bool   `json:"needs_command"` // waiting does not help
}

// maxPolicyNames is how many resources a sentence about policies names.
const maxPolicyNames = 3

// PolicySentences returns one sentence for each key and state, with the cause of its first resource. Keys of which it
// would say the same share a sentence.
func PolicySentences(list []WishReport) []string {
	var statements []policyStatement
	keys := map[policyStatement][]string{}
	for i, w := range list {
		isSimilar := func(other WishReport) bool { return other.Key == w.Key && other.State == w.State }
		if slices.ContainsFunc(list[:i], isSimilar) {
			continue
		}
		s := statementAbout(lists.Filter(list, isSimilar))
		if keys[s] == nil {
			statements = append(statements, s)
		}
		keys[s] = append(keys[s], w.Key)
	}
	return lists.Map(statements, func(s policyStatement) string { return s.sentence(keys[s]) })
}

// policyStatement is a sentence about policies without its keys.
type policyStatement struct{ ofResources, state, cause string }

// statementAbout sums up reports that have the same key and state.
func statementAbout(similar []WishReport) policyStatement {
	first := similar[0]
	s := policyStatement{state: first.State, cause: first.Cause}
	if first.Resource != "" {
		s.ofResources = " of " + wording.Names(lists.Map(similar, func(w WishReport) string { return w.Resource }), maxPolicyNames)
	}
	if slices.ContainsFunc(similar, func(w WishReport) bool { return w.Cause != first.Cause }) {
		s.cause = "for " + first.Resource + ", " + s.cause
	}
	return s
}

func (s policyStatement) sentence(keys []string) string {
	subject, verb := "setting "+keys[0], "is"
	if last := len(keys) - 1; last > 0 {
		subject, verb = "settings "+strings.Join(keys[:last], ", ")+" and "+keys[last], "are"
	} else if keys[0] == "settings" { // it stands for several keys
		subject, verb = keys[0], "are"
	}
	state := "not satisfied"
	if s.state == string(setting.OnItsWay) {
		state = "pending"
	}
	return fmt.Sprintf("the %s%s %s %s: %s", subject, s.ofResources, verb, state, s.cause)
}
