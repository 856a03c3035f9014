package raftstore

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"maps"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// replica is a Raft node with its log and its table.
type replica struct {
	id      uint64
	serials map[uint64]uint64 // see greeting
	store   *store
	memory  *raft.MemoryStorage
	node    *raft.RawNode
	conf    *pb.ConfState
	table   table

	unsaved     batch
	savedChange uint64 // table.Change in the store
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
	r.unsaved = batch{}
	r.savedChange = r.table.Change
	r.node, err = raft.NewRawNode(&raft.Config{ID: r.id, Storage: r.memory, HeartbeatTick: heartbeatTicks, ElectionTick: electionTicks,
		PreVote: true, CheckQuorum: true, StepDownOnRemoval: true, DisableProposalForwarding: true, AsyncStorageWrites: true,
		MaxSizePerMsg: 1 << 20, MaxInflightMsgs: queueLength / 4, Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}})
	return err
}

// reset replaces the state durably.
func (r *replica) reset(id uint64, base *pb.Message) error {
	if err := r.load(frame{greeting: greeting{ID: id, Serials: r.serials}, raft: base}); err != nil {
		return err
	}
	err := r.store.rebase(r.encode(base.Snapshot, nil))
	r.serials[id] = r.store.serial
	return err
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

// takeReady adds what Raft has ready to the log in memory, to the table and to the unsaved batch. It returns the messages
// that need not wait for the disk.
func (r *replica) takeReady() (prompt []*pb.Message, err error) {
	ready := r.node.Ready()
	r.unsaved.needsSync = r.unsaved.needsSync || ready.MustSync
	for _, m := range ready.Messages {
		switch m.GetType() {
		case pb.MsgStorageAppend:
			if err := r.take(m.Snapshot, m.Entries); err != nil {
				return nil, err
			}
			r.unsaved.add(m)
		case pb.MsgStorageApply:
			for _, e := range m.Entries {
				if err := r.apply(e); err != nil {
					return nil, err
				}
			}
			prompt = append(prompt, m.Responses...)
		default:
			prompt = append(prompt, m)
		}
	}
	return prompt, nil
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
		r.unsaved.needsBase = true // a learner accepts only a snapshot that names it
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

// encode returns the next frame of the store.
func (r *replica) encode(snapshot *pb.Snapshot, entries []*pb.Entry) []byte {
	g := r.greeting()
	g.Serials[r.id] = r.store.serial + 1
	s := r.node.BasicStatus()
	return frame{greeting: *g,
		raft: &pb.Message{Term: new(s.GetTerm()), Vote: s.Vote, Commit: s.Commit, Snapshot: snapshot, Entries: entries}}.encode()
}

func (r *replica) greeting() *greeting {
	return &greeting{ID: r.id, Origin: r.table.Origin, Serials: maps.Clone(r.serials)}
}
