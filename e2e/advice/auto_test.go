//go:build e2e

package advice

import (
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// advisedStandby starts a long test with a primary, its standby and a witness.
func advisedStandby(t *testing.T, mode string, options ...string) (cl *rig.Cluster, a, b, witness *rig.Node) {
	testutil.Long(t)
	t.Parallel()
	cl = rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	a, b, witness = cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	rig.Replicate(a, b, 4*rig.MiB)
	a.Adm("set-sync-mode", "r0", mode)
	a.Adm("set-voters", a.Name, b.Name, witness.Name)
	a.Adm(append([]string{"set-auto-failover", "r0", "on", "--min-copies=1"}, options...)...)
	operator.Explains(b, "would fail over to hostb")
	return cl, a, b, witness
}

// TestAdviceVoters takes the voters away one by one, and finally follows the steps for a lost quorum.
func TestAdviceVoters(t *testing.T) {
	cl, a, b, witness := advisedStandby(t, "sync")
	witness.Kill()
	operator.Explains(a, "so losing the primary hosta would also lose the quorum")
	b.Kill()
	operator.Finds(a, "fenced", func(p operator.Advice) bool { return p.Next == "on hostb: systemctl start marsd" })
	operator.Follow(a, "no-quorum")
	witness.Stop()
	operator.Follow(a, "voter-missing")
	operator.IsFine(cl)

	witness.Kill()
	a.Kill()
	rig.WantSaid(b, 1, "marsadm set-voters --force none", "failover", "r0", "--force")
	b.Adm("set-voters", "--force", "none")
	if b.Failover("", "r0").Failover[0].KeepsConfirmed {
		t.Error("without the role record nothing proves that hostb has all flushed writes")
	}
	b.Adm("set-sync-mode", "r0", "async")
	rig.WriteAt(t, b, 0, 'B')
}

// TestAdviceNoStandby repairs the settings, and takes over by hand with and without a standby.
func TestAdviceNoStandby(t *testing.T) {
	_, a, b, _ := advisedStandby(t, "sync")
	a.Adm("set-auto-failover", "r0", "on", "--to=hosta")
	operator.Follow(a, "no-standby")
	a.Adm("set-sync-mode", "r0", "sync", "2", "--force")
	operator.Follow(a, "sync-copies-missing")
	a.Ln(`{"switch":"pause","flapped":true}`, "resource-r0/defaults/auto-failover")
	operator.Follow(a, "failover-paused")

	a.Adm("set-auto-failover", "r0", "pause", "--to=hostb")
	operator.Explains(b, "automatic failover is paused")
	a.Kill()
	operator.Explains(b, "fail over on hostb: marsadm failover r0")
	if r := b.Failover("", "r0"); !r.Failover[0].KeepsConfirmed || r.Warnings != "" {
		t.Errorf("the failover to a standby reports %+v", r)
	}
	rig.WriteAt(t, b, 0, 'B')
	a.Start()
	rig.Settle(b, a)
	b.Kill()
	operator.Explains(a, "marsadm failover --force r0")
	rig.WantSaid(a, 1, "which is no standby", "failover", "r0")
	if a.Failover("", "r0", "--force").Failover[0].KeepsConfirmed {
		t.Error("a member that is no standby was promised all flushed writes")
	}
	rig.WriteAt(t, a, 0, 'A')
}

// TestAdviceFailover: only the users of the old primary need an operator.
func TestAdviceFailover(t *testing.T) {
	cl, a, b, _ := advisedStandby(t, "async", "--max-loss=1m")
	user := a.Client()
	a.Freeze()
	operator.Explains(b, "failed over from hosta to hostb because hosta was unreachable", "rejoins without a command")
	a.Thaw()
	operator.Finds(a, "device-stale", func(p operator.Advice) bool { return !strings.Contains(p.Next, "close-device") })
	cl.Cure = func() { user.Close() }
	operator.Follow(a, "device-stale", "split-brain-rejoins")
	operator.Explains(a, "would fail over to hosta")
	b.WaitFor("records the takeover", func() bool {
		return strings.Contains(rig.OneLine(b.Adm("history", "r0")), "was unreachable, and lost at most 60 s of writes")
	})
}
