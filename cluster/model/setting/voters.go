package setting

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// parseVoters returns the sorted names.
func parseVoters(words []string) ([]string, error) {
	if len(words) == 1 && IsOff(words[0]) {
		return nil, nil
	}
	nodes := slices.Sorted(slices.Values(barList(strings.Join(words, ","))))
	for i, node := range nodes {
		if err := symlinktree.ValidName(node); err != nil {
			return nil, refusal.Usage("HOST %q: %v", node, err)
		}
		if i > 0 && node == nodes[i-1] {
			return nil, refusal.Usage("%s is named twice", node)
		}
	}
	if len(nodes) != 3 && len(nodes) != 5 {
		return nil, refusal.Usage("name three or five nodes, or none")
	}
	return nodes, nil
}

// VoterNames returns the arguments of set-voters for a group.
func VoterNames(g schema.VoterGroup) string { return cmp.Or(strings.Join(g.Nodes, " "), "none") }

func asVoters(_ Value, decoded any) string { return VoterNames(decoded.(schema.VoterGroup)) }
