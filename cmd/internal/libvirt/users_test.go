package libvirt

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestDetachedDisk: a guest that has detached a disk is in the way of no other guest, and its end still releases the resource.
func TestDetachedDisk(t *testing.T) {
	run := t.TempDir()
	h := Hook{DeviceDir: "/dev/mars", SocketDir: "/run/mars", NoteDir: filepath.Join(run, "mars")}
	for path, text := range map[string]string{
		h.userNote("r0", "starting"): "starting", h.userNote("r0", "running"): "running", h.userNote("r0", "detached"): "detached",
		run + "/qemu/running.xml":  "<domstatus><domain><devices><disk><source dev='/dev/mars/r0'/></disk></devices></domain></domstatus>",
		run + "/qemu/detached.xml": "<domstatus><domain><devices/></domain></domstatus>",
	} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	var others []string
	err := h.withUsers(guest{name: "new"}, "r0", func(u users) error { others = u.others; return nil })
	if err != nil || !slices.Equal(others, []string{"running", "starting"}) {
		t.Errorf("the other guests are %q (%v)", others, err)
	}
	if held := h.heldBy(guest{name: "detached"}); !slices.Equal(held, []string{"r0"}) {
		t.Errorf("the end of the guest releases %q", held)
	}
}
