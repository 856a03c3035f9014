package repair

import (
	"context"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/replica"
	"mars/internal/format/blockquery"
	"mars/internal/storage/extent"
	"mars/logfile"
	"mars/transport"
)

// The code in read*.go keeps a bad sector or a damaged log record from becoming an I/O error: it reads the data from
// another member instead. See docs/internals/design/read-repair.md.

// ReplicasConfig has what Replicas needs of its node.
type ReplicasConfig struct {
	Peer    func(name string) *transport.Peer // nil: there is no connection
	Alive   func() map[string]bool
	GivenUp func() bool   // this disk can have writes that its log has lost
	Retry   time.Duration // pause before an unreachable member is asked again

	RepairedFile string // path
}

// Replicas gives the engine of a resource the data of the other members, and answers their requests in turn. It
// implements blockquery.ReplicaSource, and is safe for concurrent use, except for Round.
type Replicas struct {
	r       *replica.Replica
	cfg     ReplicasConfig
	members *Reader

	defects atomic.Pointer[blockquery.Defects]
}

// NewReplicas returns the Replicas of a resource.
func NewReplicas(r *replica.Replica, cfg ReplicasConfig) *Replicas {
	members := NewReader(ForReadRepair, ReaderConfig{
		Node: r.Node, Res: r.Res, Links: r.Links, Peer: cfg.Peer, Alive: cfg.Alive, Retry: cfg.Retry,
	})
	return &Replicas{r: r, cfg: cfg, members: members}
}

// Read reads a range from another member; see blockquery.ReplicaSource.
func (x *Replicas) Read(ctx context.Context, q blockquery.Request, use func(blockquery.Answer) error) error {
	request := Request{Range: q.Range, Since: q.Since}
	return x.members.Read(ctx, request, func(a Answer) error { return use(a.Content) })
}

// ReadLog reads a range of a log from another member; see blockquery.ReplicaSource.
func (x *Replicas) ReadLog(ctx context.Context, log logfile.Name, r extent.Range, use func(blockquery.LogCopy) error) error {
	return x.members.ReadLog(ctx, log, r, use)
}
