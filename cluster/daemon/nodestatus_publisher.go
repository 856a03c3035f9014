package daemon

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/export"
	"mars/cluster/daemon/peers"
	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/worker"
	"mars/cluster/model/elapsed"
	"mars/cluster/model/message"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// The code in nodestatus*.go publishes the links about a node as a whole: its heartbeat, the features of its release,
// and the answers for peers that wait for its present state. The workers publish the links about resources.

// StatusPublisherConfig has the settings that a node publishes, and the parts whose state it publishes.
type StatusPublisherConfig struct {
	Node  string
	Root  string
	Build string
	FS    vfs.FS
	Now   func() time.Time
	Log   *slog.Logger

	// See cluster.Config for these.
	Heartbeat     time.Duration
	MaxLinks      int
	AllowServices []string
	BlockDevices  export.BlockDevices
	FuseDevices   export.FuseMaker

	SecretDir string // it also has the named backup targets

	Tree      *symlinktree.Tree
	Messages  message.Board // about the node
	LinkAges  *elapsed.Links
	Peers     *peers.Set
	Workers   *worker.Set
	RootWatch *RootWatch

	PinOwnKey     func()        // publishes the key of the node if the cluster has none for it
	DefaultExport func() string // of the NBD port
}

// StatusPublisher writes the status links of a node. Its methods can be called from any goroutine.
type StatusPublisher struct {
	cfg        StatusPublisherConfig
	diskSizes  wait.CallTimeout // a disk that hangs must not stop the heartbeat
	bareBeats  wait.CallTimeout
	saturation saturationMeter

	answerMu sync.Mutex    // held by AnswerNudge, so that the link has the time of the last question
	answers  atomic.Uint64 // how many AnswerNudge has begun
}

// NewStatusPublisher returns a StatusPublisher that has published nothing yet.
func NewStatusPublisher(cfg StatusPublisherConfig) *StatusPublisher {
	return &StatusPublisher{cfg: cfg}
}

// PublishFirst publishes the links of a node that has just started. The heartbeat comes last, because it makes the
// others credible.
func (p *StatusPublisher) PublishFirst() {
	p.publishInodes()
	p.publishNodeStatus() // alive=1 before the first heartbeat: marsadm checks both
	p.publishHeard()
	p.publishAnswerSupport()
	p.PublishHeartbeat()
}

// put writes a status link of this node; a failure is logged, and the next heartbeat tries again.
func (p *StatusPublisher) put(path, value string) { replica.Put(p.cfg.Tree, p.cfg.Log, path, value) }
