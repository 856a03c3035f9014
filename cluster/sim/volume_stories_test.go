package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/diskstate"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/oracle"
)

// volumeStories are scripts in which the volumes change under load. Node a is primary at first.
var volumeStories = []struct {
	about    string
	segments int // of the plan oneByOne, at first
	script   func(w *world)
}{
	{"two volumes are added, and b gets its disks late", 1, lateDisks},
	{"b lacks a volume and takes over, and a returns", 2, failOverWithout},
	{"a volume is removed, and b lags and takes over", 3, failOverBeforeRemoval},
	{"a volume is removed, and b lags and catches up", 3, catchUpWithRemoval},
	{"a volume grows, and b takes the role", 3, volumeGrows},
	{"the primary loses its power while a volume is added", 2, powerCutDuring(0, addEverywhere)},
	{"a secondary loses its power while a volume is added", 2, powerCutDuring(1, addEverywhere)},
	{"the primary loses its power while a volume is removed", 3, powerCutDuring(0, removeIndex)},
	{"a secondary loses its power while a volume is removed", 3, powerCutDuring(1, removeIndex)},
	{"the primary loses its power while a volume grows", 3, powerCutDuring(0, growWAL)},
	{"a secondary loses its power while a volume grows", 3, powerCutDuring(1, growWAL)},
	{"b loses its power while it takes over without a volume", 2, powerCutInFailover},
}

// TestVolumeStories plays each story with several seeds; -sim.seeds is their number.
func TestVolumeStories(t *testing.T) {
	seeds := variants(1, 2, 12)
	cases := newCases(t, "a volume grows, and b takes the role", "the primary loses its power while a volume is added")
	for _, st := range volumeStories {
		cases.run(st.about, func(t *testing.T) {
			for seed := *firstFlag; seed < *firstFlag+seeds; seed++ {
				log := &record{}
				if r := playVolumes(t, seed, st.segments, st.script, options{log: log}); len(r.found) > 0 {
					t.Fatalf("seed %d: %.1200v\nwhat happened: %s\nrepeat it with -sim.first=%d -sim.seeds=1", seed, r.found[0], log.save(fmt.Sprint(strings.ReplaceAll(st.about, " ", "-"), "-", seed)), seed)
				}
			}
		})
	}
}

func playVolumes(t *testing.T, seed uint64, segments int, script func(*world), opt options) *result {
	s := &schedule{seed: seed, nodes: 3, members: 3, disk: oneByOne.Size(), zeroes: true, volumes: oneByOne, segments: segments, clocks: make([]time.Duration, 3),
		rotate: []int64{0, 16 << 10}[seed%2], syncRate: []int{0, 16, 64}[seed%3], metadata: []crashfs.Metadata{crashfs.Unordered, crashfs.Journaled}[seed/2%2]}
	opt.script = func(w *world) {
		w.awaitWrites(w.nodes[0])
		script(w)
		w.check("after the story")
	}
	return run(t, s, opt)
}

// awaitWritesTo waits until the device on n has confirmed more writes to a volume, and runs all checks.
func (w *world) awaitWritesTo(n *node, name string) {
	w.await(n.name+" has a device", func() bool { return n.serving() != nil })
	s := n.serving()
	if s == nil {
		return
	}
	before := len(s.hist.j.Requests())
	w.await(n.name+" has written to "+name, func() bool {
		return slices.ContainsFunc(s.hist.j.Requests()[before:], func(r oracle.Request) bool {
			return isAckedChange(r) && slices.Collect(w.s.plan().Pieces(r.Off, 1))[0].Volume == name
		})
	})
	w.awaitWrites(n)
	w.check("after writes to " + name)
}

// lacks returns the names of the volumes that n lacks by its links.
func (n *node) lacks() (names []string) {
	if t := n.snapshot(); t != nil {
		for _, v := range diskstate.Lacks(t, res, n.name) {
			names = append(names, v.Name)
		}
	}
	return names
}

// expectVolumes: the device on n has these further volumes.
func (n *node) expectVolumes(want ...string) {
	s := n.serving()
	if s == nil {
		n.w.expect(false, "%s has no device", n.name)
		return
	}
	l := s.eng.Layout()
	n.w.expect(slices.EqualFunc(l.Volumes()[1:], want, func(v volume.Volume, name string) bool { return v.Name == name }), "the device on %s has the layout %v, want the volumes %v", n.name, l, want)
}

// addWithoutB adds the next volume, and gives only c a disk for it.
func (w *world) addWithoutB(name string) {
	a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
	w.expect(w.addVolume(), "marsadm add-volume has failed")
	w.await("c knows "+name, func() bool { return c.layout().SizeOf(name) > 0 })
	w.expect(c.giveDisks(), "marsadm add-volume has failed on c")
	w.awaitWritesTo(a, name)
	w.awaitFollower(c, a)
	w.expect(slices.Contains(b.lacks(), name), "b lacks %v, want %s", b.lacks(), name)
}

