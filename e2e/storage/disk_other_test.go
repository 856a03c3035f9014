//go:build e2e

package storage

import (
	"bytes"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// refused checks that the disk of a node is not used, and that why names the command that helps.
func refused(p *rig.OwnDisks, n *rig.Node, command string) {
	n.T.Helper()
	n.WaitFor("does not use the disk", func() bool { return n.Res("actual-"+n.Name+"/msg-err-other-disk") != "" })
	n.WaitView("is-consistent", "0")
	if out := n.Adm("why", "r0"); !strings.Contains(out, "sampled places differ") || !strings.Contains(out, command) {
		n.T.Errorf("why lacks the differing samples or the command %q:\n%s", command, out)
	}
}

// TestDiskRestored: the disk of a secondary is restored from an older copy while marsd is stopped. marsd does not use
// it until invalidate has synced it.
func TestDiskRestored(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := rig.NewOwnDisks(t)
	p.B.Stop()
	older := rig.ReadFile(t, p.Disk[p.B])
	p.B.Start()
	p.Write(p.A, 2<<20, 256<<10)
	rig.Settle(p.A, p.B)
	p.B.Stop()
	p.Put(p.Disk[p.B], older)
	p.B.Start()
	refused(p, p.B, "marsadm invalidate r0")
	p.B.Adm("invalidate", "r0")
	p.Equal(p.A, p.B)
}

// TestDiskExchanged: after a split brain, the disk of the discarded side is replaced by another one with the same path.
// invalidate must compare the whole disk, not only what was written since the fork.
func TestDiskExchanged(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := rig.NewOwnDisks(t, rig.WithNetwork())
	p.Cluster.Isolate(p.B)
	p.B.Adm("pause-fetch", "r0")
	p.B.Adm("primary", "r0", "--force")
	p.Write(p.B, 0, 4096)
	p.Write(p.A, 0, 4096)
	p.Cluster.Heal()
	p.B.WaitView("is-split-brain", "1")
	p.A.Adm("pause-fetch", "r0")
	p.A.Adm("primary", "r0", "--force") // a's data is kept
	p.A.Adm("resume-fetch", "r0")
	p.B.WaitView("is-primary", "0")
	p.B.Adm("down", "r0")
	p.Put(p.Disk[p.B], p.Random())
	if said := p.B.Adm("invalidate", "r0", "--yes"); !strings.Contains(said, "sampled places differ") {
		t.Errorf("invalidate does not name the differing samples as the reason for a full comparison:\n%s", said)
	}
	p.Equal(p.A, p.B)
}

// TestDiskLinkChanged: the link to the disk is changed by hand to another disk. marsd neither uses nor changes that
// disk.
func TestDiskLinkChanged(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := rig.NewOwnDisks(t)
	other := p.B.Disk("other", rig.OwnDiskSize)
	content := p.Random()
	p.Put(other, content)
	p.B.Stop()
	rig.Tool(t, "ln", "-sfn", other, p.B.Root()+"/resource-r0/data-"+p.B.Name)
	p.B.Start()
	refused(p, p.B, "marsadm invalidate r0")
	if !bytes.Equal(rig.ReadFile(t, other), content) {
		t.Error("marsd has written to the other disk")
	}
	rig.Tool(t, "ln", "-sfn", p.Disk[p.B], p.B.Root()+"/resource-r0/data-"+p.B.Name)
	p.Equal(p.A, p.B)
}
