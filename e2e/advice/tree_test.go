//go:build e2e

package advice

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// limitInodes changes the tmpfs of the node so that percent of its inodes are in use; 0 removes the shortage.
func limitInodes(n *rig.Node, percent uint64) {
	n.T.Helper()
	n.WaitFor("has the limit of inodes", func() bool { // it fails if marsd has made a link meanwhile
		var st syscall.Statfs_t
		if err := syscall.Statfs(n.Root(), &st); err != nil {
			n.T.Fatal(err)
		}
		total := uint64(1 << 20)
		if percent > 0 {
			total = (st.Files - st.Ffree) * 100 / percent
		}
		if syscall.Mount("", n.Root(), "", syscall.MS_REMOUNT, fmt.Sprint("nr_inodes=", total)) != nil {
			return false
		}
		// A temporary link may have been counted.
		return percent < 100 || (strings.Contains(n.Log(), "has no free inodes") && os.Symlink("x", n.Root()+"/.probe") != nil)
	})
}

// TestAdviceTree: a node without free inodes is named by all nodes, is not taken for dead, and catches up by itself.
func TestAdviceTree(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithMars(64*rig.MiB, 64*rig.MiB), rig.WithArgs(append([]string{"--space-reserve", "2M,2M,2M,2M"}, rig.FastArgs...)...))
	a, b := c.Nodes[0], c.Nodes[1]
	c.ServeWeb()
	rig.Replicate(a, b, 4*rig.MiB)
	use := func(n *rig.Node, percent uint64) {
		limitInodes(n, percent)
		c.Cure = func() { limitInodes(n, 0) }
	}
	repair(t, c, []trouble{
		{"few inodes", func() { use(a, 78) }, a, []string{"inodes-used"}},
		{"no inodes on the primary", func() {
			use(a, 100)
			rig.WriteAt(t, a, 0, 'I')
			operator.Finds(b, "member-tree-unwritable", nil)
			rig.WantSaid(b, 1, "has no free inodes", "primary", "r0")
			c.Verify = func() { b.Serves("I"); a.Serves("I") }
		}, a, []string{"tree-unwritable"}},
		{"no inodes on the secondary", func() {
			use(b, 100)
			rig.WriteAt(t, a, 0, 'S')
			c.Verify = func() { b.Serves("S") }
		}, a, []string{"member-tree-unwritable"}},
	})

	// A failover gets the writes of which no link tells.
	rig.WriteAt(t, b, 0, 'E') // without inodes, the first writeback of a log would delete a file
	rig.Settle(b, a)
	a.PauseFetch()
	use(b, 100)
	rig.WriteAt(t, b, 0, 'F')
	use(b, 100)
	operator.Finds(a, "member-tree-unwritable", nil)
	rig.WantSaid(a, 0, "its whole durable log is here", "failover", "r0")
	a.Serves("F")
	c.Cure()
	operator.IsFine(c)
}

// TestAdviceOldSecret: a secret file that cannot be replaced, as in a container, does not stop a change of the secret
// or the next start of marsd.
func TestAdviceOldSecret(t *testing.T) {
	if os.Getuid() != 0 {
		testutil.Skip(t, "needs root: a mount")
	}
	c, a, b := advisedPair(t, rig.MiB)
	if err := syscall.Mount(b.Secret, b.Secret, "", syscall.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	unmount := func() { _ = syscall.Unmount(b.Secret, syscall.MNT_DETACH) }
	t.Cleanup(unmount)
	repair(t, c, []trouble{{"the file is a mount point", func() {
		a.Adm("rotate-secret")
		b.CopySecret(a)
		for _, n := range c.Nodes {
			n.WaitFor("tells where the old secret is", func() bool {
				out, errs, _ := n.Try("rotate-secret", "status")
				return strings.Contains(out, "the old one is still stored on hostb") && strings.Contains(errs, b.Secret+": device or resource busy")
			})
		}
		b.Stop()
		b.Start()
		c.Cure = unmount
	}, a, []string{"old-secret-stays"}}})
	b.WaitFor("has only the new secret", func() bool { st, err := os.Stat(b.Secret); return err == nil && st.Size() == 65 })
}
