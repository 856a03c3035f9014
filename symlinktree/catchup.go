package symlinktree

import "time"

// CatchUp accepts changes that other processes have made less than age ago and that Watch has not seen yet, for a
// caller that must have an up-to-date tree now. It waits until Watch has processed the events of the kernel. Without
// those it reads the directories whose modification time is that recent, or unknown.
func (t *Tree) CatchUp(age time.Duration) error {
	if w := t.watcher.Load(); w != nil && w.awaitEvents() {
		return nil
	}
	var dirs []string
	for _, dir := range t.Snapshot().AllDirs() {
		if st, err := t.disk.fs.Lstat(t.disk.abs(dir)); err != nil || st.ModTime().IsZero() || time.Since(st.ModTime()) < age {
			dirs = append(dirs, dir)
		}
	}
	if len(dirs) == 0 {
		return nil
	}
	_, err := t.rescan(dirs, scanOptions{deferDeletes: true})
	return err
}

// barrierTimeout is how long CatchUp waits for Watch, before it reads the disk itself.
const barrierTimeout = 2 * time.Second

// awaitEvents reports whether the watcher has processed all earlier changes. It makes a temporary link as a barrier:
// the kernel reports the changes of all directories in one queue.
func (w *watcher) awaitEvents() bool {
	disk := &w.t.disk
	if disk.readOnly || disk.checkRoot() != nil {
		return false
	}
	name, passed := disk.tempName("barrier"), make(chan struct{})
	w.barriers.set(name, passed)
	defer w.barriers.delete(name)
	if disk.fs.Symlink("barrier", name, time.Now()) != nil {
		return false
	}
	disk.discard(name)
	select {
	case <-passed:
		return w.t.watcher.Load() == w
	case <-w.ended:
	case <-time.After(barrierTimeout):
	}
	return false
}

// noteBarrier reports whether an event is the first one of a barrier.
func (w *watcher) noteBarrier(name string) bool {
	passed, ok := w.barriers.get(name)
	if ok {
		w.barriers.delete(name)
		w.mu.Lock()
		w.reached = append(w.reached, passed)
		w.mu.Unlock()
	}
	return ok
}
