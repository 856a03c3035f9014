package machine

import (
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"

	"mars/cluster/model/service"
	"mars/internal/testkit/testutil"
)

// expectFile demands that a file has a text, or is missing if that is empty.
func (b *bench) expectFile(name, want string) {
	b.t.Helper()
	text, _ := os.ReadFile(b.path(name))
	if !strings.Contains(string(text), want) || (want == "" && len(text) > 0) {
		b.t.Errorf("%s has %q, want %q", name, text, want)
	}
}

func (b *bench) prepareOnce() {
	b.t.Helper()
	wasPrepared := b.look().Prepared
	b.must(b.Prepare(b.t.Context(), b.target))
	if s := b.look(); wasPrepared || !s.Prepared {
		b.t.Fatalf("prepared before: %v; afterwards: %+v", wasPrepared, s)
	}
}

func TestRefusedSpecGuardsAllowedUnits(t *testing.T) {
	b := newBench(t)
	b.target.Wish.Units = []string{"a.service"}
	b.prepareOnce()
	b.restart()
	b.write("b.service", "active\n")
	b.target.Wish.Units = []string{"b.service", "ssh.service"}
	b.target.Wish.Address = netip.MustParsePrefix("192.0.2.10/24")
	b.prepareOnce()
	b.expectFile("etc/a.service.d/mars.conf", "AssertPathIsMountPoint=")
	b.expectFile("etc/b.service.d/mars.conf", "node-cannot-run-service")
	b.expectFile("etc/ssh.service.d/mars.conf", "")
	b.must(b.Stop(t.Context(), false))
	b.expectCalls("stop b")

	b.target.Wish.Units = []string{"b.service"}
	b.target.Wish.Address = netip.Prefix{}
	b.prepareOnce()
	b.expectFile("etc/a.service.d/mars.conf", "")
	b.expectFile("etc/b.service.d/mars.conf", "AssertPathIsMountPoint=")
}

func TestServiceOfTimerIsGuardedAndStopped(t *testing.T) {
	b := newBench(t)
	b.write("a.timer", "inactive\n")
	b.write("ssh.timer", "inactive\n")
	b.target.Wish.Units = []string{"a.timer", "ssh.timer"}
	b.start()
	b.expectFile("a.service", "inactive")
	b.expectFile("etc/a.service.d/mars.conf", "AssertPathIsMountPoint=")
	b.expectFile("etc/ssh.service.d/mars.conf", "")
	b.write("a.service", "active\n")
	b.must(b.Stop(t.Context(), false))
	b.expectFile("a.service", "inactive")
	b.expectCalls("mount, start a, start ssh, stop ssh, stop a, stop a, unmount")
}

func TestUninvolvedNodeNeedsNoSystemd(t *testing.T) {
	b := newBench(t)
	b.write("systemctl", "#!/bin/sh\nexit 1\n")
	b.target.Wish.Volumes[0].Path = b.path("other")
	b.target.Wish.Units = []string{"ssh.service"}
	if s := b.look(); !s.Prepared || len(s.Obstacles) != 1 || s.Obstacles[0].Kind != service.NoneAllowed {
		t.Errorf("the state is %+v", s)
	}
}

func TestStandbyNeedsFuseAndLoopDevices(t *testing.T) {
	b := newBench(t)
	b.host.HasDriver = false
	b.host.devDir = b.path("dev")
	b.target.Devices = nil
	for _, file := range []string{"dev/fuse", "dev/loop-control"} {
		before := fmt.Sprint(b.look().Obstacles)
		b.write(file, "")
		after := fmt.Sprint(b.look().Obstacles)
		if !strings.Contains(before, file) || strings.Contains(after, file) {
			t.Errorf("without %s: %s; with it: %s", file, before, after)
		}
	}
}

func TestContentChoosesNoDriver(t *testing.T) {
	b := newBench(t)
	for filesystem, want := range map[string]string{"": "\nType=ext4,xfs,btrfs\n", "xfs": "\nType=xfs\n"} {
		b.target.Wish.Volumes[0].Filesystem = filesystem
		b.prepareOnce()
		b.expectFile("units/"+mountUnit(b.target.Wish.Volumes[0]), want)
	}
}

func TestDivertedMountIsUndone(t *testing.T) {
	b := newBench(t)
	b.write("bin/umount", "#!/bin/sh\necho umount $4 >>"+b.path("calls")+"\n")
	t.Setenv("PATH", b.path("bin"))
	b.target.Wish.Volumes[0].Path = b.path("srv/other") // fakeSystemctl mounts on srv/db
	b.prepareOnce()
	if err := b.Start(t.Context(), b.target); err == nil || !strings.Contains(err.Error(), "has led to") {
		t.Errorf("the start has ended with %v", err)
	}
	b.expectCalls("mount, umount " + b.path("srv/db"))
}

func TestOwnerFollowsNoSymlink(t *testing.T) {
	testutil.Program(t, "sh")
	testutil.Program(t, "chown")
	b := newBench(t)
	b.write("other/db/content", "")
	b.must(os.Symlink("other", b.path("srv")))
	owner := strconv.Itoa(os.Getuid())
	b.must(setOwner(t.Context(), b.path("other/db"), owner))
	err := setOwner(t.Context(), b.path("srv/db"), owner)
	if err == nil || !strings.Contains(err.Error(), "has led to "+b.path("other/db")) {
		t.Errorf("through a symlink: %v", err)
	}
}
