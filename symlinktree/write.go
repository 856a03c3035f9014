package symlinktree

import (
	"errors"
	"fmt"
	"slices"

	"mars/internal/format/schema"
)

// Set writes a value with a stamp that is newer than those on the disk and in memory. It does nothing if the link
// already has this value. It makes missing directories. The value Deleted makes a tombstone. The link is written
// atomically but is not durable yet, see SyncDir and SetAllDurable.
func (t *Tree) Set(path, value string) error { return t.set(path, value, setOptions{}) }

// Touch writes a value with a new stamp, even if the link already has this value.
func (t *Tree) Touch(path, value string) error { return t.set(path, value, setOptions{force: true}) }

// TouchHere writes a value with a new stamp for readers on this machine only: Since does not report the change. Peers
// get the value with the next Touch, or when they compare trees.
func (t *Tree) TouchHere(path, value string) error {
	return t.set(path, value, setOptions{force: true, localOnly: true})
}

// WriteHeartbeat writes the link actual-NODE/time, like Touch if shared is set, otherwise like TouchHere. Its value is
// its stamp: Open takes a difference between them for the sign of a tree that was copied without its times.
func (t *Tree) WriteHeartbeat(shared bool) error {
	return t.set(schema.Time.Of(t.node).Path, t.clock.Now().String(), setOptions{force: true, localOnly: !shared, stampAsValue: true})
}

// Overrule gives the link at the path of rejected a stamp that is newer than that of rejected, so that its present value
// wins on all nodes. It does nothing if the link is missing or newer already. Unlike Entry followed by Touch, it cannot
// undo a concurrent write.
func (t *Tree) Overrule(rejected Entry) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.checkMerge(rejected)
	if err == nil {
		known, _ := t.top.Load().entry(rejected.Path)
		err = t.storeAndPublish(rejected.Path, known, setOptions{}, func(d diskEntry) (writeDecision, error) {
			if d.kind != link || d.stamp > rejected.Stamp {
				return writeDecision{}, nil
			}
			return writeDecision{write: true, value: d.value, stamp: t.clock.stampAfter(d, known)}, nil
		})
	}
	if err != nil {
		return fmt.Errorf("overrule %.200q at %v: %w", rejected.Path, rejected.Stamp, err)
	}
	return nil
}

// SetDurable writes a value, and makes the link durable before readers of this tree and peers see it. Other writers
// wait meanwhile.
func (t *Tree) SetDurable(path, value string) error {
	return t.set(path, value, setOptions{durable: true})
}

// Delete writes a tombstone, even if there is no link. It also replaces a regular file of that name, and so deletes a
// logfile.
func (t *Tree) Delete(path string) error { return t.set(path, Deleted, setOptions{}) }

type setOptions struct {
	force        bool // write a new stamp even if the value is equal
	localOnly    bool // Since does not report the change
	stampAsValue bool // the new stamp replaces the value
	durable      bool // make it durable before it is published
}

func (t *Tree) set(path, value string, opt setOptions) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.setLocked(path, value, opt)
}

func (t *Tree) setLocked(path, value string, opt setOptions) error {
	if err := t.checkWrite(path, value, ValidNewValue); err != nil {
		return fmt.Errorf("set %.200q: %w", path, err)
	}
	known, _ := t.top.Load().entry(path)
	err := t.storeAndPublish(path, known, opt, func(d diskEntry) (writeDecision, error) {
		switch d.kind {
		case regular:
			if err := checkReplaceFile(path, value, d); err != nil && value != Deleted {
				return writeDecision{}, err
			}
		case directory, special:
			return writeDecision{}, errIsDirectory
		case link:
			if d.value == value && !opt.force && t.isKnownOrNewer(d, known) {
				return writeDecision{}, nil
			}
		}
		stamp := t.clock.stampAfter(d, known)
		if opt.stampAsValue {
			value = stamp.String()
		}
		return writeDecision{write: true, value: value, stamp: stamp}, nil
	})
	if err != nil {
		return fmt.Errorf("set %s/%s to %.80q: %w", t.disk.root, path, value, err)
	}
	return nil
}

// SetAt writes a value with an explicit stamp, so that it loses against a newer value on another node (while joining,
// or a demotion). If the link here is newer, SetAt writes nothing and returns ErrStale.
func (t *Tree) SetAt(path, value string, s Stamp) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.checkWrite(path, value, ValidNewValue)
	if err == nil && s <= 0 {
		err = fmt.Errorf("%w: stamp %v is not after 1970", errValue, s)
	}
	if err == nil {
		err = t.clock.Observe(s)
	}
	if err != nil {
		return fmt.Errorf("set %.200q at %v: %w", path, s, err)
	}
	known, ok := t.top.Load().entry(path)
	offer := Entry{Path: path, Value: value, Stamp: s}
	err = t.storeAndPublish(path, known, setOptions{}, func(d diskEntry) (writeDecision, error) {
		if ok && !t.clock.inFarFuture(known.Stamp) && newer(known, offer) {
			return writeDecision{}, ErrStale
		}
		return t.decideOffer(offer, d, newer)
	})
	if err != nil {
		return fmt.Errorf("set %s/%s to %.80q at %v: %w", t.disk.root, path, value, s, err)
	}
	return nil
}

