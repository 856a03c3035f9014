package symlinktree

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fsnotify/fsnotify"

	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

const (
	// debounce is how long events are collected before the disk is read.
	debounce = 2 * time.Millisecond
	// maxNames is the maximum of links in a directory that are read one by one. For more, the whole directory is read.
	maxNames = 32
)

// notifier reports changes in directories. Events can be late, repeated, out of order or missing.
type notifier interface {
	Events() <-chan fsnotify.Event
	Errors() <-chan error
	Add(dir string) error // idempotent; dir is a directory and not a link
	Close() error
}

// newNotifier returns an error if neither the file layer nor the kernel can send events.
func (t *Tree) newNotifier() (notifier, error) {
	if t.testNotifier != nil {
		return t.testNotifier, nil
	}
	if layer, ok := t.disk.fs.(vfs.Notifier); ok {
		return newLayerEvents(layer), nil
	}
	if t.disk.fs != vfs.OS {
		return nil, errors.New("this file layer has no notification")
	}
	n, err := newInotify()
	if err != nil {
		return nil, fmt.Errorf("%w (raise fs.inotify.max_user_instances)", err)
	}
	return n, nil
}

// Watch keeps the memory equal to the disk until ctx ends, and returns its cause. With events of the kernel it accepts
// changes by users and other processes within milliseconds, without them within PollInterval. It reads the whole tree
// at the start and after lost events, and every RescanInterval the directories that have changed. A Tree can have one
// Watch at a time.
func (t *Tree) Watch(ctx context.Context) error {
	w := &watcher{
		t:         t,
		dirty:     make(map[string]map[string]bool),
		transient: make(map[string]time.Time),
		wakeup:    make(chan struct{}, 1),
		ended:     ctx.Done(),
	}
	n, err := t.newNotifier()
	if err != nil {
		w.startPolling(err)
	} else {
		w.n = n
		done := make(chan struct{})
		var wg sync.WaitGroup
		wg.Go(func() { w.collect(done) })
		defer wg.Wait()
		defer close(done)
		defer n.Close()
	}
	return w.run(ctx)
}

// watcher is the state of Watch.
type watcher struct {
	t       *Tree
	n       notifier            // nil: polling
	polling bool                // events are incomplete or missing: rescan often
	states  map[string]dirState // states of directories that were equal to memory
	wakeup  chan struct{}
	ended   <-chan struct{}

	barriers pathMap[chan struct{}] // of CatchUp, by the names of their links

	transient map[string]time.Time // paths whose state looks temporary, with the time of the next check
	missing   missingLinks

	mu         sync.Mutex
	dirty      map[string]map[string]bool // names of changed links by directory; nil: the whole directory
	dirtyDirs  []string                   // directories that were made, changed or removed
	reached    []chan struct{}            // barriers to close when the changes before them are processed
	eventsLost bool                       // events were lost: rescan everything
}

// collect receives events at once, so that the kernel's queue does not overflow.
func (w *watcher) collect(done <-chan struct{}) {
	events, errs := w.n.Events(), w.n.Errors()
	for {
		select {
		case <-done:
			return
		case ev, ok := <-events:
			if !ok {
				return
			}
			due := w.noteBarrier(ev.Name)
			if !due {
				due = w.markDirty(ev)
			}
			if due {
				w.wake()
			}
		case err, ok := <-errs:
			if !ok {
				return
			}
			w.t.log.Info("events lost, rescanning", keyError, err)
			w.mu.Lock()
			w.eventsLost = true
			w.mu.Unlock()
			w.wake()
		}
	}
}

func (w *watcher) wake() {
	wait.TrySend(w.wakeup)
}

// markDirty records the link of an event as changed. It returns false for events that do not matter: writes to
// logfiles, and temporary names.
func (w *watcher) markDirty(ev fsnotify.Event) bool {
	if ev.Op == fsnotify.Write {
		return false
	}
	rel, ok := strings.CutPrefix(ev.Name, w.t.disk.root)
	if !ok || (rel != "" && rel[0] != '/') {
		return false
	}
	path := strings.TrimPrefix(rel, "/")
	dir, name := splitPath(path)
	if strings.HasPrefix(name, ".") || dirClass(dir) == classUnknown {
		return false
	}
	if ev.Op == fsnotify.Chmod && w.t.isRenewed(path) {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	names, known := w.dirty[dir]
	switch {
	case childClass(dir, name) != classUnknown:
		w.dirtyDirs = append(w.dirtyDirs, path)
	case name == "" || len(names) >= maxNames:
		w.dirty[dir] = nil
	case !known:
		w.dirty[dir] = map[string]bool{name: true}
	case names != nil:
		names[name] = true
	}
	return true
}

func (w *watcher) run(ctx context.Context) error {
	w.rescanAll()
	if _, ordered := w.n.(inotify); ordered && !w.polling {
		w.t.watcher.Store(w)
		defer w.t.watcher.Store(nil)
	}
	interval := w.interval()
	full := time.NewTimer(interval)
	defer full.Stop()
	again := time.NewTimer(time.Hour)
	defer again.Stop()
	for {
		w.resetTimer(again)
		if now := w.interval(); now != interval { // after a change to polling
			interval = now
			full.Reset(interval)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-again.C:
			w.recheck()
		case <-full.C:
			if w.polling {
				w.rescanAll()
			} else {
				w.rescanChanged()
			}
			full.Reset(interval)
		case <-w.wakeup:
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-time.After(debounce):
				w.processDirty()
			}
		}
	}
}

