//go:build e2e

package released

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestReleasedDowngrade lets a primary and a secondary change between the previous release and today's programs. Each
// version adds to their snapshots, recovery windows, archives and backups, and opens all that the other one has stored.
func TestReleasedDowngrade(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	release := rig.PreviousRelease
	for _, way := range []struct {
		name     string
		change   func(n *rig.Node, version string)
		versions []string
	}{
		{"reload", reloadTo, []string{release, current, release}},
		{"kill", crashTo, []string{current, release, current}},
	} {
		t.Run(way.name, func(t *testing.T) {
			t.Parallel()
			c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
			for _, n := range c.Nodes {
				install(n, way.versions[0])
			}
			c.Form()
			rig.Replicate(c.Nodes[0], c.Nodes[1], rig.MiB)
			for _, n := range c.Nodes {
				keepRecoveryWindow(n)
				n.Adm("set-archive", "r0", n.Path("archive"), "7d", "--interval=1s")
				n.Adm("archive", "wait", "r0")
			}
			stored := []generation{1}
			stored[0].store(c)
			for _, version := range way.versions[1:] {
				for _, n := range c.Nodes {
					way.change(n, version)
				}
				newest := generation(len(stored) + 1)
				stored = append(stored, newest)
				newest.store(c)
				for _, n := range c.Nodes {
					for _, g := range stored {
						g.check(n)
					}
					n.Adm("archive", "check", n.Path("archive"), "--read")
					wantRestored(n, newest.snapshotPattern(), n.Path("backup"))
				}
			}
			primary := c.Nodes[0]
			primary.Adm("rewind", "r0", "--to="+stored[1].name("mark"))
			wantPatterns(primary, map[string]byte{"r0": stored[1].markPattern()})
		})
	}
}

// generation is the number of the moments that one version has stored, from 1. Each moment has a pattern of its own.
type generation byte

func (g generation) name(kind string) string { return fmt.Sprint(kind, g) }
func (g generation) markPattern() byte       { return 0x10 + byte(g) }
func (g generation) snapshotPattern() byte   { return 0x20 + byte(g) }
func (g generation) writablePattern() byte   { return 0x30 + byte(g) }

// store sets a mark, and takes two snapshots and a backup on both nodes. Then it overwrites the device, so that the
// disks have none of these moments.
func (g generation) store(c *rig.Cluster) {
	a, b := c.Nodes[0], c.Nodes[1]
	a.WaitFor("serves r0", func() bool { return servesDevice(a, "r0") })
	putPattern(a, "r0", g.markPattern())
	a.Adm("mark", "r0", g.name("mark"))
	putPattern(a, "r0", g.snapshotPattern())
	rig.Settle(a, b)
	kindOfBackup := "of changes"
	if g == 1 {
		kindOfBackup = "as a full backup"
	}
	for _, n := range c.Nodes {
		n.Adm("snapshot", "r0", g.name("kept"))
		n.Adm("snapshot", "r0", g.name("writable"), "--writable")
		putPattern(n, g.name("r0@writable"), g.writablePattern())
		rig.WantSaid(n, 0, kindOfBackup, "backup", "r0", n.Path("backup"))
	}
	a.Rotate()
	putPattern(a, "r0", 0xff)
	rig.Settle(a, b)
	for _, n := range c.Nodes {
		n.Adm("archive", "wait", "r0")
	}
}

// check reads the snapshots of the generation on a node, and its mark from the past and from the archive.
func (g generation) check(n *rig.Node) {
	n.Adm("snapshot", "r0", "past", "--at="+g.name("mark"))
	wantPatterns(n, map[string]byte{
		"r0@past":             g.markPattern(),
		g.name("r0@kept"):     g.snapshotPattern(),
		g.name("r0@writable"): g.writablePattern(),
	})
	n.Adm("snapshot-delete", "r0", "past", "--force")
	wantRestored(n, g.markPattern(), n.Path("archive"), "--at="+g.name("mark"))
}

// wantRestored checks that a restore from a target gives what putPattern has written.
func wantRestored(n *rig.Node, pattern byte, target string, options ...string) {
	n.T.Helper()
	file := filepath.Join(n.T.TempDir(), "restored")
	n.Adm(append([]string{"restore", target, file}, options...)...)
	rig.Same(n.T, fmt.Sprint("the restore from ", target, options), rig.ReadFile(n.T, file), bytes.Repeat([]byte{pattern}, rig.MiB))
}
