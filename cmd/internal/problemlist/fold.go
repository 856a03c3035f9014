// Package problemlist prepares the problems of a summary for people.
package problemlist

import (
	"slices"

	"mars/cluster/status"
)

// Fold returns the problems as people read them. A summary has one entry for each node that has to act. Fold joins such
// entries, and lists their nodes in On: "b, c".
func Fold(problems []status.Problem) []status.Problem {
	var out []status.Problem
	for _, p := range problems {
		if last := len(out) - 1; last >= 0 && differOnlyInNode(out[last], p) {
			out[last].On += ", " + p.On
		} else {
			out = append(out, p)
		}
	}
	return out
}

func differOnlyInNode(a, b status.Problem) bool {
	return a.On != "" && b.On != "" && a.On != b.On && a.Level == b.Level && a.Condition == b.Condition && a.Host == b.Host &&
		a.Text == b.Text && a.Effect == b.Effect && a.Command == b.Command && slices.Equal(a.Resources, b.Resources)
}
