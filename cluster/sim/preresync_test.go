package sim

import (
	"fmt"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// Parts of the stories in which b loses its source a.
const (
	lagsBehind  = "write r 0 4;sleep 1s;b: pause-fetch r;write r 0 18;a: log-rotate r;write r 17 1;sleep 1s;"
	hasDiverged = "must b: primary r;write r 0 4;sleep 1s;isolate b;write r 0 18;fail-over a;write r 0 2;b: log-rotate r;write r 1 1;mend;"
	copiesSome  = "half-sync b;write r 16 1;sleep 1s;finds b state-kept;"
	deletesLogs = "a: log-rotate r;write r 3 1;a: log-rotate r;write r 4 1;a: log-rotate r;write r 5 1;sleep 3s;a: log-delete-all r --force;sleep 1s;"
	losesSource = "stop a;fall-back b;role b;"
	seesSplit   = "write r 2 1;mend;finds a split-brain;finds b split-brain"
)

// preResyncSnapshotStories has scenarios of two members, with steps separated by semicolons.
var preResyncSnapshotStories = map[string]string{
	"lagging replica": "b: snapshot r s;" + lagsBehind + copiesSome +
		"refuse b: failover r --force;stop a;refuse b: failover r;finds b kept-state-only;refuse b: failover r --force --max-loss=1s;" +
		"fall-back b;role b;" + seesSplit,
	"old primary":             "b: set-retention r 1h;" + hasDiverged + copiesSome + losesSource + seesSplit,
	"logs deleted":            lagsBehind + copiesSome + deletesLogs + losesSource + seesSplit,
	"own logs deleted":        hasDiverged + copiesSome + deletesLogs + losesSource + seesSplit,
	"power cut in the sync":   lagsBehind + copiesSome + "power-cut b;" + losesSource + seesSplit,
	"invalidated twice":       lagsBehind + copiesSome + "a: set-resource-traffic-limit r sync 1;must b: invalidate r --full;" + losesSource + seesSplit,
	"invalidated by the peer": lagsBehind + "a: set-resource-traffic-limit r sync 8;must a: invalidate r --host=b;sleep 2s;" + losesSource + seesSplit,
	"after emergency mode": "must a: set-auto-resync r off;write r 0 4;sleep 1s;a: set-emergency-limit r 100;sleep 3s;write r 0 18;" +
		"a: set-emergency-limit r 0;sleep 8s;" + copiesSome + losesSource + seesSplit,
	"before the sync end": lagsBehind + copiesSome + "b: pause-fetch r;write r 0 1;write r 15 1;b: resume-sync r;sleep 15s;" + losesSource + seesSplit,
	"replay alone has overwritten it": lagsBehind + "b: pause-sync r;a: set-resource-traffic-limit r sync 1;must b: invalidate r;b: pause-sync r;" +
		"write r 0 14;sleep 3s;crash b;" + losesSource + seesSplit,
	"at the end of a deleted log": "write r 0 4;sleep 1s;b: pause-replay r;a: log-rotate r;write r 0 18;sleep 1s;b: set-replay-delay r 3600;" +
		copiesSome + "a: log-delete-all r --force;sleep 1s;b: set-replay-delay r 0;" + losesSource,
	"device has grown": lagsBehind + copiesSome + "a: resize r 96K --force;write r 20 1;sleep 1s;" + losesSource + seesSplit,
	"two volumes":      "must a: add-volume r wal /dev/wal 68K;must b: add-volume r wal /dev/wal;sleep 3s;" + lagsBehind + "write r.wal 0 2;" + copiesSome + losesSource + seesSplit,
	"no space": lagsBehind + "a: set-resource-traffic-limit r sync 1;must b: invalidate r;b: pause-sync r;" +
		"fill-snapshots b;write r 0 18;finds b kept-state-full;must b: resume-sync r --yes;finds b kept-state-lost;" +
		"stop a;refuse b: failover r --force",
	"disk exchanged": lagsBehind + copiesSome + "stop b;exchange-disk b;boot b;sleep 2s;a: set-resource-traffic-limit r sync 1;" +
		"must b: invalidate r --full;finds b kept-state-lost",
	"sync ends": "b: snapshot r s;" + lagsBehind + copiesSome,
}

func playPreResyncSnapshot(t *testing.T, steps string, log *record) *result {
	s := &scenario{seed: 1, nodes: 2, members: 2, steps: strings.Split(strings.TrimSuffix(steps, ";"), ";")}
	return s.play(t, options{log: log})
}

// testPreResyncSnapshot plays a story as a subtest.
func testPreResyncSnapshot(cases *cases, name, steps string) {
	cases.run(name, func(t *testing.T) {
		log := &record{}
		if r := playPreResyncSnapshot(t, steps, log); len(r.found) > 0 {
			t.Errorf("%.1200v\nwhat happened: %s", r.found[0], log.save("kept-"+strings.ReplaceAll(name, " ", "-")))
		}
	})
}

func TestPreResyncSnapshot(t *testing.T) {
	cases := newCases(t, "old primary", "power cut in the sync")
	for name, steps := range preResyncSnapshotStories {
		testPreResyncSnapshot(cases, name, steps)
	}
}

// interruptedRestore is the story in which a fault hits b at a file operation of its restore.
func interruptedRestore(op int, fault string) string {
	return "b: snapshot r s;" + hasDiverged + copiesSome + fmt.Sprintf("stop a;fall-back b %d %s;role b;", op, fault) + seesSplit
}

// abandonedRestore is the story in which the primary returns after an interrupted restore, which nothing repeats.
func abandonedRestore(op int) string {
	return lagsBehind + copiesSome + fmt.Sprintf("stop a;break-restore b %d crash;mend", op)
}

// cancelledRestore is the story in which marsadm down cancels the interrupted restore of a discarded branch.
func cancelledRestore(op int) string {
	return hasDiverged + copiesSome + fmt.Sprintf("stop a;break-restore b %d crash;mend;sleep 2s;b: up r;sleep 20s;", op) +
		"must b: wait-resource r is-consistent"
}

// TestInterruptedRestore kills marsd, or cuts the power, between the order to restore and the device.
func TestInterruptedRestore(t *testing.T) {
	const inTheMiddle = "power-cut in the middle"
	cases := newCases(t, inTheMiddle)
	testPreResyncSnapshot(cases, inTheMiddle, interruptedRestore(restoreOps/2, "power-cut"))
	stride := testutil.ByTier(23, 23, 1)
	for i, fault := range []string{"power-cut", "crash"} {
		for op := 1 + (int(testutil.Seed(t)%1000)+70+40*i)%stride; op <= restoreOps; op += stride {
			testPreResyncSnapshot(cases, fmt.Sprint(fault, " at ", op), interruptedRestore(op, fault))
			if fault == "crash" {
				testPreResyncSnapshot(cases, fmt.Sprint("abandoned at ", op), abandonedRestore(op))
				testPreResyncSnapshot(cases, fmt.Sprint("cancelled at ", op), cancelledRestore(op))
			}
		}
	}
}

// preResyncSnapshotMutants has the story that notices each mistake of mutants.Product about the kept state.
var preResyncSnapshotMutants = map[string]string{
	"state-not-kept":           preResyncSnapshotStories["old primary"],
	"sync-saves-nothing":       preResyncSnapshotStories["old primary"],
	"state-ends-with-copy":     preResyncSnapshotStories["before the sync end"],
	"state-never-released":     preResyncSnapshotStories["sync ends"],
	"overwritten-disk-unknown": preResyncSnapshotStories["replay alone has overwritten it"],
	"position-not-restored":    preResyncSnapshotStories["old primary"],
	"history-not-restored":     preResyncSnapshotStories["own logs deleted"],
	"lineage-not-restored":     preResyncSnapshotStories["logs deleted"],
	"lost-state-offered":       preResyncSnapshotStories["no space"],
	"kept-links-deleted":       preResyncSnapshotStories["logs deleted"],
}

// interruptionMutants has the story for each mistake that shows only if the restore is interrupted at the right moment.
var interruptionMutants = map[string]func(op int) string{
	"restore-not-flushed":  func(op int) string { return interruptedRestore(op, "power-cut") },
	"restore-keeps-cursor": abandonedRestore,
	"restore-not-resumed":  cancelledRestore,
}

// noticePreResyncSnapshotMutant is TestProductMutant for these mistakes. It returns false for others.
func noticePreResyncSnapshotMutant(t *testing.T) bool {
	var stories []string
	if steps, ok := preResyncSnapshotMutants[*productMutant]; ok {
		stories = append(stories, steps)
	}
	for op := 40; op < restoreOps && interruptionMutants[*productMutant] != nil; op += 7 {
		stories = append(stories, interruptionMutants[*productMutant](op))
	}
	for _, steps := range stories {
		if r := playPreResyncSnapshot(t, steps, &record{}); len(r.found) > 0 {
			t.Logf("%s: %.300v", *productMutant, r.found[0])
			return true
		}
	}
	if stories != nil {
		t.Errorf("%s was not noticed", *productMutant)
	}
	return stories != nil
}
