//go:build e2e

package cli

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/sampling"
	"mars/internal/format/value"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// checkPrefix compares a disk, initially zero, with the logs on the node. Outside the dirty zone it must match the log
// up to the replay position.
func checkPrefix(t testing.TB, n *rig.Node, disk string) {
	t.Helper()
	pos, err := value.ParseReplay(n.Res("replay-" + n.Name))
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(disk)
	if err != nil {
		t.Fatal(err)
	}
	want, mixed := make([]byte, len(got)), make([]bool, len(got)/512)
	dir := filepath.Join(n.Root(), "resource-r0")
	list, err := logfile.List(vfs.OS, dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range list {
		if l.Name.Seq > pos.Seq {
			break
		}
		f, err := os.Open(filepath.Join(dir, l.Name.String()))
		if err != nil {
			t.Fatal(err)
		}
		end := l.Size
		if l.Name.Seq == pos.Seq {
			end = pos.Min + pos.Len
		}
		r := logfile.NewReader(f, l.Size, l.Name, logfile.ReaderOptions{End: end})
		for {
			rec, err := r.Next(context.Background())
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatalf("%s of %s: %v", l.Name, n.Name, err)
			}
			if rec.Code == logfile.CodeLineage || rec.Code == logfile.CodeMark {
				continue
			}
			data := rec.Data
			if rec.Code == logfile.CodeDiscard || rec.Code == logfile.CodeZeroes {
				length, err := logfile.ParseRangePayload(rec.Data)
				if err != nil {
					t.Fatal(err)
				}
				data = make([]byte, length)
			}
			if l.Name.Seq == pos.Seq && rec.End() > pos.Min {
				for b := rec.Pos / 512; b*512 < rec.Pos+int64(len(data)); b++ {
					mixed[b] = true
				}
				continue
			}
			copy(want[rec.Pos:], data)
		}
		f.Close()
	}
	different := 0
	for b := range mixed {
		if !mixed[b] && !bytes.Equal(got[b*512:b*512+512], want[b*512:b*512+512]) {
			different++
		}
	}
	if different > 0 {
		t.Errorf("%s: %d of %d sectors differ from the log up to %s", n.Name, different, len(mixed), pos)
	}
	if zone := len(mixed) - len(slices.DeleteFunc(mixed, func(b bool) bool { return b })); pos.Len == 0 && zone > 0 {
		t.Errorf("%d sectors are in the dirty zone, which the replay link calls empty", zone)
	}
}

// TestSampler: while the secondary is paused, isolated and killed, the views are sampled every 200 ms and must match
// the files and links of the nodes.
func TestSampler(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs("--alive-window", "3s"))
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := rig.Replicate(a, b, 16*rig.MiB)
	sa, sb := sampling.Start(a, a), sampling.Start(b, a)
	both := func(f func(s *sampling.Sampler)) { f(sa); f(sb) }

	// During the load the rates are above 0.
	l := rig.StartLoad(a, image)
	both(func(s *sampling.Sampler) { s.Enter("load") })
	l.More(a, 400)
	both(func(s *sampling.Sampler) { s.Await(15) })
	busy := 0
	for _, x := range sa.Of("load") {
		busy += sampling.B2i(x.Num("device-rate") > 0)
	}
	if n := len(sa.Of("load")); busy < n/3 {
		t.Errorf("only %d of %d samples have a device rate above 0, want a third", busy, n)
	}

	// Paused replay: the disk stays at a prefix of the log, and the views report that.
	b.Adm("pause-replay", "r0")
	b.Adm("wait-resource", "r0", "is-replay-off")
	sb.Enter("paused")
	sb.Await(10)
	checkPrefix(t, b, disks[b])
	for _, x := range sb.Of("paused") {
		if x.Values["is-replay"] != "0" || x.Values["todo-replay"] != "0" || x.Values["is-consistent"] != "1" || x.Values["replstate"] != "PausedReplay" {
			t.Errorf("replay is paused, but a sample has %v", x.Values)
		}
	}
	if first, last := ends(sb.Of("paused")); first.Num("replay-pos") != last.Num("replay-pos") || last.Num("fetch-pos") <= first.Num("fetch-pos") {
		t.Errorf("replay is paused: the replay position went from %d to %d, want no change; the fetch position from %d to %d, want an increase", first.Num("replay-pos"), last.Num("replay-pos"), first.Num("fetch-pos"), last.Num("fetch-pos"))
	}
	sb.Enter("resumed")
	b.Adm("resume-replay", "r0")
	b.WaitFor("reports that replay runs", func() bool { _, x := ends(sb.Of("resumed")); return x != nil && x.Values["is-replay"] == "1" })

	// Isolated: the reported ages grow, and the primary counts as unreachable after the window.
	c.Isolate(b)
	cut := time.Now()
	sb.Enter("cut")
	b.WaitFor("reports the primary as unreachable", func() bool {
		_, x := ends(sb.Of("cut"))
		return x != nil && x.Values["replstate"] == "PrimaryUnreachable"
	})
	sb.Await(25)
	for _, x := range sb.Of("cut") {
		x.Stale(t, "primary-age", cut)
		if since := x.Before.At.Sub(cut); x.Values["primary-alive"] == "1" && since > 5*time.Second {
			t.Errorf("isolated for %s, but the primary still counts as alive", since)
		}
	}
	c.Heal()
	sb.Enter("healed")
	b.WaitFor("reports the primary as alive", func() bool { _, x := ends(sb.Of("healed")); return x != nil && x.Values["primary-alive"] == "1" })

	// Killed: the disk is a prefix of the log outside the dirty zone, and the views no longer report activity.
	b.Kill()
	killed := time.Now()
	sb.Enter("killed")
	checkPrefix(t, b, disks[b])
	testutil.WaitFor(t, rig.WaitLimit, "marsd on b is reported as ended", func() bool {
		_, x := ends(sb.Of("killed"))
		return x != nil && x.Values["replstate"] == "ModuleNotLoaded"
	})
	sb.Await(20)
	pos, err := value.ParseReplay(b.Res("replay-" + b.Name))
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range sb.Of("killed") {
		x.Stale(t, "alive-age", killed)
		if x.Before.At.Sub(killed) > 5*time.Second && (x.Values["is-consistent"] == "1") != (pos.Len == 0) {
			t.Errorf("killed at position %s: is-consistent is %s, want 1 only without a dirty zone", pos, x.Values["is-consistent"])
		}
		for _, r := range []string{"fetch-rate", "replay-rate", "sync-rate"} {
			if x.Before.At.Sub(killed) > 5*time.Second && x.Num(r) != 0 {
				t.Errorf("killed: %s is %s, want 0", r, x.Values[r])
			}
		}
	}
	sb.Enter("start again")
	b.Start()
	b.WaitFor("reports that replay runs", func() bool { _, x := ends(sb.Of("start again")); return x != nil && x.Values["is-replay"] == "1" })

	// Idle: the secondary has everything, and all rates fall to 0.
	l.Finish()
	rig.Settle(a, b)
	both(func(s *sampling.Sampler) { s.Enter("quiet") })
	testutil.WaitFor(t, rig.WaitLimit, "rates fall to zero", func() bool { return allZero(sa) && allZero(sb) })
	both(func(s *sampling.Sampler) { s.Enter("still quiet"); s.Await(5) })
	for _, x := range sb.Of("still quiet") {
		if x.Values["diskstate"] != "UpToDate" || x.Num("work-rest") != 0 || x.Values["is-consistent"] != "1" || x.Num("work-size") != x.After.Primary {
			t.Errorf("without a load a sample has %v; want UpToDate, consistent, no rest, and the primary's %d bytes of log", x.Values, x.After.Primary)
		}
	}
	both(func(s *sampling.Sampler) { s.Stop(); s.Judge() })
	rig.EqualDisks(t, image, a, disks)
}

