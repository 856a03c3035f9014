package failover

import (
	"encoding/json"
	"errors"
	"slices"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// VoterState is the value of the link schema.Voter.
type VoterState struct {
	Group   int64    `json:"group,string"`
	Founded bool     `json:"founded,omitempty"` // the group has worked once, so it is never founded again
	Votes   bool     `json:"votes,omitempty"`   // false while the node joins
	Leader  string   `json:"leader,omitempty"`
	Members []string `json:"members,omitempty"` // the nodes whose votes count, sorted
	Change  uint64   `json:"change,omitempty"`  // grows with each change of the members
	Problem string   `json:"problem,omitempty"` // why the node cannot use its store

	Sync    time.Duration `json:"sync,omitempty"`    // of its store, in whole seconds
	Unheard []string      `json:"unheard,omitempty"` // the Members from which it receives nothing
}

// VoterOf returns what a node has published for the present group; zero if there is nothing.
func VoterOf(t schema.Reader, node string) (s VoterState) {
	if json.Unmarshal([]byte(schema.Voter.Of(node).Get(t)), &s) != nil || s.Group != schema.Voters.Get(t).ID {
		return VoterState{}
	}
	return s
}

// Quorum is the state of the voters, as far as the tree tells. It is zero without voters.
type Quorum struct {
	Voters  []string // whose votes count. During a change they differ from the link voters
	Missing []string // those of Voters and of the link that are unreachable, cannot vote, or do not hear the leader
	Exists  bool     // a majority follows Leader
	Leader  string
	Settled bool // the nodes of the link are the voters, and each one knows that and follows Leader
}

// QuorumOf judges the voters. The links of an unreachable node do not count.
func QuorumOf(t schema.Reader, silent func(node string) bool) Quorum {
	wanted := slices.Sorted(slices.Values(schema.Voters.Get(t).Nodes))
	newest := VoterState{Members: wanted}
	for _, node := range wanted {
		if s := VoterOf(t, node); s.Change > newest.Change {
			newest = s
		}
	}
	q := Quorum{Voters: newest.Members}
	able := map[string]VoterState{}
	followers := map[string]int{}
	known := true
	for _, node := range q.Voters {
		if s := VoterOf(t, node); s.Votes && !silent(node) {
			able[node] = s
			known = known && s.Change == newest.Change
			followers[s.Leader]++
			if s.Leader != "" && followers[s.Leader] > len(q.Voters)/2 {
				q.Exists, q.Leader = true, s.Leader
			}
		}
	}
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(wanted, q.Voters))))
	q.Missing = lists.Filter(all, func(node string) bool {
		followsOther := q.Exists && able[node].Leader != q.Leader
		return !able[node].Votes || followsOther
	})
	q.Settled = q.Exists && known && len(q.Missing) == 0 && slices.Equal(wanted, q.Voters)
	return q
}

// ErrMergeEndsVoters is the result of a probe of another cluster for which MergeEndsVoters holds.
var ErrMergeEndsVoters = errors.New("the merge would discard the voters of one cluster, because the other one has set its own later")

// MergeEndsVoters reports whether a merge of two clusters replaces a group that has nodes.
func MergeEndsVoters(a, b schema.VoterGroup) bool {
	return (a.ID < b.ID && len(a.Nodes) > 0) || (b.ID < a.ID && len(b.Nodes) > 0)
}

// IsVoter reports whether a node is named as a voter, or is not replaced yet.
func IsVoter(t schema.Reader, node string) bool {
	return slices.Contains(schema.Voters.Get(t).Nodes, node) || slices.Contains(QuorumOf(t, func(string) bool { return false }).Voters, node)
}
