package sim

import (
	"strings"
	"testing"
	"time"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
)

// TestPrimaryDiesDuringInvalidate: the primary dies while invalidate closes the disk of the only replica. The command
// is refused, and the replica stays usable.
func TestPrimaryDiesDuringInvalidate(t *testing.T) {
	once(t)
	s := &schedule{seed: 1, nodes: 2, members: 2, disk: size, clocks: make([]time.Duration, 2)}
	r := run(t, s, options{script: func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.until(time.Second)
		w.work.Go(func() {
			for isOn(b.get(schema.TodoDir.Of(res, b.name).Path+"/attach")) && !w.stopped() {
				time.Sleep(time.Millisecond)
			}
			w.kill(a, event{lasts: time.Minute})
		})
		code, text := b.marsadm(30*time.Second, "invalidate", string(res))
		if code != cli.ExitFailed || !strings.Contains(text, "a, the primary to copy from, does not answer") {
			t.Errorf("invalidate: exit %d, want a refusal that names the primary:\n%s", code, text)
		}
		w.until(w.now() + time.Second)
		if _, consistent := position(b.snapshot(), b.name); !consistent || !allOn(b) {
			t.Errorf("replica of b: consistent %v, switched on %v; want both", consistent, allOn(b))
		}
	}})
	for _, f := range r.found {
		t.Error(f)
	}
}
