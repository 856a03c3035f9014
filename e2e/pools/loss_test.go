//go:build e2e

package pools

import (
	"os"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestPoolMoveKeepsData: a move does not lose the only right copy, and neither does a repair that chooses the wrong one.
func TestPoolMoveKeepsData(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.PoolCluster(t, []string{"limit=16M", "limit=16M", "limit=16M"}, rig.FastArgs...)
	a, b, c := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	rig.TurnChecksumsOff(a, b)
	rig.FlipBit(t, a.PoolDisks()[0], 500_000)
	rig.WantSaid(a, 1, "the copy on hostb of ranges that differ", "move", "r0", "hostb", "hostc")
	b.WaitView("diskstate", "Differs")
	rig.WantSaid(b, 6, "can have wrong content", "snapshot", "r0", "--", "true")
	rig.WantSaid(b, 1, "has found the copy of hostb different", "rehearse", "r0", "--", "true")
	if b.Res("actual-hostb/rehearsed") == "" {
		t.Error("the failed rehearsal is not recorded")
	}
	rig.WantSaid(a, 1, "is no member", "verify", "r0", "--repair", "--from=hostx")
	_, choice, _ := strings.Cut(a.Adm("verify", "r0", "--repair", "--from=hosta"), "to choose those of hostb, on hosta: marsadm ")
	choice, _, _ = strings.Cut(choice, "\n")
	rig.WantSaid(b, 1, "only the primary", strings.Fields(choice)...)
	rig.WantSaid(a, 0, "1 of 1 kept sectors", strings.Fields(choice)...)
	a.Adm("cron", "--keep-backup-hours=0")
	rig.WantSaid(a, 1, "until cron deletes them", strings.Fields(choice)...)
	a.Adm("move", "r0", "hostb", "hostc")
	cl.HasPoolDisks(1, 0, 1)
	c.StoresInPool(make([]byte, rig.MiB))
}

// TestPoolMoveTakesRecoveryWindowAlong: the new replica has the snapshots, moments, marks and settings of the old one.
func TestPoolMoveTakesRecoveryWindowAlong(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.PoolCluster(t, []string{"limit=16M", "limit=16M", "limit=16M"}, rig.FastArgs...)
	a, b, c := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostc")
	c.Adm("set-retention", "r0", "1h")
	marked := a.FillDevice("r0", rig.MiB, 'A')
	a.Adm("mark", "r0", "good")
	yearEnd := a.FillDevice("r0", rig.MiB, 'B')
	c.StoresInPool(yearEnd)
	c.Adm("snapshot", "r0", "yearend")
	a.FillDevice("r0", rig.MiB, 'C')
	c.Adm("set-replay-delay", "r0", "1")
	a.Adm("wait-cluster")
	rig.WantSaid(a, 0, `"text": "r0 loses the snapshots on hostc: yearend"`, "delete-resource", "r0", "--dry-run", "--json", "--yes")
	rig.WantSaid(a, 0, `"DRY_RUN: would copy the snapshots and the recovery window of hostc to hostb"`, "evacuate", "hostc", "--dry-run", "--json")
	c.Adm("down", "r0")
	rig.WantSaid(a, 1, "the snapshots on hostc: yearend; the recovery window on hostc", "evacuate", "hostc")
	c.Adm("up", "r0")
	c.Adm("set-protection", "r0", "on")
	rig.WantSaid(a, 1, "run the command on hostc", "evacuate", "hostc")
	if out, warnings, code := c.Try("evacuate", "hostc"); code != 0 || strings.Contains(warnings, "loses") || !strings.Contains(out, "hostb protects") {
		t.Fatalf("exit code %d: %s%s", code, out, warnings)
	}
	cl.HasPoolDisks(1, 1, 0)
	if retention, delay := b.Res("local-hostb/retention"), b.Adm("get-replay-delay", "r0"); retention != "3600,0,0" || strings.TrimSpace(delay) != "1" {
		t.Errorf("the new replica has the retention %q and the delay %q", retention, delay)
	}
	rig.Same(t, "the snapshot", b.Content("r0@yearend"), yearEnd)
	a.Adm("rewind", "r0", "--to=good")
	a.StoresInPool(marked)
}

// TestPoolMoveKeepsLostVolume: the disk of a volume that a failover has left behind outlasts the move of its replica.
func TestPoolMoveKeepsLostVolume(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.PoolCluster(t, []string{"limit=16M", "limit=16M", "limit=16M"}, rig.FastArgs...)
	a, b := cl.Nodes[0], cl.Nodes[1]
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta")
	if err := os.WriteFile(b.Path("own-disk"), make([]byte, rig.MiB), 0o600); err != nil {
		t.Fatal(err)
	}
	b.Adm("join-resource", "r0", b.Path("own-disk"))
	b.WaitView("is-consistent", "1")
	a.Adm("add-volume", "r0", "wal", "--size=1M")
	wal := a.FillDevice("r0.wal", rig.MiB, 'W')
	a.StoresInPool(wal)
	b.WaitFor("has the whole log", func() bool {
		at := a.Res("replay-hosta")
		return strings.HasSuffix(at, ",0") && b.Res("replay-hostb") == at
	})
	a.Stop()
	b.Adm("failover", "r0", "--yes")
	a.Start()
	a.WaitFor("follows hostb", func() bool { return strings.Contains(a.Res("replay-hosta"), "hostb") })
	b.Adm("evacuate", "hosta")
	cl.HasPoolDisks(1, 0, 1)
	a.StoresInPool(wal)
}

// TestCloneOfCutOffMember: a member that cannot reach its primary clones its present content only with consent.
func TestCloneOfCutOffMember(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.PoolCluster(t, []string{"limit=16M", "limit=16M"}, rig.FastArgs...)
	a, b := cl.Nodes[0], cl.Nodes[1]
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	image := a.FillDevice("r0", rig.MiB, 'a')
	rig.Settle(a, b)
	a.Kill()
	b.WaitFor("misses its primary", func() bool {
		_, errs, _ := b.Try("clone", "r0", "r1", "--on=hostb", "--dry-run")
		return strings.Contains(errs, "is unreachable, so the clone can lack the latest writes")
	})
	rig.WantSaid(b, 1, "add --yes", "clone", "r0", "r1", "--on=hostb")
	cl.HasPoolDisks(1, 1)
	b.Adm("clone", "r0", "r1", "--on=hostb", "--yes")
	rig.WantDevice(b, "r1", image)
}
