package status

import (
	"cmp"
	"strings"

	"mars/cluster/model/desired"
	"mars/cluster/model/failover"
	"mars/cluster/model/trust"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// VotersReport is the state of the voters, as this node sees it.
type VotersReport struct {
	Nodes   []string `json:"nodes"`
	Missing []string `json:"missing"` // unreachable, or unable to vote
	Quorum  bool     `json:"quorum"`
}

// voters returns nil for a cluster without voters, and while this node has no current state.
func voters(c *Context) *VotersReport {
	q := failover.QuorumOf(c.Tree, c.Silent)
	if len(q.Voters) == 0 || c.Silent(c.Node) {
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

// findVoters reports a lost quorum, or else each missing voter.
func findVoters(x *finder, r *VotersReport) {
	if r == nil || x.Host != x.Node {
		return
	}
	removed := desired.RemovedVoters(x.Tree)
	revivable := lists.Filter(r.Missing, func(node string) bool { return trust.StandingOf(x.Tree, node) != trust.Removed })
	if !r.Quorum {
		findNoQuorum(x, r, revivable)
		return
	}
	for _, node := range revivable {
		cause := cmp.Or(failover.VoterOf(x.Tree, node).Problem, "it does not follow the leader of the voters")
		if x.Silent(node) {
			cause = "it is unreachable"
		}
		x.Add(condVoterMissing, schema.Voters.Path, "member", node, "cause", cause, "command", revive(x, node),
			"look", journalHint(x, node))
	}
	for _, node := range removed {
		hint := "Add or start a node; then marsadm set-voters replaces the voter"
		command := "marsadm view-cluster-members"
		if next := desired.ReplacedVoters(x.Tree, x.Silent); next != nil {
			hint = "The action replaces it, as apply does for a number of voters"
			command = "marsadm set-voters " + input.ShellWords(next...)
		}
		x.Add(condVoterRemoved, schema.Voters.Path, "former", node, "hint", hint, "command", command, "on", x.OrderingHost(x.Host, r.Nodes))
	}
}

// findNoQuorum advises to bring back one of the missing voters that are still in the cluster.
func findNoQuorum(x *finder, r *VotersReport, revivable []string) {
	cause := "they have elected no leader"
	at := r.Nodes[0]
	if len(r.Missing) > 0 {
		cause = "no vote from " + strings.Join(r.Missing, ", ")
		at = x.Host
	}
	if len(revivable) > 0 {
		at = revivable[0]
	}
	x.Add(condNoQuorum, schema.Voters.Path, "cause", cause, "command", revive(x, at), "at", at, "look", journalHint(x, at))
}

// journalHint tells what to look for if revive returns a command that only shows the journal; otherwise it returns "".
func journalHint(x *finder, node string) string {
	if x.Silent(node) {
		return ""
	}
	return ". Look in the journal for failed connections and for errors of the voters"
}

// revive returns the command that brings a node back, or shows why it takes no part.
func revive(x *finder, node string) string {
	if x.Silent(node) {
		return "systemctl start marsd"
	}
	return "journalctl -u marsd -n 20"
}
