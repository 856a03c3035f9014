//go:build e2e

package power

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"mars/e2e/internal/crashdisk"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// The metrics that show which path the load has taken.
const (
	logMemory  = "mars_log_memory_bytes"
	directLog  = `mars_direct_written_bytes_total{to="log"}`
	directDisk = `mars_direct_written_bytes_total{to="disk"}`
)

// scattered has aligned writes that are so short that they bypass the page cache only in batches.
var scattered = oracle.Profile{InFlight: 8, MinLen: 4096, MaxLen: 32 << 10, Align: 4096, FlushEvery: 128}

// TestPowerCutInBatches: the power fails while a primary writes back from memory in batches of direct requests, and
// nothing that was flushed is lost.
func TestPowerCutInBatches(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t)
	n := rig.NewCluster(t, 1, rig.Apart(), rig.WithArgs(rig.FastArgs...)).Nodes[0]
	s := prepareDirectSweep(t, n, rig.Ext4)
	s.p.begin()
	s.p.watch()
	s.Start(n)
	s.p.awaitAbove(logMemory, 0)
	s.lo = s.p.rec.Len()
	for range 3 {
		s.More(n, 200)
		dropCleanPages(s.T, n.Path("disk"))
		before := s.p.metric(directDisk)
		s.p.rotate() // starts writeback
		s.p.awaitAbove(directDisk, before)
	}
	s.More(n, 10)
	s.hi = s.p.rec.Len()
	s.Finish()
	s.h = s.p.end()
	s.each(2*len(crashdisk.Policies()), oracle.Flushed, func(what string, _ *oracle.Verdict, err error) bool {
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		return true
	})
}

// TestPowerCutAfterDirectAppends is TestPowerCutOfSecondary for a node that writes its log and its disk from memory, past
// the page cache.
func TestPowerCutAfterDirectAppends(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, fs := range []rig.FileSystem{rig.Ext4, rig.XFS, rig.Btrfs} {
		t.Run(fs.Name, func(t *testing.T) {
			rig.NeedBlockLayer(t, fs.Mkfs[0])
			t.Parallel()
			c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
			a, b := c.Nodes[0], c.Nodes[1]
			s := prepareDirectSweep(t, b, fs)
			s.joinPrimary(a, b)
			s.p.watch()
			s.Start(a)
			var list []snapshot
			for k, metric := range []string{directLog, directDisk, directLog} {
				s.fetchBacklogs(a, metric)
				list = append(list, peerSnapshot(s.p, a, k))
			}
			s.cutSecondary(list, a, b)
		})
	}
}

// fetchBacklogs lets the secondary fall behind and catch up, until one of its metrics rises. Only a backlog arrives in
// large pieces.
func (s *sweep) fetchBacklogs(primary *rig.Node, metric string) {
	s.T.Helper()
	const attempts = 10
	n := s.p.n
	for range attempts {
		n.Adm("pause-fetch", "r0")
		s.More(primary, 400)
		dropCleanPages(s.T, n.Path("disk"))
		before := s.p.metric(metric)
		hasRisen := func() bool { return s.p.metric(metric) > before }
		log, end := rig.NewestLog(primary)
		n.Adm("resume-fetch", "r0")
		n.WaitFor("works on its backlog", func() bool {
			at := s.Position(n)
			caughtUp := at.Log > log || (at.Log == log && at.Offset >= end)
			return caughtUp || hasRisen()
		})
		if hasRisen() {
			return
		}
	}
	s.T.Fatalf("%s has not risen with %d backlogs", metric, attempts)
}

// prepareDirectSweep is prepareSweep for the load scattered. Until the cuts, the disk of n is a block device, because a
// file of FUSE gets no batches. /mars has sectors of 4,096 bytes.
func prepareDirectSweep(t *testing.T, n *rig.Node, fs rig.FileSystem) *sweep {
	t.Helper()
	n.UseVariant(rig.AlwaysBatch)
	n.Args = append(slices.Clone(n.Args), "--http", n.Addr+rig.WebPort)
	fs = withLargeSectors(fs)
	fs.Size = 1024 * rig.MiB
	s := prepareSweepOf(t, n, fs, 32*rig.MiB, scattered)
	s.Gate.Limit(4e6)
	disk := s.p.disk
	disk.Loop = rig.LoopDevice(t, disk.File)
	if err := errors.Join(os.Remove(n.Path("disk")), os.Symlink(disk.Loop, n.Path("disk"))); err != nil {
		t.Fatal(err)
	}
	needBatches(t, disk.Loop)
	return s
}

// metric returns the value of a metric of the node. The name includes the labels.
func (p *power) metric(name string) (value float64) {
	p.t.Helper()
	p.n.WaitFor("has the metric "+name, func() bool {
		_, text, _ := p.n.Web("/metrics") // empty until marsd listens
		_, rest, _ := strings.Cut(text, "\n"+name+" ")
		number, _, _ := strings.Cut(rest, "\n")
		var err error
		value, err = strconv.ParseFloat(number, 64)
		return err == nil
	})
	return value
}

// awaitAbove waits until a metric of the node exceeds a value.
func (p *power) awaitAbove(metric string, value float64) {
	p.t.Helper()
	p.n.WaitFor(metric+" rises", func() bool { return p.metric(metric) > value })
}
