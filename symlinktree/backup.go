package symlinktree

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"mars/internal/format/value"
)

// If a backup is restored into the tree while marsd runs, old values appear with their old times or with new ones. Each
// of them looks like an edit by hand. The heartbeat of a host reveals it: no edit sets actual-H/time back. Then the
// tree in memory is right, and all links that the restore has changed are written back.

// restoreDetector detects a backup that is being restored into the tree. Tree.mu guards it.
type restoreDetector struct {
	log    *slog.Logger
	purged *purged

	until      time.Time            // until then, changes can be part of the restore
	newTimes   bool                 // the restore gives all links new times
	reverted   map[string]time.Time // when each link was written back, if newTimes is set
	checkEdits bool                 // edits have not been compared with the restore yet
	edits      []edit               // the latest changes that were accepted
}

const (
	// restoreTime is how long a restore can take: it may unpack logs between two links. An edit by hand has a present
	// time, unlike a restored old value.
	restoreTime = time.Hour
	// restorePause is the longest pause between two links of a restore that gives all links new times. Later changes do
	// not count as part of it.
	restorePause = jobPause
	// stepPause is the longest pause between the steps of a restore with one link: remove it, create it, set its time.
	stepPause = time.Second
	maxEdits  = 10000
)

// edit is a change by another process that was accepted.
type edit struct {
	was, now Entry
	found    Stamp // stamp of the new link on the disk
	at       time.Time
}

// recordEdit records a change that may turn out to be part of a restore.
func (r *restoreDetector) recordEdit(was, now Entry, found Stamp) {
	at := time.Now()
	for (len(r.edits) > 0 && at.Sub(r.edits[0].at) > restoreTime) || len(r.edits) >= maxEdits {
		r.edits = r.edits[1:]
	}
	if e, ok := r.takeFirstStep(was, now.Value); ok {
		was = e.was
	}
	r.edits = append(r.edits, edit{was, now, found, at})
}

// takeFirstStep removes the recorded edit that produced known, and returns it. ok means that this edit and the present
// change to value can both come from a restore: it removes a link, creates it again, and sets its old time last.
func (r *restoreDetector) takeFirstStep(known Entry, value string) (e edit, ok bool) {
	i := slices.IndexFunc(r.edits, func(e edit) bool { return e.now == known })
	if i < 0 {
		return e, false
	}
	e = r.edits[i]
	r.edits = slices.Delete(r.edits, i, i+1)
	return e, (value == known.Value || known.IsDeleted()) && time.Since(e.at) <= stepPause
}

// hasCreated reports whether another process has just created the known link. A program that unpacks a backup then sets
// its old time.
func (r *restoreDetector) hasCreated(known Entry, value string) bool {
	return value == known.Value && slices.ContainsFunc(r.edits, func(e edit) bool {
		return e.now == known && e.was == (Entry{}) && time.Since(e.at) <= stepPause
	})
}

// isOldHeartbeat reports whether a link on the disk is an older heartbeat than the known one.
func isOldHeartbeat(path string, d diskEntry, known Entry) bool {
	dir, name := splitPath(path)
	if name != "time" || !strings.HasPrefix(dir, "actual-") || strings.Contains(dir, "/") {
		return false
	}
	was, err := value.ParseStamp(known.Value)
	now, derr := value.ParseStamp(d.value)
	return err == nil && derr == nil && now < was
}

// isRestored reports whether a link on the disk comes from a restored backup.
func (r *restoreDetector) isRestored(path string, d diskEntry, known Entry) bool {
	now := time.Now()
	if isOldHeartbeat(path, d, known) {
		if !now.Before(r.until) {
			r.log.Warn("a backup was restored into this tree while marsd runs; its old values are replaced by those from memory", keyPath, path, keyValue, d.value)
		}
		r.newTimes = d.stamp > known.Stamp
		r.reverted = make(map[string]time.Time)
		r.until = now.Add(restoreTime)
		r.checkEdits = true
		if r.newTimes {
			r.until = now.Add(restorePause)
		}
	}
	if r.newTimes && now.Before(r.until) && known.Stamp-d.stamp > Stamp(time.Second) {
		// marsd saw the heartbeat before the restore had set its old time. So this restore keeps old times.
		r.newTimes = false
		r.until = now.Add(restoreTime)
		r.checkEdits = true
	}
	if !now.Before(r.until) || !r.includes(path, known, d.stamp) {
		return false
	}
	if r.newTimes {
		// A restore changes each link once. A later change is a command that was repeated because the first was reverted.
		if at, ok := r.reverted[path]; ok && now.Sub(at) > stepPause {
			return false
		}
		r.until = now.Add(restorePause)
		r.reverted[path] = now
	}
	return true
}

// isRestoredEdit reports whether an earlier change is part of the restore.
func (r *restoreDetector) isRestoredEdit(e edit) bool {
	if r.newTimes && time.Since(e.at) > restorePause {
		return false
	}
	return r.includes(e.now.Path, e.was, e.found)
}

// includes reports whether a link that was found with this stamp is part of the restore: it has replaced a link
// or the tombstone of one. A link that this Tree never knew stays, because marsd may have been started before the
// restore, and marsadm makes new links, too.
func (r *restoreDetector) includes(path string, known Entry, stamp Stamp) bool {
	replaced := known.Stamp
	if known == (Entry{}) {
		replaced = r.purged.stamp(path)
	}
	return replaced > 0 && (r.newTimes || stamp <= replaced)
}

// revertRestored writes the known value of a link back, and reverts what the same restore has changed before. The
// caller holds mu.
func (t *Tree) revertRestored(path string, d diskEntry, known Entry) (out outcome, err error) {
	revert := func(e edit) bool {
		if !t.restore.isRestoredEdit(e) {
			return false
		}
		if now, _ := t.top.Load().entry(e.now.Path); now != e.now {
			return true
		}
		value := e.was.Value
		if e.was == (Entry{}) {
			value = Deleted
		}
		err = errors.Join(err, t.setLocked(e.now.Path, value, setOptions{}))
		if back, ok := t.top.Load().entry(e.now.Path); ok {
			out.changed = append(out.changed, back)
		}
		return true
	}
	if t.restore.checkEdits {
		t.restore.edits, t.restore.checkEdits = slices.DeleteFunc(t.restore.edits, revert), false
	}
	created := t.restore.hasCreated(known, d.value)
	if e, ok := t.restore.takeFirstStep(known, d.value); ok {
		e.found = d.stamp
		if !revert(e) && created {
			out.add(t.accept(e.was, Entry{Path: path, Value: d.value, Stamp: d.stamp}))
			return out, err
		}
	}
	if known == (Entry{}) { // the restored link was deleted, and its tombstone has been removed since
		return out, errors.Join(err, t.setLocked(path, Deleted, setOptions{}))
	}
	t.log.Info("value of a restored backup replaced", keyPath, path, "restored", d.value, keyValue, known.Value)
	return out, errors.Join(err, t.writeBack(path, d, known))
}
