//go:build e2e

package power

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"mars/e2e/internal/crashdisk"
	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/format/value"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// stable returns the position that replay on n must have made durable before a cut: the last but one that was
// published.
func (s *sweep) stable(n *rig.Node, index int) symlinktree.Replay {
	s.T.Helper()
	var stable, last symlinktree.Replay
	for _, e := range s.h.Entries[:index] {
		link, ok := strings.CutPrefix(e.Text, "replay-"+n.Name+" ")
		if !ok {
			continue
		}
		at, err := value.ParseReplay(link)
		if err != nil {
			s.T.Fatal(err)
		}
		stable, last = last, at
	}
	stable.Len = 0
	return stable
}

// notBack checks that replay on n continues at the stable position or later after a power cut.
func (s *sweep) notBack(n *rig.Node, index int) error {
	s.T.Helper()
	own, err := value.ParseReplay(n.Res("replay-" + n.Name))
	if err != nil {
		return err
	}
	own.Len = 0
	if was := s.stable(n, index); symlinktree.CompareReplay(own, was) < 0 {
		return fmt.Errorf("replay of %s has fallen back from %s to %s", n.Name, was, own)
	}
	return nil
}

// TestPowerCutOfSecondary: the power of the secondary fails during replay, while replay is paused, with a backlog, and
// during a full sync. Replay continues at its old position, the disk matches the log, and both disks become equal
// without an operator.
func TestPowerCutOfSecondary(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t)
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	cuts := 3
	if testutil.SoakTime(t) > 0 {
		cuts = 60
	}
	s := prepareSweep(t, b, rig.Ext4)
	s.joinPrimary(a, b)
	s.p.watch()
	s.Start(a)
	var list []snapshot
	for k := range cuts {
		b.Adm([]string{"resume-replay", "pause-replay", "resume-replay"}[k%3], "r0")
		s.More(a, 20+s.rnd.IntN(60))
		if k%3 == 1 {
			a.Adm("log-rotate", "r0")
		}
		for i := 0; k == cuts-1 && i < 2; i++ { // so that the first cut is older than the stable position of the last one
			at := s.Position(b)
			b.WaitFor("replay advances", func() bool { return s.Position(b) != at })
		}
		list = append(list, peerSnapshot(s.p, a, k))
	}
	s.Unsynced(b)
	a.Adm("set-traffic-limit", "sync", "500") // the full sync must still run at the cut
	b.Hand("ln -sfn 1 resource-r0/todo-%s/sync", b.Name)
	b.WaitFor("has synced a part of its disk", func() bool { return b.Res("syncstatus-"+b.Name) != "0" })
	if !scenario.Syncing(b) {
		t.Error("the full sync has ended before the power cut")
	}
	list = append(list, peerSnapshot(s.p, a, cuts))
	s.More(a, 10)
	s.cutSecondary(list, a, b)
	// Negative control: at the time of the last cut the secondary has only what it had at the first one.
	s.p.restore(s.h.Cutter().Cut(list[0].index, crashdisk.None, s.rnd))
	defer s.p.drop()
	if err := s.notBack(b, list[cuts].index); err == nil {
		t.Error("notBack accepts a secondary that has lost replayed data")
	}
}

// joinPrimary creates the cluster and the resource on a. The node b, which has the crash disks, joins them.
func (s *sweep) joinPrimary(a, b *rig.Node) {
	s.T.Helper()
	s.Disks[a] = a.Path("disk")
	if err := os.WriteFile(s.Disks[a], s.Base, 0o600); err != nil {
		s.T.Fatal(err)
	}
	a.Adm("create-cluster", "--ip="+a.Addr)
	a.Start()
	b.CopySecret(a)
	b.Start()
	b.Adm("join-cluster", a.Name, a.Addr, "--ip="+b.Addr)
	a.CreateResource(s.Disks[a])
	b.JoinResource(s.Disks[b])
}

// cutSecondary ends the load, and checks a power cut of b at each snapshot of its primary a.
func (s *sweep) cutSecondary(list []snapshot, a, b *rig.Node) {
	s.T.Helper()
	s.Finish()
	a.Kill()
	s.h = s.p.end()
	a.Bin = b.Bin
	cutter := cutterFor(s.h, s.p.fs)
	policies := crashdisk.Policies()
	for k, snap := range list {
		policy := policies[(2*k)%len(policies)]
		snap.back(a)
		s.p.restore(cutter.Cut(snap.index, policy, s.rnd))
		if err := s.secondaryCut(snap.index, a, b); err != nil {
			s.T.Fatalf("cut at %d of %d, %v: %v", snap.index, len(s.h.Entries), policy, err)
		}
		a.Kill()
		s.p.drop()
	}
}

func (s *sweep) secondaryCut(index int, a, b *rig.Node) error {
	s.T.Helper()
	if err := s.notBack(b, index); err != nil {
		return err
	}
	inSync := scenario.Syncing(b)
	a.StartAlone()
	a.Adm("wait-resource", "r0", "is-device")
	b.StartNoWait()
	if !inSync {
		b.WaitView("is-attach", "1")
		// First replay completes the writes that the cut has interrupted. For that it may have to fetch a log again.
		b.WaitFor("the dirty zone is empty", func() bool { return strings.HasSuffix(b.Res("replay-"+b.Name), ",0") })
		b.WaitView("is-consistent", "1")
		img, pos := s.Freeze(b)
		v, err := s.Journal.CheckImage(bytes.NewReader(img), oracle.Options{RecordSectors: rig.RecordSectors})
		if err == nil {
			err = v.Err()
		}
		if err != nil {
			return err
		}
		if diffs, err := logoracle.Compare(bytes.NewReader(img), s.Reduce(a, pos), s.Size, 5); err != nil || len(diffs) > 0 {
			return fmt.Errorf("the disk differs from the log up to %v: %v %w", pos, diffs, err)
		}
		s.Thaw(b)
	}
	a.Adm("set-traffic-limit", "sync", "0")
	b.WaitView("is-consistent", "1")
	rig.Settle(a, b)
	b.WaitView("diskstate", "UpToDate")
	s.NoSplitBrain()
	for _, n := range []*rig.Node{b, a} {
		n.Adm("down", "r0")
	}
	if diffs, err := logoracle.Compare(bytes.NewReader(rig.ReadFile(s.T, a.Path("disk"))), bytes.NewReader(rig.ReadFile(s.T, b.Path("disk"))), s.Size, 5); err != nil || len(diffs) > 0 {
		return fmt.Errorf("the disks differ in the end: %v %w", diffs, err)
	}
	return nil
}
