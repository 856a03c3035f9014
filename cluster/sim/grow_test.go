package sim

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"mars/cluster/model/diskstate"
	"mars/internal/format/schema"
)

// growsByZeroes chooses how the device of a seed grows.
func growsByZeroes(seed uint64) bool { return rand.New(rand.NewPCG(seed, 0x7a65726f)).IntN(4) > 0 }

// initialBytes returns how much of the disks has the initial content that the journals expect. They expect zeroes
// after that.
func (s *schedule) initialBytes() int64 {
	if s.zeroes {
		return s.ungrown()
	}
	return s.disk
}

// firstDisk returns the disk with which a node begins. The part that marsd has to zero or to copy has
// other data on each node.
func (w *world) firstDisk(n *node) []byte {
	initial := w.s.initialBytes()
	if w.s.volumes != nil {
		initial = w.s.firstLayout().Size()
	}
	return append(bytes.Clone(w.base[:initial]), bytes.Repeat([]byte{byte(0xa0 + n.i)}, int(w.s.disk-initial))...)
}

// replicaSize returns how much of the disk of a node belongs to the device, by the links t.
func replicaSize(t schema.Reader, node string) int64 {
	return diskstate.ReadSizes(t, res, node).Replica
}

// grown returns a new size of the device.
func (s *schedule) grown(arg uint64) int64 { return s.ungrown() + 4096*int64(1+arg%(growth/4096)) }

// grow enlarges the device by a command on the node that uses it; on n if there is none.
func (w *world) grow(n *node, bytes int64) {
	for _, x := range w.nodes {
		if x.serving() != nil {
			n = x
		}
	}
	w.resize(n, bytes)
}

// resize runs marsadm resize on n, and reports success.
func (w *world) resize(n *node, bytes int64) bool {
	s := n.serving()
	args := n.resizeArgs(bytes)
	if args == nil {
		w.note("the volume that can grow is missing on %s: no resize", n.name)
		return false
	}
	if !w.s.zeroes {
		args = append(args, "--keep-content")
		if s != nil {
			w.resetTail(s)
		}
	}
	code, _ := n.marsadm(commandTime, args...)
	if code != 0 {
		return false
	}
	w.stat(func(s *stats) { s.grown++ })
	if w.s.zeroes && s != nil && s == n.serving() {
		w.resetTail(s) // if the other side of a split brain grows further, this node takes the rest as its disk has it
	}
	if s != nil && s == n.serving() && s.eng.Size() < bytes {
		w.violation("resize", "marsadm on %s reported that the device has %d bytes, but it has %d", n.name, bytes, s.eng.Size())
	}
	return true
}

// resetTail gives the disk of a primary the initial content after the end of its device, if it has other data there. The
// journals expect that content when the device grows. It reports success.
func (w *world) resetTail(s *session) bool {
	end := s.eng.Size()
	disk, err := w.readDisks(s.inc.fs)
	return err == nil && (bytes.Equal(disk[end:], w.base[end:]) || w.writeDisksAt(s.inc.fs, w.base[end:], end, true) == nil)
}

// TestGrowthStories plays scripts in which the device grows by zeroes.
func TestGrowthStories(t *testing.T) {
	cases := newCases(t, "the primary loses its power during the resize")
	for about, script := range map[string]func(*world){
		"b misses the resize, and takes over":           missesResize,
		"both sides of a split brain grow, a keeps on":  bothSidesGrow(0),
		"both sides of a split brain grow, b keeps on":  bothSidesGrow(1),
		"the primary loses its power during the resize": powerCutInResize(0),
		"a secondary loses its power during the resize": powerCutInResize(1),
	} {
		cases.run(about, func(t *testing.T) {
			for seed := *firstFlag; seed < *firstFlag+variants(1, 3, 6); seed++ {
				log := &record{}
				if r := playGrowth(t, seed, script, options{log: log}); len(r.found) > 0 {
					t.Fatalf("seed %d: %.1200v\nwhat happened: %s", seed, r.found[0], log.save(fmt.Sprint("growth-", seed)))
				}
			}
		})
	}
}

func playGrowth(t *testing.T, seed uint64, script func(*world), opt options) *result {
	s := &schedule{seed: seed, nodes: 3, members: 3, disk: size + growth, zeroes: true, clocks: make([]time.Duration, 3), rotate: []int64{0, 16 << 10}[seed%2]}
	opt.script = func(w *world) {
		w.awaitWrites(w.nodes[0])
		script(w)
		w.check("after the story")
	}
	return run(t, s, opt)
}

// mustGrow enlarges the device on n, which is primary, by so many bytes.
func (n *node) mustGrow(by int64) {
	n.w.expect(n.w.resize(n, n.w.s.ungrown()+by), "marsadm resize has failed on %s", n.name)
}

// missesResize: a member that was down during a resize takes over with the new size.
func missesResize(w *world) {
	a, b := w.nodes[0], w.nodes[1]
	repair := w.fail(b, kill, 0)
	w.until(w.now() + settling) // resize would wait for changes of b
	a.mustGrow(growth)
	w.awaitWrites(a)
	w.fail(a, kill, 0)
	repair()
	w.until(w.now() + settling)
	b.mustFailOver()
	if !w.failed() {
		w.expect(b.serving().eng.Size() == size+growth, "the device on b has %d bytes", b.serving().eng.Size())
		w.awaitFollower(w.nodes[2], b)
	}
}

// bothSidesGrow: the smaller size is set last. The device shrinks on neither side.
func bothSidesGrow(winner int) func(*world) {
	return func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		var repair func()
		w.idle(func() { // b must not know of writes that it lacks: resize would refuse
			w.until(w.now() + time.Second)
			repair = w.fail(a, isolate, 0)
		})
		w.until(w.now() + settling)
		a.mustGrow(growth)
		b.mustFailOver()
		b.mustGrow(growth / 2)
		w.awaitWrites(b)
		repair()
		for _, n := range w.nodes {
			w.await(n.name+" knows the larger size", func() bool { return n.get(schema.Size.Of(res).Path) == fmt.Sprint(size+growth) })
		}
		if winner == 0 {
			w.expect(a.takeRole(), "a has not got its role back")
		}
	}
}

// powerCutInResize cuts the power of a node after a number of file operations that depends on the seed.
func powerCutInResize(victim int) func(*world) {
	return func(w *world) {
		n := w.nodes[victim]
		w.launch(func() {
			w.await("the resize begins", func() bool { return n.get(schema.GrowTo.Of(res).Path) != "" })
			w.fail(n, powerCut, rand.New(rand.NewPCG(w.s.seed, 0)).Uint64()>>1)()
		})
		w.resize(w.nodes[0], size+growth)
		w.until(w.now() + settling)
	}
}
