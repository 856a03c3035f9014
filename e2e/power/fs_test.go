//go:build e2e

package power

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mars/e2e/internal/crashdisk"
	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/testutil"
)

// workloads returns the programs that write while the power is cut.
func workloads(tick func() uint64, seed uint64) map[string]workload {
	list := map[string]workload{}
	list["files"] = &hashed{confirmed: confirmed{tick: tick}, seed: seed}
	for _, mode := range []string{"WAL", "DELETE"} {
		list["sqlite-"+mode] = &sqlite{confirmed: confirmed{tick: tick}, mode: mode}
	}
	return list
}

// checkCopy mounts a copy of a filesystem, which replays its journal, and checks the files of the workloads and the
// filesystem.
func checkCopy(t testing.TB, img, dir string, c *crew, asOf uint64) (map[string]int, error) {
	t.Helper()
	m := loopMount(t, rig.Ext4, img, dir)
	there, err := c.check(dir, asOf)
	m.Umount()
	if err != nil {
		return nil, err
	}
	if out, err := rig.TryTool(t, "e2fsck", "-f", "-n", img); err != nil {
		return nil, fmt.Errorf("e2fsck: %w\n%s", err, out)
	}
	return there, nil
}

// TestPowerCutOfFileSystem: after a power cut at any moment, a filesystem on the device has everything that fsync or the
// commit of a database has confirmed.
func TestPowerCutOfFileSystem(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t, "python3", "e2fsck")
	seed := testutil.Seed(t)
	runs := map[string][]string{"all": {"files", "sqlite-WAL", "sqlite-DELETE"}}
	cuts, dur := 8, 3*time.Second
	if testutil.SoakTime(t) > 0 { // each workload runs alone, so that no other one flushes its data
		cuts, dur = 120, 15*time.Second
		for _, name := range runs["all"] {
			runs[name] = []string{name}
		}
	}
	for name, names := range runs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var clock atomic.Uint64
			tick := func() uint64 { return clock.Add(1) }
			list := workloads(tick, seed)
			for k := range list {
				if !strings.Contains(" "+strings.Join(names, " ")+" ", " "+k+" ") {
					delete(list, k)
				}
			}
			sweepFilesystem(t, list, tick, rand.New(rand.NewPCG(seed, 3)), cuts, dur)
		})
	}
}

func sweepFilesystem(t *testing.T, list map[string]workload, tick func() uint64, rnd *rand.Rand, cuts int, dur time.Duration) {
	const size = 48 * rig.MiB
	c := rig.NewCluster(t, 1, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	n := c.Nodes[0]
	p := newPower(t, n, rig.Ext4, fileSystemImage(t, rig.Ext4, n.Path("inner.img"), size), tick)
	p.begin()
	m := rig.MountOn(n)
	p.watch()
	crew := startCrew(t, m.Dir, list)
	n.WaitFor("all workloads have written something", func() bool { return crew.least() > 0 })
	lo := p.rec.Len()
	for range 3 {
		next := time.Now().Add(dur / 3)
		n.WaitFor("all workloads have made progress", func() bool { return time.Now().After(next) && crew.least() > 3 })
		p.rotate()
	}
	hi := p.rec.Len()
	crew.finish()
	m.Umount()
	h := p.end()
	cutter, policies := h.Cutter(), crashdisk.Policies()
	for i, index := range indexes(h, rnd, lo, hi, cuts) {
		state := cutter.Cut(index, policies[i%len(policies)], rnd)
		what := fmt.Sprintf("cut at %d of %d, %v (%d of %d unflushed writes lost)", index, len(h.Entries), policies[i%len(policies)], state.Lost, state.Volatile)
		p.restore(state)
		img, err := p.boot(size)
		var there map[string]int
		if err == nil {
			err = os.WriteFile(n.Path("copy.img"), img, 0o600)
		}
		if err == nil {
			there, err = checkCopy(t, n.Path("copy.img"), n.Path("copy"), crew, h.Tick(index))
		}
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		p.drop()
		t.Logf("%s: %v", what, there)
	}
}

// TestFileSystemOfSecondary: the disk of a lagging secondary always holds a mountable, clean filesystem with an older state of
// all files.
func TestFileSystemOfSecondary(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t, "python3", "e2fsck")
	const size = 48 * rig.MiB
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	var clock atomic.Uint64
	tick := func() uint64 { return clock.Add(1) }
	w := &scenario.World{T: t, Cluster: c, Size: size, Disks: map[*rig.Node]string{a: a.Path("disk"), b: b.Disk("disk", size)}}
	fileSystemImage(t, rig.Ext4, w.Disks[a], size)
	a.CreateResource(w.Disks[a])
	m := rig.MountOn(a)
	crew := startCrew(t, m.Dir, workloads(tick, testutil.Seed(t)))
	a.WaitFor("all workloads have written something", func() bool { return crew.least() > 2 })
	rig.Tool(t, "sync", "-f", m.Dir)
	begun := tick()
	b.JoinResource(w.Disks[b]) // its disk has a state after begun
	c.Rate(b, "6mbit")
	freezes := 3
	if testutil.SoakTime(t) > 0 {
		freezes = 30
	}
	last, lagging := map[string]int{}, 0
	rig.Repeat(t, freezes, func(i int) {
		before := crew.least()
		a.WaitFor("all workloads have made progress", func() bool { return crew.least() > before+10 })
		made := map[string]int{}
		img, _ := w.Freeze(b)
		for name, l := range crew.list {
			made[name] = l.steps()
		}
		if err := os.WriteFile(b.Path("copy.img"), img, 0o600); err != nil {
			t.Fatal(err)
		}
		there, err := checkCopy(t, b.Path("copy.img"), b.Path("copy"), crew, begun)
		if err != nil {
			t.Fatalf("freeze %d: %v", i, err)
		}
		lag := false
		for name, k := range there {
			lag = lag || k < made[name]
			if k < last[name] {
				t.Errorf("freeze %d: %s went back from %d steps to %d", i, name, last[name], k)
			}
		}
		if lag {
			lagging++
		}
		t.Logf("freeze %d: %v of %v", i, there, made)
		last = there
		w.Thaw(b)
	})
	if lagging == 0 {
		t.Error("the secondary never lagged, so nothing was tested")
	}
	crew.finish()
	m.Umount()
	c.Rate(b, "")
	rig.Settle(a, b)
	w.NoSplitBrain()
	for _, n := range c.Nodes {
		n.Adm("down", "r0")
	}
	diffs, err := logoracle.Compare(bytes.NewReader(rig.ReadFile(t, w.Disks[a])), bytes.NewReader(rig.ReadFile(t, w.Disks[b])), size, 5)
	if err != nil || len(diffs) > 0 {
		t.Errorf("disks differ: %v %v", diffs, err)
	}
}

