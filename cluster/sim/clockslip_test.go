package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"mars/cluster/command/control"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// slipClock sets the clock of n wrong, and sets it back when the event ends.
func (w *world) slipClock(n *node, by, lasts time.Duration) {
	n.clock.jump(by)
	time.AfterFunc(lasts, func() { n.clock.jump(-by) })
}

// addClockSlip adds the event to a quarter of the schedules.
func (s *schedule) addClockSlip() {
	if r := rand.New(rand.NewPCG(s.seed, 0x736c6970)); r.IntN(4) == 0 {
		e := s.draw(r)
		e.kind = clockSlip
		s.events = append(s.events, e)
	}
}

// slipStory is a cluster of the primary a, the paused member b and the delayed member c, in which one clock is wrong for a while.
type slipStory struct {
	node      int // whose clock is set
	by, lasts time.Duration
	pause     string // command for b
	meanwhile kind   // kill or isolate: what happens to the node victim while the clock is wrong; kinds: nothing
	victim    int
}

const (
	slipDelay     = 8 * time.Second
	slipFault     = 7 * time.Second // how long a victim is away
	slipTolerance = 3 * time.Second
	day           = 24 * time.Hour
)

func (st slipStory) String() string {
	text := fmt.Sprintf("clock of %s %v for %v, %s", names[st.node], st.by, st.lasts, st.pause)
	if st.meanwhile != kinds {
		text += fmt.Sprintf(", %v %s", st.meanwhile, names[st.victim])
	}
	return text
}

func (st slipStory) play(t *testing.T) *result {
	s := &schedule{seed: 1, nodes: 3, members: 3, disk: size, rotate: 64 << 10, clocks: make([]time.Duration, 3)}
	return run(t, s, options{script: st.script})
}

func (st slipStory) script(w *world) {
	a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
	written := w.watchLog(a)
	defer written.stop()
	w.until(time.Second)
	w.idle(func() { // time without writes is no lag
		w.until(w.now() + 2*slipTolerance)
		b.marsadm(commandTime, st.pause, string(res))
		c.marsadm(commandTime, "set-replay-delay", string(res), fmt.Sprint(slipDelay.Seconds()))
		w.until(w.now() + time.Second) // the commands only set links, which marsd applies in its next pass
	})
	observe := func(d, late time.Duration) {
		for end := w.now() + d; w.now() < end && !w.failed(); {
			w.until(w.now() + 2*time.Second)
			for _, n := range w.nodes {
				written.checkLag(n, b, late)
			}
			written.checkDelay(c, late)
		}
	}
	observe(4*time.Second, 0)
	w.slipClock(w.nodes[st.node], st.by, st.lasts)
	late := time.Duration(0)
	if st.meanwhile != kinds {
		w.until(w.now() + time.Second)
		w.happen(event{kind: st.meanwhile, node: st.victim, lasts: slipFault})
		w.until(w.now() + slipFault)
		late = slipFault
	}
	observe(slipDelay+2*slipTolerance, late)
	written.checkStamp()
	b.marsadm(commandTime, "resume-fetch", string(res))
	b.marsadm(commandTime, "resume-replay", string(res))
}

// logWatch knows when the log of the primary really had which length.
type logWatch struct {
	w       *world
	primary *node
	ends    []logEnd // guarded by mu of the world
	stop    func()
}

type logEnd struct {
	logfile.Position
	at time.Duration
}

func (w *world) watchLog(primary *node) *logWatch {
	done := make(chan struct{})
	l := &logWatch{w: w, primary: primary, stop: func() { close(done) }}
	w.work.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(100 * time.Millisecond):
			}
			if x := primary.serving(); x != nil {
				if st := x.eng.Status(); st.LogEnd > 0 {
					w.mu.Lock()
					l.ends = append(l.ends, logEnd{logfile.Position{Log: st.Current, Offset: st.LogEnd}, w.now()})
					w.mu.Unlock()
				}
			}
		}
	})
	return l
}

