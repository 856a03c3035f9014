package finding

import (
	"cmp"
	"strings"

	"mars/cluster/internal/model/auto"
	"mars/internal/format/schema"
)

// VotersReport is the state of the voters, as this node sees it.
type VotersReport struct {
	Nodes   []string `json:"nodes"`
	Missing []string `json:"missing"` // silent, or unable to vote
	Quorum  bool     `json:"quorum"`
}

// Voters returns nil for a cluster without voters, and while this node has no current state.
func Voters(v *View) *VotersReport {
	q := auto.QuorumOf(v.Tree, v.Silent)
	if len(q.Voters) == 0 || v.Silent(v.Node) {
		return nil
	}
	return &VotersReport{q.Voters, append([]string{}, q.Missing...), q.Exists}
}

// String returns the report in words.
func (r *VotersReport) String() string {
	text := strings.Join(r.Nodes, ", ")
	if len(r.Missing) > 0 {
		text += "; missing: " + strings.Join(r.Missing, ", ")
	}
	if !r.Quorum {
		text += "; no quorum"
	}
	return text
}

// FindVoters reports a lost quorum, or else each missing voter.
func FindVoters(x *Finder, r *VotersReport) {
	switch {
	case r == nil || x.Host != x.Node:
	case r.Quorum:
		for _, node := range r.Missing {
			cause := cmp.Or(auto.VoterOf(x.Tree, node).Problem, "it does not follow the leader of the voters")
			if x.Silent(node) {
				cause = "it does not answer"
			}
			x.Add("voter-missing", schema.Voters.Path, "member", node, "cause", cause, "command", revive(x, node))
		}
	case len(r.Missing) == 0:
		x.Add("no-quorum", schema.Voters.Path, "cause", "they have elected no leader", "command", revive(x, r.Nodes[0]), "at", r.Nodes[0])
	default:
		x.Add("no-quorum", schema.Voters.Path, "cause", "no vote from "+strings.Join(r.Missing, ", "),
			"command", revive(x, r.Missing[0]), "at", r.Missing[0])
	}
}

// revive returns the command that brings a node back, or shows why it takes no part.
func revive(x *Finder, node string) string {
	if x.Silent(node) {
		return "systemctl start marsd"
	}
	return "journalctl -u marsd -n 20"
}
