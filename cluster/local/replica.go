// Package local holds what this node has of one resource: links, logs and engine. The components of a resource share
// it.
//
// This package is not meant for other programs: use mars/cluster/admin. Its exported names stay, so that programs
// written for a released version compile.
package local

import (
	"log/slog"
	"path"
	"path/filepath"
	"sync"

	"mars/cluster/history"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/logkey"
	"mars/internal/message"
	"mars/internal/vfs"
	"mars/logfile"
	"mars/symlinktree"
)

// Replica is a resource on this node. Its methods can be called from any goroutine.
type Replica struct {
	Node string
	Res  symlinktree.Resource
	Root string // the directory of the tree
	Tree *symlinktree.Tree
	FS   vfs.FS
	Log  *slog.Logger

	filter Filter
	wake   chan struct{}

	mu    sync.Mutex
	chain *logfile.Chain
	eng   *device.Engine
}

// Init initializes a replica whose exported fields are set.
func (r *Replica) Init() *Replica {
	r.filter.Log, r.wake = r.Log, make(chan struct{}, 1)
	return r
}

// Dir returns the directory of the resource.
func (r *Replica) Dir() string { return filepath.Join(r.Root, r.Res.Dir()) }

// File returns the path of a file in the node's own directory of the resource.
func (r *Replica) File(name string) string {
	return filepath.Join(r.Root, r.Res.LocalPath(r.Node, name))
}

// Wake starts another round of the resource's worker soon.
func (r *Replica) Wake() { Notify(r.wake) }

// Woken returns the channel that the worker waits for.
func (r *Replica) Woken() <-chan struct{} { return r.wake }

// Notify wakes the goroutine that waits for c. If none does, the next one to wait does not block.
func Notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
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

// Links returns the tree as this node may use it: broken links of the resource have their last valid value.
func (r *Replica) Links() *symlinktree.Snapshot {
	s := r.Tree.Snapshot()
	dirs := []string{r.Res.Dir()}
	for _, d := range s.Dirs(r.Res.Dir()) {
		dirs = append(dirs, r.Res.Path(d))
	}
	return r.filter.Clean(s, dirs)
}

// Get returns the value of one of Links.
func (r *Replica) Get(path string) string {
	v, _ := r.Links().Get(path)
	return v
}

// Intent reads the links that tell this node what to do.
func (r *Replica) Intent() plan.Intent { return plan.ReadIntent(r.Links(), r.Res, r.Node) }

// History reads which member has which writes.
func (r *Replica) History() *history.History { return history.Read(r.Links(), r.Res) }

// Member reports whether this node is a member of the resource now. A former member publishes nothing.
func (r *Replica) Member() bool {
	_, ok := r.Tree.Get(r.Res.DataPath(r.Node))
	return ok
}

// Actual returns the path of a status link of this node.
func (r *Replica) Actual(name string) string { return r.Res.ActualPath(r.Node, name) }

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

// Mend rewrites broken links that only this node writes. Otherwise their last valid value would be lost at a restart.
func (r *Replica) Mend(s *symlinktree.Snapshot) {
	if _, member := s.Get(r.Res.DataPath(r.Node)); !member {
		return
	}
	for _, e := range r.filter.Lost() {
		dir, name := path.Split(e.Path)
		if dir != r.Res.Dir()+"/" {
			continue
		}
		_, host, ok := symlinktree.NumberedOf(name, "version")
		for _, prefix := range []string{"replay", "syncstatus", "syncpos", "verifystatus", "actsize"} {
			if h, is := symlinktree.HostOf(name, prefix); is {
				host, ok = h, true
			}
		}
		if ok && host == r.Node {
			r.Put(e.Path, e.Value)
		}
	}
}
