//go:build e2e

package storage

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/format/value"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// moves watches how the replay position of a node advances.
type moves struct {
	end func()

	mu    sync.Mutex
	last  symlinktree.Replay
	steps int
	since time.Time
	pause time.Duration // the longest time without progress
	back  string

	stopped time.Time // since when the test itself stops replay; zero: it does not
}

func watchMoves(n *rig.Node) *moves {
	m := &moves{since: time.Now()}
	m.end = rig.Often(n.T, 5*time.Millisecond, func() { m.see(n.Res("replay-"+n.Name), time.Now()) })
	return m
}

// stopClock excludes the time until the call of resume from the pauses.
func (m *moves) stopClock() (resume func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopped = time.Now()
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.since = m.since.Add(time.Since(m.stopped))
		m.stopped = time.Time{}
	}
}

func (m *moves) see(link string, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.stopped.IsZero() {
		now = m.stopped
	}
	at, err := value.ParseReplay(link)
	at.Len = 0
	switch {
	case err != nil:
		m.back = err.Error()
	case m.last.Seq != 0 && symlinktree.CompareReplay(at, m.last) < 0:
		m.back = fmt.Sprintf("from %s to %s", m.last, at)
	case at != m.last:
		m.pause = max(m.pause, now.Sub(m.since))
		m.steps++
		m.since = now
	}
	m.last = at
}

// peakMemory returns the maximum memory of marsd on n since the last call.
func peakMemory(n *rig.Node) (bytes int64) {
	n.T.Helper()
	dir := fmt.Sprintf("/proc/%d/", n.Process.Pid)
	for l := range strings.Lines(string(rig.ReadFile(n.T, dir+"status"))) {
		if f := strings.Fields(l); f[0] == "VmHWM:" {
			kib, err := strconv.ParseInt(f[1], 10, 64)
			if err != nil {
				n.T.Fatal(err)
			}
			bytes = kib << 10
		}
	}
	if err := os.WriteFile(dir+"clear_refs", []byte("5"), 0); err != nil {
		testutil.Skip(n.T, "the peak of a process's memory cannot be reset: "+err.Error())
	}
	return bytes
}

