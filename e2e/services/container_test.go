//go:build e2e

package services

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/container"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestContainerLoops: off finds and frees a loop device that a program in the container has left.
func TestContainerLoops(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := container.Boot(t, "hosta", rig.NewNetwork(t, 1).Nodes[0], "true")
	out, err := exec.Command(c.Enter()[0], append(c.Enter()[1:], "sh", "-ec", "mkdir /run/x; mount -t tmpfs none /run/x; truncate -s 1M /run/x/disk; losetup -f --show /run/x/disk")...).Output()
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Base(strings.TrimSpace(string(out)))
	loops := c.Loops()
	i := slices.IndexFunc(loops, func(l rig.LoopUse) bool { return l.Name == name })
	if i < 0 || loops[i].Lost() {
		t.Fatalf("%s is not among the loop devices of the running container, or counts as lost: %+v", name, loops)
	}
	c.Off()
	if l := loops[i]; rig.LoopNumber(name) == l.Number {
		t.Errorf("%+v is still in use after the container was switched off", l)
	}
}
