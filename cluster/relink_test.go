package cluster

import (
	"fmt"
	"path/filepath"
	"testing"

	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// Version links that were deleted with rm are restored, on running nodes and after a restart.
func TestRemovedVersionLinksComeBack(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, running := range []bool{true, false} {
		runInFakeTime(t, fmt.Sprintf("running=%v", running), func(t *testing.T) {
			a, b := newPair(t, nil)
			a.create("r0")
			c := a.device("r0")
			b.join("r0", "a")
			for seq := 2; seq <= 5; seq++ {
				write(t, c, int64(seq)*4096, pattern('1'))
				a.rotateLog(seq)
			}
			write(t, c, 0, pattern('2'))
			flush(t, c)
			c.Close()
			b.await("is settled", func() bool { return settled(a, b, "r0") && b.get(d0+"version-000000005-b") != "" })
			want := map[string]string{}
			for _, host := range []string{"a", "b"} {
				for seq := 2; seq <= 4; seq++ {
					path := fmt.Sprintf("%sversion-%09d-%s", d0, seq, host)
					want[path] = a.get(path)
				}
			}
			if !running {
				a.stop()
				b.stop()
			}
			for path := range want {
				for _, n := range []*testNode{a, b} {
					if err := n.files.Remove(filepath.Join(n.cfg.Root, path)); err != nil {
						t.Fatal(err)
					}
				}
			}
			if !running {
				a.start()
				b.start()
			}
			for path, v := range want {
				a.awaitLink(path, v)
				b.awaitLink(path, v)
			}
		})
	}
}

// A node that has left the resource does not restore version links that the others have deleted.
func TestRelinkAfterLeaving(t *testing.T) { fakeTime(t, testRelinkAfterLeaving) }

func testRelinkAfterLeaving(t *testing.T) {
	a := newTestNodes(t, "a")["a"]
	a.put(d0+"size", "4096")
	a.start()
	w := newWorker(a.node, "r0")
	link := symlinktree.NewVersion(1, "a", 5, "")
	for _, member := range []bool{false, true} {
		if member {
			if err := a.node.tree.Set(w.Res.DataPath("a"), a.disk); err != nil {
				t.Fatal(err)
			}
		}
		w.versions.relink([]symlinktree.Version{link})
		if _, there := a.node.tree.Get(w.Res.VersionPath(1, "a")); there != member {
			t.Errorf("member: %v; its link was restored: %v", member, there)
		}
	}
}

// The version link of the previous log is missing on all nodes: the link of the next log is copied from a member that
// was at the same position.
func TestVersionFromMembers(t *testing.T) {
	one := symlinktree.NewVersion(2, "a", 70, version(1, "a", 100, ""))
	further := symlinktree.NewVersion(2, "a", 90, version(1, "a", 100, ""))
	computed := symlinktree.NewVersion(2, "a", 70, "")
	for _, c := range []struct {
		name  string
		links map[string]symlinktree.Version
		want  symlinktree.Version
		ok    bool
	}{
		{"a member is at the position", map[string]symlinktree.Version{"a": further, "c": one}, one, true},
		{"no member was there", map[string]symlinktree.Version{"a": further}, computed, false},
		{"no member has the previous link", map[string]symlinktree.Version{"a": symlinktree.NewVersion(2, "a", 90, "")}, computed, true},
		{"no member has a link", nil, computed, true},
	} {
		if got, ok := versionFromMembers(c.links, computed); got != c.want || ok != c.ok {
			t.Errorf("%s: %v, %v; want %v, %v", c.name, got, ok, c.want, c.ok)
		}
	}
}
