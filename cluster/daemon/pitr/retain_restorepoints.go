package pitr

import (
	"errors"
	"fmt"
	"time"

	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/logfile"
)

// restorePointKey identifies a restore point. The name of a deleted restore point can be used again.
type restorePointKey struct {
	name string
	at   logfile.Position
}

// refusedRestorePoint is a failure to keep a restore point.
type refusedRestorePoint struct {
	why   string
	tried time.Time // each attempt reads a log, so the next one waits
}

// pinRestorePoints keeps the positions of the restore points that the timeline has. A restore point that fails counts
// as refused until it is kept or deleted, also after its position has expired.
func (t *retainer) pinRestorePoints() (err error) {
	line := t.store.Timeline()
	before := t.refused
	t.refused = make(map[restorePointKey]refusedRestorePoint)
	if line.Policy.Keep == 0 {
		return nil
	}
	if u := t.stateLink().Get(t.r.Tree).Unkept; before == nil && timeline.CheckRestorePointName(u.Name) == nil { // marsd has restarted
		before = map[restorePointKey]refusedRestorePoint{{u.Name, schema.Mark.Of(t.r.Res, u.Name).Get(t.r.Tree).At}: {why: u.Why}}
	}
	kept := make(map[restorePointKey]bool, len(line.RestorePoints))
	for _, m := range line.RestorePoints {
		kept[restorePointKey{m.Name, m.At}] = true
	}
	for at := range schema.Mark.Row.In(t.r.Tree.List(t.r.Res.Dir())) {
		m, ok := schema.Mark.Of(t.r.Res, at.Key).Lookup(t.r.Tree)
		key := restorePointKey{at.Key, m.At}
		if !ok || kept[key] || timeline.CheckRestorePointName(key.name) != nil {
			continue
		}
		last, failed := before[key]
		if failed {
			t.refused[key] = last
		}
		if _, reachable := line.Cut(m.At); reachable && t.r.Engine() != nil && time.Since(last.tried) >= t.cfg.Timeout {
			err = errors.Join(err, t.pin(key, m.Time.Time()))
		}
	}
	return err
}

// pin keeps a restore point that was set at a time, or notes the failure.
func (t *retainer) pin(key restorePointKey, set time.Time) error {
	switch err := t.store.Pin(t.ctx, timeline.RestorePoint{Name: key.name, Place: timeline.Place{At: key.at, Time: set}}); {
	case err == nil:
		delete(t.refused, key)
	case t.ctx.Err() == nil && !errors.Is(err, snapshot.ErrDetached):
		t.refused[key] = refusedRestorePoint{err.Error(), time.Now()}
		return fmt.Errorf("keep restore point %s: %w", key.name, err)
	}
	return nil
}

// unkept sums up the refused restore points.
func (t *retainer) unkept() (u schema.UnkeptMarks) {
	for key, r := range t.refused {
		u.Count++
		if u.Name == "" || key.name < u.Name {
			u.Name, u.Why = key.name, r.why
		}
	}
	return u
}
