package arbiter

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"maps"
	"math"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// keptEntries stay in memory after a snapshot, so that a voter that lags a little needs none.
const keptEntries = 16

// replica is a Raft node with its log and its table.
type replica struct {
	id      uint64
	serials map[uint64]uint64 // see greeting
	store   *store
	memory  *raft.MemoryStorage
	node    *raft.RawNode
	conf    *pb.ConfState
	table   table
}

// load starts Raft from a base and the frames after it.
func (r *replica) load(frames ...frame) (err error) {
	r.memory = raft.NewMemoryStorage()
	r.table = newTable()
	r.conf = &pb.ConfState{}
	for _, f := range frames {
		m := f.raft
		r.id, r.serials = f.ID, f.Serials
		hard := &pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
		if err := errors.Join(r.take(m.Snapshot, m.Entries), r.memory.SetHardState(hard)); err != nil {
			return err
		}
	}
	r.node, err = raft.NewRawNode(&raft.Config{ID: r.id, Storage: r.memory, HeartbeatTick: heartbeatTicks, ElectionTick: electionTicks,
		PreVote: true, CheckQuorum: true, StepDownOnRemoval: true, DisableProposalForwarding: true,
		MaxSizePerMsg: 1 << 20, MaxInflightMsgs: queueLength / 4, Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}})
	return err
}

// reset replaces the state durably.
func (r *replica) reset(id uint64, base *pb.Message) error {
	if err := r.load(frame{greeting: greeting{ID: id, Serials: r.serials}, raft: base}); err != nil {
		return err
	}
	return r.store.rebase(r.encode(base.Snapshot, nil))
}

// take adds to the log in memory.
func (r *replica) take(snapshot *pb.Snapshot, entries []*pb.Entry) error {
	if !raft.IsEmptySnap(snapshot) {
		r.table, r.conf = newTable(), snapshot.GetMetadata().GetConfState()
		if err := errors.Join(json.Unmarshal(snapshot.Data, &r.table), r.memory.ApplySnapshot(snapshot)); err != nil {
			return err
		}
	}
	return r.memory.Append(entries)
}

func (r *replica) lastIndex() uint64 {
	last, _ := r.memory.LastIndex() // it cannot fail
	return last
}

// save stores and applies what Raft has ready. Nothing of that may leave the node before.
func (r *replica) save(ready raft.Ready) error {
	change := r.table.Change
	if err := r.take(ready.Snapshot, ready.Entries); err != nil {
		return err
	}
	for _, e := range ready.CommittedEntries {
		if err := r.apply(e); err != nil {
			return err
		}
	}
	if r.table.Change != change || !raft.IsEmptySnap(ready.Snapshot) { // a learner accepts only a snapshot that names it
		return r.compact()
	}
	if !ready.MustSync {
		return nil
	}
	if b := r.encode(nil, ready.Entries); r.store.fits(b) {
		return r.store.append(b)
	}
	return r.compact()
}

func (r *replica) apply(e *pb.Entry) error {
	r.table.Index = e.GetIndex()
	switch {
	case e.GetType() == pb.EntryConfChange:
		change := new(pb.ConfChange)
		if err := proto.Unmarshal(e.Data, change); err != nil {
			return err
		}
		r.conf = r.node.ApplyConfChange(change)
		r.table.Change = e.GetIndex()
		r.table.Nodes[change.GetNodeId()] = string(change.Context)
		if change.GetType() == pb.ConfChangeRemoveNode {
			delete(r.table.Nodes, change.GetNodeId())
		}
	case len(e.Data) > 0:
		var c call
		if err := json.Unmarshal(e.Data, &c); err != nil {
			return err
		}
		r.table.apply(&c)
	}
	return nil
}

// compact replaces the applied entries by a snapshot.
func (r *replica) compact() error {
	applied := r.table.Index
	data, _ := json.Marshal(r.table) // it cannot fail for this type
	snapshot, err := r.memory.CreateSnapshot(applied, r.conf, data)
	if errors.Is(err, raft.ErrSnapOutOfDate) {
		snapshot, err = r.memory.Snapshot()
	}
	var rest []*pb.Entry
	if err == nil && r.lastIndex() > applied {
		rest, err = r.memory.Entries(applied+1, r.lastIndex()+1, math.MaxUint64)
	}
	if err != nil {
		return err
	}
	_ = r.memory.Compact(applied - min(applied, keptEntries)) // it fails if they are gone already
	return r.store.rebase(r.encode(snapshot, rest))
}

// encode returns the next frame of the store.
func (r *replica) encode(snapshot *pb.Snapshot, entries []*pb.Entry) []byte {
	r.serials[r.id] = r.store.serial + 1
	s := r.node.BasicStatus()
	return frame{greeting: *r.greeting(),
		raft: &pb.Message{Term: new(s.GetTerm()), Vote: s.Vote, Commit: s.Commit, Snapshot: snapshot, Entries: entries}}.encode()
}

func (r *replica) greeting() *greeting {
	return &greeting{ID: r.id, Origin: r.table.Origin, Serials: maps.Clone(r.serials)}
}
