package cluster

import (
	"fmt"
	"path/filepath"
	"testing"

	"mars/internal/testkit/testutil"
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
