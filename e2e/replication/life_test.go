//go:build e2e

package replication

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// TestLifeCycle: a resource is created from a disk with data. A second member joins with a larger disk full of other
// data. The resource is deleted, and created again from the disk of the second member.
func TestLifeCycle(t *testing.T) {
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	const size = 16 * rig.MiB
	seed := testutil.Seed(t)
	w := &scenario.World{T: t, Cluster: c, Size: size, Disks: map[*rig.Node]string{}, Gate: &scenario.Pacer{Rate: 4e6}}
	w.Base = make([]byte, size)
	junk := make([]byte, size+8*rig.MiB)
	var key [32]byte
	copy(key[:], "junk")
	if _, err := rand.NewChaCha8(key).Read(junk); err != nil {
		t.Fatal(err)
	}
	copy(w.Base, junk[8*rig.MiB:]) // so that both disks differ at each offset
	for n, content := range map[*rig.Node][]byte{a: w.Base, b: junk} {
		w.Disks[n] = n.Path("disk")
		if err := os.WriteFile(w.Disks[n], content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var err error
	w.Journal, err = oracle.NewJournal(oracle.JournalConfig{Run: seed, Branch: 1, Size: size, Base: bytes.NewReader(w.Base)})
	if err != nil {
		t.Fatal(err)
	}
	w.Load = oracle.NewLoad(w.Journal, scenario.Profile, seed)

	a.CreateResource(w.Disks[a])
	if v := w.ReadBack("export before the first write", a); v.Stamped != 0 {
		t.Errorf("the new device contains writes of the load, which has not started: %s", v.Summary())
	}
	w.Start(a)
	w.More(a, 300)
	b.AlwaysConsent() // its disk has other data
	b.JoinResource(w.Disks[b])
	w.More(a, 300)
	w.Finish()
	if rs, ds := b.View("resource-size", "r0"), b.View("disk-size", "r0"); rs != "16777216" || ds != "25165824" {
		t.Errorf("%s: resource-size %s, disk-size %s, want 16777216 and 25165824", b.Name, rs, ds)
	}
	w.Equal(a) // takes r0 down on both nodes
	b.Adm("leave-resource", "r0")
	a.WaitFor("knows that hostb has left", func() bool { return a.Res("data-"+b.Name) == "" })
	a.Adm("secondary", "r0")
	a.Adm("leave-resource", "r0")
	a.Adm("delete-resource", "r0")
	for _, n := range c.Nodes {
		n.WaitFor("nothing is left of r0", func() bool {
			n.Adm("cron")
			left, _ := filepath.Glob(filepath.Join(n.Root(), "resource-r0", "*-*"))
			for _, l := range left {
				if v, err := os.Readlink(l); err != nil || v != ".deleted" {
					if st, err := os.Lstat(l); err == nil && !st.IsDir() {
						return false
					}
				}
			}
			return true
		})
	}

	b.Adm("create-resource", "r0", w.Disks[b], "r0", "16M")
	b.Adm("wait-resource", "r0", "is-device")
	w.ReadBack("device of the new resource", b)
	a.JoinResource(w.Disks[a])
	w.Start(b)
	w.More(b, 200)
	w.Finish()
	w.Equal(b)
}
