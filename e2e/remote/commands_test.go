//go:build e2e

package remote

import (
	"testing"

	"mars/e2e/internal/rig"
)

// TestCommandsOnDisklessClient: the scripts of an application work on a node without a replica.
func TestCommandsOnDisklessClient(t *testing.T) {
	a, _, c := threeNodes(t)
	a.Adm("set-retention", "r0", "1h")
	rig.WantSaid(c, 1, "not a member", "mark", "r0", "early")
	c.Adm("open-device", "r0")
	c.Adm("wait-resource", "r0", "is-device")
	rig.WantSaid(c, 1, "not a member", "wait-resource", "r0", "is-consistent")
	if got := c.View("get-device", "r0"); got != c.Socket("r0") {
		t.Errorf("view-get-device prints %q", got)
	}
	rig.WriteAt(t, c, 0, 'A')
	marked := c.Content("r0")
	c.Adm("mark", "r0", "clean")
	rig.WriteAt(t, c, 0, 'B')
	rig.Same(t, "the content of the mark", a.TakeSnapshot("then", "--at=clean"), marked)
	c.Adm("mark", "r0", "clean", "--delete")
}
