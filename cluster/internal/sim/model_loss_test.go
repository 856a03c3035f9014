package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"mars/cluster/internal/cli/adm"
	"mars/internal/format/extent"
	"mars/internal/format/snapshot"
	"mars/internal/format/timeline"
	"mars/logfile"
)

// This file checks P22 for snapshots and the past: what a member could open, some member still can, unless a fault has
// hit it or a command has named it as lost. No moment expires within a scenario.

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

func (h holdings) assets() (list []asset) {
	for _, name := range h.snapshots {
		list = append(list, asset{snapshot: name})
	}
	for _, p := range h.line.Points {
		for _, seg := range p.Log {
			if seg.Length() > 0 {
				list = append(list, asset{at: logfile.Position{Log: seg.Log, Offset: seg.End}})
			}
		}
	}
	for _, mark := range h.line.Marks {
		list = append(list, asset{at: mark.At})
	}
	return list
}

func (h holdings) has(a asset) bool {
	if a.snapshot != "" {
		return slices.Contains(h.snapshots, a.snapshot)
	}
	_, kept := h.line.Cut(a.at)
	return kept || slices.ContainsFunc(h.line.Marks, func(m timeline.Mark) bool { return m.At == a.at })
}

// lagsBefore reports whether replay is going to add a moment to the timeline.
func (h holdings) lagsBefore(a asset) bool {
	return a.snapshot == "" && h.line.Growing() && extent.After(a.at, h.line.Points[len(h.line.Points)-1].End().At)
}

// assetState is what the model knows about an asset.
type assetState struct {
	holders []*node // that have had it since the last check
	excused bool    // it may vanish
}

// takeInventory notes what each node holds now.
func (m *model) takeInventory() {
	for _, n := range m.w.nodes {
		x, store := m.machines[n], m.store(n)
		if n.snapshot() != nil && !n.isMember() {
			x.holdings = holdings{}
		} else if store != nil {
			x.holdings = holdings{line: snapshot.PastOf(store).Timeline()}
			for _, info := range store.List() {
				if info.Ended == "" && !snapshot.IsInternal(info.Name) && !info.Temporary {
					x.holdings.snapshots = append(x.holdings.snapshots, info.Name)
				}
			}
		}
		for _, a := range x.holdings.assets() {
			if m.assets[a] == nil {
				m.assets[a] = &assetState{}
			}
		}
	}
	for a, state := range m.assets {
		for _, n := range m.w.nodes {
			if m.machines[n].holdings.has(a) && !slices.Contains(state.holders, n) {
				state.holders = append(state.holders, n)
			}
		}
	}
}

// excuse lets the assets of a node vanish that match accepts.
func (m *model) excuse(n *node, match func(asset) bool) {
	for a, state := range m.assets {
		state.excused = state.excused || slices.Contains(state.holders, n) && match(a)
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
				return says("loses the past on "+n.name) || says("loses the discarded branch in the past on "+n.name) ||
					n == c.on && c.args[0] == "set-retention" && c.has("--force")
			}
			return says(" "+a.snapshot) && (says("loses the snapshots on "+n.name) || n == c.on && says("end with the replica")) ||
				c.args[0] == "snapshot-delete" && c.has(a.snapshot)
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
		if len(state.holders) > 0 {
			continue
		}
		delete(m.assets, a)
		hit := slices.ContainsFunc(before, func(n *node) bool { return m.machines[n].corrupted })
		if !state.excused && !hit && !slices.ContainsFunc(m.w.nodes, func(n *node) bool { return m.machines[n].holdings.lagsBefore(a) }) {
			m.w.violation("P22", "no member has %v any more, which %s had, and no command has named that loss", a, before[0].name)
		}
	}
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
