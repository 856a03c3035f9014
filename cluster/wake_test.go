package cluster

import (
	"os"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// A command about one resource causes no round of another one, on any node.
func TestCommandWakesOneResource(t *testing.T) { fakeTime(t, testCommandWakesOneResource) }

func testCommandWakesOneResource(t *testing.T) {
	a, b := newPair(t, func(a, b *testNode) { a.cfg.Scan, b.cfg.Scan = time.Hour, time.Hour })
	rounds := func(n *testNode, r symlinktree.Resource) uint64 { return n.node.workers.Get(r).Rounds() }
	run := func(n *testNode, command string) {
		t.Helper()
		if out, code := n.adm(command); code != 0 {
			t.Fatalf("%s on %s: %s", command, n.name, out)
		}
		time.Sleep(time.Second) // of fake time, for the rounds that follow
	}
	a.create("r0")
	b.join("r0", "a")
	b.await("has r0", func() bool { return settled(a, b, "r0") })
	time.Sleep(10 * time.Second)
	for _, n := range []*testNode{a, b} {
		if err := os.WriteFile(n.disk+"1", make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		on      *testNode
		command string
	}{
		{a, "create-resource r1 " + a.disk + "1"}, {b, "join-resource r1 " + b.disk + "1"}, {a, "log-rotate r1"},
		{b, "pause-replay r1"}, {b, "resume-replay r1"}, {b, "invalidate r1"}, {a, "wait-cluster r1"}, {b, "primary r1"},
		{a, "down r1"}, {a, "leave-resource r1"}, {b, "secondary r1"}, {b, "down r1"}, {b, "delete-resource r1 --force"},
	} {
		onA, onB := rounds(a, "r0"), rounds(b, "r0")
		run(step.on, step.command)
		onA, onB = rounds(a, "r0")-onA, rounds(b, "r0")-onB
		if onA+onB > 0 {
			t.Errorf("%s: r0 has had %d rounds on a, and %d on b", step.command, onA, onB)
		}
	}

	// No replicated link tells of these changes.
	before := rounds(b, "r0")
	run(b, "set-retention r0 1h")
	if rounds(b, "r0") == before {
		t.Error("a local setting has not woken its resource")
	}
	before = rounds(a, "r0")
	a.put(schema.Trigger.Of("a").To("1"))
	a.await("wakes all for the trigger of an older marsadm", func() bool { return rounds(a, "r0") > before })
}
