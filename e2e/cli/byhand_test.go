//go:build e2e

package cli

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// TestByHand: links that are set, touched or removed by hand take effect and reach the peer. They can be changed on any
// node, with new or old stamps. The median must be below one second; on a busy machine single changes may take longer.
func TestByHand(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2) // with the default intervals
	a, b := c.Nodes[0], c.Nodes[1]
	const size = 16 * rig.MiB
	a.CreateResource(a.Disk("disk", size))
	b.JoinResource(b.Disk("disk", size))
	const todo = "resource-r0/todo-hostb/"
	replaying := func(want string) func(n *rig.Node) bool {
		return func(n *rig.Node) bool { return n.Res("actual-hostb/is-replaying") == want }
	}
	link := func(path, want string) func(n *rig.Node) bool {
		return func(n *rig.Node) bool { return n.Link(path) == want }
	}
	stampOf := func(path string) (of func(n *rig.Node) time.Time) {
		return func(n *rig.Node) time.Time { _, s := n.RawLink(path); return s }
	}
	// The stamp of touch replicates by itself. Waiting for it keeps it apart from the next command.
	touched := func(path string) bool {
		s := stampOf(path)
		return s(a).Year() > 2001 && s(a).Equal(s(b))
	}
	const old = "touch -h -d '2001-01-01 00:00:00' "
	var took []time.Duration
	for _, tt := range []struct {
		at     *rig.Node
		line   string
		effect func(n *rig.Node) bool // checked on both nodes
	}{
		{b, "ln -sfn 0 " + todo + "allow-replay", replaying("0")},
		{b, "ln -sfn 1 " + todo + "allow-replay", replaying("1")},
		{a, "ln -sfn 0 " + todo + "allow-replay", replaying("0")},
		{a, "ln -sfn 1x " + todo + "allow-replay", replaying("1")}, // values are read up to the first non-digit, as in the original
		{a, "rm " + todo + "allow-replay", replaying("0")},
		{b, "ln -s 1 " + todo + ".new && " + old + todo + ".new && mv -T " + todo + ".new " + todo + "allow-replay", replaying("1")},
		{b, "ln -sfn 0 " + todo + "allow-replay && " + old + todo + "allow-replay", func(n *rig.Node) bool { return replaying("0")(n) && touched(todo+"allow-replay") }},
		{a, "ln -sfn 1 " + todo + "allow-replay && " + old + todo + "allow-replay", replaying("1")},
		{b, "ln -sfn 0 " + todo + "attach", func(n *rig.Node) bool { return n.Res("actual-hostb/is-attached") == "0" }},
		{b, "ln -sfn 1 " + todo + "attach", func(n *rig.Node) bool { return n.Res("actual-hostb/is-attached") == "1" && replaying("1")(n) }},
		{a, "ln -sfn hello userspace/note", link("userspace/note", "hello")},
		{b, "ln -sfn again userspace/note && " + old + "userspace/note", func(n *rig.Node) bool { return link("userspace/note", "again")(n) && touched("userspace/note") }},
		{a, "rm userspace/note", link("userspace/note", "")},
		{b, "ln -sfn hosta resource-r0/userspace/owner", link("resource-r0/userspace/owner", "hosta")},
		{b, "ln -sfn 3 defaults-hostb/sync-limit", link("defaults-hostb/sync-limit", "3")},
	} {
		begin := time.Now()
		tt.at.Hand("%s", tt.line)
		for _, n := range c.Nodes {
			n.WaitFor("has applied: "+tt.line, func() bool { return tt.effect(n) })
		}
		took = append(took, time.Since(begin))
		t.Logf("%6.0f ms  %s: %s", float64(took[len(took)-1].Microseconds())/1000, tt.at.Name, tt.line)
	}
	// touch alone is a change: the peer receives the new stamp. marsd replaces a stamp from the past by the current
	// time.
	stamp := stampOf(todo + "allow-replay")
	for _, line := range []string{"touch -h " + todo + "allow-replay", old + todo + "allow-replay"} {
		before, begin := stamp(a), time.Now()
		a.Hand("%s", line)
		b.WaitFor("has the new stamp", func() bool { s := stamp(b); return s.After(before) && s.Equal(stamp(a)) })
		took = append(took, time.Since(begin))
	}
	slices.Sort(took)
	if median := took[len(took)/2]; median > testutil.Extended(time.Second) {
		t.Errorf("half of the edits took more than %v: %v", median, took)
	}
	// A removed link is a tombstone on all nodes, not just missing.
	for _, n := range c.Nodes {
		if v, _ := n.RawLink("userspace/note"); v != symlinktree.Deleted {
			t.Errorf("%s: userspace/note is %q, want a tombstone", n.Name, v)
		}
	}
}

// TestBrokenByHand: an invalid value is reported by a link, the view and the log of marsd. The last valid value stays
// in force, and writes and replay continue.
func TestBrokenByHand(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := rig.Replicate(a, b, 16*rig.MiB)
	l := rig.StartLoad(a, image)
	for _, tt := range []struct {
		at          *rig.Node
		path, value string
	}{
		{a, "resource-r0/primary", "hosta/hostb"},
		{b, "resource-r0/primary", "all"},
		{a, "resource-r0/size", "16M"},
		{b, "resource-r0/todo-hosta/attach", "no"},
		{b, "resource-r0/todo-hostb/connect", "off"},
		{a, "ips/ip-hostb", "hostb.example.org"},
	} {
		right := tt.at.Link(tt.path)
		dir := ""
		if strings.HasPrefix(tt.path, "resource-") {
			dir = "resource-r0/"
		}
		tt.at.Hand("ln -sfn %s %s", tt.value, tt.path)
		for _, n := range c.Nodes {
			msg := dir + "actual-" + n.Name + "/msg-err-broken-link"
			n.WaitFor("says that "+tt.path+" is broken", func() bool {
				v := n.Link(msg)
				return strings.Contains(v, tt.path) && strings.Contains(v, tt.value) && strings.Contains(v, right)
			})
			n.WaitFor("logs the broken link", func() bool {
				return strings.Contains(n.Log(), "ignoring a broken link") && strings.Contains(n.Log(), tt.path)
			})
			if dir != "" {
				// The default view hides errors that are younger than the timeout, as in the original.
				if out := n.Adm("view", "r0", "--timeout=0"); !strings.Contains(out, tt.path) {
					t.Errorf("view on %s does not show that %s is broken:\n%s", n.Name, tt.path, out)
				}
			}
		}
		l.More(a, 100)
		at := b.Res("replay-hostb")
		b.WaitFor("replay advances", func() bool { return b.Res("replay-hostb") != at })
		if a.View("is-primary", "r0") != "1" || a.Res("actual-hosta/if-on") != "1" {
			t.Errorf("hosta is no longer primary after %s was set to %s", tt.path, tt.value)
		}
		tt.at.Hand("ln -sfn %s %s", right, tt.path)
		for _, n := range c.Nodes {
			msg := dir + "actual-" + n.Name + "/msg-err-broken-link"
			n.WaitFor(tt.path+" is valid again", func() bool { return n.Link(msg) == "OK" && n.Link(tt.path) == right })
		}
	}
	l.Finish()
	rig.EqualDisks(t, image, a, disks)
}