// Replace is a compare-and-swap: it writes a value only if the link is still the same as old, which is the result of
// Entry or of an earlier Replace. An old without a stamp means that there is no link. If another process has written
// the link since, even with the same value, Replace writes nothing and returns ErrStale. It returns the current link.
func (t *Tree) Replace(old Entry, value string) (now Entry, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.checkWrite(old.Path, value, ValidNewValue); err != nil {
		return old, fmt.Errorf("replace %.200q: %w", old.Path, err)
	}
	known, _ := t.top.Load().entry(old.Path)
	err = t.storeAndPublish(old.Path, known, setOptions{}, func(d diskEntry) (writeDecision, error) {
		now = old
		if d.kind > link || d.value != old.Value || d.stamp != old.Stamp {
			return writeDecision{}, ErrStale
		}
		if value == old.Value {
			return writeDecision{}, nil
		}
		now.Value, now.Stamp = value, t.clock.stampAfter(d, known)
		return writeDecision{write: true, value: now.Value, stamp: now.Stamp}, nil
	})
	if errors.Is(err, ErrStale) {
		_, rerr := t.reconcile(old.Path, true) // memory may not have the new link yet, which the next reader needs
		err = errors.Join(err, rerr)
	}
	if err != nil {
		return old, fmt.Errorf("replace %s/%s by %.80q: %w", t.disk.root, old.Path, value, err)
	}
	return now, nil
}

// decideOffer decides whether offer, which has its own stamp, replaces d. The error is ErrStale if d is newer. If both
// are equal, it writes nothing and returns no error.
func (t *Tree) decideOffer(offer Entry, d diskEntry, wins func(a, b Entry) bool) (writeDecision, error) {
	v := writeDecision{write: true, value: offer.Value, stamp: offer.Stamp}
	switch d.kind {
	case directory, special:
		return writeDecision{}, errIsDirectory
	case regular:
		return v, checkReplaceFile(offer.Path, offer.Value, d)
	case link:
		there := Entry{Path: offer.Path, Value: d.value, Stamp: d.stamp}
		switch {
		case there == offer:
			return writeDecision{}, nil
		case !t.clock.inFarFuture(d.stamp) && !wins(offer, there):
			return writeDecision{}, ErrStale
		}
	}
	return v, nil
}

// checkReplaceFile returns an error if a link with this value may not replace a regular file. A tombstone may replace a
// logfile, and any link an empty file. Other files can contain data of a user.
func checkReplaceFile(path, value string, d diskEntry) error {
	switch {
	case isLogName(path) && value == Deleted, !isLogName(path) && d.size == 0:
		return nil
	case isLogName(path):
		return fmt.Errorf("%w: a logfile, only a tombstone may replace it", errRegularFile)
	}
	return fmt.Errorf("%w of %d bytes; remove it by hand if it is not needed", errRegularFile, d.size)
}

// checkWritable returns an error if path must not be changed.
func (t *Tree) checkWritable(path string) error {
	if t.disk.readOnly {
		return errReadOnly
	}
	if err := t.Err(); err != nil {
		return err
	}
	return ValidPath(path)
}

// checkWrite returns an error if value must not be written at path. A live link with the name of a logfile would
// prevent that logfile.
func (t *Tree) checkWrite(path, value string, valid func(string) error) error {
	if err := t.checkWritable(path); err != nil {
		return err
	}
	if err := valid(value); err != nil {
		return err
	}
	if isLogName(path) && value != Deleted {
		return fmt.Errorf("%w: the name belongs to a logfile, only a tombstone may stand there", errPath)
	}
	return nil
}

// storeAndPublish is store, and updates memory with the written link, or with the one that was found on the disk.
func (t *Tree) storeAndPublish(path string, known Entry, opt setOptions, decide func(diskEntry) (writeDecision, error)) error {
	if err := t.checkNanoseconds(); err != nil {
		return err
	}
	was, v, err := t.store(path, decide)
	if err != nil {
		return err
	}
	e := Entry{Path: path, Value: v.value, Stamp: v.stamp}
	if !v.write {
		if was.kind != link {
			return nil
		}
		e.Value, e.Stamp = was.value, was.stamp
		if err := t.clock.Observe(e.Stamp); err != nil {
			return err
		}
	}
	if opt.durable {
		dir, _ := splitPath(path)
		if err := t.SyncDir(dir); err != nil {
			return err
		}
	}
	if e != known {
		t.publish(change{Entry: e, localOnly: opt.localOnly && v.write})
	}
	return nil
}

