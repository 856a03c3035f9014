//go:build e2e

package storage

import (
	"strconv"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/sampling"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// TestFullSyncWithFaults: a third of a secondary's disk differs and is synced while the primary is busy. Both nodes are
// killed, the network is interrupted, and logs are rotated and deleted. The sync continues at its position and
// transfers little more than what differs. The disk counts as consistent only after replay has passed the sync end. At
// the end both disks are equal.
func TestFullSyncWithFaults(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	size, rate, rounds := int64(48*rig.MiB), "16mbit", 1
	if testutil.SoakTime(t) > 0 {
		size, rounds = 256*rig.MiB, 4
	}
	w := scenario.NewWorld(t, c, size)
	w.Gate.Rate = 200e3
	profile := scenario.Profile
	profile.Zero, profile.Trim = 0.1, 0.1
	w.Load = oracle.NewLoad(w.Journal, profile, w.RunID())
	a.Adm("set-global-enabled-net-compressions", "0") // so that the number of transferred bytes can be checked
	w.Start(a)
	w.More(a, 20)
	changed := w.Unsynced(b)
	logBefore := rig.LogBytes(a)
	watch := scenario.WatchCursor(b)
	before := c.Received(b)
	c.Rate(b, rate)
	samples := sampling.Start(b, a)
	samples.Enter("sync")
	b.Hand("ln -sfn 1 resource-r0/todo-%s/sync", b.Name)

	inTheMiddle := 0
	moving := func() {
		from := watch.At()
		c.Rate(b, rate)
		b.WaitFor("the sync advances", func() bool { return watch.At() > from || watch.At() == size })
		c.Rate(b, "2mbit") // the log takes most of that, so the sync does not end during slow commands
		if watch.At() < size {
			inTheMiddle++
		}
	}
	for range rounds {
		moving()
		w.Unfinished(b)
		a.Adm("resize", "r0") // has no effect, because the disks have not grown
		a.Adm("log-rotate", "r0")
		a.Adm("cron")
		b.Adm("cron")
		b.Kill()
		b.Start()
		moving()
		w.Kill(a)
		moving()
		c.Isolate(b)
		rig.Alive(b, "0")
		c.Heal()
	}
	c.Rate(b, rate)
	done := func() bool { return b.Res("syncstatus-"+b.Name) == strconv.FormatInt(size, 10) }
	b.WaitFor("the sync is complete", done)
	moved := c.Received(b) - before
	log := rig.OwnLogBytes(a) - logBefore
	b.WaitView("is-consistent", "1")
	c.Rate(b, "")
	watch.End()

	// A second sync with paused replay: the copied part is as new as the primary was then, the rest of the disk is
	// older.
	samples.Enter("replay is paused")
	b.Adm("pause-replay", "r0")
	w.Unsynced(b)
	w.More(a, 5)
	b.Hand("ln -sfn 1 resource-r0/todo-%s/sync", b.Name)
	b.WaitFor("the second sync is complete", done)
	w.Unfinished(b)
	samples.Enter("replay is behind")
	samples.Await(5)
	b.Adm("resume-replay", "r0")
	b.WaitView("is-consistent", "1")
	samples.Stop()
	for _, phase := range []string{"sync", "replay is behind"} {
		notBefore(samples, phase)
	}
	img, _ := w.Freeze(b)
	w.Judge("first image after the sync", img, oracle.Options{AsOf: w.Journal.Tick()})
	w.Thaw(b)
	w.Finish()
	w.Equal(a)

	watch.Mu.Lock()
	defer watch.Mu.Unlock()
	// After a kill, a recent log may not be known to continue the one before. Then marsd starts the sync from 0, and
	// logs that.
	if watch.Back != "" && !strings.Contains(b.Log(), "the resync starts from 0") {
		t.Errorf("the position of the sync is wrong: %s", watch.Back)
	}
	if inTheMiddle < 3*rounds-1 || watch.Steps < 3 {
		t.Errorf("only %d of %d faults happened during the sync, which published %d positions", inTheMiddle, 3*rounds, watch.Steps)
	}
	// After a kill at most one step is copied again. The rest are digests and the overhead of TCP and the tree.
	limit := (changed+log)*13/10 + int64(rounds)*4*rig.MiB
	t.Logf("%d of %d MiB differed, log %d KiB, moved %d KiB, allowed %d KiB, %d steps", changed>>20, size>>20, log>>10, moved>>10, limit>>10, watch.Steps)
	if moved > limit {
		t.Errorf("%d bytes were received, although %d differed and %d were logged, want at most %d", moved, changed, log, limit)
	}
	if moved < changed {
		t.Errorf("%d bytes were received, fewer than the %d that differed, so the count is wrong", moved, changed)
	}
}

// notBefore checks that in a phase the disk never counted as consistent before replay had passed the sync end.
func notBefore(s *sampling.Sampler, phase string) {
	s.T.Helper()
	behind := 0
	for _, x := range s.Of(phase) {
		if !x.After.Behind {
			continue
		}
		behind++
		if x.Values["is-consistent"] != "0" {
			s.T.Errorf("%s: is-consistent is %s before the sync end: %v", x.After.At.Format("05.000"), x.Values["is-consistent"], x.Values)
		}
	}
	if behind < 5 {
		s.T.Errorf("only %d samples of %q were taken before the sync end, want at least 5", behind, phase)
	}
}

// TestEarlySyncEndIsSeen is the negative control of notBefore.
func TestEarlySyncEndIsSeen(t *testing.T) {
	for consistent, bad := range map[string]bool{"0": false, "1": true} {
		probe := &rig.ErrorProbe{TB: t}
		s := &sampling.Sampler{T: probe}
		for range 9 {
			s.Samples = append(s.Samples, &sampling.Sample{Phase: "sync", After: sampling.Observation{Behind: true}, Values: map[string]string{"is-consistent": "0"}})
		}
		s.Samples[7].Values["is-consistent"] = consistent
		notBefore(s, "sync")
		if (probe.N > 0) != bad {
			t.Errorf("is-consistent=%s during a sync: notBefore reports %d errors", consistent, probe.N)
		}
	}
}
