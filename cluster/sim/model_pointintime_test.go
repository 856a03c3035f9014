package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
)

// This file checks that a member lists the moments of its retention, and opens those that it lists.

// pointInTimeModel has the marks and times that members have to list.
type pointInTimeModel struct {
	owed     []*owedPointInTime
	unmarked []string // marks that a command has begun to delete
}

// owedPointInTime is a mark or a noted time of a healthy cluster, on a member that had a retention then.
type owedPointInTime struct {
	on   *node
	name string
	keep time.Duration // the shortest retention that a command has named since
	firm bool          // no later gap can include it: the mark is kept, or a write follows the time
}

func (m *model) pointInTimeNames() []string {
	return slices.Concat(slices.Sorted(maps.Keys(m.marks)), slices.Sorted(maps.Keys(m.times)))
}

// retention returns the span that a running member was told to keep.
func (n *node) retention() time.Duration {
	return schema.Retention.Of(res, n.name).Get(n.snapshot()).Keep
}

// rangeWith returns the range of a timeline that has a noted time.
func (m *model) rangeWith(n *node, at time.Time) (timeline.Range, bool) {
	for _, r := range slices.Backward(snapshot.RecoveryWindowOf(m.store(n)).Timeline().Ranges()) {
		if !at.Before(r.From.Time) && (r.Hole == "" || !at.After(r.To.Time)) {
			return r, true
		}
	}
	return timeline.Range{}, false
}

// lists reports whether a member lists a snapshot, a mark, or a noted time on the surviving branch.
func (m *model) lists(n *node, pointInTime string) bool {
	store := m.store(n)
	if store == nil || !n.isMember() {
		return false
	}
	if noted, isTime := m.times[pointInTime]; isTime {
		at := m.w.begin.Add(noted)
		r, ok := m.rangeWith(n, at)
		return ok && (r.Discarded.IsZero() || !at.After(r.Discarded))
	}
	if snap := store.Get(pointInTime); snap != nil {
		return snap.Info().Ended == "" && !snapshot.InsideRewind(snap)
	}
	_, kept := snapshot.RecoveryWindowOf(store).Timeline().RestorePoint(pointInTime)
	return kept
}

// owe notes a new mark or time. In a healthy cluster, each member whose timeline has begun has to keep it.
func (m *model) owe(pointInTime string) {
	for _, n := range m.members() {
		if m.health.condition == healthy && n.retention() > 0 && m.machines[n].holdings.line.Growing() {
			m.pointsInTime.owed = append(m.pointsInTime.owed, &owedPointInTime{on: n, name: pointInTime, keep: n.retention()})
		}
	}
}

// begin notes which moments a command may end.
func (x *pointInTimeModel) begin(c *command) {
	if c.args[0] == "mark" && c.has("--delete") {
		x.unmarked = append(x.unmarked, c.args[2])
	}
	for _, o := range x.owed {
		if c.args[0] == "set-retention" && o.on == c.on {
			span, _ := time.ParseDuration(c.args[2])
			o.keep = min(o.keep, span)
		} else if c.forcesPolicy() && o.on == c.on {
			o.keep = 0
		}
	}
}

// releasePointsInTime forgets the moments that have expired, were deleted, or may have got into a gap.
func (m *model) releasePointsInTime() {
	m.pointsInTime.owed = slices.DeleteFunc(m.pointsInTime.owed, func(o *owedPointInTime) bool {
		x := m.machines[o.on]
		if (!o.firm && m.health.condition != healthy) || x.mayLoseRecoveryWindow || x.removed || slices.Contains(m.pointsInTime.unmarked, o.name) {
			return true
		} else if o.on.snapshot() == nil || m.store(o.on) == nil {
			return false
		}
		noted, isTime := m.times[o.name]
		if r, _ := m.rangeWith(o.on, m.w.begin.Add(noted)); isTime {
			o.firm = o.firm || r.To.Time.After(m.w.begin.Add(noted))
		} else {
			o.firm = o.firm || m.lists(o.on, o.name)
		}
		return !o.on.isMember() || o.keep == 0 || (isTime && m.w.now() >= noted+o.keep)
	})
}

// checkPointsInTime: in a cluster at rest, each member lists the moments that it owes.
func (m *model) checkPointsInTime() {
	var missing *owedPointInTime
	complete := func() bool {
		m.releasePointsInTime()
		for _, missing = range m.pointsInTime.owed {
			listed := m.lists(missing.on, missing.name)
			if noted, isTime := m.times[missing.name]; isTime { // it can be on a discarded branch
				_, listed = m.rangeWith(missing.on, m.w.begin.Add(noted))
			}
			if !listed {
				return false
			}
		}
		return true
	}
	if !m.await(2*time.Second, complete) && !m.w.failed() {
		m.w.violation("retention", "%s has a retention of %v, and does not list %s", missing.on.name, missing.keep, missing.name)
	}
	m.demanded["kept moment"] += len(m.pointsInTime.owed)
}

// openPointsInTime opens each mark, noted time and snapshot on each member. One that the member lists has to open.
func (m *model) openPointsInTime() {
	for _, n := range m.members() {
		var pointsInTime []string
		if store := m.store(n); store != nil && snapshot.RecoveryWindowOf(store).On() {
			pointsInTime = m.pointInTimeNames()
		}
		for _, name := range m.machines[n].holdings.snapshots {
			if m.snapshots[snapshotName{n, name}] != nil {
				pointsInTime = append(pointsInTime, name)
			}
		}
		for _, pointInTime := range pointsInTime {
			name := m.unique("last")
			if !m.w.failed() && m.run(n, 0, "snapshot", string(res), name, "--at", pointInTime).code == cli.ExitDone {
				m.run(n, 0, "snapshot-delete", string(res), name)
			}
		}
	}
}

// keptPointsInTime draws a time and a mark between writes.
func (d drawer) keptPointsInTime() string {
	return fmt.Sprintf("%s\nnote %s\n%s: mark r %s\n%s", d.write(), d.unique("@t"), d.member(), d.unique("m"), d.write())
}

// drawSetRetention often draws a span that passes within the scenario, with moments before and inside it.
func drawSetRetention(d drawer) string {
	if d.rng.IntN(2) == 0 {
		return d.member() + ": set-retention r " + d.pick("1h", "1h", "1h", "0 --force")
	}
	return fmt.Sprintf("%s: set-retention r %s --force\n%s\nsleep %s", d.keeper(), d.pick("5s", "20s"), d.keptPointsInTime(), d.pick("2s", "8s"))
}