func (w *watcher) interval() time.Duration {
	if w.polling {
		return min(w.t.opt.PollInterval, w.t.opt.RescanInterval)
	}
	return w.t.opt.RescanInterval
}

// startPolling changes to polling, and logs that once.
func (w *watcher) startPolling(err error) {
	if !w.polling {
		w.polling = true
		w.t.watcher.Store(nil)
		w.t.log.Warn("no events for part of the tree, polling instead", keyError, err)
	}
}

// processDirty reconciles all links and directories that have changed.
func (w *watcher) processDirty() {
	w.mu.Lock()
	dirty := w.dirty
	dirs := w.dirtyDirs
	reached := w.reached
	lost := w.eventsLost
	w.dirty = make(map[string]map[string]bool)
	w.dirtyDirs = nil
	w.reached = nil
	w.eventsLost = false
	w.mu.Unlock()
	for _, barrier := range reached {
		defer close(barrier)
	}
	if lost {
		w.rescanAll()
		return
	}
	slices.Sort(dirs)
	for _, dir := range slices.Compact(dirs) {
		if there, _ := w.t.disk.isDir(dir); there {
			w.rescan(dir, true) // a new directory can already contain links and directories
		} else {
			parent, _ := splitPath(dir)
			dirty[parent] = nil
		}
	}
	var links []string
	for dir, names := range dirty {
		if names == nil {
			w.rescan(dir, false)
		}
		for name := range names {
			links = append(links, joinPath(dir, name))
		}
	}
	// Most of these changes were made by this process. Its writers queue for mu, so the watcher takes it seldom, and briefly.
	for some := range slices.Chunk(slices.DeleteFunc(links, w.t.equalsDisk), mergeChunk) {
		w.reconcile(true, some...)
	}
}

// equalsDisk reports whether a link exists, and needs no reconciliation. It takes no lock.
func (t *Tree) equalsDisk(path string) bool {
	d, err := t.disk.quickProbe(t.disk.abs(path))
	e, known := t.top.Load().entry(path)
	return err == nil && known && d == diskEntry{kind: link, value: e.Value, stamp: e.Stamp} && !t.clock.inFarFuture(e.Stamp)
}

// rescanAll compares the whole tree.
func (w *watcher) rescanAll() {
	w.states = nil
	w.rescanChanged()
}

// rescanChanged compares the directories that have changed since they were last compared.
func (w *watcher) rescanChanged() {
	now := make(map[string]dirState)
	w.handle(w.t.rescan(nil, scanOptions{deferDeletes: true, visit: w.add, last: w.states, now: now}))
	w.states = now
}

func (w *watcher) rescan(dir string, deep bool) {
	w.handle(w.t.rescan([]string{dir}, scanOptions{deferDeletes: true, deep: deep, visit: w.add}))
}

func (w *watcher) reconcile(deferDeletes bool, paths ...string) {
	w.t.mu.Lock()
	defer w.t.mu.Unlock()
	for _, path := range paths {
		w.handle(w.t.reconcile(path, deferDeletes))
	}
}

// handle stores the result of a comparison with the disk for later checks, and logs its error.
func (w *watcher) handle(out outcome, err error) {
	now := time.Now()
	for _, path := range out.transient {
		if _, waiting := w.transient[path]; !waiting {
			w.transient[path] = now.Add(w.t.opt.VanishDelay)
		}
	}
	w.missing.add(out.missing, now, w.t.opt.VanishDelay)
	if err != nil && !errors.Is(err, ErrVanished) { // markLost has logged that
		w.t.log.Warn("rescan", keyError, err)
	}
}

// recheck handles links with temporary names and missing links that were found some time ago.
func (w *watcher) recheck() {
	now := time.Now()
	for path, due := range w.transient {
		if !now.Before(due) {
			delete(w.transient, path)
			w.reconcile(false, path)
		}
	}
	w.handle(w.missing.resolve(w.t, now))
}

func (w *watcher) resetTimer(timer *time.Timer) {
	next := w.missing.next(time.Hour)
	for _, due := range w.transient {
		next = min(next, time.Until(due))
	}
	timer.Reset(max(next, 0))
}

// add starts the events of a directory before it is read, so that no change is missed.
func (w *watcher) add(dir string) {
	if w.n == nil {
		return
	}
	if there, err := w.t.disk.isDir(dir); err != nil || !there {
		return // never add a link: the kernel would follow it
	}
	if err := w.n.Add(w.t.disk.abs(dir)); err != nil && !notThere(err) {
		w.startPolling(fmt.Errorf("watch %s: %w (raise fs.inotify.max_user_watches)", w.t.disk.abs(dir), err))
	}
}
