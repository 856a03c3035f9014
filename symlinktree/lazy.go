package symlinktree

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/symlinktree/internal/sorted"
)

// A tree with Options.Lazy reads a directory when one of its links is first needed. Memory and snapshots share the
// result, so each of them always gives the same answer.

// lazyDir is a directory that is read when it is needed.
type lazyDir struct {
	tree *Tree
	path string

	mu          sync.Mutex
	node        *node             // the directory after it was read, else nil
	singleLinks map[string]*Entry // links that were read one by one before that; nil: the link does not exist
}

// maxSingle is the number of links of a resource or host that are read one by one before the whole directory is read.
// Directories inside resources are always read whole.
const maxSingle = 3

// newDir returns a directory that has not been read.
func (t *Tree) newDir(path string) *node {
	if !t.opt.Lazy {
		return &node{path: path}
	}
	return &node{path: path, lazy: &lazyDir{tree: t, path: path}}
}

// read returns the directory with its links and sub-directories.
func (n *node) read() *node {
	if n.lazy == nil {
		return n
	}
	n.lazy.mu.Lock()
	defer n.lazy.mu.Unlock()
	return n.lazy.readAll()
}

// isUnread reports whether the directory has not been read, except for single links.
func (n *node) isUnread() bool {
	if n.lazy == nil {
		return false
	}
	n.lazy.mu.Lock()
	defer n.lazy.mu.Unlock()
	return n.lazy.node == nil
}

// isUntouched reports whether no link of the directory has been read.
func (n *node) isUntouched() bool {
	if n.lazy == nil {
		return false
	}
	n.lazy.mu.Lock()
	defer n.lazy.mu.Unlock()
	return n.lazy.node == nil && n.lazy.singleLinks == nil
}

// readAll reads the directory if necessary. The caller holds mu.
func (l *lazyDir) readAll() *node {
	if l.node != nil {
		return l.node
	}
	n, err := l.tree.scan(l.path)
	if err != nil {
		if !notThere(err) {
			l.tree.setReadErr(err)
		}
		n = &node{path: l.path}
	}
	for path, e := range l.singleLinks {
		if e != nil {
			n.links = sorted.With(n.links, *e)
		} else {
			n.links = sorted.Without(n.links, path)
		}
	}
	l.node, l.singleLinks = n, nil
	for e := range sorted.All(n.links) {
		l.tree.clock.observe(e.Stamp)
	}
	return n
}

// entry returns a link, and reads only that if the directory has not been read.
func (l *lazyDir) entry(path string) (Entry, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e, known := l.singleLinks[path]
	tooManySingle := !known && len(l.singleLinks) >= maxSingle && !l.isKeyed()
	switch {
	case l.node != nil || tooManySingle || strings.Contains(l.path, "/"):
		return sorted.Get(l.readAll().links, path)
	case !known:
		if l.singleLinks == nil {
			l.singleLinks = make(map[string]*Entry)
		}
		e = l.readLink(path)
		l.singleLinks[path] = e
	}
	if e == nil {
		return Entry{}, false
	}
	return *e, true
}

// isKeyed reports whether the directory has unrelated links of all resources, so that it is read whole only to list it.
func (l *lazyDir) isKeyed() bool { return l.path == schema.UserspaceDir.Path }

// withUnread returns the directory after changes without reading it; nil if it has to be read, or has been.
func (l *lazyDir) withUnread(changes []change) *node {
	if l == nil || !l.isKeyed() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.node != nil {
		return nil
	}
	links := make(map[string]*Entry)
	maps.Copy(links, l.singleLinks)
	for _, c := range changes {
		links[c.Path] = &c.Entry
		if c.forget {
			links[c.Path] = nil
		}
	}
	return &node{path: l.path, lazy: &lazyDir{tree: l.tree, path: l.path, singleLinks: links}}
}

func (l *lazyDir) readLink(path string) *Entry {
	if ValidPath(path) != nil {
		return nil
	}
	d, err := l.tree.probeLink(path, diskEntry{})
	if err != nil {
		l.tree.setReadErr(err)
	}
	if d.kind != link {
		return nil
	}
	l.tree.clock.observe(d.stamp)
	return &Entry{Path: path, Value: d.value, Stamp: d.stamp}
}

// setReadErr records that a part of the tree could not be read, and so looks empty.
func (t *Tree) setReadErr(err error) {
	err = fmt.Errorf("read tree %s: %w", t.disk.root, err)
	t.readErr.CompareAndSwap(nil, &err)
}

// Err returns the first error in reading a tree with Options.Lazy. Links that could not be read look missing, so the
// tree refuses writes after an error.
func (t *Tree) Err() error {
	if err := t.readErr.Load(); err != nil {
		return *err
	}
	return nil
}

// resetDir makes the next access read the directory, if it is new or only single links of it were read.
func (t *Tree) resetDir(dir string) error {
	known := t.top.Load().lookup(dir)
	if known != nil && known.isUntouched() {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if there, err := t.disk.isDir(dir); err != nil || !there {
		return errors.Join(err, t.markLost(dir))
	}
	if known == nil {
		t.addDir(dir)
		return nil
	}
	t.memMu.Lock()
	defer t.memMu.Unlock()
	t.top.Store(t.top.Load().update(dir, func(*node) *node { return t.newDir(dir) }))
	t.notifySubscribers()
	return nil
}

// comparison is the last rescan of a directory in a lazy tree.
type comparison struct {
	state dirState
	at    time.Time
	subs  []string
}

// comparisonLife limits how late a lazy tree notices a link of which only the time has changed.
const comparisonLife = time.Second

// rescanIfChanged is rescanDir. A lazy tree skips a directory that has not changed since its last rescan, because
// commands poll.
func (t *Tree) rescanIfChanged(dir string, deferDeletes bool) (out outcome, subs []string, err error) {
	if _, ofKernel := t.disk.fs.(vfs.LinkReader); !t.opt.Lazy || !ofKernel {
		return t.rescanDir(dir, deferDeletes)
	}
	now, state := time.Now(), t.disk.stateBefore(dir, vfs.ChangeTime())
	if last, ok := t.compared.get(dir); ok && last.state == state && now.Sub(last.at) < comparisonLife {
		return out, last.subs, nil
	}
	out, subs, err = t.rescanDir(dir, deferDeletes)
	if err == nil && len(out.missing) == 0 && state.changed.Nanosecond() != 0 { // else it is unreliable, or rounded to seconds
		t.compared.set(dir, comparison{state, now, subs})
	}
	return out, subs, err
}

// newestStamps returns the stamps that a lazy tree must observe at the start: those of the links in the root, of the
// heartbeats, and of the last command on this node. Each of them is newer than all that its writer had seen.
func (t *Tree) newestStamps(top *node) []Stamp {
	var out []Stamp
	for e := range sorted.All(top.links) {
		out = append(out, e.Stamp)
	}
	add := func(path string) {
		if e, ok := top.entry(path); ok {
			out = append(out, e.Stamp)
		}
	}
	for dir := range sorted.All(top.subs) {
		if strings.HasPrefix(dir.path, "actual-") {
			add(dir.path + "/time")
		}
	}
	add(schema.Trigger.Of(t.node).Path)
	add(schema.AskRequest.Of(t.node).Path)
	return out
}
