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

// repairFlippedBit changes one bit of a disk. The scrub before it has stored the checksums that tell the intact copy.
func (w *world) repairFlippedBit(members []*node) {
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
		w.checkFalseAlarm(w.nodes[0], w.nodes[0].snapshot(), "after the verify")
	}})
	if len(r.found) == 0 || r.found[0].rule != "verify" {
		t.Errorf("findings %.600v, want a false alarm first", r.found)
	}
}
