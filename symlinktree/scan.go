package symlinktree

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/symlinktree/internal/sorted"
)

// load reads the tree at Open.
func (t *Tree) load() error {
	top, err := t.scan("")
	if err != nil {
		return err
	}
	if changed, err := t.restoreTimes(top); err != nil {
		return fmt.Errorf("set the times of copied links back: %w", err)
	} else if changed {
		if top, err = t.scan(""); err != nil {
			return err
		}
	}
	var stamps []Stamp
	if t.opt.Lazy {
		stamps = t.newestStamps(top)
	} else {
		top.walk(func(n *node) {
			for e := range sorted.All(n.links) {
				stamps = append(stamps, e.Stamp)
			}
		})
	}
	t.checkRealClock(stamps)
	for _, s := range stamps {
		t.clock.observe(s)
	}
	t.top.Store(top)
	if t.passive {
		return nil
	}
	_, future := top.upTo(t.clock.Limit())
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.restampFuture(future)
}

// checkRealClock detects that the real clock is far behind. Another node whose clock was once ahead leaves only a few
// links from the future. If most links seem to be from the future, the clock of this node is wrong.
func (t *Tree) checkRealClock(stamps []Stamp) {
	limit, beyond := t.clock.Limit(), 0
	for _, s := range stamps {
		if s > limit {
			beyond++
		}
	}
	if beyond*2 <= len(stamps) {
		return
	}
	stamps = slices.Sorted(slices.Values(stamps))
	median := stamps[len(stamps)/2]
	t.clock.setFloor(median)
	t.log.Warn("the clock of this node is far behind the stamps of its own tree; set it (NTP)", keyStamp, median.String())
}

// upTo returns the newest stamp up to limit, and the links that are newer.
func (n *node) upTo(limit Stamp) (newest Stamp, beyond []string) {
	n.walk(func(n *node) {
		for e := range sorted.All(n.links) {
			if e.Stamp > limit {
				beyond = append(beyond, e.Path)
			} else {
				newest = max(newest, e.Stamp)
			}
		}
	})
	return newest, beyond
}

// restampFuture gives a new stamp to links from the far future. The caller holds mu.
func (t *Tree) restampFuture(future []string) error {
	if t.passive {
		return nil
	}
	var errs errorList
	for _, path := range future {
		_, err := t.reconcile(path, false)
		errs.add(err)
	}
	return errs.join()
}

// followClock sets the Lamport clock back after the real clock was far ahead and has been corrected. The new time of
// the real clock is right if a peer has about the same: a new heartbeat shows that. No peer has accepted the stamps
// that were given out meanwhile.
func (t *Tree) followClock(received []Entry) {
	window, ahead := t.clock.ahead()
	if !ahead || !slices.ContainsFunc(received, func(e Entry) bool {
		known, _ := t.top.Load().entry(e.Path)
		return IsBeacon(e.Path) && e.Stamp > known.Stamp && e.Stamp <= window
	}) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	newest, future := t.top.Load().upTo(window)
	t.clock.setBack(newest)
	t.log.Warn("the clock of this node was far ahead and has been set; what was written meanwhile gets new stamps", keyCount, len(future))
	if err := t.restampFuture(future); err != nil {
		t.log.Warn("cannot give links new stamps", keyError, err)
	}
}

