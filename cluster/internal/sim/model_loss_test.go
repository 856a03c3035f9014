package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cluster/internal/cli/adm"
	"mars/cluster/internal/storage/archive"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/logfile"
)

// This file checks P22 for snapshots and the past: what a member could open, some member still can, unless a fault has
// hit it, a command has named it as lost, or it has expired.

// asset is a snapshot by its name, or a position of the past.
type asset struct {
	snapshot string
	at       logfile.Position
}

func (a asset) String() string {
	if a.snapshot != "" {
		return "the snapshot " + a.snapshot
	}
	return fmt.Sprint("the moment ", a.at)
}

// holdings is what a member can open. A stopped node keeps its holdings.
type holdings struct {
	snapshots []string
	line      timeline.Timeline
}

// assets returns each asset with the time from which its age counts; zero if it does not expire.
func (h holdings) assets() map[asset]time.Time {
	all := map[asset]time.Time{}
	for _, name := range h.snapshots {
		all[asset{snapshot: name}] = time.Time{}
	}
	for _, mark := range h.line.RestorePoints {
		all[asset{at: mark.At}] = mark.Time
	}
	for _, p := range h.line.Points {
		for _, seg := range p.Log {
			if seg.Length() > 0 {
				all[asset{at: logfile.Position{Log: seg.Log, Offset: seg.End}}] = seg.Last
			}
		}
	}
	return all
}

func (h holdings) has(a asset) bool {
	if a.snapshot != "" {
		return slices.Contains(h.snapshots, a.snapshot)
	}
	_, kept := h.line.Cut(a.at)
	return kept || slices.ContainsFunc(h.line.RestorePoints, func(m timeline.RestorePoint) bool { return m.At == a.at })
}

// lagsBefore reports whether replay is going to add a moment to the timeline.
func (h holdings) lagsBefore(a asset) bool {
	return a.snapshot == "" && h.line.Growing() && extent.After(a.at, h.line.Points[len(h.line.Points)-1].End().At)
}

// assetState is what the model knows about an asset.
type assetState struct {
	holders []*node       // that have had it since the last check
	excused bool          // it may vanish
	written time.Time     // zero for a snapshot
	seen    time.Duration // when a node had it first
	mark    string        // that keeps it beyond the retention
	expired bool          // on one of the holders
}

// takeInventory notes what each node holds now.
func (m *model) takeInventory() {
	for _, n := range m.w.nodes {
		x, store := m.machines[n], m.store(n)
		if n.snapshot() != nil && !n.isMember() {
			x.holdings = holdings{line: timeline.Timeline{Policy: x.holdings.line.Policy}} // its moments may have expired
		} else if store != nil {
			x.holdings = holdings{line: snapshot.RecoveryWindowOf(store).Timeline()}
			for _, info := range store.List() {
				if info.Ended == "" && !snapshot.IsInternal(info.Name) && !info.Temporary {
					x.holdings.snapshots = append(x.holdings.snapshots, info.Name)
				}
			}
		}
		for a, written := range x.holdings.assets() {
			if m.assets[a] == nil {
				m.assets[a] = &assetState{written: written, seen: m.w.now()}
			}
		}
		for _, mark := range x.holdings.line.RestorePoints {
			m.assets[asset{at: mark.At}].mark = mark.Name
		}
	}
	for a, state := range m.assets {
		for _, n := range m.w.nodes {
			if m.machines[n].holdings.has(a) && !slices.Contains(state.holders, n) {
				state.holders = append(state.holders, n)
			}
		}
		state.expired = state.expired || (a.snapshot == "" && slices.ContainsFunc(state.holders, func(n *node) bool {
			keep := m.machines[n].holdings.line.Policy.Keep
			return keep > 0 && time.Since(state.written) >= keep
		}))
	}
}

// excuse lets the assets of a node vanish that match accepts.
func (m *model) excuse(n *node, match func(asset) bool) {
	for a, state := range m.assets {
		state.excused = state.excused || (slices.Contains(state.holders, n) && match(a))
	}
}

// noteNamedLosses excuses what a command has named as lost, or was meant to delete.
func (m *model) noteNamedLosses(c *command) {
	if c.code == adm.ExitFailed && len(c.changed) == 0 {
		return
	}
	m.takeInventory()
	says := func(text string) bool { return strings.Contains(c.text, text) }
	for _, n := range m.w.nodes {
		m.excuse(n, func(a asset) bool {
			if a.snapshot == "" {
				return says("loses the recovery window on "+n.name) || says("loses the discarded branch in the recovery window on "+n.name) ||
					(says("loses the restore points") && slices.Contains(strings.Fields(c.text), m.assets[a].mark)) ||
					(n == c.on && ((c.args[0] == "set-retention" && c.has("0")) || (c.forcesPolicy() && (c.has("off") || c.has("off,")))))
			}
			if c.args[0] == "rewind" && c.code != adm.ExitDone && strings.HasPrefix(a.snapshot, "before-rewind-") && m.assets[a].seen >= c.began {
				return true // marsd undoes the rewind after the command has ended, so the device has that content again
			}
			return (says(" "+a.snapshot) && (says("loses the snapshots on "+n.name) || (n == c.on && says("are deleted with the replica")))) ||
				(c.args[0] == "snapshot-delete" && c.has(a.snapshot))
		})
	}
}

// checkAssets: no asset has vanished without an excuse. It waits for the running commands, which can still name a loss.
func (m *model) checkAssets() {
	m.takeInventory()
	if m.pending(func(c *command) bool { return !c.judged }) != nil {
		return
	}
	for _, a := range slices.SortedFunc(maps.Keys(m.assets), func(a, b asset) int { return strings.Compare(a.String(), b.String()) }) {
		state := m.assets[a]
		before := state.holders
		state.holders = slices.DeleteFunc(slices.Clone(before), func(n *node) bool { return !m.machines[n].holdings.has(a) })
		if state.expired && len(state.holders) < len(before) {
			m.demanded["expired moment"]++
		}
		if len(state.holders) > 0 {
			state.expired = false
			continue
		}
		delete(m.assets, a)
		if (state.expired && state.mark == "") || slices.Contains(m.pointsInTime.unmarked, state.mark) {
			continue
		}
		hit := slices.ContainsFunc(before, func(n *node) bool { return m.machines[n].corrupted })
		if !state.excused && !hit && !m.archived(a) &&
			!slices.ContainsFunc(m.w.nodes, func(n *node) bool { return m.machines[n].holdings.lagsBefore(a) }) {
			m.w.violation("P22", "no member has %v any more, which %s had, and no command has named that loss", a, before[0].name)
		}
	}
}

// archived reports whether the archive has a moment. Then a member that leaves does not lose it.
func (m *model) archived(a asset) bool {
	if a.snapshot != "" {
		return false
	}
	target := m.openTarget(archiveTarget)
	return (target == nil && m.mendServer != nil) ||
		(target != nil && slices.ContainsFunc(target.Chains, func(c *archive.Chain) bool { return c.Has(a.at.String()) }))
}

// followMovedSnapshots lets the checks of a snapshot go on where a move has taken it.
func (m *model) followMovedSnapshots() {
	for id, kept := range m.snapshots {
		if m.machines[id.on].holdings.has(asset{snapshot: id.name}) {
			continue
		}
		for _, n := range m.w.nodes {
			if to := (snapshotName{n, id.name}); m.machines[n].holdings.has(asset{snapshot: id.name}) && m.snapshots[to] == nil {
				m.snapshots[to] = kept
				delete(m.snapshots, id)
			}
		}
	}
}