// inWindow checks a raw copy of a disk that was read while replay was running. from is the replay position before the
// copy. After replaying the log from there on, the copy must equal the result of the complete log. The node logsOf must
// not write meanwhile.
func inWindow(w *scenario.World, raw []byte, logsOf *rig.Node, from logoracle.Position) error {
	got := logoracle.NewImage(bytes.NewReader(raw), w.Size)
	want := logoracle.NewImage(bytes.NewReader(w.Base), w.Size)
	files := rig.LogFiles(logsOf, "")
	for _, path := range files {
		name := filepath.Base(path)
		p := rig.ReadFile(w.T, path)
		err := logoracle.Parse(bytes.NewReader(p), name, int64(len(p)), logoracle.Options{Sealed: true}, func(r *logoracle.Record) error {
			if r.Code != logoracle.CodeWrite {
				return nil
			}
			_, err := want.WriteAt(r.Data, r.Pos)
			if name > from.Log || (name == from.Log && r.Offset >= from.Offset) {
				_, err2 := got.WriteAt(r.Data, r.Pos)
				err = errors.Join(err, err2)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	diffs, err := logoracle.Compare(got, want, w.Size, 3)
	if err == nil && len(diffs) > 0 {
		err = fmt.Errorf("the raw disk is outside of the window that begins at %v: %v", from, diffs)
	}
	return err
}

// grab is a raw copy of the disk of n during replay, and the replay position before the copy.
type grab struct {
	raw  []byte
	from logoracle.Position
}

// TestReplayDelayedByPause: replay is paused while many logs are written. Fetch continues, and the disk does not change.
// After replay is resumed, it catches up without long interruptions and with little memory, and the disk always matches
// the published position and dirty zone.
func TestReplayDelayedByPause(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 16*rig.MiB)
	w.Gate.Rate = 16e6
	volume, logs := int64(64*rig.MiB), int64(16)
	if testutil.SoakTime(t) > 0 {
		volume, logs = 1<<30, 300
	}
	profile := scenario.Profile
	profile.MinLen, profile.MaxLen = 4<<10, 128<<10
	w.Load = oracle.NewLoad(w.Journal, profile, w.RunID())
	w.Start(a)
	w.More(a, 20)
	b.Adm("pause-replay", "r0")
	b.WaitView("is-replay", "0")
	at, frozen := w.Position(b), rig.ReadFile(t, w.Disks[b])
	writeLogs := func() {
		from := rig.LogBytes(a)
		for n := int64(1); n <= logs; n++ {
			a.WaitFor("the load makes progress", func() bool { return rig.LogBytes(a) >= from+volume*n/logs })
			a.Adm("log-rotate", "r0", "--force") // --force: there are many logs already
		}
		w.Finish()
		rig.Fetched(a, b)
	}
	writeLogs()
	if got := w.Position(b); got != at {
		t.Errorf("replay is paused, but its position went from %v to %v", at, got)
	}
	if !bytes.Equal(frozen, rig.ReadFile(t, w.Disks[b])) {
		t.Error("replay is paused, but the disk has changed")
	}
	if rest, err := strconv.ParseInt(b.View("replay-rest", "r0"), 10, 64); err != nil || rest < volume*9/10 {
		t.Errorf("replay-rest is %d (%v), want nearly %d bytes", rest, err, volume)
	}
	w.Judge("disk while replay is paused", frozen, oracle.Options{AsOf: w.Journal.Tick()})

	peakMemory(b)
	base := peakMemory(b)
	var grabs []grab
	middle, stops := 0, 0 // samples taken while a part of the backlog was replayed
	for try := 1; middle == 0 || stops == 0; try++ {
		if try > 1 && testutil.SoakTime(t) == 0 {
			break // short logs are replayed too quickly to guarantee such samples
		}
		if try > 5 {
			t.Errorf("only %d raw images and %d stops happened during replay", middle, stops)
			break
		}
		if try > 1 { // replay was too quick in the last round
			b.Adm("pause-replay", "r0")
			b.WaitView("is-replay", "0")
			w.Start(a)
			writeLogs()
		}
		begin, last := w.Position(b), filepath.Base(rig.LogFiles(a, "")[rig.CountLogs(a)-1])
		between := func(p logoracle.Position) bool { return p != begin && p.Log != last }
		m, began := watchMoves(b), time.Now()
		b.Adm("resume-replay", "r0")
		b.WaitFor("replay advances", func() bool { return w.Position(b) != begin })
		for i := 0; i == 0 || b.View("replay-rest", "r0") != "0"; i++ {
			from := w.Position(b)
			raw := rig.ReadFile(t, w.Disks[b])
			inside := between(from) && between(w.Position(b))
			if inside {
				middle++
			}
			if len(grabs) < 5 || (inside && middle == 1) {
				grabs = append(grabs, grab{raw, from})
			}
			if i%4 == 0 && stops < 10 { // each stop reads the whole log again
				resumeClock := m.stopClock()
				b.Hand("ln -sfn 0 resource-r0/todo-%s/allow-replay", b.Name) // faster than marsadm
				img, pos := w.Freeze(b)
				if between(pos) {
					stops++
				}
				if diffs, err := logoracle.Compare(bytes.NewReader(img), w.Reduce(a, pos), w.Size, 3); err != nil || len(diffs) > 0 {
					t.Errorf("after a stop the disk differs from the log up to %v: %v %v", pos, diffs, err)
				}
				w.Thaw(b)
				resumeClock()
			}
			if time.Since(began) > rig.WaitLimit {
				t.Fatalf("timed out: replay has not finished: %s", b.Adm("view", "r0"))
			}
		}
		took := time.Since(began)
		rig.Settle(a, b)
		m.end()
		t.Logf("%d MiB of log in %v, %d steps, the longest pause %v", rig.LogBytes(a)>>20, took.Round(time.Millisecond), m.steps, m.pause.Round(time.Millisecond))
		if m.back != "" {
			t.Errorf("the replay position went back or is invalid: %s", m.back)
		}
		if limit := testutil.Extended(10 * time.Second); m.pause > limit {
			t.Errorf("replay made no progress for %v, want at most %v", m.pause, limit)
		}
	}
	peak := peakMemory(b)
	t.Logf("memory %d MiB, then %d MiB at most, %d raw images and %d stops from the middle", base>>20, peak>>20, middle, stops)
	if peak-base > 48*rig.MiB {
		t.Errorf("replay of %d MiB used %d MiB of additional memory, want at most 48", rig.LogBytes(b)>>20, (peak-base)>>20)
	}
	for i, g := range grabs {
		if err := inWindow(w, g.raw, a, g.from); err != nil {
			t.Errorf("raw image %d: %v", i, err)
		}
	}
	// Negative control: inWindow must reject the paused disk with a later position.
	later := logoracle.Position{Log: filepath.Base(rig.LogFiles(a, "")[len(rig.LogFiles(a, ""))-1])}
	if err := inWindow(w, frozen, a, later); err == nil {
		t.Error("inWindow accepts a disk that is far behind its position")
	}
	w.Start(a)
	w.More(a, 50)
	w.Finish()
	rig.Settle(a, b)
	for _, n := range c.Nodes {
		rig.OnlyOneLog(n)
	}
	w.Equal(a)
}

// TestFetchOfManyLogs: while replay is paused, fetch keeps up over more than a hundred logs.
func TestFetchOfManyLogs(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const many = 120
	c := rig.NewCluster(t, 2, rig.WithArgs(append([]string{"--log-rotate-size", "16K"}, rig.FastArgs...)...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 4*rig.MiB)
	w.Gate.Rate = 1e6
	b.Adm("pause-replay", "r0")
	b.WaitView("is-replay", "0")
	at := w.Position(b)
	w.Start(a)
	a.WaitFor("has written many logs", func() bool { return rig.CountLogs(a) >= many })
	w.Gate.Limit(20e3) // about one log a second
	b.WaitFor("fetch keeps up", func() bool {
		rest, err := strconv.ParseInt(b.View("fetch-rest", "r0"), 10, 64)
		return err == nil && rest < 64<<10 && rig.CountLogs(b) >= many
	})
	w.More(a, 5)
	w.Finish()
	if got := w.Position(b); got != at {
		t.Errorf("replay is paused, but its position went from %v to %v", at, got)
	}
	b.Adm("resume-replay", "r0")
	w.Equal(a)
}

// youngest returns the age of the youngest write in an image at a time, since its confirmation.
func youngest(w *scenario.World, v *oracle.Verdict, at time.Time) time.Duration {
	w.T.Helper()
	for _, r := range w.Journal.Requests() {
		if r.Number == v.Youngest && !r.When.IsZero() {
			return at.Sub(r.When)
		}
	}
	w.T.Fatalf("write %d, the youngest of the image, was never confirmed", v.Youngest)
	return 0
}

// TestReplayDelay: with a replay delay a secondary fetches the log at once, and its disk is an older state by that
// delay. Without the delay it catches up immediately.
func TestReplayDelay(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 8*rig.MiB)
	w.Gate.Rate = 500e3
	const delay = 5 * time.Second
	b.Adm("set-replay-delay", "r0", fmt.Sprint(delay.Seconds()))
	b.WaitFor("has set the delay", func() bool { return b.Res("todo-hostb/replay-delay") == "5" })
	w.Start(a)
	began := time.Now()
	a.WaitFor("the first writes are older than the delay", func() bool { return time.Since(began) > delay+2*time.Second })
	var last *oracle.Verdict
	rig.Repeat(t, 3, func(i int) {
		a.Adm("log-rotate", "r0")
		w.More(a, 100)
		img, pos := w.Freeze(b)
		v := w.Judge("disk of the delayed replica", img, oracle.Options{AsOf: w.Journal.Tick(), Since: last})
		age := youngest(w, v, time.Now())
		t.Logf("at %v: %d writes, %d behind, the youngest is %v old", pos, v.Low, v.Lag, age.Round(time.Millisecond))
		// A record gets its time stamp shortly before the confirmation of its write.
		if age < delay-500*time.Millisecond {
			t.Errorf("a write was replayed after %v, although the delay is %v", age, delay)
		}
		if last != nil && v.Low <= last.Low {
			t.Errorf("the delayed replica makes no progress: it had %d writes, then %d", last.Low, v.Low)
		}
		last = v
		w.Thaw(b)
	})
	b.WaitFor("lacks less of the log than is written during the delay", func() bool {
		rest, err := strconv.ParseInt(b.View("fetch-rest", "r0"), 10, 64)
		return err == nil && rest <= rig.MiB
	})
	w.Finish()
	a.Adm("wait-umount", "r0")
	if said := rig.MustFail(b, 10e9, "primary", "r0"); !strings.Contains(said, "set-replay-delay") {
		t.Errorf("a handover to the delayed replica must fail because of the delay, but: %s", said)
	}

	// Negative control: without the delay, the last replayed write is younger than the delay.
	w.Start(a)
	w.More(a, 50)
	b.Adm("set-replay-delay", "r0", "0")
	rig.Replicates(a, b, "r0")
	w.More(a, 20)
	rig.Replicates(a, b, "r0")
	stop := time.Now() // the time for stopping replay does not count
	img, _ := w.Freeze(b)
	v := w.Judge("disk without a delay", img, oracle.Options{AsOf: w.Journal.Tick(), Since: last})
	if age := youngest(w, v, stop); age >= delay-500*time.Millisecond {
		t.Errorf("without a delay the youngest write on the disk is %v old", age)
	}
	w.Thaw(b)
	w.Finish()
	w.Equal(a)
}
