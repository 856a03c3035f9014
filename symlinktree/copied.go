package symlinktree

import (
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree/internal/sorted"
)

// The times of links define which value is newer. "cp -r" and some backup tools give all links the time of the copy, so
// old values would win against newer ones of other nodes. The heartbeat of this node reveals it: its text is the time
// at which it was written.

// heartbeatDelay is how much newer the stamp of a heartbeat can be than its text.
const heartbeatDelay = 2 * time.Second

// lastHeartbeat returns when marsd of this node last wrote to the tree if the times of the links have been lost since
// then; otherwise 0.
func (t *Tree) lastHeartbeat(top *node) Stamp {
	beat := schema.Time.Of(t.node).Read(&Snapshot{top})
	if beat.State != schema.Present || beat.Stamp-beat.V <= Stamp(heartbeatDelay) {
		return 0
	}
	return beat.V
}

// restoreTimes sets the times of all links that are newer than the last heartbeat back to it, if the tree has lost its
// times. Later changes on other nodes are newer then. It reports whether it has changed links.
func (t *Tree) restoreTimes(top *node) (changed bool, err error) {
	last := t.lastHeartbeat(top)
	if t.passive || last == 0 {
		return false, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var errs errorList
	count := 0
	beat := schema.Time.Of(t.node).Path
	set := func(e Entry) {
		_, v, err := t.store(e.Path, func(now diskEntry) (writeDecision, error) {
			return writeDecision{write: now == diskEntry{kind: link, value: e.Value, stamp: e.Stamp}, value: e.Value, stamp: last}, nil
		})
		errs.add(err)
		if v.write {
			count++
		}
	}
	top.walk(func(n *node) {
		for e := range sorted.All(n.links) {
			if e.Stamp > last && e.Path != beat {
				set(e)
			}
		}
	})
	if err := errs.join(); err != nil {
		return count > 0, err
	}
	e, _ := top.entry(beat)
	set(e) // last, so that after a crash the next start repeats this
	t.log.Warn("this tree was copied without the times of its links; they are set back to the last heartbeat, "+
		"so that newer decisions of other nodes count",
		keyCount, count, keyStamp, last.String())
	return true, errs.join()
}
