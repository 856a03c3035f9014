package e2e

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"mars/e2e/internal/crashdisk"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// stable returns the position that replay on n must have made durable before a cut: the last but one that was
// published.
func (s *sweep) stable(n *Node, index int) symlinktree.Replay {
	s.t.Helper()
	var stable, last symlinktree.Replay
	for _, e := range s.h.Entries[:index] {
		link, ok := strings.CutPrefix(e.Text, "replay-"+n.Name+" ")
		if !ok {
			continue
		}
		at, err := symlinktree.ParseReplay(link)
		if err != nil {
			s.t.Fatal(err)
		}
		stable, last = last, at
	}
	stable.Len = 0
	return stable
}

// notBack checks that replay on n continues at the stable position or later after a power cut.
func (s *sweep) notBack(n *Node, index int) error {
	s.t.Helper()
	own, err := symlinktree.ParseReplay(n.Res("replay-" + n.Name))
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
	needBlockLayer(t)
	c := NewCluster(t, 2, Apart(), WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	cuts := 3
	if testutil.SoakTime(t) > 0 {
		cuts = 60
	}
	s := prepareSweep(t, b, ext4)
	s.disks[a] = a.Path("disk")
	if err := os.WriteFile(s.disks[a], s.base, 0o600); err != nil {
		t.Fatal(err)
	}
	a.Adm("create-cluster", "--ip="+a.Addr)
	a.Start()
	b.copySecret(a)
	b.Start()
	b.Adm("join-cluster", a.Name, a.Addr, "--ip="+b.Addr)
	a.CreateResource(s.disks[a])
	b.JoinResource(s.disks[b])
	s.p.watch()
	s.start(a)
	var list []snapshot
	for k := range cuts {
		b.Adm([]string{"resume-replay", "pause-replay", "resume-replay"}[k%3], "r0")
		s.more(a, 20+s.rnd.IntN(60))
		if k%3 == 1 {
			a.Adm("log-rotate", "r0")
		}
		for i := 0; k == cuts-1 && i < 2; i++ { // so that the first cut is older than the stable position of the last one
			at := s.position(b)
			b.WaitFor("replay advances", func() bool { return s.position(b) != at })
		}
		list = append(list, peerSnapshot(s.p, a, k))
	}
	s.unsynced(b)
	a.Adm("set-traffic-limit", "sync", "500") // the full sync must still run at the cut
	b.hand("ln -sfn 1 resource-r0/todo-%s/sync", b.Name)
	b.WaitFor("has synced a part of its disk", func() bool { return b.Res("syncstatus-"+b.Name) != "0" })
	if !syncing(b) {
		t.Error("the full sync has ended before the power cut")
	}
	list = append(list, peerSnapshot(s.p, a, cuts))
	s.more(a, 10)
	s.finish()
	a.Kill()
	s.h = s.p.end()
	a.Bin = b.Bin
	cutter, policies := s.h.Cutter(), crashdisk.Policies()
	for k, snap := range list {
		policy := policies[(2*k)%len(policies)]
		snap.back(a)
		s.p.restore(cutter.Cut(snap.index, policy, s.rnd))
		if err := s.secondaryCut(snap.index, a, b); err != nil {
			t.Fatalf("cut at %d of %d, %v: %v", snap.index, len(s.h.Entries), policy, err)
		}
		a.Kill()
		s.p.drop()
	}
	// Negative control: at the time of the last cut the secondary has only what it had at the first one.
	s.p.restore(s.h.Cutter().Cut(list[0].index, crashdisk.None, s.rnd))
	defer s.p.drop()
	if err := s.notBack(b, list[cuts].index); err == nil {
		t.Error("notBack accepts a secondary that has lost replayed data")
	}
}

func (s *sweep) secondaryCut(index int, a, b *Node) error {
	s.t.Helper()
	if err := s.notBack(b, index); err != nil {
		return err
	}
	inSync := syncing(b)
	a.StartNoWait()
	a.Adm("wait-resource", "r0", "is-device")
	b.StartNoWait()
	if !inSync {
		b.WaitView("is-attach", "1")
		// First replay completes the writes that the cut has interrupted. For that it may have to fetch a log again.
		b.WaitFor("the dirty zone is empty", func() bool { return strings.HasSuffix(b.Res("replay-"+b.Name), ",0") })
		b.WaitView("is-consistent", "1")
		img, pos := s.freeze(b)
		v, err := s.journal.CheckImage(bytes.NewReader(img), oracle.Options{RecordSectors: recordSectors})
		if err == nil {
			err = v.Err()
		}
		if err != nil {
			return err
		}
		if diffs, err := logoracle.Compare(bytes.NewReader(img), s.reduce(a, pos), s.size, 5); err != nil || len(diffs) > 0 {
			return fmt.Errorf("the disk differs from the log up to %v: %v %w", pos, diffs, err)
		}
		s.thaw(b)
	}
	a.Adm("set-traffic-limit", "sync", "0")
	b.WaitView("is-consistent", "1")
	Settle(a, b)
	b.WaitView("diskstate", "UpToDate")
	s.noSplitBrain()
	for _, n := range []*Node{b, a} {
		n.Adm("down", "r0")
	}
	if diffs, err := logoracle.Compare(bytes.NewReader(readFile(s.t, a.Path("disk"))), bytes.NewReader(readFile(s.t, b.Path("disk"))), s.size, 5); err != nil || len(diffs) > 0 {
		return fmt.Errorf("the disks differ in the end: %v %w", diffs, err)
	}
	return nil
}