// isKnownOrNewer reports whether d, found on the disk, is the known link or a newer one. If not, a user has edited the link
// without a newer stamp.
func (t *Tree) isKnownOrNewer(d diskEntry, known Entry) bool {
	if t.clock.inFarFuture(d.stamp) {
		return false
	}
	return d.stamp > known.Stamp || (d.stamp == known.Stamp && d.value == known.Value)
}

// checkNanoseconds returns an error if the file system rounds mtimes, because the order of values would be lost. It
// checks once, before the first write.
func (t *Tree) checkNanoseconds() error {
	if t.keepsNanoseconds || t.disk.readOnly {
		return nil
	}
	tmp := t.disk.tempName("probe")
	const odd = Stamp(1_000_000_000_123_456_789)
	if err := t.disk.fs.Symlink(Deleted, tmp, odd.Time()); err != nil {
		return err
	}
	defer t.disk.discard(tmp)
	st, err := t.disk.fs.Lstat(tmp)
	if err != nil {
		return err
	}
	if got := stampOf(st.ModTime()); got != odd {
		return fmt.Errorf("the file system of %s rounds time stamps (%v became %v); use one that keeps nanoseconds: "+
			"ext4 with 256-byte inodes, xfs, btrfs", t.disk.root, odd, got)
	}
	t.keepsNanoseconds = true
	return nil
}

// SetAll sets each entry in order. It ignores their stamps, and stops at the first error.
func (t *Tree) SetAll(list ...Entry) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range list {
		if err := t.setLocked(e.Path, e.Value, setOptions{}); err != nil {
			return err
		}
	}
	return nil
}

// SetAllDurable sets each entry in order, and then syncs each directory of these links. When it returns nil, they
// survive a power failure.
func (t *Tree) SetAllDurable(list ...Entry) error {
	if err := t.SetAll(list...); err != nil {
		return err
	}
	var dirs []string
	for _, e := range list {
		if dir, _ := splitPath(e.Path); !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	for _, dir := range dirs {
		if err := t.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// SyncDir makes the links in dir ("" is the root) and the directory itself durable.
func (t *Tree) SyncDir(dir string) error {
	var chain []string // directories to sync, from dir upwards
	for at := dir; ; at, _ = splitPath(at) {
		chain = append(chain, at)
		if _, done := t.durableDirs.get(at); at == "" || done {
			break
		}
	}
	for _, at := range chain {
		if err := t.disk.fs.SyncDir(t.disk.abs(at)); err != nil {
			return fmt.Errorf("sync directory %s: %w", t.disk.abs(at), err)
		}
	}
	for _, at := range chain {
		t.durableDirs.set(at, struct{}{})
	}
	return nil
}

// Unlink removes a link from the disk and from memory without a tombstone. It is for links that are not replicated, and
// for old tombstones. A peer that still has the link will send it again. A missing link is no error, and a link that
// another process writes meanwhile stays.
func (t *Tree) Unlink(path string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.unlink(path); err != nil {
		return fmt.Errorf("unlink %s/%.200s: %w", t.disk.root, path, err)
	}
	return nil
}

func (t *Tree) unlink(path string) error {
	if err := t.checkWritable(path); err != nil {
		return err
	}
	d, err := t.disk.probe(t.disk.abs(path))
	if err != nil {
		return err
	}
	switch d.kind {
	case regular:
		return errRegularFile
	case directory, special:
		return errIsDirectory
	case link, badLink:
		if err := t.removeEntry(path, d); err != nil {
			return err
		}
	}
	if known, ok := t.top.Load().entry(path); ok {
		t.purged.add(known)
		t.publish(change{Entry: Entry{Path: path}, forget: true})
	}
	return nil
}

// removeEntry removes the link d from path. It renames the link first, to check that it is still d.
func (t *Tree) removeEntry(path string, d diskEntry) error {
	name, tmp := t.disk.abs(path), t.disk.tempName(path)
	if done, err := renameResult(t.disk.fs.Rename(name, tmp)); !done {
		return err
	}
	moved, err := t.disk.probe(tmp)
	if err != nil {
		return err
	}
	if moved != d && t.disk.exchanger != nil && !t.disk.cannotExchange.Load() {
		if err := t.disk.exchanger.RenameNoReplace(tmp, name); err == nil {
			return fmt.Errorf("%w: another process has just written it", errContended)
		}
	}
	t.disk.discard(tmp)
	return nil
}

// RemoveDir removes an empty directory, from the disk and from memory.
func (t *Tree) RemoveDir(dir string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := dirClass(dir); t.disk.readOnly || c == classUnknown || c == classRoot {
		return fmt.Errorf("remove directory %.200q: %w", dir, errPath)
	}
	if err := t.disk.fs.Remove(t.disk.abs(dir)); err != nil && !notThere(err) {
		return fmt.Errorf("remove directory: %w", err)
	}
	t.lostDirs.delete(dir)
	t.durableDirs.delete(dir)
	t.forgetDir(dir)
	return nil
}