// rescanDir compares one directory with memory, and returns its sub-directories of a known class without entering them.
func (t *Tree) rescanDir(dir string, deferDeletes bool) (out outcome, subs []string, err error) {
	if dir == "" {
		if err := t.disk.checkRoot(); err != nil {
			return out, nil, err
		}
	}
	there, err := t.disk.isDir(dir)
	if err == nil && there {
		var names []string
		if names, subs, err = t.changedPaths(dir); err == nil {
			out, err = t.reconcileDir(dir, names, subs, deferDeletes)
			return out, subs, err
		}
	}
	if err != nil && !notThere(err) {
		return out, nil, fmt.Errorf("rescan %s: %w", t.disk.abs(dir), err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return out, nil, t.markLost(dir)
}

// changedPaths reads the directory without a lock and returns the paths that differ from memory, and the sub-directories.
func (t *Tree) changedPaths(dir string) (paths, subs []string, err error) {
	list, err := t.disk.list(dir)
	if err != nil {
		return nil, nil, err
	}
	n := t.top.Load().find(dir)
	if n == nil {
		n = &node{path: dir}
	}
	met := 0
	for _, de := range list {
		name := de.name
		if checkComponent(name) != nil {
			continue
		}
		path := joinPath(dir, name)
		if childClass(dir, name) != classUnknown {
			if there, err := t.disk.listedDir(de, path); err != nil {
				return nil, nil, err
			} else if there {
				subs = append(subs, path)
			}
			continue
		}
		e, known := sorted.Get(n.links, path)
		if known {
			met++
		}
		d := de.diskEntry
		if !de.known {
			if d, err = t.disk.quickProbe(t.disk.abs(path)); err != nil {
				return nil, nil, err
			}
		}
		same := known && t.renewed.asInMemory(path, d) == (diskEntry{kind: link, value: e.Value, stamp: e.Stamp})
		if !same && (known || d.kind == link) {
			paths = append(paths, path)
		}
	}
	if met == sorted.Len(n.links) {
		return paths, subs, nil
	}
	names := make(map[string]bool, len(list))
	for _, de := range list {
		names[joinPath(dir, de.name)] = true
	}
	for e := range sorted.All(n.links) {
		if !names[e.Path] {
			paths = append(paths, e.Path)
		}
	}
	return paths, subs, nil
}

// listedDir reports whether an entry of a directory is a directory. Some file systems do not list the type.
func (r *rootDir) listedDir(de dirEntry, path string) (bool, error) {
	if de.dir {
		return true, nil
	}
	return r.isDir(path)
}

// quickProbe is probe, but can return the text and the stamp of two successive links. That is enough to see that
// nothing has changed.
func (r *rootDir) quickProbe(name string) (diskEntry, error) {
	st, err := r.fs.Lstat(name)
	if err != nil || st.Mode().Type() != symlinkMode {
		if notThere(err) {
			err = nil
		}
		return diskEntry{}, err
	}
	value, err := r.fs.Readlink(name)
	if err != nil {
		return diskEntry{kind: link}, nil // replaced meanwhile: reconcile reads it again
	}
	return diskEntry{kind: link, value: value, stamp: stampOf(st.ModTime())}, nil
}

// reconcileDir reconciles the given paths of dir, and the known sub-directories with those on the disk.
func (t *Tree) reconcileDir(dir string, paths, subs []string, deferDeletes bool) (out outcome, err error) {
	slices.Sort(subs)
	if len(paths) == 0 && !t.isLost(dir) && t.top.Load().lookup(dir) != nil && len(t.unlistedDirs(dir, subs)) == 0 {
		return out, nil // without mu, for which many writers can queue
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var errs errorList
	if t.isLost(dir) {
		if err := t.restoreDir(dir); err != nil {
			return out, fmt.Errorf("restore the links of %s: %w", t.disk.abs(dir), err)
		}
	}
	if t.top.Load().lookup(dir) == nil {
		t.addDir(dir)
	}
	for _, path := range paths {
		more, err := t.reconcile(path, deferDeletes)
		out.add(more)
		errs.add(err)
		if errors.Is(err, ErrVanished) {
			break
		}
	}
	for _, sub := range t.unlistedDirs(dir, subs) {
		errs.add(t.checkMissingDir(sub))
	}
	return out, errs.join()
}

// unlistedDirs returns the known sub-directories of dir that the sorted list lacks.
func (t *Tree) unlistedDirs(dir string, listed []string) (missing []string) {
	if n := t.top.Load().find(dir); n != nil {
		for s := range sorted.All(n.subs) {
			if _, ok := slices.BinarySearch(listed, s.path); !ok {
				missing = append(missing, s.path)
			}
		}
	}
	return missing
}

// checkMissingDir marks a known directory as lost if it is missing on the disk.
func (t *Tree) checkMissingDir(dir string) error {
	there, err := t.disk.isDir(dir)
	if err != nil || there {
		return err
	}
	return t.markLost(dir)
}

// errorList collects errors: the first maxRefusals, and the number of the others.
type errorList struct {
	list []error
	more int
}

func (l *errorList) add(err error) {
	switch {
	case err == nil:
	case len(l.list) < maxRefusals:
		l.list = append(l.list, err)
	default:
		l.more++
	}
}

func (l *errorList) join() error {
	if l.more > 0 {
		return errors.Join(append(l.list, fmt.Errorf("and %d more errors", l.more))...)
	}
	return errors.Join(l.list...)
}

// Rescan compares the disk with memory to find edits by hand and by other processes. Without arguments it does so for
// the whole tree, otherwise for the given directories ("" is the root) and new directories in them. The package comment
// describes how differences are resolved. A missing directory changes nothing and is reported as ErrVanished, after the
// rest of the tree is done.
func (t *Tree) Rescan(dirs ...string) (changed []Entry, err error) {
	out, err := t.rescan(dirs, scanOptions{})
	more, serr := t.resolveAllMissing(out.missing)
	return append(out.changed, more.changed...), errors.Join(err, serr)
}

type scanOptions struct {
	deferDeletes bool             // report names that look temporary, instead of accepting them
	deep         bool             // enter all sub-directories, not just new ones
	visit        func(dir string) // called before a directory is read

	// Directories whose state is still that in last are not read again; now gets the states of all. nil: all
	// directories are read.
	last, now map[string]dirState
}

// dirState changes whenever a link in a directory is made, replaced or removed. Only the time of a link can change
// without that.
type dirState struct {
	id      identity
	changed time.Time
}

// stateAge is the least age of a change for the state to be reliable, because file systems round times.
const stateAge = 2 * time.Second

// stateBefore returns the state of a directory if it has last changed before limit, else the zero value.
func (r *rootDir) stateBefore(dir string, limit time.Time) dirState {
	st, err := r.fs.Lstat(r.abs(dir))
	if err != nil || !st.IsDir() {
		return dirState{}
	}
	if s := (dirState{identify(st), createdAt(st)}); s.id.known && s.changed.Unix() > 0 && s.changed.Before(limit) {
		return s
	}
	return dirState{}
}

func (t *Tree) rescan(dirs []string, opt scanOptions) (out outcome, err error) {
	queue := slices.Clone(dirs)
	if len(dirs) == 0 {
		queue = []string{""}
		opt.deep = true
	}
	var errs errorList
	for len(queue) > 0 {
		dir := queue[0]
		queue = queue[1:]
		if dirClass(dir) == classUnknown {
			errs.add(fmt.Errorf("rescan: %w %.80q: not a directory of the tree", errPath, dir))
			continue
		}
		before := t.top.Load().lookup(dir)
		if t.opt.Lazy && (before == nil || before.isUnread()) {
			errs.add(t.resetDir(dir))
			continue
		}
		var state dirState
		if opt.now != nil {
			state = t.disk.stateBefore(dir, time.Now().Add(-stateAge))
		}
		if state != (dirState{}) && before != nil && opt.last[dir] == state && !t.isLost(dir) {
			opt.now[dir] = state
			for s := range sorted.All(before.read().subs) {
				queue = append(queue, s.path)
			}
			continue
		}
		if opt.visit != nil {
			opt.visit(dir)
		}
		more, subs, err := t.rescanIfChanged(dir, opt.deferDeletes)
		if opt.now != nil && err == nil && len(more.changed)+len(more.missing) == 0 {
			opt.now[dir] = state
		}
		out.add(more)
		errs.add(err)
		if errors.Is(err, errRootGone) {
			break
		}
		for _, s := range subs {
			fresh := before == nil
			if !fresh {
				_, known := sorted.Get(before.read().subs, s)
				fresh = !known
			}
			if opt.deep || fresh || t.isLost(s) {
				queue = append(queue, s)
			}
		}
	}
	return out, errs.join()
}

func (t *Tree) isLost(dir string) bool {
	lost, _ := t.lostDirs.get(dir)
	return lost
}

// RemoveTemp removes temporary links older than age, which a crash has left, in all directories of the tree. It returns
// their number.
func (t *Tree) RemoveTemp(age time.Duration) (n int, err error) {
	if t.disk.readOnly {
		return 0, errReadOnly
	}
	var errs errorList
	for _, dir := range t.Snapshot().AllDirs() {
		list, err := t.disk.fs.ReadDir(t.disk.abs(dir))
		if err != nil {
			if !notThere(err) {
				errs.add(err)
			}
			continue
		}
		for _, de := range list {
			if !strings.HasPrefix(de.Name(), tempPrefix) {
				continue
			}
			name := t.disk.abs(joinPath(dir, de.Name()))
			st, err := t.disk.fs.Lstat(name)
			if err != nil || st.Mode().Type() != symlinkMode || t.clock.real().Sub(createdAt(st)) < age {
				continue
			}
			if err := t.disk.fs.Remove(name); err == nil {
				n++
			} else if !notThere(err) {
				errs.add(err)
			}
		}
	}
	return n, errs.join()
}
