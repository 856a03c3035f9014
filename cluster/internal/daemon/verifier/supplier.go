package verifier

import (
	"context"
	"errors"
	"slices"
	"time"

	"mars/cluster/internal/model/buildtag"
	"mars/cluster/internal/model/trust"
	"mars/cluster/internal/model/verifystate"
	"mars/cluster/local"
	"mars/cluster/plan"
	"mars/internal/format/replicaread"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/storage/scrubsums"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
	"mars/transport"
)

// Peers are the other nodes. No method blocks.
type Peers interface {
	Client(name string) *transport.Peer // nil if unknown
	Alive() map[string]bool
}

// NewScrubSums returns the scrub checksums of a resource on this node.
func NewScrubSums(r *local.Replica, peers Peers) *scrubsums.Store {
	return scrubsums.New(scrubsums.Config{
		FS:         r.FS,
		Log:        r.Log,
		Record:     localFile(r, schema.AgreedWritesFile),
		Remembered: localFile(r, schema.AgreedFile),
		Scanned:    localFile(r, schema.ScannedFile),
		Temporary:  localFile(r, schema.NextAgreedFile),
		Era:        buildtag.Era(r.Links(), r.Node),
		Cluster:    &supplier{r: r, peers: peers},

		LastWriteback: schema.Replay.Of(r.Res, r.Node).Read(r.Links()).Stamp.Time(),
	})
}

const (
	supplyTimeout = 20 * time.Second // for one chunk of one member
	busyPause     = 100 * time.Millisecond

	// After so many chunks in a row that no member has right, none is asked for a while. Otherwise a disk that has changed
	// everywhere would cost a round trip for each chunk.
	maxMisses = 32
	missPause = time.Minute

	maxReported = 16 << 20 // bytes of changed chunks that checks publish; a scrub finds all
)

// supplier fetches intact chunks from other members when the source of a resync, a clone or a backup no longer matches
// its scrub checksums. It implements scrubsums.Cluster.
type supplier struct {
	r     *local.Replica
	peers Peers

	mu       wait.Mutex
	misses   int
	lastMiss time.Time
}

// Overrule implements scrubsums.Cluster.
func (x *supplier) Overrule(chunk extent.Range) bool {
	s := x.r.Links()
	ordered := slices.ContainsFunc(symlinktree.Members(s, x.r.Res), func(m string) bool {
		in := plan.ReadIntent(s, x.r.Res, m)
		return schema.CopyAsIs.Of(x.r.Res, m).Get(s) && in.Synced < in.Size
	})
	if ordered {
		x.r.Log.Warn("invalidate --full copies content that has changed without a write", "offset", chunk.Off)
		publishChange(x.r, schema.Defect{})
	}
	return ordered
}

// MayJudge implements scrubsums.Cluster. A resync replaces the content of a disk that is not consistent.
func (x *supplier) MayJudge() bool {
	s := x.r.Links()
	in := plan.ReadIntent(s, x.r.Res, x.r.Node)
	return schema.VerifyAgreed.Of(x.r.Res).Exists(s) && in.Consistent()
}

// Replace implements scrubsums.Cluster. The digest proves an answer, so the position of its member does not matter.
func (x *supplier) Replace(ctx context.Context, p []byte, off int64, isRight func() bool) bool {
	x.report(extent.Range{Off: off, Len: int64(len(p))})
	if x.pauses() {
		return false
	}
	s := x.r.Links()
	alive := x.peers.Alive()
	for _, m := range symlinktree.Members(s, x.r.Res) {
		mayAsk := m != x.r.Node && alive[m] && trust.MaySupply(s, x.r.Res, m)
		if mayAsk && x.read(ctx, m, p, off) == nil && isRight() {
			x.r.Log.Info("a chunk that has changed here is copied from another member", logkey.Peer, m, "offset", off)
			x.noteAnswer(true)
			return true
		}
	}
	x.r.Log.Warn("no reachable member has the verified content of a chunk, so it is copied as it is", "offset", off)
	x.noteAnswer(false)
	return false
}

// report adds a chunk to the published change.
func (x *supplier) report(chunk extent.Range) {
	x.mu.Lock()
	defer x.mu.Unlock()
	known := verifystate.Changed(x.r.Tree, x.r.Res, x.r.Node)
	isFull := known.Count >= schema.MaxDefectSpans || known.Bytes >= maxReported
	if isFull || verifystate.Touches(known, chunk) {
		return
	}
	now := verifystate.Read(x.r.Tree, x.r.Res).NextToken(x.r.Tree.Clock().Now())
	var change defectBuilder
	for _, r := range extent.Ranges(known.Spans).Union(extent.Ranges{chunk}) {
		change.add(schema.DefectChanged, now, r)
	}
	publishChange(x.r, change.Defect)
}

func (x *supplier) pauses() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.misses >= maxMisses && time.Since(x.lastMiss) < missPause
}

func (x *supplier) noteAnswer(right bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if right {
		x.misses = 0
		return
	}
	x.misses++
	x.lastMiss = time.Now()
}

// read fills p from a member, and waits while that is busy.
func (x *supplier) read(ctx context.Context, m string, p []byte, off int64) error {
	ctx, cancel := context.WithTimeout(ctx, supplyTimeout)
	defer cancel()
	for {
		_, err := x.request(ctx, m, p, off)
		if !errors.Is(err, transport.ErrBusy) || wait.Sleep(ctx, busyPause) != nil {
			return err
		}
	}
}

func (x *supplier) request(ctx context.Context, m string, p []byte, off int64) (transport.Position, error) {
	peer := x.peers.Client(m)
	if peer == nil {
		return transport.Position{}, errNoPeer
	}
	in := plan.ReadIntent(x.r.Links(), x.r.Res, m)
	isPrimary := func(host string) bool { return schema.IsPrimary.Of(x.r.Res, host).Get(x.r.Tree) }
	if isPrimary(m) && !isPrimary(x.r.Node) { // a primary checks its answer, so two of them would ask each other
		return peer.ReadRange(ctx, string(x.r.Res), off, p)
	}
	since := transport.Position{Log: replicaread.AnyLog} // also the target of a resync can have the right content
	if in.Consistent() {
		since.Log = in.DiskPosition().Log.String()
	}
	return peer.ReadReplica(ctx, string(x.r.Res), off, p, since)
}
