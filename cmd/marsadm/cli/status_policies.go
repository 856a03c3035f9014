package cli

import (
	"mars/cluster/model/desired"
	"mars/cluster/status"
	"mars/internal/sys/lists"
)

// policies writes a note for each setting of the desired state that is not satisfied yet. Problems and incidents
// already explain their settings, but none of them is about the pool.
func (p *page) policies(sum *status.Summary) {
	hasProblem := map[string]bool{"": len(sum.Problems) > 0}
	for _, r := range sum.Resources {
		hasProblem[r.Resource] = r.Severity() > status.Info
	}
	unexplained := lists.Filter(sum.UnmetWishes, func(w status.WishReport) bool {
		explained := hasProblem[w.Resource] || (len(sum.Incidents) > 0 && !p.all)
		return !explained || w.Key == desired.Pool.Name
	})
	for _, sentence := range status.PolicySentences(unexplained) {
		p.note(sentence)
	}
}
