//go:build e2e

package power

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/crashdisk"
	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// caveat ends the line with which failover withdraws the promise of synchronous mode.
const caveat = "sync-durable is off"

// TestPowerCutOfBothNodes: the power of both nodes fails in synchronous mode, and the primary never comes back. With
// sync-durable, a failover loses no flushed write.
func TestPowerCutOfBothNodes(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	s := recordSecondary(t, "on")
	cuts := 4
	if testutil.SoakTime(t) > 0 {
		cuts = 60
	}
	cutter := cutterFor(s.h, s.p.fs)
	policies := crashdisk.Policies()
	for k := range cuts {
		index := s.lo + k*(s.hi-s.lo)/cuts + s.rnd.IntN((s.hi-s.lo)/cuts)
		policy := crashdisk.None
		if k%2 == 1 {
			policy = policies[k/2%len(policies)]
		}
		said, err := s.failOverAfterCut(cutter.Cut(index, policy, s.rnd), index)
		if err != nil || strings.Contains(said, caveat) {
			t.Fatalf("cut at %d of %d, %v: %v\n%s", index, len(s.h.Entries), policy, err, said)
		}
	}
}

// Negative control: without sync-durable, such a failover loses flushed writes.
func TestPowerCutOfBothNodesControl(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	s := recordSecondary(t, "off")
	const cuts = 30
	cutter := cutterFor(s.h, s.p.fs)
	for k := range cuts {
		index := s.lo + (k+1)*(s.hi-s.lo)/(cuts+1)
		said, err := s.failOverAfterCut(cutter.Cut(index, crashdisk.None, s.rnd), index)
		if strings.Contains(said, "no write is lost") || !strings.Contains(said, caveat) {
			t.Errorf("failover promises too much:\n%s", said)
		}
		if err != nil {
			return
		}
	}
	t.Errorf("none of %d cuts has lost a flushed write", cuts)
}

// recordSecondary records the disks of a secondary that confirms the commits of a load, across rotations of the log.
// Afterwards both nodes are off.
func recordSecondary(t *testing.T, durable string) *sweep {
	t.Helper()
	rig.NeedBlockLayer(t)
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	profile := scenario.Profile
	profile.FUA = 0.05
	profile.FlushEvery = 2
	s := prepareSweepOf(t, b, rig.Ext4, 8*rig.MiB, profile)
	s.joinPrimary(a, b)
	b.WaitView("is-consistent", "1")
	a.Adm("wait-cluster")
	a.Adm("set-sync-mode", "r0", "sync")
	a.Adm("set-sync-durable", "r0", durable)
	b.WaitFor("the settings are in force", func() bool {
		return a.Res("actual-"+a.Name+"/sync-mode") == "sync,1" && (durable == "off" || b.Res("actual-"+b.Name+"/sync-durable") == "1")
	})
	s.Start(a)
	s.More(a, 10)
	s.lo = s.p.rec.Len()
	for range 6 {
		s.More(a, 40)
		a.Adm("log-rotate", "r0")
	}
	s.hi = s.p.rec.Len()
	s.Finish()
	a.Kill()
	s.h = s.p.end()
	return s
}

// failOverAfterCut starts the secondary with the disks of a cut, promotes it, and returns the output of that command
// and the verdict on its device.
func (s *sweep) failOverAfterCut(state *crashdisk.State, index int) (said string, verdict error) {
	s.T.Helper()
	s.p.restore(state)
	defer s.p.drop()
	b := s.p.n
	b.Start()
	b.WaitView("is-attach", "1")
	said = b.Adm("failover", "r0", "--yes")
	b.Kill()
	img, err := s.p.boot(s.Size)
	if err != nil {
		s.T.Fatal(err)
	}
	v, err := s.Journal.CheckImage(bytes.NewReader(img), oracle.Options{AsOf: s.h.Tick(index), Durable: oracle.Flushed, RecordSectors: rig.RecordSectors})
	if err != nil {
		s.T.Fatal(err)
	}
	return said, v.Err()
}

// TestFailoverWithUnwrittenEnd: a power failure can leave the new length of a log without some of its last blocks, which
// read as zeroes. A failover needs no force for that, and keeps the flushed writes.
func TestFailoverWithUnwrittenEnd(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, 4*rig.MiB)
	rig.WriteAt(t, a, 0, 'f')
	rig.Settle(a, b)
	a.Kill()
	b.Kill()
	log := filepath.Join(b.Root(), "resource-r0", "log-000000001-"+a.Name)
	growByZeroes := func() { rig.Tool(t, "truncate", "--no-create", "--size=+100001", log) }
	growByZeroes()
	rig.Tool(t, "dd", "if=/dev/urandom", "of="+log, "bs=4096", "count=1", "oflag=append", "conv=notrunc")
	growByZeroes()
	b.Start()
	b.WaitView("is-attach", "1")
	b.Adm("failover", "r0", "--yes")
	if got := rig.Blocks(b.Content("r0"), 1); got != "f" {
		t.Errorf("the first block has %q, want the flushed write", got)
	}
}
