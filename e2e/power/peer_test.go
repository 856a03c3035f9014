//go:build e2e

package power

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"mars/e2e/internal/crashdisk"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/testutil"
)

// snapshot is the state of the peer at one index of the recorded history.
type snapshot struct {
	index int
	dir   string
}

// peerSnapshot copies /mars and the disk of the peer while it is frozen, so the copy has nothing that the primary sends
// later.
func peerSnapshot(p *power, b *rig.Node, k int) snapshot {
	b.T.Helper()
	b.Freeze()
	defer b.Thaw()
	s := snapshot{dir: b.Path(fmt.Sprintf("copy-%d", k))}
	if err := os.Mkdir(s.dir, 0o700); err != nil {
		b.T.Fatal(err)
	}
	s.index = p.rec.Len()
	p.rec.Mark("peer copied")
	rig.Tool(b.T, "cp", "-a", "--sparse=always", b.Root(), b.Path("disk"), s.dir)
	return s
}

// back restores the peer from the snapshot.
func (s snapshot) back(b *rig.Node) {
	b.T.Helper()
	rig.Tool(b.T, "rm", "-rf", b.Root(), b.Path("disk"))
	rig.Tool(b.T, "cp", "-a", "--sparse=always", filepath.Join(s.dir, "mars"), filepath.Join(s.dir, "disk"), b.Dir)
}

// neverAhead checks that the peer has no part of a log that the primary, which wrote it, has lost in its power cut.
func neverAhead(a, b *rig.Node) error {
	logs, err := filepath.Glob(filepath.Join(b.Root(), "resource-r0", "log-*-"+a.Name))
	if err != nil {
		return err
	}
	for _, name := range logs {
		has, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		own, err := os.ReadFile(filepath.Join(a.Root(), "resource-r0", filepath.Base(name)))
		if err != nil && len(has) > 0 {
			return fmt.Errorf("%s has %d bytes of %s: %w", b.Name, len(has), filepath.Base(name), err)
		}
		if !bytes.HasPrefix(own, has) {
			return fmt.Errorf("%s has %d bytes of %s, but %s, which wrote it, has lost some of them: it has %d bytes", b.Name, len(has), filepath.Base(name), a.Name, len(own))
		}
	}
	return nil
}

// TestPowerCutWithPeer: after a power cut of the primary, the secondary has nothing that the primary lacks. No node
// reports a split brain, and both disks become equal without an operator.
func TestPowerCutWithPeer(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t)
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	cuts := 3
	if testutil.SoakTime(t) > 0 {
		cuts = 60
	}
	s := prepareSweep(t, a, rig.Ext4)
	a.Adm("create-cluster", "--ip="+a.Addr)
	a.Start()
	b.CopySecret(a)
	b.Start()
	b.Adm("join-cluster", a.Name, a.Addr, "--ip="+b.Addr)
	a.CreateResource(a.Path("disk"))
	b.JoinResource(b.Disk("disk", s.Size))
	s.Start(a)
	var list []snapshot
	for k := range cuts {
		s.More(a, 20+s.rnd.IntN(60))
		if k%3 == 1 {
			s.p.rotate()
		}
		list = append(list, peerSnapshot(s.p, b, k))
	}
	s.More(a, 10)
	s.Finish()
	b.Kill()
	s.h = s.p.end()
	b.Bin = a.Bin
	cutter, policies := s.h.Cutter(), crashdisk.Policies()
	for k, snap := range list {
		policy := policies[(2*k)%len(policies)]
		snap.back(b)
		s.p.restore(cutter.Cut(snap.index, policy, s.rnd))
		if err := s.peerCut(snap.index, a, b); err != nil {
			t.Fatalf("cut at %d of %d, %v: %v", snap.index, len(s.h.Entries), policy, err)
		}
		b.Kill()
		s.p.drop()
	}
	// Negative control: the primary has lost its logs.
	snap := list[len(list)-1]
	snap.back(b)
	s.p.mars = loopMount(t, s.p.fs, a.Path("mars.img"), a.Root())
	defer s.p.drop()
	logs, _ := filepath.Glob(filepath.Join(b.Root(), "resource-r0", "log-*"))
	if len(logs) == 0 {
		t.Fatal("the peer has no log, so the negative control cannot work")
	}
	for _, l := range logs {
		if err := os.Truncate(filepath.Join(a.Root(), "resource-r0", filepath.Base(l)), 0); err != nil {
			t.Fatal(err)
		}
	}
	if err := neverAhead(a, b); err == nil {
		t.Error("neverAhead accepts a secondary with more log than the primary")
	}
}

func (s *sweep) peerCut(index int, a, b *rig.Node) error {
	s.T.Helper()
	if err := neverAhead(a, b); err != nil {
		return err
	}
	img, err := s.p.boot(s.Size)
	if err != nil {
		return err
	}
	v, err := s.Journal.CheckImage(bytes.NewReader(img), oracle.Options{AsOf: s.h.Tick(index), Durable: oracle.Flushed, RecordSectors: rig.RecordSectors})
	if err == nil {
		err = v.Err()
	}
	if err != nil {
		return err
	}
	b.StartNoWait()
	rig.Settle(a, b)
	b.WaitView("diskstate", "UpToDate")
	a.WaitView("diskstate", "UpToDate")
	s.NoSplitBrain()
	for _, n := range []*rig.Node{a, b} {
		n.Adm("down", "r0")
		diffs, err := logoracle.Compare(bytes.NewReader(img), bytes.NewReader(rig.ReadFile(s.T, n.Path("disk"))), s.Size, 5)
		if err != nil || len(diffs) > 0 {
			return fmt.Errorf("disk of %s differs from the device after the cut: %v %w", n.Name, diffs, err)
		}
	}
	return nil
}
