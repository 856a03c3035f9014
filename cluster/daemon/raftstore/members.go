package raftstore

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"mars/cluster/model/failover"
	"mars/internal/sys/lists"
)

const (
	// firstIndex is index and term of the snapshot with which a group begins.
	firstIndex uint64 = 1
	// regroupPause is the time between two changes of the members.
	regroupPause = 500 * time.Millisecond
	// probation is how long a voter waits after its start for greetings that could prove that its store is outdated.
	probation = 1500 * time.Millisecond
)

// peer is the last greeting of another node.
type peer struct {
	greeting
	at time.Time
}

// meet takes the greeting of a frame. It returns errOutdated if the sender knows more of this store than that has.
func (v *voter) meet(d delivery) error {
	if d.ID == 0 {
		return nil
	}
	if d.Serials[v.id] > v.serials[v.id] || (v.isForeign(d.greeting) && v.table.Index == firstIndex && d.raft.GetCommit() > firstIndex) {
		return errOutdated
	}
	v.peers[d.from] = peer{d.greeting, time.Now()}
	for id, serial := range d.Serials {
		if serial > v.serials[id] {
			v.serials[id] = serial
			v.shared.greeting.Store(v.greeting())
		}
	}
	return nil
}

// isForeign reports whether a peer belongs to another founding of the group. That happens if a founder loses its store
// right away, and founds the group again.
func (v *voter) isForeign(g greeting) bool {
	return g.Origin != 0 && v.table.Origin != 0 && g.Origin != v.table.Origin
}

// abstains reports whether m asks for a vote during the probation.
func (v *voter) abstains(m *pb.Message) bool {
	return (m.GetType() == pb.MsgPreVote || m.GetType() == pb.MsgVote) && time.Since(v.started) < probation &&
		slices.ContainsFunc(v.shared.voters().Nodes, func(node string) bool { return v.idOf(node) == 0 })
}

// idOf returns the present Raft ID of a node; 0 if it is unreachable.
func (v *voter) idOf(node string) uint64 {
	if node == v.shared.cfg.Node {
		return v.id
	}
	if p := v.peers[node]; time.Since(p.at) < silence {
		return p.ID
	}
	return 0
}

// nodeOf returns the node of a Raft ID; "" if it is unknown.
func (v *voter) nodeOf(id uint64) string {
	for node, p := range v.peers {
		if p.ID == id {
			return node
		}
	}
	return v.table.Nodes[id]
}

func (s *Store) wasFounded() bool {
	return slices.ContainsFunc(s.voters().Nodes, func(node string) bool { return failover.VoterOf(s.cfg.Tree, node).Founded })
}

// found begins the group on the first founder, when all founders have shown empty stores.
func (v *voter) found() error {
	founders := v.shared.voters().Founders
	if len(founders) == 0 || founders[0] != v.shared.cfg.Node || v.shared.wasFounded() {
		return nil
	}
	t := newTable()
	t.Origin = v.id
	t.Index = firstIndex
	t.Change = firstIndex
	for _, node := range founders {
		id := v.idOf(node)
		if id == 0 || v.peers[node].Origin != 0 {
			return nil
		}
		t.Nodes[id] = node
	}
	data, _ := json.Marshal(t) // it cannot fail for this type
	first := &pb.SnapshotMetadata{Index: new(firstIndex), Term: new(firstIndex), ConfState: &pb.ConfState{Voters: slices.Sorted(maps.Keys(t.Nodes))}}
	if err := v.reset(v.id, &pb.Message{Term: first.Term, Commit: first.Index, Snapshot: &pb.Snapshot{Data: data, Metadata: first}}); err != nil {
		return err
	}
	v.shared.greeting.Store(v.greeting())
	return v.node.Campaign()
}

// isDismissed reports whether all wanted voters know that this node is no longer a voter. Until then one of them may
// need its vote.
func (v *voter) isDismissed(wanted []string) bool {
	return !slices.Contains(wanted, v.shared.cfg.Node) && !slices.ContainsFunc(wanted, func(node string) bool {
		s := failover.VoterOf(v.shared.cfg.Tree, node)
		return !s.Votes || s.Change < v.table.Change || slices.Contains(s.Members, v.shared.cfg.Node)
	})
}

func (v *voter) responds(id uint64) bool {
	return id == v.id || time.Since(v.heard[id]) < electionTicks*tick
}

// regroup lets the leader take one step towards the wanted voters.
func (v *voter) regroup(wanted []string) {
	if v.node.BasicStatus().Lead != v.id || v.table.Index < v.nextChange {
		return
	}
	var staying, leaving []uint64
	for _, id := range slices.Concat(v.conf.Voters, v.conf.Learners) { // a node loses its old vote before it gets a new one
		node, learns := v.table.Nodes[id], slices.Contains(v.conf.Learners, id)
		switch present, stays := v.idOf(node), slices.Contains(wanted, node); {
		case present != 0 && present != id && !v.responds(id), learns && !stays:
			v.change(pb.ConfChangeRemoveNode, id, node)
			return
		case !stays:
			leaving = append(leaving, id)
		case !learns:
			staying = append(staying, id)
		case v.responds(id) && v.node.Status().Progress[id].Match >= v.table.Change:
			v.change(pb.ConfChangeAddNode, id, node)
			return
		}
	}
	members := slices.Collect(maps.Values(v.table.Nodes))
	for _, node := range wanted {
		if id := v.idOf(node); id != 0 && v.table.Nodes[id] == "" && !slices.Contains(members, node) {
			v.change(pb.ConfChangeAddLearnerNode, id, node)
			return
		}
	}
	if able := lists.Filter(staying, v.responds); len(leaving) > 0 && len(staying) == len(wanted) && len(able) > len(wanted)/2 {
		id := leaving[max(0, slices.IndexFunc(leaving, func(id uint64) bool { return !v.responds(id) }))]
		if id == v.id {
			v.node.TransferLeader(able[0])
		} else {
			v.change(pb.ConfChangeRemoveNode, id, v.table.Nodes[id])
		}
	}
}

func (v *voter) change(kind pb.ConfChangeType, id uint64, node string) {
	if v.node.ProposeConfChange(&pb.ConfChange{Type: &kind, NodeId: &id, Context: []byte(node)}) == nil {
		v.nextChange = v.lastIndex() + 1
	}
}
