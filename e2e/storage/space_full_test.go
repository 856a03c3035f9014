//go:build e2e

package storage

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// ladder records the sequence of emergency levels that a node publishes.
type ladder struct {
	n   *rig.Node
	end func()

	mu     sync.Mutex
	levels []int
}

func watchLadder(n *rig.Node) *ladder {
	l := &ladder{n: n}
	l.end = rig.Often(n.T, 5*time.Millisecond, func() {
		if v, err := strconv.Atoi(n.Link("actual-" + n.Name + "/emergency")); err == nil {
			l.mu.Lock()
			if k := len(l.levels); k == 0 || l.levels[k-1] != v {
				l.levels = append(l.levels, v)
			}
			l.mu.Unlock()
		}
	})
	return l
}

func (l *ladder) path() []int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]int(nil), l.levels...)
}

const ladderReserves = "3M,3M,3M,3M"

// climb enlarges a file until the free space is in the middle of a level of ladderReserves, and waits for that level.
func (l *ladder) climb(foreign *rig.Fill, level int) {
	const reserve = 3 * rig.MiB
	left := int64(4-level)*reserve + reserve/2
	l.n.WaitFor("has reached level "+strconv.Itoa(level), func() bool {
		free, _, err := vfs.OS.FreeSpace(l.n.Root())
		if err == nil && free > left {
			foreign.Set(foreign.Size + free - left)
		}
		return slices.Contains(l.path(), level)
	})
}

// TestFullLogSpace: the secondary is isolated, and another program fills /mars of the primary level by level. The
// application notices nothing, and the disk of the secondary stays an older state. When there is space again, one
// invalidate repairs the secondary.
func TestFullLogSpace(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const mars = 28 * rig.MiB
	args := append([]string{"--space-reserve", ladderReserves, "--emergency-hold", "300ms", "--log-rotate-size", "2M"}, rig.FastArgs...)
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(args...), rig.WithMars(mars, 0))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 8*rig.MiB)
	a.ResyncByHand()
	w.Gate.Rate = 3e6
	foreign := &rig.Fill{N: a}
	foreign.Set(1 * rig.MiB)
	t.Cleanup(func() { os.Remove(foreign.Path()) })
	steps := watchLadder(a)
	w.Start(a)
	w.More(a, 100)
	w.Replays(b)
	w.Finish()
	a.Adm("log-rotate", "r0", "--force")
	rig.Settle(a, b)
	rig.OnlyOneLog(a) // a later deletion of logs would lower the levels again
	c.Isolate(b)
	rig.Alive(b, "0")
	for level := 1; level <= 4; level++ {
		if level == 4 {
			w.Start(a)
			w.More(a, 10)
		}
		steps.climb(foreign, level)
	}
	emergency := func() bool { return a.Res("actual-"+a.Name+"/is-emergency") == "1" }
	a.WaitFor("is in emergency mode", emergency)
	steps.end()
	if got := steps.path(); !isLadder(got) {
		t.Errorf("the levels were %v, want each of 0 to 4 once, in this order", got)
	}
	for _, m := range []string{"err-space-low", "err-emergency"} {
		a.WaitFor("has the message "+m, func() bool { return a.Res("actual-"+a.Name+"/msg-"+m) != "" })
	}
	w.Slowest("until emergency mode")

	// In emergency mode the device accepts much more data than /mars can hold.
	w.More(a, 50) // so that the log for the time after emergency mode exists
	size, top := rig.LogBytes(a), rig.LogNumbers(a)
	target := w.Gate.Writes.Load() + mars/2/(scenario.Profile.MaxLen/2)
	if testutil.SoakTime(t) > 0 {
		target += 3 * mars / (scenario.Profile.MaxLen / 2)
	}
	for w.Gate.Writes.Load() < target {
		w.More(a, 50)
	}
	if now := rig.LogBytes(a); now > size {
		t.Errorf("the logs have grown from %d to %d bytes in emergency mode, want no growth", size, now)
	}
	if now := rig.Highest(rig.LogNumbers(a)); now > rig.Highest(top) {
		t.Errorf("log %d was created in emergency mode, after log %d", now, rig.Highest(top))
	}
	w.Slowest("in emergency mode")
	w.Finish()
	w.ReadBack("device in emergency mode", a)
	w.Start(a)

	// The disk of the secondary is an older state of the device.
	img, _ := w.Freeze(b)
	asOf := w.Journal.Tick()
	v := w.Judge("disk of the secondary", img, oracle.Options{AsOf: asOf})
	if v.Lag == 0 {
		t.Error("the secondary has all writes although it is isolated")
	}
	w.MustCatch(img, v, asOf)
	w.Thaw(b)

	w.Finish() // without a log, a kill can tear an unanswered write, which the journal cannot record
	a.Kill()
	w.Resume(a)
	if !emergency() {
		t.Error("emergency mode did not survive a kill")
	}
	// One free megabyte must not end emergency mode, because it would be used up at once.
	foreign.Set(foreign.Size - rig.MiB)
	w.More(a, 60)
	if !emergency() {
		t.Error("one free megabyte has ended emergency mode")
	}
	w.Load.TakeStats() // ignore the latencies during the kill

	c.Heal()
	foreign.Set(0)
	a.WaitFor("has left emergency mode", func() bool { a.Adm("cron"); return !emergency() })
	if got := widest(top, rig.LogNumbers(a)); got < 10 {
		t.Errorf("the log numbers before and after emergency mode have no gap of 10 or more: %v, then %v", top, rig.LogNumbers(a))
	}
	b.WaitFor("reports the gap", func() bool {
		return strings.Contains(b.Res("actual-"+b.Name+"/msg-err-log-not-contiguous"), "invalidate")
	})
	w.NoSplitBrain()
	w.More(a, 50)
	b.Adm("invalidate", "r0")
	b.WaitView("is-consistent", "1")
	w.More(a, 50)
	w.Slowest("afterwards")
	w.Finish()
	a.Adm("cron")
	w.Equal(a)
	w.MustDiffer(a, b)
}

