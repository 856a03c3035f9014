package symlinktree

import (
	"fmt"
)

// outcome is the result of comparing the disk with memory.
type outcome struct {
	changed   []Entry
	missing   []string // live links that are missing on the disk, see resolveMissing
	transient []string // paths whose state looks temporary, and is checked again later
}

func (o *outcome) add(more outcome) {
	o.changed = append(o.changed, more.changed...)
	o.missing = append(o.missing, more.missing...)
	o.transient = append(o.transient, more.transient...)
}

// reconcile compares one path on the disk with memory and resolves the difference. A missing link is only reported in
// out. With deferDeletes, so are a new link with a name that looks temporary, and an empty file in place of a link. The
// caller holds mu.
func (t *Tree) reconcile(path string, deferDeletes bool) (out outcome, err error) {
	if ValidPath(path) != nil {
		return out, nil
	}
	for range maxAttempts {
		known, isKnown := t.top.Load().entry(path)
		d, err := t.probePath(path)
		if err != nil {
			return out, err
		}
		if d.kind != link {
			if !isKnown {
				return out, nil
			}
			more, err := t.reconcileLostLink(path, d, known, deferDeletes)
			out.add(more)
			return out, err
		}
		unchanged := isKnown && d == diskEntry{kind: link, value: known.Value, stamp: known.Stamp}
		switch {
		case !isKnown && deferDeletes && isTransient(path):
			out.transient = append(out.transient, path)
			return out, nil
		case unchanged && (t.passive || !t.clock.inFarFuture(d.stamp)):
			return out, nil
		case !t.passive && t.restore.isRestored(path, d, known):
			return t.revertRestored(path, d, known)
		case t.passive || t.keepsStamp(d, known, isKnown):
			return t.accept(known, Entry{Path: path, Value: d.value, Stamp: d.stamp}), nil
		}
		done, more, err := t.restamp(path, d, known)
		out.add(more)
		if done || err != nil {
			return out, err
		}
	}
	return out, fmt.Errorf("rescan %s: %w", t.disk.abs(path), errContended)
}

// reconcileLostLink resolves the difference for a known link if the disk has nothing at its path, or another kind of
// file.
func (t *Tree) reconcileLostLink(path string, d diskEntry, known Entry, deferDeletes bool) (out outcome, err error) {
	if d.kind == absent {
		return t.handleMissing(known)
	}
	emptyFile := d.kind == regular && d.size == 0
	if !emptyFile || t.passive || isLogName(path) {
		t.log.Info("another kind of file has replaced a link", keyPath, path)
		t.publish(change{Entry: known, forget: true})
		return out, nil
	}
	// tar creates such a file if the text of a link begins with a slash, and replaces it by the link in the end.
	if deferDeletes {
		out.transient = append(out.transient, path)
		return out, nil
	}
	t.log.Info("an empty file has replaced a link; the link is written back", keyPath, path, keyValue, known.Value)
	return out, t.writeBack(path, d, known)
}

// keepsStamp reports whether a changed link on the disk is accepted without a new stamp.
func (t *Tree) keepsStamp(d diskEntry, known Entry, isKnown bool) bool {
	if t.clock.inFarFuture(d.stamp) {
		return false
	}
	if !isKnown || t.clock.inFarFuture(known.Stamp) {
		return true
	}
	return d.stamp > known.Stamp || t.restore.hasCreated(known, d.value)
}

// accept takes a link from the disk into memory, with the time that it has there.
func (t *Tree) accept(known, e Entry) (out outcome) {
	// Observe fails only for a stamp in the far future, which a passive tree does not repair.
	_ = t.clock.Observe(e.Stamp)
	if !t.passive {
		t.restore.recordEdit(known, e, e.Stamp)
	}
	if t.isSetByHand(e.Path) {
		t.reportEdit(e)
	}
	t.publish(change{Entry: e})
	out.changed = append(out.changed, e)
	return out
}

// writeBack replaces what was found on the disk by the known link, unless it has changed since.
func (t *Tree) writeBack(path string, found diskEntry, known Entry) error {
	_, _, err := t.store(path, func(now diskEntry) (writeDecision, error) {
		return writeDecision{write: now == found, value: known.Value, stamp: known.Stamp}, nil
	})
	return err
}

// isTransient reports whether path looks like the temporary name of "ln -sfn" (CuXXXXXX in coreutils and gnulib). Such
// a link is accepted only if it still exists later. Otherwise peers would keep tombstones of it.
func isTransient(path string) bool {
	_, name := splitPath(path)
	return len(name) == 8 && name[:2] == "Cu"
}

// restamp gives a new stamp to a link that was edited without one: its stamp is older than the known one, equal to it,
// or in the far future.
func (t *Tree) restamp(path string, d diskEntry, known Entry) (done bool, out outcome, err error) {
	isSetByHand := t.isSetByHand(path) // a command that writes a link at the same time as marsd can have the older stamp, too
	_, v, err := t.store(path, func(now diskEntry) (writeDecision, error) {
		return writeDecision{write: now == d, value: d.value, stamp: t.clock.stampAfter(d, known)}, nil
	})
	if err != nil || !v.write {
		return false, out, err
	}
	e := Entry{Path: path, Value: v.value, Stamp: v.stamp}
	t.log.Info("link edited by hand, with a new stamp", keyPath, path, keyValue, e.Value, keyStamp, e.Stamp.String())
	t.restore.recordEdit(known, e, d.stamp)
	if isSetByHand {
		t.reportEdit(e)
	}
	t.publish(change{Entry: e})
	out.changed = append(out.changed, e)
	return true, out, nil
}

// markLost records that dir is missing on the disk. Its links are not deleted, because directories vanish by accident
// or when a file system is unmounted. A directory without live links is forgotten.
func (t *Tree) markLost(dir string) error {
	n := t.top.Load().find(dir)
	if n == nil {
		return nil
	}
	if t.passive || !n.hasLive() {
		t.forgetDir(dir)
		return nil
	}
	if !t.isLost(dir) {
		t.log.Warn("directory has vanished; its links stay valid in memory", keyDir, dir)
	}
	n.walk(func(n *node) {
		t.durableDirs.delete(n.path)
		t.lostDirs.set(n.path, true)
	})
	return fmt.Errorf("%w: %s; its links stay valid and come back with the next write or with the directory", ErrVanished, t.disk.abs(dir))
}
