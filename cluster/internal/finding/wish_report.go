package finding

import (
	"fmt"
	"slices"

	"mars/cluster/internal/model/wording"
	"mars/internal/sys/lists"
)

// WishReport is a key of the file for apply whose value does not hold in fact.
type WishReport struct {
	Resource     string `json:"resource"` // empty for the voters
	Key          string `json:"key"`
	State        string `json:"state"` // "on its way" or "not met"
	Cause        string `json:"cause"`
	NeedsCommand bool   `json:"needs_command"` // waiting does not help
}

// maxWishNames is how many resources a sentence about wishes names.
const maxWishNames = 3

// WishSentences returns one sentence for each key and state, with the cause of its first resource.
func WishSentences(list []WishReport) (sentences []string) {
	for i, w := range list {
		isSimilar := func(other WishReport) bool { return other.Key == w.Key && other.State == w.State }
		if slices.ContainsFunc(list[:i], isSimilar) {
			continue
		}
		similar := lists.Filter(list, isSimilar)
		subject := "the wish for " + w.Key
		if w.Resource != "" {
			subject += " of " + wording.Names(lists.Map(similar, func(x WishReport) string { return x.Resource }), maxWishNames)
		}
		cause := w.Cause
		if slices.ContainsFunc(similar, func(other WishReport) bool { return other.Cause != w.Cause }) {
			cause = "for " + w.Resource + ", " + cause
		}
		sentences = append(sentences, fmt.Sprintf("%s is %s: %s", subject, w.State, cause))
	}
	return sentences
}
