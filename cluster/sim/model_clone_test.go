package sim

import (
	"fmt"
	"slices"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// drawClone makes a clone, perhaps after an interrupted attempt, and deletes it.
func drawClone(d drawer) string {
	n, at := d.localPointInTime()
	name := d.unique("c")
	if d.scenario.drawsLife() {
		name = "copy"
	}
	line := fmt.Sprintf("%s: clone r %s%s%s\n", n, name, at, d.pick("", " --copies=1"))
	killed := fmt.Sprintf("kill-at %d %s", 1+d.rng.IntN(16), line)
	return d.pick("", killed) + line + n + ": delete-resource " + name
}

// checkClone: a clone that looks complete has the moment on all replicas, however its command has ended.
func (m *model) checkClone(c *command) {
	clone, t := symlinktree.Resource(c.args[2]), c.on.snapshot()
	if t == nil || len(c.changed) == 0 {
		return
	}
	if _, incomplete := schema.CloneOf(t, clone); incomplete {
		if c.code == cli.ExitDone || schema.DeviceOn.Of(clone, c.on.name).Get(t) {
			m.w.violation("done", "%q has left an incomplete clone with exit code 0, or with a device", c)
		}
		return
	}
	candidates := m.versions
	if c.pointInTime() != "" {
		candidates = append(m.versionsOf(c.pointInTime(), c.on), c.targets...)
	} else if c.undisturbed && m.device(c.on) != nil {
		candidates = m.seen(c)
	}
	for _, host := range symlinktree.Members(t, clone) {
		switch have, err := m.w.named(host).readReplicaOf(clone); {
		case err != nil && c.undisturbed:
			m.w.violation("done", "after %q the clone cannot be read on %s: %v", c, host, err)
		case err == nil && !slices.ContainsFunc(candidates, func(v *version) bool { return m.isCloneOf(have, v.state) }):
			m.w.violation("moment", "after %q the clone on %s, with the layout %v, is none of %v", c, host, have.layout, candidates)
		}
	}
}

// isCloneOf compares volumes by their names, because a clone has other addresses. It can lack volumes that were removed.
func (m *model) isCloneOf(have, want state) bool {
	for _, v := range want.layout.Volumes() {
		removed := func(x *version) bool { return x.layout.Size() > v.Start && !x.has(v) }
		if have.layout.SizeOf(v.Name) == 0 && !slices.ContainsFunc(m.versions, removed) {
			return false
		}
	}
	for _, v := range have.layout.Volumes() {
		if v.Size != want.layout.SizeOf(v.Name) {
			return false
		}
		for p := range want.layout.PiecesOf(v.Name, 0, v.Size) {
			for off := int64(0); off < p.Len; off += blockSize {
				if have.block(v.Start+p.Off+off) != want.block(p.Addr+off) && !m.rotten[p.Addr+off] {
					return false
				}
			}
		}
	}
	return true
}
