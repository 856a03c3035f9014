package cluster

import (
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
)

// While the answer to a freeze request exists, marsadm relies on the disk not changing. So the answer must be removed
// before the disk changes, also when there is no space for another link.
func TestFreezeEndsWithoutSpace(t *testing.T) {
	t.Parallel()
	a := newTestNodes(t, "a")["a"]
	bad := &brokenFS{FS: vfs.OS}
	a.cfg.FS = bad
	a.makeDisk('A')
	a.start()
	a.create("r0")
	a.device("r0").Close()
	answer := schema.LocalDir.Of("a").Path + "/held-" + "r0"
	a.put(schema.LocalDir.Of("a").Path+"/hold-"+"r0", "token")
	a.await("holds the disk", func() bool { return strings.HasPrefix(a.get(answer), "held"+",token,") })
	name := "held-" + "r0"
	bad.link.Store(&name)
	a.stop()
	if v := a.get(answer); v != "" {
		t.Errorf("the disk is released, but the answer is still %q", v)
	}
}