// lateDisks: b goes on with the first volume, and gets the role only after it has copied the others.
func lateDisks(w *world) {
	a, b := w.nodes[0], w.nodes[1]
	w.addWithoutB("wal")
	w.addWithoutB("index")
	was := b.get(schema.Replay.Of(res, b.name).Path)
	w.await("b replays", func() bool { return b.get(schema.Replay.Of(res, b.name).Path) != was })
	w.idle(func() { w.expect(!b.primary(commandTime), "b has got the role without its volumes") })
	w.expect(b.giveDisks(), "marsadm add-volume has failed on b")
	w.await("b has copied the volumes", func() bool { w.check("during the copy"); return a.serving() != nil && b.follows(a.serving()) })
	w.handover(b)
	b.expectVolumes("wal", "index")
	w.awaitWritesTo(b, "index")
}

// failOverWithout: the resource loses the volume, and the old primary needs marsadm invalidate.
func failOverWithout(w *world) {
	a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
	w.addWithoutB("index")
	repair := w.fail(a, isolate, 0)
	w.awaitWritesTo(a, "index")
	w.until(w.now() + settling)
	w.expect(b.failover(commandTime), "marsadm primary --force has failed on b")
	b.must("resume-fetch")
	b.expectVolumes("wal")
	w.awaitWritesTo(b, "wal")
	w.fail(a, kill, 0)()
	repair()
	w.await("a knows the new primary", func() bool { return a.get(schema.Primary.Of(res).Path) == b.name && a.serving() == nil })
	a.giveUp()
	a.must("invalidate")
	w.awaitFollower(a, b)
	w.awaitFollower(c, b)
}

// removeAheadOfB removes a volume while b knows of that, and has not received the last writes to it.
func (w *world) removeAheadOfB(pause string) {
	a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
	b.must(pause)
	w.awaitWritesTo(a, "index")
	w.expect(w.removeVolume("index"), "marsadm remove-volume has failed")
	w.awaitWritesTo(a, "wal")
	w.await("c has removed the volume", func() bool { return diskstate.Layout(c.snapshot(), res, c.name).SizeOf("index") == 0 })
	w.expect(b.layout().SizeOf("index") == 0 && diskstate.Layout(b.snapshot(), res, b.name).SizeOf("index") > 0, "b has the layout %v", diskstate.Layout(b.snapshot(), res, b.name))
}

// failOverBeforeRemoval: the other volumes of b are from a time at which the application needed the removed one.
func failOverBeforeRemoval(w *world) {
	a, b := w.nodes[0], w.nodes[1]
	w.removeAheadOfB("pause-fetch")
	w.fail(a, kill, 0)
	w.until(w.now() + settling)
	w.mu.Lock()
	clear(w.released)
	w.mu.Unlock()
	w.expect(b.failover(commandTime), "marsadm primary --force has failed on b")
	b.expectVolumes("wal", "index")
	w.awaitWritesTo(b, "index")
}

func catchUpWithRemoval(w *world) {
	b := w.nodes[1]
	w.removeAheadOfB("pause-replay")
	b.must("resume-replay")
	w.handover(b)
	b.expectVolumes("wal")
	w.awaitWritesTo(b, "wal")
}

func volumeGrows(w *world) {
	a, b := w.nodes[0], w.nodes[1]
	a.mustGrow(growth)
	w.awaitWritesTo(a, "wal")
	w.handover(b)
	b.expectVolumes("wal", "index")
	if !w.failed() {
		w.expect(b.serving().eng.Layout().Same(oneByOne), "the device on b has the layout %v", b.serving().eng.Layout())
		w.awaitWritesTo(b, "wal")
	}
}

func addEverywhere(w *world) {
	w.addVolume()
	for _, n := range w.nodes {
		n.giveDisks()
	}
}

func removeIndex(w *world) { w.removeVolume("index") }

func growWAL(w *world) { w.resize(w.nodes[0], w.s.disk) }

// cutPowerWhen cuts the power of n some file operations after a condition holds. Their number depends on the seed.
func (w *world) cutPowerWhen(n *node, what string, cond func() bool) {
	w.launch(func() {
		for end := w.now() + time.Minute; !cond() && !w.failed(); time.Sleep(time.Millisecond) {
			w.expect(w.now() < end, "waited in vain until %s", what)
		}
		w.fail(n, powerCut, rand.New(rand.NewPCG(w.s.seed, 0)).Uint64()>>1)()
	})
}

// powerCutDuring cuts the power of a node when it has received the first link of a change.
func powerCutDuring(victim int, change func(*world)) func(*world) {
	return func(w *world) {
		n := w.nodes[victim]
		before := n.volumeLinks()
		w.cutPowerWhen(n, "the change begins", func() bool { return n.volumeLinks() != before })
		change(w)
		for range 6 {
			w.until(w.now() + settling/6)
			w.check("after the power cut")
		}
	}
}

// volumeLinks returns the links on n by which a changes the volumes.
func (n *node) volumeLinks() [3]string {
	return [3]string{n.get(schema.Size.Of(res).Path), n.get(schema.WantedLayout.Of(res, names[0]).Path), n.get(schema.GrowTo.Of(res).Path)}
}

// powerCutInFailover: b is designated, and has not removed the volume that it lacks.
func powerCutInFailover(w *world) {
	a, b := w.nodes[0], w.nodes[1]
	w.addWithoutB("index")
	w.fail(a, kill, 0)
	w.until(w.now() + settling)
	w.cutPowerWhen(b, "b is designated", func() bool { return b.get(schema.Primary.Of(res).Path) == b.name })
	b.failover(commandTime)
	w.until(w.now() + settling)
}
