package sim

import (
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

// interruption is a handover from a to b during which the command, or marsd on one side, is killed before the n-th change
// of the tree.
type interruption struct {
	victim string // the process that is killed: "marsadm", or marsd of "a" or "b"
	step   int
	again  string          // the node on which the handover is repeated
	power  *crashfs.Policy // nil: only the process is killed
	nodes  int
	spoil  func(w *world) // of a mutant, before the handover is repeated
}

func (b interruption) String() string {
	how := "killed"
	if b.power != nil {
		how = fmt.Sprintf("without power (%v)", *b.power)
	}
	return fmt.Sprintf("%s %s at step %d, again on %s, %d nodes", b.victim, how, b.step, b.again, b.nodes)
}

// play runs the handover, and reports whether it had a step with that number.
func (b interruption) play(t *testing.T) (r *result, died bool) {
	s := &schedule{seed: uint64(b.step), nodes: b.nodes, members: b.nodes, disk: size, clocks: make([]time.Duration, b.nodes)}
	r = run(t, s, options{script: func(w *world) { died = b.script(w) }})
	return r, died
}

func (b interruption) script(w *world) bool {
	w.until(800 * time.Millisecond) // some data is written
	w.check("before the handover")
	var died func() bool
	w.idle(func() {
		if b.victim == "marsadm" {
			n := w.nodes[1]
			n.doomed.Store(int64(b.step))
			code, _ := n.marsadm(commandTime, "primary", string(res))
			died = func() bool { return code != 0 }
			return
		}
		died = w.dieAt(w.nodes[strings.Index("abcd", b.victim)], b)
		w.nodes[1].marsadm(commandTime, "primary", string(res))
	})
	w.until(w.now() + time.Second) // the killed marsd is running again
	w.check("after the handover")
	if !died() {
		return false
	}
	if b.spoil != nil {
		b.spoil(w)
	}
	w.idle(func() {
		n := w.nodes[strings.Index("abcd", b.again)]
		if code, text := n.marsadm(2*commandTime, "primary", string(res)); code != 0 {
			w.violation("handover", "%v: marsadm primary on %s ends with %d: %s", b, n.name, code, text)
		} else if n.serving() == nil {
			w.violation("handover", "%v: marsadm reports that %s is primary, but it has no device", b, n.name)
		}
	})
	w.check("after it was repeated")
	return true
}

// dieAt kills marsd on n, or cuts the power, before its n-th change of a link.
func (w *world) dieAt(n *node, b interruption) (died func() bool) {
	inc, left := n.life(), b.step
	var dead atomic.Bool
	inc.fs.OnOp(func(c *crashfs.Cut) {
		if c.Op.Kind != crashfs.OpRename || !isProgressLink(c.Op.Path) || dead.Load() {
			return
		}
		left--
		if left > 0 || !inc.claim() {
			return
		}
		dead.Store(true)
		img := c.KillState()
		if b.power != nil {
			img = c.Crash(*b.power, rand.New(rand.NewPCG(uint64(b.step), 1)))
		}
		c.PowerCut()
		w.note("%s is killed before it writes %s", n.name, c.Op.Path)
		inc.die(b.power != nil)
		w.work.Go(func() { w.reboot(n, img, 300*time.Millisecond, b.power != nil) })
	})
	return func() bool {
		inc.fs.OnOp(nil)
		return dead.Load()
	}
}

// steps kills at the first step, the second one, and so on, until the handover has fewer steps. Each handover is
// repeated on every node, or on one node in turn.
func (b interruption) steps(t *testing.T, stride int, everySide bool) {
	sides := names[:b.nodes]
	for b.step = 1; ; b.step += stride {
		for i, again := range sides {
			b.again = again
			if !everySide && i != b.step/stride%len(sides) {
				continue
			}
			r, died := b.play(t)
			if len(r.found) > 0 {
				t.Fatalf("%v: %v\n%s", b, r.found[0], strings.Join(r.trace, "\n"))
			}
			if !died {
				t.Logf("%d steps", b.step-1)
				return
			}
		}
	}
}

// isProgressLink reports whether other nodes see the progress of a handover by this link.
func isProgressLink(link string) bool {
	name := path.Base(link)
	return strings.HasPrefix(link, root+"/"+res.Dir()) && !strings.HasPrefix(name, "ops-") && !strings.HasPrefix(name, "amount-")
}

// TestHandoverBreaksOff: if a handover is interrupted at any step, marsadm primary completes it on either node, and no
// acknowledged write is lost. In the tier soak, each step is tried on each node, with and without a
// power cut, and with a third node.
func TestHandoverBreaksOff(t *testing.T) {
	stride := testutil.ByTier(19, 1, 1)
	for _, victim := range []string{"marsadm", "a", "b"} {
		t.Run(victim, func(t *testing.T) {
			once(t)
			t.Parallel()
			if testutil.CurrentTier() < testutil.TierSoak {
				interruption{victim: victim, nodes: 2}.steps(t, stride, false)
				return
			}
			for nodes := 2; nodes <= 3; nodes++ {
				interruption{victim: victim, nodes: nodes}.steps(t, stride, true)
				for _, p := range crashfs.Policies {
					if victim != "marsadm" {
						interruption{victim: victim, nodes: nodes, power: &p}.steps(t, stride, true)
					}
				}
			}
		})
	}
}

// TestHandoverStuck: the checks detect a handover that cannot be repeated.
func TestHandoverStuck(t *testing.T) {
	once(t)
	b := interruption{victim: "marsadm", nodes: 2, step: 5, again: "b", spoil: func(w *world) {
		_ = w.nodes[1].life().node.Tree().Set(schema.TodoDir.Of(res, "b").Path+"/allow-replay", "0")
	}}
	if r, died := b.play(t); !died || !r.has("handover") {
		t.Errorf("interrupted: %v, findings %v; want one of rule handover", died, r.found)
	}
}
