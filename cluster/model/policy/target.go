package policy

import (
	"slices"
	"strings"

	"mars/internal/format/schema"
)

// TargetsDiffer reports whether two nodes have found different places under the name of a target. A target without an
// identity differs from none.
func TargetsDiffer(a, b schema.TargetState) bool {
	if a.Identities == b.Identities || a.Identities == "" || b.Identities == "" {
		return false
	}
	others := strings.Fields(b.Identities)
	return !slices.ContainsFunc(strings.Fields(a.Identities), func(id string) bool { return slices.Contains(others, id) })
}
