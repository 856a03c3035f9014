package symlinktree

import (
	"slices"
	"time"

	"mars/internal/format/schema"
)

// If an administrator removes a single link from the disk, it is deleted. If several vanish together, a cleanup job or
// "rm -r" has removed them: they are written back from memory with their stamps, which peers do not notice.

// isRemovable reports whether an administrator can delete the link by removing it from the disk. Without the uuid and
// the addresses the cluster would not work.
func isRemovable(path string) bool {
	return !schema.UUID.Row.Matches(path) && !schema.Address.Row.Matches(path)
}

// handleMissing handles a link that is missing on the disk. It forgets a tombstone or an unreplicated link, and reports
// others in out.missing, for resolveMissing.
func (t *Tree) handleMissing(known Entry) (out outcome, err error) {
	if there, err := t.dirExists(known.Path); err != nil || !there {
		return out, err
	}
	if t.passive || known.IsDeleted() || !Replicated(known.Path) {
		t.purged.add(known)
		t.publish(change{Entry: known, forget: true})
		return out, nil
	}
	out.missing = append(out.missing, known.Path)
	return out, nil
}

// dirExists reports whether the directory of path exists, and marks it as lost if not.
func (t *Tree) dirExists(path string) (bool, error) {
	if err := t.disk.checkRoot(); err != nil {
		return false, err
	}
	dir, _ := splitPath(path)
	there, err := t.disk.isDir(dir)
	if err == nil && !there {
		err = t.markLost(dir)
	}
	return there, err
}

// resolveMissing replaces a missing link by a tombstone if an administrator has deleted it; otherwise it writes the
// link back. The caller holds mu.
func (t *Tree) resolveMissing(path string, deleted bool) (out outcome, err error) {
	known, ok := t.top.Load().entry(path)
	if !ok || known.IsDeleted() {
		return out, nil
	}
	if there, err := t.dirExists(path); err != nil || !there {
		return out, err
	}
	deleted = deleted && isRemovable(path)
	_, v, err := t.store(path, func(now diskEntry) (writeDecision, error) {
		if deleted {
			return writeDecision{write: now.kind == absent, value: Deleted, stamp: t.clock.stampAfter(now, known)}, nil
		}
		return writeDecision{write: now.kind == absent, value: known.Value, stamp: known.Stamp}, nil
	})
	if err != nil || !v.write {
		return out, err // if the link exists again, that is another change
	}
	if !deleted {
		t.log.Warn("link had vanished, written back", keyPath, path, keyValue, known.Value)
		return out, nil
	}
	e := Entry{Path: path, Value: v.value, Stamp: v.stamp}
	t.log.Info("link removed by hand, now a tombstone", keyPath, path, keyValue, known.Value)
	t.restore.recordEdit(known, e, e.Stamp)
	t.reportEdit(e)
	t.publish(change{Entry: e})
	out.changed = append(out.changed, e)
	return out, nil
}

// resolveAllMissing handles the links that one rescan has found missing; see resolveMissing.
func (t *Tree) resolveAllMissing(missing []string) (out outcome, err error) {
	if len(missing) == 0 {
		return out, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var errs errorList
	for _, path := range missing {
		more, err := t.resolveMissing(path, len(missing) == 1)
		out.add(more)
		errs.add(err)
	}
	return out, errs.join()
}

// jobPause is the longest pause of a cleanup job between two links.
const jobPause = 10 * time.Second

// missingLinks are the links that Watch has found missing.
type missingLinks struct {
	due       map[string]time.Time // by path: when the link is resolved
	jobUntil  time.Time            // until then, another missing link counts as part of the last job
	deletions []deletion
}

// deletion is a link that was treated as deleted by an administrator. This is reverted if it turns out to be the first
// step of a job.
type deletion struct {
	was, now Entry
	at       time.Time
}

// add adds links that are missing at the time now, to be resolved after delay.
func (m *missingLinks) add(paths []string, now time.Time, delay time.Duration) {
	if len(paths) == 0 {
		return
	}
	if m.due == nil {
		m.due = make(map[string]time.Time)
	}
	for _, path := range paths {
		if _, waits := m.due[path]; !waits {
			m.due[path] = now.Add(delay)
		}
	}
	if len(m.due) > 1 || now.Before(m.jobUntil) {
		m.jobUntil = now.Add(jobPause)
	}
}

// next returns the time until the first link is due, at most `most`.
func (m *missingLinks) next(most time.Duration) time.Duration {
	for _, due := range m.due {
		most = min(most, time.Until(due))
	}
	return most
}

// resolve handles the links that are due.
func (m *missingLinks) resolve(t *Tree, now time.Time) (out outcome, err error) {
	var errs errorList
	job := now.Before(m.jobUntil)
	t.mu.Lock()
	defer t.mu.Unlock()
	m.deletions = slices.DeleteFunc(m.deletions, func(d deletion) bool { return now.Sub(d.at) > jobPause })
	for path, due := range m.due {
		if now.Before(due) {
			continue
		}
		delete(m.due, path)
		was, _ := t.top.Load().entry(path)
		more, err := t.resolveMissing(path, !job)
		out.add(more)
		errs.add(err)
		for _, e := range more.changed {
			m.deletions = append(m.deletions, deletion{was: was, now: e, at: now})
		}
	}
	if job {
		for _, d := range m.deletions {
			if e, _ := t.top.Load().entry(d.was.Path); e == d.now {
				t.log.Warn("link was removed with others, set again", keyPath, d.was.Path, keyValue, d.was.Value)
				errs.add(t.setLocked(d.was.Path, d.was.Value, setOptions{}))
			}
		}
		m.deletions = nil
	}
	return out, errs.join()
}
