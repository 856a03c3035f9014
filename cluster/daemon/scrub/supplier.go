package scrub

import (
	"context"
	"errors"
	"slices"
	"time"

	"mars/cluster/daemon/repair"
	"mars/cluster/daemon/replica"
	"mars/cluster/model/buildtag"
	"mars/cluster/model/member"
	"mars/cluster/model/verifystate"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/storage/scrubsums"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
	"mars/transport"
)

// Peers are the other nodes. No method blocks.
type Peers interface {
	Client(name string) *transport.Peer // nil if unknown
	Alive() map[string]bool
}

// NewScrubSums returns the scrub checksums of a resource on this node.
func NewScrubSums(r *replica.Replica, peers Peers) *scrubsums.Store {
	return scrubsums.New(scrubsums.Config{
		FS:         r.FS,
		Log:        r.Log,
		Record:     localFile(r, schema.AgreedWritesFile),
		Remembered: localFile(r, schema.AgreedFile),
		Scanned:    localFile(r, schema.ScannedFile),
		Temporary:  localFile(r, schema.NextAgreedFile),
		Era:        buildtag.Era(r.Links(), r.Node),
		Cluster:    newSupplier(r, peers),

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
	r       *replica.Replica
	members *repair.Reader

	mu       wait.Mutex
	misses   int
	lastMiss time.Time
}

func newSupplier(r *replica.Replica, peers Peers) *supplier {
	members := repair.NewReader(repair.ForChecksum, repair.ReaderConfig{
		Node: r.Node, Res: r.Res, Links: r.Links, Peer: peers.Client, Alive: peers.Alive, Retry: busyPause, Timeout: supplyTimeout,
	})
	return &supplier{r: r, members: members}
}

var errOtherContent = errors.New("its chunk does not match the scrub checksum either")

// Overrule implements scrubsums.Cluster.
func (x *supplier) Overrule(chunk extent.Range) bool {
	s := x.r.Links()
	ordered := slices.ContainsFunc(symlinktree.Members(s, x.r.Res), func(m string) bool {
		return schema.CopyAsIs.Of(x.r.Res, m).Get(s) && member.Read(s, x.r.Res, m).Disk() == member.Copying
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
	in := plan.ReadMemberState(s, x.r.Res, x.r.Node)
	return schema.VerifyAgreed.Of(x.r.Res).Exists(s) && in.Consistent()
}

// Replace implements scrubsums.Cluster. The digest proves an answer, so the position of its member does not matter.
func (x *supplier) Replace(ctx context.Context, p []byte, off int64, isRight func() bool) bool {
	x.report(extent.Range{Off: off, Len: int64(len(p))})
	if x.pauses() {
		return false
	}
	err := x.members.Read(ctx, repair.Fill(p, off, logfile.Position{}), func(a repair.Answer) error {
		if !isRight() {
			return errOtherContent
		}
		x.r.Log.Info("a chunk that has changed here is copied from another member", logkey.Peer, a.Member, "offset", off)
		return nil
	})
	if err != nil {
		x.r.Log.Warn("no reachable member has the verified content of a chunk, so it is copied as it is", "offset", off, logkey.Err, err)
	}
	x.noteAnswer(err == nil)
	return err == nil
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
