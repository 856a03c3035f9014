package cluster

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// A member that is cut off becomes primary by force and writes, and the others remove it from the resource. When it is
// connected again, the primary keeps its role, also over a restart, the secondary follows, and no node reports a split
// brain.
func TestRemovedMemberHasWritten(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for name, idle := range map[string]bool{"the primary has written on": false, "nothing was written meanwhile": true} {
		runInFakeTime(t, name, func(t *testing.T) {
			nodes := newTestNodes(t, "a", "b", "c")
			a, b, lone := nodes["a"], nodes["b"], nodes["c"]
			for _, n := range []*testNode{a, b, lone} {
				n.makeDisk(n.name[0])
				n.start()
			}
			a.create("r0")
			dev := a.device("r0")
			write(t, dev, 0, pattern('1'))
			flush(t, dev)
			for _, n := range []*testNode{b, lone} {
				n.join("r0", "a")
				n.await("is settled", func() bool { return settled(a, n, "r0") })
			}
			lone.stop()

			cfg := lone.cfg
			lone.cfg.Bind = strings.Replace(lone.cfg.Bind, ":7777", ":7797", 1) // unknown to the others
			lone.cfg.Network.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("cut off") }
			lone.force()
			lone.start()
			lone.consentToStart()
			forked := lone.device("r0")
			write(t, forked, 8192, pattern('c'))
			flush(t, forked)
			forked.Close()
			lone.stop()
			lone.cfg = cfg

			if !idle {
				write(t, dev, 4096, pattern('2'))
				flush(t, dev)
			}
			a.edit(func(tr *symlinktree.Tree) error {
				return errors.Join(tr.Delete(d0+"replay-c"), tr.Delete(d0+"data-c"), tr.Delete(d0+"device-c"), tr.Delete(d0+"syncstatus-c"))
			})
			b.awaitLink(d0+"data-c", "")
			lone.start()
			for _, n := range []*testNode{a, b} {
				n.await("knows the log of the removed member", func() bool { return n.get(d0+"version-000000002-c") != "" })
				n.awaitLink(d0+"primary", "a")
			}
			dev.Close()
			for range 2 {
				dev = a.device("r0")
				write(t, dev, 16384, pattern('3'))
				flush(t, dev)
				want := contentSum(t, dev)
				b.await("follows", func() bool { return settled(a, b, "r0") && b.diskSum() == want })
				noSplit(t, a, b)
				dev.Close()
				a.stop()
				a.start()
			}
		})
	}
}