// TestForeignFileInLogSpace: another program uses all space of /mars at once. The application notices nothing. When the space
// is free again, one invalidate repairs the secondary.
func TestForeignFileInLogSpace(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const mars = 28 * rig.MiB
	args := append([]string{"--space-reserve", ladderReserves, "--emergency-hold", "300ms", "--log-rotate-size", "2M"}, rig.FastArgs...)
	c := rig.NewCluster(t, 2, rig.WithArgs(args...), rig.WithMars(mars, 0))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 4*rig.MiB)
	a.ResyncByHand()
	w.Gate.Rate = 1e6
	foreign := &rig.Fill{N: a}
	t.Cleanup(func() { os.Remove(foreign.Path()) })
	w.Start(a)
	w.More(a, 100)
	foreign.TakeAllSpace()
	if foreign.Size == mars {
		t.Error("the file of the other program has reached its full size, so /mars is not full")
	}
	emergency := func() bool { return a.Res("actual-"+a.Name+"/is-emergency") == "1" }
	w.More(a, 200)
	w.Slowest("with a full /mars")
	w.Finish()
	w.ReadBack("device with a full /mars", a)
	w.Start(a)
	img, _ := w.Freeze(b)
	if v := w.Judge("disk of the secondary", img, oracle.Options{AsOf: w.Journal.Tick()}); v.Lag == 0 {
		t.Error("the secondary has all writes although the primary does not log them")
	}
	w.Thaw(b)

	foreign.Set(0)
	a.WaitFor("has left emergency mode", func() bool { a.Adm("cron"); return !emergency() })
	b.Adm("invalidate", "r0")
	b.WaitView("is-consistent", "1")
	w.More(a, 50)
	w.Slowest("afterwards")
	w.Finish()
	w.Equal(a)
}

// widest returns the widest gap between the numbers of logs.
func widest(lists ...map[int]bool) (gap int) {
	var all []int
	for _, l := range lists {
		all = slices.AppendSeq(all, maps.Keys(l))
	}
	slices.Sort(all)
	for i := range len(all) - 1 {
		gap = max(gap, all[i+1]-all[i]-1)
	}
	return gap
}

// isLadder reports whether the levels are 0 to 4 in this order. Level 1 can end once more, because logs that all
// members have replayed are deleted when space becomes scarce. Later levels do not count: emergency mode frees space.
func isLadder(levels []int) bool {
	for len(levels) > 2 && slices.Equal(levels[:3], []int{0, 1, 0}) {
		levels = levels[2:]
	}
	if len(levels) < levelsOfSpace {
		return false
	}
	for i, l := range levels[:levelsOfSpace] {
		if l != i {
			return false
		}
	}
	return true
}

// levelsOfSpace counts level 0, which is no shortage, and four levels of shortage.
const levelsOfSpace = 5

// TestSmallLogSpaceOfSecondary: the /mars of the secondary is too small. The secondary stops fetching before it is full and
// deletes only logs that it has replayed. The primary is not affected.
func TestSmallLogSpaceOfSecondary(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	args := append([]string{"--space-reserve", ladderReserves, "--emergency-hold", "300ms", "--log-rotate-size", "2M"}, rig.FastArgs...)
	c := rig.NewCluster(t, 2, rig.WithArgs(args...), rig.WithMars(0, 24*rig.MiB))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 8*rig.MiB)
	w.Gate.Rate = 4e6
	w.Start(a)
	w.More(a, 50)
	w.Replays(b)
	b.Adm("pause-replay", "r0")
	b.WaitView("is-replay", "0")
	begun := rig.LogNumbers(b)
	b.WaitFor("is at emergency level 3", func() bool { return b.Link("actual-"+b.Name+"/emergency") == "3" })
	b.WaitFor("has stopped fetching", func() bool { return b.View("is-fetch", "r0") == "0" })
	at := w.Position(b) // data that was read before the pause is on the disk now
	full := rig.LogBytes(b)
	w.More(a, 300)
	if now := rig.LogBytes(b); now != full {
		t.Errorf("%s continues to fetch at emergency level 3: it had %d bytes of log, then %d", b.Name, full, now)
	}
	if got := w.Position(b); got != at {
		t.Errorf("replay on %s is paused, but its position is %v, and was %v", b.Name, got, at)
	}
	for seq := range begun {
		if name := "log-" + fmt.Sprintf("%09d", seq); name >= at.Log[:len(name)] && !rig.LogNumbers(b)[seq] {
			t.Errorf("%s has removed log %d, which it has not replayed", b.Name, seq)
		}
	}
	if rest := restPercent(b, 0); rest <= 0 {
		t.Errorf("/mars of %s has no free space", b.Name)
	}
	if level, em := a.Link("actual-"+a.Name+"/emergency"), a.Res("actual-"+a.Name+"/is-emergency"); level != "0" || em == "1" {
		t.Errorf("the emergency level of the primary is %s and is-emergency %q, want 0 and not 1", level, em)
	}
	img, _ := w.Freeze(b)
	asOf := w.Journal.Tick()
	v := w.Judge("disk of the secondary", img, oracle.Options{AsOf: asOf})
	w.MustCatch(img, v, asOf)
	b.Adm("resume-replay", "r0")
	w.Thaw(b)
	b.WaitFor("continues to replay and fetch when there is space", func() bool { return w.Position(b).Log > at.Log && rig.LogBytes(b) != full })
	w.Slowest("all the time")
	w.Finish()
	w.Equal(a)
	w.MustDiffer(a, b)
}
