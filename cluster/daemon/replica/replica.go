// Package replica holds the state that the components of one resource share on this node: links, logs and engine. It also
// shields them from broken links. The worker of the resource owns this state, and each component uses it through a
// narrow interface of its own.
package replica

import (
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/cluster/daemon/fencing"
	"mars/cluster/model/history"
	"mars/cluster/model/membership"
	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
)

// Replica gives the components of a resource access to its links, logs and engine on this node. Its methods can be
// called from any goroutine.
type Replica struct {
	Node            string
	Res             symlinktree.Resource
	Root            string // the directory of the tree
	Tree            *symlinktree.Tree
	FS              vfs.FS
	Log             *slog.Logger
	DiskGracePeriod time.Duration          // see cluster.Config
	DiskDeadline    time.Duration          // see cluster.Config
	DiscardZeroes   func(disk string) bool // see cluster.Config
	// Confirmed reports whether all members have sent their links or are unreachable, and the disk still counts as the
	// replica.
	Confirmed func(*symlinktree.Snapshot) bool
	Closing   atomic.Bool // marsd is stopping
	Fencing   fencing.Enforcer

	filter  Filter
	linksMu sync.Mutex // passes the snapshots to filter in order: after a newer snapshot, it would take new links for vanished
	wake    chan struct{}

	mu    sync.Mutex
	chain *logfile.Chain
	eng   *device.Engine
}

// Init initializes a replica whose exported fields are set.
func (r *Replica) Init() *Replica {
	r.filter.Log, r.wake = r.Log, make(chan struct{}, 1)
	r.filter.KeepIn(r.FS, r.Root, schema.LastValidFile.Of(r.Res, r.Node).Path)
	return r
}

// Dir returns the directory of the resource.
func (r *Replica) Dir() string { return filepath.Join(r.Root, r.Res.Dir()) }

// Wake starts another round of the resource's worker soon.
func (r *Replica) Wake() { notify(r.wake) }

// Woken returns the channel that the worker waits for.
func (r *Replica) Woken() <-chan struct{} { return r.wake }

// notify wakes the goroutine that waits for c. If none does, the next one to wait does not block.
func notify(c chan<- struct{}) {
	wait.TrySend(c)
}

// Storage returns the logs and the engine; nil while they are closed.
func (r *Replica) Storage() (*logfile.Chain, *device.Engine) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.chain, r.eng
}

// SetStorage is called when logs or engine have been opened or closed.
func (r *Replica) SetStorage(c *logfile.Chain, e *device.Engine) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.chain, r.eng = c, e
}

// Engine returns the engine; nil while it is closed.
func (r *Replica) Engine() *device.Engine { _, e := r.Storage(); return e }

// Links returns the tree as this node may use it: broken links of the resource have their last valid value. Once the
// membership of the worker has ended, the result shows the node as a former member, even if the next membership has
// begun.
func (r *Replica) Links() *symlinktree.Snapshot {
	r.linksMu.Lock()
	defer r.linksMu.Unlock()
	s := r.Tree.Snapshot()
	dirs := []string{r.Res.Dir()}
	for _, d := range s.Dirs(dirs[0]) {
		dirs = append(dirs, dirs[0]+"/"+d)
	}
	s = r.filter.Clean(s, dirs)
	if membership.HoldsEnded(s, r.Res, r.Node) {
		return membership.AsFormer(s, r.Res, r.Node)
	}
	return s
}

// MemberState reads the links that tell this node what to do.
func (r *Replica) MemberState() plan.MemberState {
	return plan.ReadMemberState(r.Links(), r.Res, r.Node)
}

// History reads which member has which writes.
func (r *Replica) History() *history.History { return history.Read(r.Links(), r.Res) }

// Member reports whether the membership of the worker still exists. A former member publishes nothing.
func (r *Replica) Member() bool {
	s := r.Tree.Snapshot()
	return schema.Disk.Of(r.Res, r.Node).Exists(s) && !membership.HoldsEnded(s, r.Res, r.Node)
}

// Put writes a link. A failure is logged, and the next round of the worker tries again.
func (r *Replica) Put(path, value string) { Put(r.Tree, r.Log, path, value) }

// Put writes a link if its value has changed. It compares with the tree in memory: if another program changes the file,
// the watch of the tree notices that.
func Put(t *symlinktree.Tree, log *slog.Logger, path, value string) {
	if v, ok := t.Get(path); ok && v == value {
		return
	}
	if err := t.Set(path, value); err != nil {
		log.Error("cannot write link", logkey.Path, path, logkey.Err, err)
	}
}

// Sync makes the links of the resource durable.
func (r *Replica) Sync() error { return r.Tree.SyncDir(r.Res.Dir()) }

// BrokenLinks describes the broken links; zero if there are none.
func (r *Replica) BrokenLinks() message.Message { return r.filter.Message() }

// Mend rewrites broken links that only this node writes. Status links need no repair, because each round publishes
// them.
func (r *Replica) Mend(s *symlinktree.Snapshot) {
	if !schema.Disk.Of(r.Res, r.Node).Exists(s) {
		return
	}
	for _, e := range r.filter.Lost() {
		now, exists := r.Tree.Get(e.Path)
		p := schema.Find(e.Path)
		own := p.Dir == schema.ResourceDir.Row && p.Host == r.Node && p.Writer().Daemon
		if own && (!exists || p.Check(now) != nil) {
			r.Put(e.Path, e.Value)
		}
	}
}

// WriteFile replaces a file in a resource's directory local-H and creates missing directories. Without durable, the
// file can be missing or truncated after a power failure.
func WriteFile(fsys vfs.FS, file string, b []byte, durable bool) error {
	return vfs.WriteFile(fsys, file, b, durable)
}

// ReadFile reads at most limit bytes of a file.
func ReadFile(fsys vfs.FS, file string, limit int64) ([]byte, error) {
	return vfs.ReadFile(fsys, file, limit)
}

// Remove removes a file of this node. It is no error if the file or its directory does not exist.
func (r *Replica) Remove(file string) error {
	err := r.FS.Remove(file)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil
	}
	return err
}