// ages returns the age of the last write that the disk of n has, and of the first one that it lacks.
func (l *logWatch) ages(n *node) (has, lacks time.Duration, ok bool) {
	s := n.snapshot()
	if s == nil {
		return 0, 0, false
	}
	pos, _ := position(s, n.name)
	compare := func(e logEnd) int { return cmp.Or(cmp.Compare(e.Log.Seq, pos.Seq), cmp.Compare(e.Offset, pos.Min)) }
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	next := slices.IndexFunc(l.ends, func(e logEnd) bool { return compare(e) > 0 })
	if next < 0 {
		next = len(l.ends)
	} else {
		lacks = l.w.now() - l.ends[next].at
	}
	last := slices.IndexFunc(l.ends, func(e logEnd) bool { return next > 0 && e.Position == l.ends[next-1].Position })
	return l.w.now() - l.ends[max(0, last)].at, lacks, true
}

// checkLag compares the lag of member that a node shows with the real one. A node that was away for the time late may be wrong by as much.
func (l *logWatch) checkLag(on, member *node, late time.Duration) {
	code, text := on.marsadm(commandTime, "--host="+member.name, "view-replay-lag", string(res))
	seconds, err := strconv.Atoi(text)
	_, want, ok := l.ages(member)
	if ok && on.life() != nil && (code != 0 || err != nil || (time.Duration(seconds)*time.Second-want).Abs() > slipTolerance+late) {
		l.w.violation("clock", "%s shows %q as the lag of %s, which is %v", on.name, text, member.name, want)
	}
}

// checkDelay checks that n replays nothing too early, and nothing later than its absence explains.
func (l *logWatch) checkDelay(n *node, late time.Duration) {
	if has, lacks, ok := l.ages(n); ok && (has < slipDelay-time.Second || lacks > slipDelay+slipTolerance+late) {
		l.w.violation("clock", "%s has a delay of %v: it has replayed a write after %v, and lacks one after %v", n.name, slipDelay, has, lacks)
	}
}

// checkStamp checks that the newest record has the time of the clock of the primary.
func (l *logWatch) checkStamp() {
	l.w.mu.Lock()
	end := l.ends[len(l.ends)-1]
	l.w.mu.Unlock()
	stamp, ok := control.LocalLogs{FS: l.primary.files(), Root: root}.Written(string(res), logfile.Position{Log: end.Log, Offset: end.Offset - 1})
	if now := l.primary.clock.now(); !ok || now.Sub(stamp).Abs() > slipTolerance {
		l.w.violation("clock", "the newest record has the time %v, the clock of the primary shows %v", stamp, now)
	}
}

var slipStories = []slipStory{
	{0, day, 3 * time.Second, "pause-fetch", kinds, 0},
	{2, day, 3 * time.Second, "pause-replay", kill, 2},
	{0, -day, 5 * time.Second, "pause-replay", isolate, 2},
	{1, -day, day, "pause-fetch", kinds, 0},
}

// allSlipStories returns every combination.
func allSlipStories() (list []slipStory) {
	for node := range 3 {
		for _, by := range []time.Duration{day, -day, 20 * time.Second} {
			for _, lasts := range []time.Duration{3 * time.Second, day} {
				list = append(list, slipStory{node, by, lasts, "pause-fetch", kinds, 0}, slipStory{node, by, lasts, "pause-replay", kinds, 0})
				for victim := range 3 {
					list = append(list, slipStory{node, by, lasts, "pause-fetch", kill, victim}, slipStory{node, by, lasts, "pause-replay", isolate, victim})
				}
			}
		}
	}
	return list
}

// TestClockSlips: lag and replay delay follow real time, whichever clock is set in whichever direction. The tier soak plays
// all combinations.
func TestClockSlips(t *testing.T) {
	stories := slipStories
	if testutil.CurrentTier() == testutil.TierSoak {
		stories = allSlipStories()
	}
	cases := newCases(t, stories[len(stories)-1].String())
	for _, st := range stories {
		cases.run(st.String(), func(t *testing.T) {
			for _, f := range st.play(t).found {
				t.Error(f)
			}
		})
	}
}

// noticeClockMutant plays the first story, in which the clock of the primary is ahead for a moment.
func noticeClockMutant(t *testing.T) {
	r := slipStories[0].play(t)
	if !r.has("clock") {
		t.Fatalf("%s: findings %.600v, want one of rule clock", *productMutant, r.found)
	}
	t.Logf("%s: %v", *productMutant, r.found[0])
}
