package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/cluster/command/control"
	"mars/internal/format/schema"
)

// marsd notices a new user of a device only at its next check. Then detach-fuse fails, requests the device again, and a
// second call fails in the same way.
func TestDetachFuseInUse(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	r.put("resource-r0/local-hosta/attach-fuse -> 1\nresource-r0/actual-hosta/block-device -> /dev/mars/r0")
	r.startDaemon("resource-r0/local-hosta/attach-fuse=0 => resource-r0/actual-hosta/device-users=mounted on /srv (ext4)")
	for range 2 {
		res := r.run("detach-fuse", "r0")
		if res.code != ExitFailed || !strings.Contains(res.err, "mounted on /srv") || !strings.Contains(res.err, "umount it") {
			t.Errorf("exit %d, want a refusal that names the mount: %s", res.code, res.err)
		}
		if v, _ := r.tree().Get("resource-r0/local-hosta/attach-fuse"); v != "1" {
			t.Errorf("attach-fuse is %q after the refusal", v)
		}
	}
}

// The links can still name a mount that has ended: detach-fuse asks marsd before it refuses.
func TestDetachFuseAfterUmount(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	r.put(`resource-r0/local-hosta/attach-fuse -> 1
		resource-r0/actual-hosta/block-device -> /dev/mars/r0
		resource-r0/actual-hosta/device-users -> mounted on /srv (ext4)`)
	r.startDaemon(fmt.Sprintf("%s=%d => resource-r0/actual-hosta/block-device=(none)", schema.AskRequest.Of("hosta").Path, control.ExchangeChanges))
	if res := r.run("detach-fuse", "r0"); res.code != ExitDone {
		t.Errorf("exit %d, want success: %s", res.code, res.err)
	}
}

// The removal was requested before, but the device still exists: detach-fuse waits for it again.
func TestDetachFuseAgain(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	r.put("resource-r0/local-hosta/attach-fuse -> 0\nresource-r0/actual-hosta/block-device -> /dev/mars/r0\n" +
		"resource-r0/actual-hosta/msg-err-transition -> $NOW $NOW nbdfuse does not end")
	r.startDaemon("")
	if res := r.run("detach-fuse", "r0", "--timeout=1"); res.code != ExitTimeout || !strings.Contains(res.err, "nbdfuse does not end") {
		t.Errorf("exit %d, want a timeout that names the cause: %s", res.code, res.err)
	}
	// It ignores a device of the kernel's NBD driver.
	r = newRig(t, "hosta")
	r.use("pair")
	r.put("resource-r0/local-hosta/nbd-device -> 0,boot\nresource-r0/local-hosta/attach-fuse -> 1\nresource-r0/actual-hosta/block-device -> /dev/mars/r0")
	r.startDaemon("")
	if res := r.run("detach-fuse", "r0"); res.code != ExitDone {
		t.Errorf("with a device of the NBD driver: exit %d, %s", res.code, res.err)
	}
}

// A FUSE device does not grow with its resource: resize reports that, and the commands that help, until the device is
// new.
func TestResizeBesideFuse(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	dev := filepath.Join(t.TempDir(), "r0")
	r.put("$DIR/disk-a = 100663296\nresource-r0/actual-hosta/is-primary -> 1\nresource-r0/actsize-hosta -> 100663296\nresource-r0/actsize-hostb -> 100663296\n" +
		"resource-r0/local-hosta/attach-fuse -> 1\nresource-r0/actual-hosta/block-device -> " + dev)
	r.startDaemon("resource-r0/grow-to=100663296 => resource-r0/size=100663296")
	for _, c := range []struct {
		size int64
		said string
	}{{64 << 20, "marsadm detach-fuse r0; marsadm attach-fuse r0"}, {96 << 20, ""}} {
		must(t, os.WriteFile(dev, nil, 0o600))
		must(t, os.Truncate(dev, c.size))
		if res := r.run("resize", "r0"); res.code != ExitDone || !strings.Contains(res.err, c.said) || (c.said == "" && res.err != "") {
			t.Errorf("device of %d bytes: exit %d, %s", c.size, res.code, res.err)
		}
	}
	must(t, os.Truncate(dev, 64<<20))
	r.put(`resource-r0/defaults/service-mount -> {"path":"/srv/db"}`)
	r.wantPhrases(map[string]int{"marsd restarts the service": 1, "detach-fuse": 0}, "resize", "r0")
}

// Also without a terminal, attach-fuse tells once why it still waits.
func TestAttachFuseShowsError(t *testing.T) {
	t.Parallel()
	r := newRig(t, "hosta")
	r.use("pair")
	r.put("resource-r0/actual-hosta/msg-err-block-device -> $NOW-9 $NOW-9 nbdfuse is missing")
	r.startDaemon("")
	res := r.run("attach-fuse", "r0", "--timeout=1")
	if res.code != ExitTimeout || strings.Count(res.err, "nbdfuse is missing; marsd tries it again") != 1 {
		t.Errorf("got %+v", res)
	}
}
