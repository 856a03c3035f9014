package repair

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"mars/internal/format/blockquery"
	"mars/internal/format/lineage"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
	"mars/transport"
)

// ReaderConfig connects a Reader with its resource. None of its functions may block.
type ReaderConfig struct {
	Node    string
	Res     symlinktree.Resource
	Primary string // for Resync: the member from which the device is copied

	Links func() *symlinktree.Snapshot
	Peer  func(name string) *transport.Peer // nil: there is no connection
	Alive func() map[string]bool            // reachable peers

	Retry   time.Duration // pause before a member is asked again
	Timeout time.Duration // for one member; ForReadRepair and Resync have none

	Excluded func(member string, err error) // is told when an exclusion begins; may be nil
}

// Request asks for the content of a range at a position.
type Request struct {
	extent.Range
	// Since is the position. Only ForReadRepair needs the identity of its log, and takes zero for the present. For
	// Neighbour it is the position of that member's disk, or zero while that is not consistent.
	Since lineage.LogPoint
	// Into receives the data, and can have any content after an error. ForReadRepair has none, because it asks several
	// members at a time.
	Into []byte

	Supervisor Supervisor // may be nil
}

// Fill returns the Request that fills p with the content from off on.
func Fill(p []byte, off int64, since logfile.Position) Request {
	return Request{Range: extent.Range{Off: off, Len: int64(len(p))}, Since: lineage.LogPoint{Position: since}, Into: p}
}

// Supervisor lets a caller add its own conditions to the attempts of ReadFrom. Its methods do not block.
type Supervisor interface {
	// Ready is called before each attempt. Its error counts as the failure of that attempt.
	Ready() error
	// Again is called after each failed attempt, and reports whether another one may follow.
	Again() bool
}

// Answer is the range of one member.
type Answer struct {
	Member string
	// End is the end of the member's log after the read, for Resync and ForScrubRepair.
	End logfile.Position
	// Content has the data and its positions, for ForReadRepair.
	Content blockquery.Answer
}

// maxReads is how many calls of Read and ReadLog ask members at a time.
const maxReads = 32

// Reader reads from the other members of one resource, for one Purpose. It is safe for concurrent use.
type Reader struct {
	cfg    ReaderConfig
	policy policy
	slots  chan struct{}

	last atomic.Value // name of the member whose answer was used last

	mu       sync.Mutex
	failures map[string]failure
}

// NewReader returns a Reader that knows of no failure.
func NewReader(purpose Purpose, cfg ReaderConfig) *Reader {
	return &Reader{cfg: cfg, policy: policies[purpose], slots: make(chan struct{}, maxReads), failures: make(map[string]failure)}
}

// Read asks the members that may supply a range, the best first, until use has returned nil for an answer. Calls of
// use are not concurrent. The error tells for each member why it has not supplied the range.
func (r *Reader) Read(ctx context.Context, q Request, use func(Answer) error) error {
	ask := func(ctx context.Context, member string) (func() error, error) {
		answer, err := r.ask(ctx, member, q)
		return func() error { return use(answer) }, err
	}
	return r.askUntilUsed(ctx, r.policy.refuse, q, ask)
}

// ReadFrom fills q.Into from the member that the caller has chosen. A member that fails is excluded.
func (r *Reader) ReadFrom(ctx context.Context, member string, q Request) error {
	if err := r.Failure(member); err != nil {
		return err
	}
	_, err := r.ask(ctx, member, q)
	if err == nil {
		return nil
	}
	err = fmt.Errorf("read from %s: %w", member, err)
	if ctx.Err() == nil {
		r.Exclude(member, err)
	}
	return err
}

// ask repeats the request to one member while its failure may pass.
func (r *Reader) ask(ctx context.Context, member string, q Request) (Answer, error) {
	if r.policy.cancels {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.cfg.Timeout)
		defer cancel()
	}
	begin := time.Now()
	for {
		answer, err := r.attempt(ctx, member, q)
		mayPass := err != nil && r.policy.mayPass != nil && r.policy.mayPass(err)
		if !mayPass || ctx.Err() != nil {
			return answer, err
		}
		if q.Supervisor != nil && !q.Supervisor.Again() {
			return answer, err
		}
		if time.Since(begin) >= r.cfg.Timeout {
			return answer, err
		}
		if wait.Sleep(ctx, r.cfg.Retry) != nil {
			return answer, err
		}
	}
}

var errNoConnection = errors.New("there is no connection")

func (r *Reader) attempt(ctx context.Context, member string, q Request) (Answer, error) {
	if q.Supervisor != nil {
		if err := q.Supervisor.Ready(); err != nil {
			return Answer{}, err
		}
	}
	peer := r.cfg.Peer(member)
	if peer == nil {
		return Answer{}, errNoConnection
	}
	answer, err := r.policy.request(r, ctx, peer, q)
	answer.Member = member
	return answer, err
}
