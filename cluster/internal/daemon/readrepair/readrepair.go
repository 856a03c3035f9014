// Package readrepair keeps a bad sector or a damaged log record from becoming an I/O error: it reads the data from
// another member instead. See DESIGN.md.
package readrepair

import (
	"context"
	"sync/atomic"
	"time"

	"mars/cluster/internal/daemon/blockreader"
	"mars/cluster/local"
	"mars/internal/format/replicaread"
	"mars/internal/storage/extent"
	"mars/logfile"
	"mars/transport"
)

// Config has what Replicas needs of its node.
type Config struct {
	Peer    func(name string) *transport.Peer // nil: there is no connection
	Alive   func() map[string]bool
	GivenUp func() bool   // this disk can have writes that its log has lost
	Retry   time.Duration // pause before an unreachable member is asked again

	RepairedFile string // path
}

// Replicas gives the engine of a resource the data of the other members, and answers their requests in turn. It
// implements replicaread.Source, and is safe for concurrent use, except for Round.
type Replicas struct {
	r       *local.Replica
	cfg     Config
	members *blockreader.Reader

	defects atomic.Pointer[replicaread.Defects]
}

// New returns the Replicas of a resource.
func New(r *local.Replica, cfg Config) *Replicas {
	members := blockreader.New(blockreader.ReadRepair, blockreader.Config{
		Node: r.Node, Res: r.Res, Links: r.Links, Peer: cfg.Peer, Alive: cfg.Alive, Retry: cfg.Retry,
	})
	return &Replicas{r: r, cfg: cfg, members: members}
}

// Read reads a range from another member; see replicaread.Source.
func (x *Replicas) Read(ctx context.Context, q replicaread.Request, use func(replicaread.Answer) error) error {
	request := blockreader.Request{Range: q.Range, Since: q.Since}
	return x.members.Read(ctx, request, func(a blockreader.Answer) error { return use(a.Content) })
}

// ReadLog reads a range of a log from another member; see replicaread.Source.
func (x *Replicas) ReadLog(ctx context.Context, log logfile.Name, r extent.Range, use func(replicaread.LogCopy) error) error {
	return x.members.ReadLog(ctx, log, r, use)
}
