package symlinktree

import (
	"errors"

	"mars/symlinktree/internal/sorted"
)

// probePath reads the state of a path of the tree on the disk.
func (t *Tree) probePath(path string) (diskEntry, error) {
	var expect diskEntry
	if known, ok := t.top.Load().entry(path); ok {
		expect = diskEntry{kind: link, value: known.Value, stamp: known.Stamp}
	}
	return t.probeLink(path, expect)
}

// probeLink reads the state of a path on the disk, and expects the entry that memory has.
func (t *Tree) probeLink(path string, expect diskEntry) (diskEntry, error) {
	d, err := t.disk.probeExpecting(t.disk.abs(path), t.renewed.asOnDisk(path, expect))
	return validated(path, t.renewed.asInMemory(path, d)), err
}

// writeDecision is the result of a decide function: whether to write a link, and which.
type writeDecision struct {
	write bool
	value string
	stamp Stamp
}

// store writes a link. decide gets what is on the disk and returns what to write, if anything. It is called again
// whenever another process has changed the path meanwhile, so no edit is overwritten unseen. store returns what was on
// the disk, and the last decision.
func (t *Tree) store(path string, decide func(diskEntry) (writeDecision, error)) (was diskEntry, done writeDecision, err error) {
	dir, _ := splitPath(path)
	for attempt := range maxAttempts {
		backOff(attempt)
		was, err = t.probePath(path)
		if err != nil {
			return was, writeDecision{}, err
		}
		done, err = decide(was)
		if err != nil || !done.write {
			return was, done, err
		}
		if t.disk.readOnly {
			return was, writeDecision{}, errReadOnly
		}
		changed, err := t.ensureDir(dir)
		if err != nil {
			return was, writeDecision{}, err
		}
		if changed {
			continue // restored directories contain links again, so decide has to look again
		}
		ok, err := t.replace(path, was, done, decide)
		if err != nil || ok {
			return was, done, err
		}
		t.recheckDirs = true // the directory may be missing
	}
	return was, writeDecision{}, errContended
}

// replace writes v at path if was is still on the disk. Otherwise it returns false, and the caller must read the path
// again.
func (t *Tree) replace(path string, was diskEntry, v writeDecision, decide func(diskEntry) (writeDecision, error)) (bool, error) {
	name, tmp := t.disk.abs(path), t.disk.tempName(path)
	if err := t.disk.fs.Symlink(v.value, tmp, v.stamp.Time()); err != nil {
		if notThere(err) {
			return false, nil
		}
		return false, err
	}
	done, err := t.disk.renameOver(name, tmp, t.renewed.asOnDisk(path, was), v, decide)
	if !done && !errors.Is(err, errContended) { // then tmp may hold the edit of another process
		t.disk.discard(tmp)
	}
	return done, err
}

// ensureDir makes dir (mode 0700) and missing directories above it. If one of them had vanished, its links are written
// back. changed reports that this has happened, or that a directory was made.
func (t *Tree) ensureDir(dir string) (changed bool, err error) {
	if err := t.disk.checkRoot(); err != nil || dir == "" {
		return false, err
	}
	if !t.recheckDirs && !t.isLost(dir) && t.top.Load().lookup(dir) != nil {
		return false, nil // if it is missing, the write fails and sets recheckDirs
	}
	t.recheckDirs = false
	for at := nextDir("", dir); ; at = nextDir(at, dir) {
		made, err := t.disk.makeDir(at)
		if err != nil {
			return false, err
		}
		if made {
			t.durableDirs.delete(at)
		}
		if t.top.Load().lookup(at) == nil {
			t.addDir(at)
		}
		if made || t.isLost(at) {
			changed = true
			if err := t.restoreDir(at); err != nil {
				return false, err
			}
		}
		if at == dir {
			return changed, nil
		}
	}
}

// restoreDir writes back the links of a directory that had vanished.
func (t *Tree) restoreDir(dir string) error {
	n := t.top.Load().find(dir)
	if n == nil || t.passive {
		t.lostDirs.delete(dir)
		return nil
	}
	for e := range sorted.All(n.links) {
		cur, err := t.disk.probe(t.disk.abs(e.Path))
		if err != nil {
			return err
		}
		if cur.kind != absent {
			continue
		}
		v := writeDecision{write: true, value: e.Value, stamp: e.Stamp}
		if _, err := t.replace(e.Path, cur, v, func(diskEntry) (writeDecision, error) { return writeDecision{}, nil }); err != nil {
			return err
		}
	}
	t.lostDirs.delete(dir)
	if sorted.Len(n.links) > 0 {
		t.log.Warn("a directory had vanished; its links are restored", keyDir, dir, keyCount, sorted.Len(n.links))
	}
	return nil
}