// unsafeSQLite is a database that does not flush its writes.
type unsafeSQLite struct{ *sqlite }

func (w unsafeSQLite) run(dir string, stop <-chan struct{}) error { return w.runSync(dir, "OFF", stop) }

// TestPowerControls is a control of the power cuts, on crash disks without MARS: workloads with correct syncs survive
// every cut, and missing syncs are detected.
func TestPowerControls(t *testing.T) {
	t.Parallel()
	rig.NeedBlockLayer(t, "python3", "e2fsck")
	seed := testutil.Seed(t)
	var clock atomic.Uint64
	tick := func() uint64 { return clock.Add(1) }
	for _, tt := range []struct {
		name  string
		list  map[string]workload
		sound bool
	}{
		{"sound", workloads(tick, seed), true},
		{"files without every fifth fsync", map[string]workload{
			"files": &hashed{confirmed: confirmed{tick: tick}, seed: seed, omitSync: 5}}, false},
		{"database without sync", map[string]workload{
			"sqlite": unsafeSQLite{&sqlite{confirmed: confirmed{tick: tick}, mode: "DELETE"}}}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			rnd := rand.New(rand.NewPCG(seed, 5))
			cuts := 12
			if testutil.SoakTime(t) > 0 || !tt.sound {
				cuts = 200
			}
			tried, err := bareSweep(t, tt.list, tick, rnd, cuts)
			switch {
			case tt.sound && err != nil:
				t.Fatalf("after %d cuts: %v", tried, err)
			case !tt.sound && err == nil:
				t.Fatalf("%d cuts have not detected the missing syncs", tried)
			}
			t.Logf("%d cuts: %v", tried, err)
		})
	}
}

// bareSweep runs workloads on a filesystem on a crash disk and cuts the power until a check fails.
func bareSweep(t *testing.T, list map[string]workload, tick func() uint64, rnd *rand.Rand, cuts int) (tried int, err error) {
	dir := rig.WorkDir(t)
	rec := crashdisk.New(tick)
	if err := rec.AddDisk("fs", fileSystemImage(t, rig.Ext4, dir+"/img", 48*rig.MiB)); err != nil {
		t.Fatal(err)
	}
	serveCrashDisks(t, rec, dir+"/sock")
	m := rig.FuseFile(t, "nbd+unix:///fs?socket="+dir+"/sock", dir+"/mnt", dir+"/fuse")
	attachLoop(m, rig.Ext4, m.File)
	mountLoop(m, rig.Ext4)
	crew := startCrew(t, m.Dir, list)
	lo, end := rec.Len(), time.Now().Add(1500*time.Millisecond)
	testutil.WaitFor(t, rig.WaitLimit, "all workloads have made progress", func() bool { return time.Now().After(end) && crew.least() > 10 })
	hi := rec.Len()
	crew.finish()
	m.Umount()
	h := rec.History()
	cutter, policies := h.Cutter(), crashdisk.Policies()
	for i, index := range indexes(h, rnd, lo, hi, cuts) {
		state := cutter.Cut(index, policies[i%len(policies)], rnd)
		if err := state.WriteFile("fs", dir+"/copy.img"); err != nil {
			t.Fatal(err)
		}
		if _, err := checkCopy(t, dir+"/copy.img", dir+"/copy", crew, h.Tick(index)); err != nil {
			return i + 1, fmt.Errorf("cut at %d of %d, %v: %w", index, len(h.Entries), policies[i%len(policies)], err)
		}
		tried++
	}
	return tried, nil
}
