//go:build e2e

package role

import (
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// patient keeps a busy machine from dropping the standby before a fault that a test cannot repeat.
const patient = "--after=15s"

// TestAutoLeavesFailedDisk: the role leaves a primary whose disk fails, and a client on that node sees no error.
func TestAutoLeavesFailedDisk(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 3)
	a, b := c.Nodes[0], c.Nodes[1]
	const size = 32 * rig.MiB
	disk := rig.NewSickDisk(a, size)
	t.Cleanup(a.End)
	a.CreateResource(disk.Path)
	b.JoinResource(b.Disk("disk", size))
	enableAuto(c, "async", "--max-loss=15s", patient)
	writer := startSequence(a, "r0", 50*time.Millisecond)
	lap := rig.Stopwatch(t)
	disk.Die()
	b.WaitFor("is primary", func() bool { return isPrimary(b) })
	lap("the role has moved")
	writer.finish()
}

// TestAutoLeavesFailedRoot: the standby takes over from a primary whose /mars fails or hangs, and a client on the witness
// only pauses. After a repair the old primary rejoins.
func TestAutoLeavesFailedRoot(t *testing.T) {
	for name, fault := range rootFaults {
		t.Run(name, func(t *testing.T) {
			a, b, disk := primaryOnOwnDisk(t, 3, 32*rig.MiB)
			p, witness := enableAuto(a.Cluster, "sync", patient), a.Cluster.Nodes[2]
			witness.Adm("open-device", "r0")
			writer := startSequence(witness, "r0", 50*time.Millisecond)
			lap := rig.Stopwatch(t)
			repair := fault(a, disk)
			if !p.awaitFailover() {
				t.Fatal("the failed primary has dropped its standby")
			}
			lap("the role has moved")
			writer.continues(0)
			lap("the client continues")
			if list := recordOf(b, "r0").Takeovers; len(list) != 1 || list[0].Cause != schema.CauseLog {
				t.Errorf("takeovers %+v, want one because of the log", list)
			}
			if repair == nil {
				a.Kill()
			} else {
				repair()
				p.awaitStandby()
			}
			writer.finish()
		})
	}
}

// TestAutoWithoutQuorum: the loss of the quorum stops a client only when the standby fails, too. New voters let it
// continue, and decide the next takeover.
func TestAutoWithoutQuorum(t *testing.T) {
	p := enableAuto(newReplicated(t, 5), "sync", patient)
	a, b, witness := p.Nodes[0], p.Nodes[1], p.Nodes[2]
	witness.Adm("open-device", "r0")
	writer := startSequence(witness, "r0", 50*time.Millisecond)
	p.Nodes[3].Kill()
	p.Nodes[4].Kill()
	writer.continues(p.record.Limits.After + time.Second)
	p.wantSameTerm("the loss of the quorum")

	b.Kill()
	a.WaitFor("is fenced, and misses the quorum", func() bool { return statusOf(a).Fenced && statusOf(a).NoQuorum })
	rig.WantSaid(a, 1, "is fenced", "mark", "r0", "doomed")
	b.Start()
	a.Adm("set-voters", "--force", a.Name, b.Name, witness.Name)
	writer.continues(0)
	for _, n := range []*rig.Node{a, b} {
		n.WaitFor("has a record of the new voters", func() bool { return recordOf(n, "r0").Group > p.record.Group })
	}
	p.awaitStandby()
	a.Kill()
	if !p.awaitFailover() {
		t.Fatal("the primary has dropped its standby")
	}
	writer.finish()
}
