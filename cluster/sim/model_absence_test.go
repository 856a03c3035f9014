package sim

import (
	"slices"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/logfile"
	"mars/symlinktree"
)

// This file checks P28: the absence of a member stops no other, and that member returns by the changed blocks.

const (
	smallRoot   = 8 << 20 // bytes that the logs of a node can take
	crowdedRoot = 2 << 20 // the same while the step "sectors" lets a member become outdated

	// A flood writes the first blocks of the device again and again, with about 1 MiB/s.
	floodBlocks = 4
	floodBurst  = 16 // writes between two pauses
	floodPause  = 250 * time.Millisecond
)

// absenceMutants has the scenario that detects each mistake in the record of changed blocks, and the rule.
var absenceMutants = map[string]struct{ scenario, rule string }{
	"record-forgets-block": {"absence-power-cut", "P28-content"},
	"needs-by-number":      {"absence-site-lost", "P28-others"},
	"record-not-durable":   {"absence-power-cut", "P28-content"},
}

// FreeSpace gives the scenarios of absences a small /mars. Only the logs count, so that the past need not end. In
// the step "crowd", all files count.
func (f modelFS) FreeSpace(name string) (free, total int64, err error) {
	free, total, err = f.FS.FreeSpace(name)
	m := f.n.w.model
	crowding := m.crowding.Load()
	base := m.crowdBase.Load()
	switch {
	case err == nil && base != nil && strings.HasPrefix(name+"/", root+"/"):
		used := (*base)[f.n] - free
		return min(max(0, crowdRoot-used), crowdRoot), crowdRoot, nil
	case err != nil || name != root:
	case crowding != nil:
		return max(0, crowdedRoot-f.logBytes(*crowding)), crowdedRoot, nil
	case m.scenario.drawsAbsence():
		return max(0, smallRoot-f.logBytes(res)), smallRoot, nil
	}
	return free, total, err
}

func (f modelFS) logBytes(name symlinktree.Resource) (sum int64) {
	list, _ := logfile.List(f.FS, root+"/"+name.Dir()) // a node without the directory has no logs
	for _, log := range list {
		sum += log.Size
	}
	return sum
}

// flood writes some MiB of log. The primary must log all of it, and each member that has kept up so far must get it.
func (m *model) flood(mib int64) {
	m.write(string(res), 0, floodBlocks)
	m.pass(3 * time.Second)
	p := m.primary()
	d := m.device(p)
	if !m.steady() || m.user(p) != nil {
		return
	}
	followers := slices.DeleteFunc(m.members(), func(n *node) bool { return !m.keepsUp(n) })
	data := m.heads[p].data[:floodBlocks*blockSize] // the same content makes no further versions
	for i := range (mib << 20) / int64(len(data)) {
		if m.w.failed() || m.device(p) != d || !m.writeDirectly(d, 0, data) {
			return
		}
		if i%floodBurst == 0 {
			m.pass(floodPause)
			m.checkUndisturbed(d, followers)
		}
	}
	d.flush()
	for _, n := range followers {
		if !m.await(settleTime, func() bool { return m.keepsUp(n) }) && !m.w.failed() {
			m.w.violation("P28-others", "%s does not get the log: %s", n.name, n.explain())
		}
	}
	m.demanded["flood"]++
}

// checkUndisturbed: the primary still logs, and keeps its logs for the members that follow it.
func (m *model) checkUndisturbed(d *modelDevice, followers []*node) {
	if d.eng != nil && d.eng.Status().Mode == device.Bypassing {
		m.w.violation("P28-others", "logs have caused emergency mode: %s", d.n.explain())
	}
	for _, n := range followers {
		if schema.GivenUp(d.n.snapshot(), res, n.name) {
			m.w.violation("P28-others", "%s is given up, although nothing holds it back", n.name)
		}
	}
}

// keepsUp reports whether a member is consistent at the position of the primary, and nothing holds it back.
func (m *model) keepsUp(n *node) bool {
	if m.faulty(n) || liftingCommands(n) != nil || status.Unsynced(n.snapshot(), res, n.name) != nil {
		return false
	}
	p := m.primary()
	at := schema.Replay.Of(res, n.name).Get(n.snapshot())
	return at.Len == 0 && at.String() == p.get(schema.Replay.Of(res, p.name).Path)
}

// expectReturn: a member gets the content of the device without a command, and has a consistent state at each moment.
// After a split brain that is left to the administrator.
func (m *model) expectReturn(n *node) {
	if m.machines[n].stopped { // a shrunk scenario can lack the boot
		return
	}
	if !m.await(reconnectTime, m.steady) || status.DetectSplit(m.primary().snapshot(), string(res)).Found {
		return
	}
	excused := m.scenario.resizesWithContent() && !m.hasConsistentState(n)
	returned := m.await(replacementTime, func() bool {
		if !excused && !m.hasConsistentState(n) {
			m.w.violation("P28-return", "%s is inconsistent, and has no kept state", n.name)
		}
		return m.keepsUp(n)
	})
	if !returned {
		m.w.violation("P28-return", "%s does not return: %s", n.name, n.explain())
		return
	}
	have, err := n.readReplica()
	if err != nil {
		m.w.violation("P28-content", "%s: %v", n.name, err)
	} else if wrong := m.difference(m.heads[m.primary()].state, have); wrong != "" {
		m.w.violation("P28-content", "%s has returned, but %s", n.name, wrong)
	}
	m.demanded["return"]++
}

// hasConsistentState reports whether a member could take over, with its disk or with its kept state.
func (m *model) hasConsistentState(n *node) bool {
	return status.Unsynced(n.snapshot(), res, n.name) == nil || m.store(n).Get(snapshot.PreResyncSnapshotName) != nil
}

// resizesWithContent reports whether a step is resize --keep-content. After it, no secondary can take over until it has
// copied the new part.
func (s *scenario) resizesWithContent() bool {
	return slices.ContainsFunc(s.steps, func(step string) bool {
		return strings.Contains(step, ": resize ") && strings.Contains(step, "--keep-content")
	})
}

// explain returns the output of marsadm why.
func (n *node) explain() string {
	_, text := n.marsadm(time.Second, "why", string(res))
	return text
}
