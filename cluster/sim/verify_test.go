package sim

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// verifies reports whether the administrator orders verifies during the faults. Stories, faulty seeds and the seeds on
// which mutants depend keep their runs.
func (s *schedule) verifies() bool {
	_, story := storyOf(s.seed)
	return !story && s.seed > maxMutantSeeds && !slices.Contains(faulty, s.seed) && s.seed%2 == 0
}

// verifyDuringFaults orders verifies on any node until the faults of the round end. A repair that follows a false alarm
// would show in the checks of the data, too.
func (w *world) verifyDuringFaults() {
	if !w.s.verifies() {
		return
	}
	r := w.rng(0x76657269 + uint64(w.began))
	w.launch(func() {
		for w.wait(time.Duration(100+r.IntN(1500)) * time.Millisecond) {
			if n := w.nodes[r.IntN(len(w.nodes))]; len(n.admin) == 0 && n.doomed.Load() == 0 {
				n.marsadm(time.Second, append([]string{"verify", "--no-wait", string(res)}, []string{"--repair"}[:r.IntN(2)]...)...)
			}
		}
	})
}

// checkFalseAlarm: no fault of the simulation changes a disk unnoticed, so verify never finds a difference.
func (w *world) checkFalseAlarm(n *node, s *symlinktree.Snapshot, when string) {
	for _, m := range w.nodes {
		if v := schema.Verified.Of(res, m.name).Get(s); v.Defect.Kind != "" || v.Outcome == schema.CopyRepaired {
			w.violation("verify", "%s: %s shows a false alarm about %s: %v", when, n.name, m.name, v)
		}
	}
	w.checkFalseHealing(n)
}

// checkFalseHealing: no block fails its checksum unless something other than marsd has written a disk.
func (w *world) checkFalseHealing(n *node) {
	inc := n.life()
	if inc == nil || n.snapshot() == nil || slices.ContainsFunc(w.nodes, func(m *node) bool { return m.touched.Load() }) {
		return
	}
	if load, _ := inc.node.Load(res); load.HealedBlocks > 0 || load.CorrectedChecksums > 0 {
		w.violation("false-healing", "%s has healed %d blocks, and corrected %d checksums", n.name, load.HealedBlocks, load.CorrectedChecksums)
	}
}

// hasAllChecksums reports whether a node publishes that all of its copy of a resource has checksums.
func (n *node) hasAllChecksums(r symlinktree.Resource) bool {
	s := n.snapshot()
	return s != nil && schema.ChecksumsCovered.Of(r, n.name).Get(s).Percent == 100
}

// verifyAtEnd: verify proves the copies of the recovered cluster equal. In some seeds it then has to find and repair a
// flipped bit.
func (w *world) verifyAtEnd() {
	if w.failed() {
		return
	}
	var members []*node
	var text string
	for try := 0; ; try++ {
		if members = slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return !n.isMember() }); len(members) < 2 {
			return
		}
		var code int
		if code, text = members[int(w.s.seed%97)%len(members)].marsadm(timeout, "verify", string(res)); code == cli.ExitDone {
			break
		} else if code == cli.ExitDifferent || try == 5 {
			w.violation("verify", "after the recovery verify ends with %d: %s", code, text)
			return
		}
		// It has joined a verify that began during the faults, or the last events have not ended yet.
		w.until(w.now() + 2*time.Second)
		w.operate(0)
		if w.missing() != "" {
			w.heal()
		}
	}
	w.stat(func(s *stats) { s.verified++ })
	if w.s.seed%8 == 0 && w.unfinished() == "" {
		w.repairFlippedBit(members)
	}
}

// repairFlippedBit changes one bit of a disk. All checksums have to exist again after the faults, and tell the intact
// copy.
func (w *world) repairFlippedBit(members []*node) {
	lacks := func(n *node) bool { return !n.hasAllChecksums(res) }
	for end := w.now() + timeout; w.now() < end && slices.ContainsFunc(members, lacks); {
		w.until(w.now() + time.Second)
	}
	r, primary := w.rng(0x666c6970), w.primary()
	odd := members[r.IntN(len(members))]
	want, err := w.readDisks(odd.files())
	if err != nil {
		panic(err)
	}
	flipped := bytes.Clone(want)
	flipped[r.IntN(int(w.s.firstLayout().Size()))] ^= 1 << r.IntN(8)
	odd.touched.Store(true)
	w.writeDisks(odd.files(), flipped)
	w.note("a bit of the disk of %s flips", odd.name)
	code, text := primary.marsadm(timeout, "verify", "--repair", string(res))
	got, _ := w.readDisks(odd.files())
	if v := schema.Verified.Of(res, odd.name).Get(primary.snapshot()); code != cli.ExitDone || v.Outcome != schema.CopyRepaired || !bytes.Equal(got, want) {
		w.violation("verify", "a flipped bit on %s: verify --repair ends with %d, the disk is right: %v: %s", odd.name, code, bytes.Equal(got, want), text)
	}
	w.stat(func(s *stats) { s.repaired++ })
}

// TestFalseAlarmIsNoticed is the negative control of checkFalseAlarm: a disk changes, and verify reports it.
func TestFalseAlarmIsNoticed(t *testing.T) {
	once(t)
	r := run(t, newSchedule(1), options{script: func(w *world) {
		w.until(5 * time.Second)
		other := make([]byte, w.s.disk)
		fill(other, 1)
		w.writeDisks(w.nodes[1].files(), other)
		w.nodes[0].marsadm(timeout, "verify", string(res))
		w.checkFalseAlarm(w.nodes[1], w.nodes[1].snapshot(), "after the verify")
	}})
	for _, rule := range []string{"verify", "false-healing"} {
		if !slices.ContainsFunc(r.found, func(f finding) bool { return f.rule == rule }) {
			t.Errorf("findings %.600v, want one of the rule %s", r.found, rule)
		}
	}
}
