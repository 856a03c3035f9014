package raftstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// This file writes the state of a voter to its store, in the background and one frame at a time.

const (
	// keptEntries stay in memory after a snapshot, so that a voter that lags a little needs none.
	keptEntries = 16
	// maxSync is how long a voter takes part while it waits for its disk.
	maxSync = 30 * time.Second
)

var errHangs = fmt.Errorf("an fsync of its store takes more than %v", maxSync)

// batch is the part of the state that one frame makes durable.
type batch struct {
	needsSync bool
	needsBase bool
	first     uint64        // the lowest index that has changed; 0: none
	held      []*pb.Message // they count only when this batch and all earlier ones are durable
}

// add extends the batch by a MsgStorageAppend.
func (b *batch) add(m *pb.Message) {
	b.held = append(b.held, m.Responses...)
	b.needsBase = b.needsBase || !raft.IsEmptySnap(m.Snapshot)
	if len(m.Entries) == 0 {
		return
	}
	if first := m.Entries[0].GetIndex(); b.first == 0 || first < b.first {
		b.first = first
	}
}

// saving is a batch on its way to the disk. The store belongs to its goroutine until done has the result.
type saving struct {
	held   []*pb.Message
	change uint64 // table.Change
	began  time.Time
	done   chan error // nil: nothing is being saved
}

// save begins to write the unsaved batch, unless the disk is busy. Raft must have nothing ready, so that the log in memory
// fits its term and its commit index.
func (v *voter) save() error {
	if v.saving.done != nil {
		if time.Since(v.saving.began) > maxSync {
			return errHangs
		}
		return nil
	}
	b := v.unsaved
	v.unsaved = batch{}
	if !b.needsSync && !b.needsBase {
		v.send(b.held)
		return nil
	}
	write, err := v.prepare(b)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	v.saving = saving{held: b.held, change: v.table.Change, began: time.Now(), done: done}
	go func() { done <- v.shared.timing.measure(write) }()
	return nil
}

// saved takes the result of save.
func (v *voter) saved(err error) error {
	s := v.saving
	v.saving = saving{}
	if err != nil {
		return err
	}
	v.serials[v.id] = v.store.serial
	v.savedChange = s.change
	v.shared.greeting.Store(v.greeting()) // first, so that each vote travels with the serial of its frame
	v.send(s.held)
	return nil
}

// closeStore waits for the running write, and reports a disk that hangs meanwhile.
func (v *voter) closeStore(cause error) {
	if errors.Is(cause, errHangs) {
		v.shared.showProblem(cause)
	}
	if v.saving.done != nil {
		<-v.saving.done
	}
	v.store.close()
}

// prepare encodes the frame of a batch, and returns the function that writes it.
func (r *replica) prepare(b batch) (write func() error, err error) {
	if !b.needsBase {
		entries, err := r.entriesFrom(b.first)
		if err != nil {
			return nil, err
		}
		if next := r.encode(nil, entries); r.store.fits(next) {
			return func() error { return r.store.append(next) }, nil
		}
	}
	base, err := r.compact()
	return func() error { return r.store.rebase(base) }, err
}

// entriesFrom returns the log from an index on; nothing for 0.
func (r *replica) entriesFrom(first uint64) ([]*pb.Entry, error) {
	if first == 0 || first > r.lastIndex() {
		return nil, nil
	}
	return r.memory.Entries(first, r.lastIndex()+1, math.MaxUint64)
}

// compact replaces the applied entries by a snapshot, and returns the whole state as a base.
func (r *replica) compact() (base []byte, err error) {
	applied := r.table.Index
	data, _ := json.Marshal(r.table) // it cannot fail for this type
	snapshot, err := r.memory.CreateSnapshot(applied, r.conf, data)
	if errors.Is(err, raft.ErrSnapOutOfDate) {
		snapshot, err = r.memory.Snapshot()
	}
	if err != nil {
		return nil, err
	}
	rest, err := r.entriesFrom(applied + 1)
	if err != nil {
		return nil, err
	}
	_ = r.memory.Compact(applied - min(applied, keptEntries)) // it fails if they are gone already
	return r.encode(snapshot, rest), nil
}
