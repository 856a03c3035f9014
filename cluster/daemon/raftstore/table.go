package raftstore

import (
	"cmp"
	"slices"
)

// call is one attempt of Swap, and the content of a log entry.
type call struct {
	Node    string
	Start   uint64 // random for each Store
	Number  uint64 // grows with each call of a start
	Session uint64 // the last session.Index of Node that the caller knows
	Since   uint64 // answer.Index of its last success
	Changes []Entry
}

// answer is the result of a call.
type answer struct {
	Start, Number uint64
	Session       uint64
	Refused       bool // the caller has not known Session
	Index         uint64
	Entries       []Entry
}

// session names the only start of a node whose calls count.
type session struct {
	Index         uint64 // of the log entry that has begun it
	Start, Number uint64 // of its last call
}

// table is the state that the log replicates, and the content of a snapshot.
type table struct {
	Origin   uint64            // the Raft ID that has founded the group; 0: this voter has received nothing yet
	Index    uint64            // of the last applied entry
	Change   uint64            // of the last change of Nodes
	Nodes    map[uint64]string // voters and learners by Raft ID
	Sessions map[string]session
	Entries  map[string]Entry
}

func newTable() table {
	return table{Nodes: map[uint64]string{}, Sessions: map[string]session{}, Entries: map[string]Entry{}}
}

// apply carries out the call in the entry Index. A new start of marsd replaces only the session that it names, and an
// earlier start cannot know the session of a later one.
func (t *table) apply(c *call) {
	s := t.Sessions[c.Node]
	if s.Start != c.Start && s.Index == c.Session {
		s = session{Index: t.Index, Start: c.Start}
	}
	if s.Start != c.Start || c.Number <= s.Number {
		return
	}
	s.Number = c.Number
	t.Sessions[c.Node] = s
	for _, e := range c.Changes {
		switch {
		case t.Entries[e.Key].Version != e.Version:
		case e.Value == nil:
			delete(t.Entries, e.Key)
		default:
			t.Entries[e.Key] = Entry{Key: e.Key, Version: t.Index, Value: e.Value}
		}
	}
}

// answer returns nil while a call is undecided.
func (t *table) answer(c *call) *answer {
	s := t.Sessions[c.Node]
	a := &answer{Start: c.Start, Number: c.Number, Session: s.Index, Index: t.Index, Refused: s.Start != c.Start && s.Index > c.Session}
	if a.Refused {
		return a
	}
	if s.Start != c.Start || s.Number < c.Number {
		return nil
	}
	for _, e := range t.Entries {
		if e.Version > c.Since {
			e.Value = slices.Clone(e.Value)
			a.Entries = append(a.Entries, e)
		}
	}
	slices.SortFunc(a.Entries, func(x, y Entry) int { return cmp.Compare(x.Key, y.Key) })
	return a
}
