package e2e

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"mars/internal/testkit/testutil"
)

// limitInodes changes the tmpfs of the node so that percent of its inodes are in use; 0 removes the shortage.
func (n *Node) limitInodes(percent uint64) {
	n.t.Helper()
	n.WaitFor("has the limit of inodes", func() bool { // it fails if marsd has made a link meanwhile
		var st syscall.Statfs_t
		if err := syscall.Statfs(n.Root(), &st); err != nil {
			n.t.Fatal(err)
		}
		total := uint64(1 << 20)
		if percent > 0 {
			total = (st.Files - st.Ffree) * 100 / percent
		}
		if syscall.Mount("", n.Root(), "", syscall.MS_REMOUNT, fmt.Sprint("nr_inodes=", total)) != nil {
			return false
		}
		// A temporary link can have been counted.
		return percent < 100 || strings.Contains(n.Log(), "has no free inodes") && os.Symlink("x", n.Root()+"/.probe") != nil
	})
}

// TestAdviceTree: a node without free inodes is named by all nodes, is not taken for dead, and catches up by itself.
func TestAdviceTree(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithMars(64*mib, 64*mib), WithArgs(append([]string{"--space-reserve", "2M,2M,2M,2M"}, fastArgs...)...))
	a, b := c.Nodes[0], c.Nodes[1]
	c.serveWeb()
	replicate(a, b, 4*mib)
	use := func(n *Node, percent uint64) {
		n.limitInodes(percent)
		c.cure = func() { n.limitInodes(0) }
	}
	c.mend(t, []trouble{
		{"few inodes", func() { use(a, 78) }, a, []string{"inodes-used"}},
		{"no inodes on the primary", func() {
			use(a, 100)
			writeAt(t, a, 0, 'I')
			b.finds("member-tree-unwritable", nil)
			for _, verb := range []string{"failover", "primary"} {
				if _, errs, code := b.Try(verb, "r0"); code != 1 || !strings.Contains(errs, "has no free inodes") {
					t.Errorf("%s: exit code %d, want a refusal that names the inodes: %s", verb, code, errs)
				}
			}
			c.verify = func() { b.serves("I"); a.serves("I") }
		}, a, []string{"tree-unwritable"}},
		{"no inodes on the secondary", func() {
			use(b, 100)
			writeAt(t, a, 0, 'S')
			c.verify = func() { b.serves("S") }
		}, a, []string{"member-tree-unwritable"}},
	})
}

// TestAdviceOldSecret: a secret file that cannot be replaced, as in a container, does not stop a change of the secret
// or the next start of marsd.
func TestAdviceOldSecret(t *testing.T) {
	if os.Getuid() != 0 {
		skip(t, "needs root: a mount")
	}
	c, a, b := advisedPair(t, mib)
	if err := syscall.Mount(b.Secret, b.Secret, "", syscall.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	unmount := func() { _ = syscall.Unmount(b.Secret, syscall.MNT_DETACH) }
	t.Cleanup(unmount)
	c.mend(t, []trouble{{"the file is a mount point", func() {
		a.Adm("rotate-secret")
		b.copySecret(a)
		for _, n := range c.Nodes {
			n.WaitFor("tells where the old secret is", func() bool {
				out, errs, _ := n.Try("rotate-secret", "status")
				return strings.Contains(out, "the old one is still stored on hostb") && strings.Contains(errs, b.Secret+": device or resource busy")
			})
		}
		b.Stop()
		b.Start()
		c.cure = unmount
	}, a, []string{"old-secret-stays"}}})
	b.WaitFor("has only the new secret", func() bool { st, err := os.Stat(b.Secret); return err == nil && st.Size() == 65 })
}
