package cluster

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/cluster/command/rules"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/testkit/mutants"
	"mars/symlinktree"
)

// switches returns the switches of r0 on the node, with their stamps.
func (n *testNode) switches() []schema.Value[bool] {
	return lists.Map(rules.CloseOrder, func(sw schema.Flag) schema.Value[bool] { return sw.Of("r0", n.name).Read(n.node.tree) })
}

// killDuringRejoin kills a right after its rejoin has discarded the replica.
func (x votingTrio) killDuringRejoin() {
	x.loseWrites()
	stop := x.files.Notify(func(name string) {
		cursor := filepath.Base(name) == "syncstatus-a"
		if cursor && x.a.get(d0+"syncstatus-a") == "0" {
			x.files.dead.Store(true)
		}
	})
	x.network.Heal()
	x.a.await("discards its replica", x.files.dead.Load)
	x.a.kill()
	stop()
	x.files.dead.Store(false)
}

// An invalidation by marsd writes no switch, even if it is interrupted, and one that is turned off meanwhile stays off.
func TestInvalidationLeavesSwitches(t *testing.T) { fakeTime(t, testInvalidationLeavesSwitches) }

func testInvalidationLeavesSwitches(t *testing.T) {
	x := newVotingTrio(t, nil)
	a := x.a
	before := a.switches()
	x.killDuringRejoin()
	a.put(d0+"todo-a/sync", "0")
	a.start()
	a.awaitLink(schema.Resyncing.Of("r0", "a").Path, "")
	a.awaitLink(actualA+"is-attached", "1")
	for i, now := range a.switches() {
		sw := rules.CloseOrder[i]
		if paused := sw == schema.AllowSync; now.V == paused || (!paused && now.Stamp != before[i].Stamp) {
			t.Errorf("%s is %+v, and was %+v", sw.Of("r0", "a").Path, now, before[i])
		}
	}
	a.put(d0+"todo-a/sync", "1")
	a.awaitRejoin(x.b, "LM")
}

// Version 0.6 closes the disk by the switches. Its half done invalidation is completed after the upgrade.
func TestInvalidationOfOlderRelease(t *testing.T) { fakeTime(t, testInvalidationOfOlderRelease) }

func testInvalidationOfOlderRelease(t *testing.T) {
	x := newVotingTrio(t, nil)
	x.killDuringRejoin()
	x.a.edit(func(tr *symlinktree.Tree) error {
		begun := schema.Resyncing.Of("r0", "a").Read(tr).Stamp
		for _, sw := range rules.CloseOrder {
			if err := tr.SetAt(sw.Of("r0", "a").Path, "0", begun); err != nil {
				return err
			}
		}
		return nil
	})
	x.a.start()
	x.a.awaitRejoin(x.b, "LM")
}

// Version 0.6 opens the disk of an interrupted invalidation if it has a position, so no link may change beside one.
func TestInvalidationChangesHistoryWithoutPosition(t *testing.T) {
	fakeTime(t, testInvalidationChangesHistoryWithoutPosition)
}

func testInvalidationChangesHistoryWithoutPosition(t *testing.T) {
	x := newVotingTrio(t, nil)
	a := x.a
	x.killDuringRejoin()
	positions := make(chan string, 1000)
	x.files.Notify(func(name string) {
		base := filepath.Base(name)
		isHistory := base == "skip-check-a" || (strings.HasPrefix(base, "version-") && strings.HasSuffix(base, "-a"))
		if isHistory && a.get(actualA+"is-attached") == "0" {
			positions <- a.get(d0 + "replay-a")
		}
	})
	a.start()
	a.awaitRejoin(x.b, "LM")
	if len(positions) == 0 {
		t.Fatal("the history has not changed")
	}
	for range len(positions) {
		if at := <-positions; at != "" {
			t.Errorf("the history has changed beside the position %s", at)
		}
	}
}

// A failover to the pre-resync snapshot ends an invalidation that waits for the dead primary, and nothing closes the
// disk afterwards.
func TestRestoreEndsInvalidation(t *testing.T) { fakeTime(t, testRestoreEndsInvalidation) }

func testRestoreEndsInvalidation(t *testing.T) {
	x := newVotingTrio(t, nil)
	a := x.a
	x.killDuringRejoin()
	x.b.kill()
	a.start()
	time.Sleep(2 * time.Second) // in fake time; the invalidation now waits for b
	requested := time.Now()
	a.put(d0+"todo-a/sync", "0", d0+"todo-a/kept-state", "restore", d0+"todo-a/attach", "1") // the pause bars a new rejoin
	a.awaitLink(schema.Resyncing.Of("r0", "a").Path, "")
	if waited := time.Since(requested); waited > 5*time.Second {
		t.Errorf("the failover has waited %v for the invalidation", waited)
	}
	a.await("has its old content", func() bool { return a.get(actualA+"is-attached") == "1" && a.get(d0+"syncstatus-a") != "0" })
	opened := schema.IsAttached.Of("r0", "a").Read(a.node.tree)
	time.Sleep(time.Minute) // longer than an invalidation waits for a peer
	if now := schema.IsAttached.Of("r0", "a").Read(a.node.tree); now.Stamp != opened.Stamp || a.byteAt('L'<<16) != 'L' {
		t.Errorf("the disk was closed or changed: %+v, and was %+v", now, opened)
	}
}

// switchMutants are the negative control of TestInvalidationLeavesSwitches.
var switchMutants = mutants.Group{
	Run: "TestInvalidationLeavesSwitches",
	Mutants: []mutants.Mutant{
		{Name: "marsd turns on a switch that the administrator has turned off",
			In: "controller.resyncer.oldSwitches", Old: "!now.V && now.Stamp == begun", New: "!now.V && now.Stamp >= begun"},
	},
}
