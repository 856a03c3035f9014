package symlinktree

import (
	"fmt"

	"mars/internal/sys/vfs"
)

// Programs that read the tree directly take the time of a status link as a sign that marsd is alive. A new stamp for
// each link would be a change for all peers. So only the time on the disk is renewed, while memory, digests and peers
// keep the stamp of the value.

// renewal is a link whose time on the disk differs from its stamp.
type renewal struct {
	value  string
	stamp  Stamp // stamp of the value
	onDisk Stamp
}

// Renew sets the times of links on the disk to the present. It skips links that are missing, deleted or being changed.
func (t *Tree) Renew(paths ...string) error {
	toucher, ok := t.disk.fs.(vfs.Toucher)
	if !ok || t.disk.readOnly {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var errs errorList
	for _, path := range paths {
		known, ok := t.top.Load().entry(path)
		if !ok || known.IsDeleted() {
			continue
		}
		d, err := t.probePath(path)
		if err != nil || d != (diskEntry{kind: link, value: known.Value, stamp: known.Stamp}) {
			errs.add(err)
			continue
		}
		now := t.clock.Now()
		t.renewed.set(path, renewal{known.Value, known.Stamp, now})
		if err := toucher.TouchLink(t.disk.abs(path), now.Time()); err != nil && !notThere(err) {
			errs.add(err)
		}
	}
	if err := errs.join(); err != nil {
		return fmt.Errorf("renew the times of links: %w", err)
	}
	return nil
}

// renewals maps the path of a link to its renewal.
type renewals struct{ pathMap[renewal] }

// asOnDisk converts an entry of memory to what is on the disk, if its time was renewed.
func (m *renewals) asOnDisk(path string, d diskEntry) diskEntry {
	if r, ok := m.get(path); ok && d == (diskEntry{kind: link, value: r.value, stamp: r.stamp}) {
		d.stamp = r.onDisk
	}
	return d
}

// asInMemory is the inverse of asOnDisk.
func (m *renewals) asInMemory(path string, d diskEntry) diskEntry {
	if r, ok := m.get(path); ok && d == (diskEntry{kind: link, value: r.value, stamp: r.onDisk}) {
		d.stamp = r.stamp
	}
	return d
}

// isRenewed reports whether the last change of path on the disk was made by Renew.
func (t *Tree) isRenewed(path string) bool {
	r, ok := t.renewed.get(path)
	if !ok {
		return false
	}
	st, err := t.disk.fs.Lstat(t.disk.abs(path))
	return err == nil && st.Mode().Type() == symlinkMode && stampOf(st.ModTime()) == r.onDisk
}
