// Package nodestatus publishes the links about a node as a whole: its heartbeat, the features of its release, and the
// answers for peers that wait for its present state. The workers publish the links about resources.
package nodestatus

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/export"
	"mars/cluster/internal/daemon/peers"
	"mars/cluster/internal/daemon/rootwatch"
	"mars/cluster/internal/daemon/worker"
	"mars/cluster/internal/model/elapsed"
	"mars/cluster/internal/model/message"
	"mars/cluster/local"
	"mars/internal/sys/stuck"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// Config has the settings that a node publishes, and the parts whose state it publishes.
type Config struct {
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
	RootWatch *rootwatch.Watch

	PinOwnKey     func()        // publishes the key of the node if the cluster has none for it
	DefaultExport func() string // of the NBD port
}

// Publisher writes the status links of a node. Its methods can be called from any goroutine.
type Publisher struct {
	cfg        Config
	diskSizes  stuck.CallTimeout // a disk that hangs must not stop the heartbeat
	bareBeats  stuck.CallTimeout
	saturation saturationMeter

	answerMu sync.Mutex    // held by AnswerNudge, so that the link has the time of the last question
	answers  atomic.Uint64 // how many AnswerNudge has begun
}

// New returns a Publisher that has published nothing yet.
func New(cfg Config) *Publisher { return &Publisher{cfg: cfg} }

// PublishFirst publishes the links of a node that has just started. The heartbeat comes last, because it makes the
// others credible.
func (p *Publisher) PublishFirst() {
	p.publishInodes()
	p.publishNodeStatus() // alive=1 before the first heartbeat: marsadm checks both
	p.publishHeard()
	p.publishAnswerSupport()
	p.PublishHeartbeat()
}

// put writes a status link of this node; a failure is logged, and the next heartbeat tries again.
func (p *Publisher) put(path, value string) { local.Put(p.cfg.Tree, p.cfg.Log, path, value) }
