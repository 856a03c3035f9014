// Package raftstore lets the voters agree on which member is primary, even during a network partition. It is a
// key-value map with compare-and-swap, replicated by Raft. docs/internals/design/raftstore.md has the formats and the limits.
package raftstore

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

const (
	// poll is how often a node without a voter tries to start one.
	poll = time.Second
	// A call is sent again after resend, and resendPerChange for each of its changes.
	resend, resendPerChange = 400 * time.Millisecond, 4 * time.Millisecond
	// stopTimeout is how long the end of Run waits for the disk.
	stopTimeout = time.Second
	// queueLength is the number of frames that wait for a connection or the voter. Further ones are dropped.
	queueLength = 64
)

// Config connects a Store with its node.
type Config struct {
	Node  string
	Group int64             // schema.VoterGroup.ID. Another group gets another Store, after Run of this one has returned
	Tree  *symlinktree.Tree // has the voters, and gets the state of this one
	FS    vfs.FS
	Log   *slog.Logger
	// Connect calls use with a connection to Serve on another node. The caller writes first. A read fails after silence,
	// and the end of ctx closes the connection.
	Connect func(ctx context.Context, node string, silence time.Duration, use func(io.ReadWriteCloser) error) error
	// Timeout returns the leader timeout that an entry asks for; 0 if the entry does not matter.
	Timeout func(Entry) time.Duration
}

// Entry is a key with its value.
type Entry struct {
	Key     string
	Version uint64 // grows with each change; 0: the key is missing
	Value   []byte
}

// Store gives a node access to the replicated map, and runs its voter if the node is one. It is safe for concurrent
// use.
type Store struct {
	cfg    Config
	ctx    context.Context // ends with Run
	cancel context.CancelFunc

	turn    chan struct{} // held during Swap
	last    call          // only Swap uses it
	answers chan frame

	inbox    chan delivery                       // of the voter
	greeting atomic.Pointer[greeting]            // nil: no voter runs
	state    atomic.Pointer[failover.VoterState] // nil: not known yet. Zero: this node is no voter
	changed  chan struct{}                       // state has changed
	timing   timing

	mu      sync.Mutex
	group   schema.VoterGroup
	conns   map[string]*peerConn
	dialers sync.WaitGroup
}

// New returns the Store for one start of marsd. It does no I/O.
func New(cfg Config) *Store {
	s := &Store{cfg: cfg, turn: make(chan struct{}, 1), last: call{Node: cfg.Node, Start: newID()},
		answers: make(chan frame, queueLength), inbox: make(chan delivery, queueLength), changed: make(chan struct{}, 1),
		conns: map[string]*peerConn{}, timing: timing{peers: map[string]peerTiming{}}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// newID returns a random number that Raft has not reserved.
func newID() uint64 { return 1 + rand.Uint64N(1<<62) }

// Run votes while the node is a voter, until ctx ends. For a group without nodes it only removes what earlier groups have left.
func (s *Store) Run(ctx context.Context) {
	if len(s.voters().Nodes) == 0 {
		s.show(failover.VoterState{})
	}
	done := make(chan struct{})
	go func() { // only these two use the disk
		defer close(done)
		var wg sync.WaitGroup
		wg.Go(s.publish)
		s.vote()
		wg.Wait()
	}()
	for ; ctx.Err() == nil && len(s.voters().Nodes) > 0; _ = wait.Sleep(ctx, untilBeat()) {
		for _, node := range s.voters().Nodes {
			s.queueTo(node)
		}
		wait.TrySend(s.changed) // repeats a write that has failed
	}
	<-ctx.Done()
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.dialers.Wait()
	wait.AtMost(stopTimeout, done)
}

// voters returns the last value that the link voters has had for this group.
func (s *Store) voters() schema.VoterGroup {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := schema.Voters.Get(s.cfg.Tree); g.ID == s.cfg.Group {
		s.group = g
	}
	return s.group
}

func (s *Store) show(shown failover.VoterState) {
	old := s.state.Swap(&shown)
	if !reflect.DeepEqual(old, &shown) {
		wait.TrySend(s.changed)
	}
}

// publish keeps the link voter equal to the state. The tree reports its own errors.
func (s *Store) publish() {
	link := schema.Voter.Of(s.cfg.Node)
	for wait.For(s.ctx, s.changed) == nil {
		switch state := s.state.Load(); {
		case state == nil:
		case state.Group != 0:
			shown := *state
			shown.Founded = shown.Founded || s.wasFounded()
			if text, _ := json.Marshal(shown); link.Get(s.cfg.Tree) != string(text) {
				_ = s.cfg.Tree.Set(link.To(string(text)))
			}
		case link.Exists(s.cfg.Tree):
			_ = s.cfg.Tree.Delete(link.Path)
		}
	}
}

// Swap gives each key its Value if it still has that Version. A nil Value deletes the key. One call runs at a time, and
// tries all voters until ctx ends.
//
// It returns the entries that have changed since its last success, at first all, as of some time during the call and
// after its changes. Deleted keys are not among them. After a success no earlier call of this node takes effect any
// more, not even one of an earlier start. After an error the changes are undecided.
func (s *Store) Swap(ctx context.Context, changes []Entry) ([]Entry, error) {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	for ctx.Err() == nil {
		s.last.Number++
		c := s.last
		c.Changes = changes
		got, err := s.ask(ctx, &c)
		if err != nil {
			return nil, err
		}
		s.last.Session = got.Session
		if !got.Refused {
			s.last.Since = got.Index
			return got.Entries, nil
		}
	}
	return nil, context.Cause(ctx)
}

// ask sends a call to all voters at once, so that no failed one delays it, and returns the first answer.
func (s *Store) ask(ctx context.Context, c *call) (*answer, error) {
	again := time.NewTimer(0)
	defer again.Stop()
	for {
		select {
		case <-again.C:
			s.deliver(delivery{frame{Call: c}, s.cfg.Node, s.answers})
			for _, node := range s.voters().Nodes {
				offer(s.queueTo(node), frame{Call: c})
			}
			again.Reset(resend + time.Duration(len(c.Changes))*resendPerChange)
		case f := <-s.answers:
			if f.Answer.Start == c.Start && f.Answer.Number == c.Number {
				return f.Answer, nil
			}
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-s.ctx.Done():
			return nil, s.ctx.Err()
		}
	}
}