// allZero reports whether all rates in the latest sample are 0.
func allZero(s *sampling.Sampler) bool {
	_, x := ends(s.Of("quiet"))
	if x == nil {
		return false
	}
	for _, r := range []string{"device-rate", "fetch-rate", "replay-rate", "sync-rate", "device-ops-rate", "replay-ops-rate"} {
		if x.Num(r) != 0 {
			return false
		}
	}
	return true
}

// ends returns the first and the last sample, or nil if there is none.
func ends(list []*sampling.Sample) (first, last *sampling.Sample) {
	if len(list) == 0 {
		return nil, nil
	}
	return list[0], list[len(list)-1]
}

// TestSamplerSeesLies is the negative control of judge: it accepts consistent samples and rejects a sample with one
// wrong number.
func TestSamplerSeesLies(t *testing.T) {
	t.Parallel()
	sound := func() *sampling.Sample {
		x := &sampling.Sample{Phase: "x", Values: map[string]string{}}
		x.Before = sampling.Observation{At: time.Unix(100, 0), Logs: 50, Primary: 80}
		x.After = x.Before
		x.After.At = time.Unix(101, 0)
		for _, name := range sampling.SampledNumbers {
			x.Values[name] = "0"
		}
		maps.Copy(x.Values, map[string]string{"occupied-size": "50", "fetch-pos": "50", "fetch-size": "80", "fetch-rest": "30", "replay-pos": "40", "replay-rest": "10", "work-rest": "40"})
		return x
	}
	judge := func(change map[string]string) int {
		first, last := sound(), sound()
		last.Before.At, last.After.At = time.Unix(200, 0), time.Unix(201, 0)
		maps.Copy(last.Values, change)
		p := &rig.ErrorProbe{TB: t}
		(&sampling.Sampler{T: p, N: &rig.Node{Node: realnode.Node{Name: "x"}}, Samples: []*sampling.Sample{first, last}}).Judge()
		return p.N
	}
	if n := judge(nil); n != 0 {
		t.Errorf("judge reports %d errors in correct samples", n)
	}
	for name, lie := range map[string]string{"occupied-size": "51", "fetch-pos": "49", "fetch-size": "81", "replay-pos": "39", "fetch-rest": "29", "replay-rest": "11",
		"work-rest": "41", "sync-rest": "1", "is-split-brain": "1", "device-present": "1", "fetch-rate": "1", "replay-rate": "1", "device-rate": "1"} {
		if judge(map[string]string{name: lie}) == 0 {
			t.Errorf("judge accepts the wrong value %s = %s", name, lie)
		}
	}
}
