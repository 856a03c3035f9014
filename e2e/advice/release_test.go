//go:build e2e

package advice

import (
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestAdviceRefusedPrimary: the secondary skips a release. marsd --check refuses that, and marsadm changes nothing
// beside the old marsd. After a restart the two nodes refuse each other, and the primary does not count as down.
func TestAdviceRefusedPrimary(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.Bin = rig.ReleasedBin(t, rig.RefusedRelease)
	b.Bin = a.Bin
	c.Form()
	_, disks := rig.Replicate(a, b, rig.MiB)
	before := a.OverwriteAll(rig.MiB, 'A')
	rig.Settle(a, b)

	b.Bin = rig.Bin
	if said, err := b.Marsd("--check").CombinedOutput(); err == nil || !strings.Contains(string(said), "hosta runs version") {
		t.Errorf("marsd --check accepts the upgrade beside a running hosta: %v: %s", err, said)
	}
	rig.WantSaid(b, 1, "which cannot work with version", "set-sync-durable", "r0", "on")
	if _, said, _ := b.Try("status"); !strings.Contains(said, "this node refuses all changes") {
		t.Errorf("status does not warn of the old marsd: %s", said)
	}
	b.Stop()
	b.Start()
	image := a.OverwriteAll(rig.MiB, 'B')
	operator.Finds(b, "release-differs", nil)
	a.WaitFor("logs the advice", func() bool { return strings.Contains(a.Log(), "upgrade marsd on hosta") })
	rig.WantSaid(b, 1, "it is not down", "failover", "r0", "--yes")
	rig.WantSaid(b, 1, "it is not down", "primary", "r0", "--yes")
	rig.WantSaid(b, 0, "it is not down", "primary", "r0", "--force", "--dry-run")
	if strings.Contains(a.Log(), "cluster secret") {
		t.Error("hosta takes the refusal for a wrong secret")
	}
	rig.Same(t, "the disk of the refusing node", rig.ReadFile(t, disks[b]), before)

	a.Bin = rig.Bin
	operator.Follow(b, "release-differs")
	operator.IsFine(c)
	rig.EqualDisks(t, image, a, disks)
}

// TestRefusedSecondaryConfirmsNothing: a secondary goes back by two releases, although the tree of the primary still has
// its newer one. It gets no log, so it cannot confirm a commit from its page cache.
func TestRefusedSecondaryConfirmsNothing(t *testing.T) {
	testutil.Long(t)
	c, a, b := advisedPair(t, rig.MiB)
	a.Adm("set-sync-mode", "r0", "sync")
	b.Stop()
	b.Bin = rig.ReleasedBin(t, rig.RefusedRelease)
	b.Start()
	client := a.Client()
	defer client.Close()
	if err := client.Write(t.Context(), make([]byte, 4096), 0); err != nil {
		t.Fatal(err)
	}
	flushed := make(chan error, 1)
	go func() { flushed <- client.Flush(t.Context()) }()
	operator.Finds(a, "release-differs", nil)
	b.WaitFor("reports the refusal", func() bool {
		said, _, code := b.Try("check")
		return code != 0 && strings.Contains(said, "upgrade marsd on hostb")
	})
	operator.Finds(a, "flush-waits", nil)
	if len(flushed) > 0 {
		t.Fatal("the refused secondary has confirmed a commit")
	}

	b.Stop()
	b.Bin = rig.ReleasedBin(t, rig.PreviousRelease) // only its own tree tells of this change
	b.Start()
	a.WaitFor("has confirmed the commit", func() bool { return len(flushed) > 0 })
	if err := <-flushed; err != nil {
		t.Fatal(err)
	}
	operator.IsFine(c)
}

// TestJoinOfRefusedRelease: a join between incompatible releases fails with the advice, whichever of them joins. The
// cluster does not learn of that node.
func TestJoinOfRefusedRelease(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for old, name := range []string{"the cluster is old", "the new node is old"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
			a, b := c.Nodes[0], c.Nodes[1]
			c.Nodes[old].Bin = rig.ReleasedBin(t, rig.RefusedRelease)
			a.Adm("create-cluster", "--ip="+a.Addr)
			a.Start()
			b.CopySecret(a)
			b.Start()
			_, said, code := b.Try("join-cluster", a.Name, a.Addr, "--ip="+b.Addr, "--timeout=20")
			if code == 0 || !strings.Contains(said, "upgrade marsd on "+c.Nodes[old].Name) {
				t.Errorf("join-cluster exits with %d: %s", code, said)
			}
			if addr := a.Link("ips/ip-" + b.Name); addr != "" {
				t.Errorf("the cluster has the address %s of the refused node", addr)
			}
		})
	}
}
