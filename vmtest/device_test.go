//go:build e2e

package vmtest

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// TestResize: a resize changes the kernel's device and the mounted file system on it, under load.
func TestResize(t *testing.T) {
	testutil.Soak(t)
	const before, after = 320 * mib, 512 * mib
	for _, fs := range filesystems {
		t.Run(fs, func(t *testing.T) {
			n := NewNode(t, "hosta", after)
			n.MakePrimary("r0", "320M")
			size := func() string { return strings.TrimSpace(n.Run("/bin/busybox", "blockdev", "--getsize64", device)) }
			if got := size(); got != fmt.Sprint(before) {
				t.Fatalf("size %s, want %d", got, before)
			}
			n.MakeFS(fs)
			w := n.StartWriter()
			w.More(20)
			n.Adm("resize", "r0")
			if n.limitedUblk() {
				n.WaitFor(waitTimeout, "marsd reports the old size", func() bool {
					return size() == fmt.Sprint(after) || strings.Contains(n.TryAdm("why", "r0").Stdout, "cannot enlarge")
				})
				w.More(20)
				w.Stop()
				n.Umount()
				n.StopMarsd()
				n.StartMarsd()
				n.WaitDevice()
				n.Mount(fs)
				w.start()
			}
			n.WaitFor(waitTimeout, "the kernel knows the new size", func() bool { return size() == fmt.Sprint(after) })
			if fs == "xfs" {
				n.Run("/bin/xfs_growfs", "-d", "/mnt")
			} else {
				n.Run("/bin/resize2fs", device)
			}
			if got := n.mountedMiB(); got < 400 {
				t.Errorf("the file system has %d MiB", got)
			}
			// The old part is nearly full, so new data lies at least in part in the new one.
			n.Sh("fallocate -l 270m /mnt/taken; dd if=/dev/urandom of=/mnt/new bs=1M count=60; sync; sha256sum /mnt/new > /tmp/sum; echo 3 > /proc/sys/vm/drop_caches; sha256sum -c /tmp/sum")
			w.More(20)
			w.Stop()
			// The size is the same after a restart of marsd.
			n.KillMarsd()
			n.StartMarsd()
			w.Verify()
			n.Sh("echo 3 > /proc/sys/vm/drop_caches; sha256sum -c /tmp/sum")
			n.Umount()
			n.CheckFS(fs)
			n.NoKernelErrors()
			if got := size(); got != fmt.Sprint(after) {
				t.Errorf("size %s after a restart, want %d", got, after)
			}
		})
	}
}

// TestSecondaryInUse: `marsadm secondary` fails while the device is in use, and names the user. After the umount it
// succeeds, and the device disappears.
func TestSecondaryInUse(t *testing.T) {
	testutil.Soak(t)
	n := NewPrimary(t, dataSize)
	n.MakeFS("ext4")
	w := n.StartWriter()
	w.More(20)
	r := n.TryAdm("secondary", "r0", "--timeout=3")
	if r.Code == 0 {
		t.Error("secondary was accepted with a mounted file system")
	}
	if said := r.Stdout + r.Stderr; !strings.Contains(said, "/mnt") {
		t.Errorf("secondary does not say who uses the device: %s", said)
	} else {
		t.Logf("exit code %d: %s", r.Code, strings.TrimSpace(said))
	}
	if users := n.View("known-device-users"); !strings.Contains(users, "/mnt") {
		t.Errorf("users of the device are %q", users)
	}
	w.More(20) // the device still works
	w.Stop()
	w.Verify()
	if !n.Exists(device) {
		t.Error("the device has gone")
	}
	n.Umount()
	n.Adm("wait-umount", "r0")
	n.Adm("secondary", "r0")
	n.WaitNoDevice()
	if size := n.Sh("cat /sys/block/[nu]b*/size | sort -n | tail -n 1"); strings.TrimSpace(size) != "0" {
		t.Errorf("the kernel still has a device of %s sectors", size)
	}
	n.Adm("primary", "r0")
	n.WaitDevice()
	n.Mount("ext4")
	w.Verify()
	n.Umount()
	n.CheckFS("ext4")
	n.NoKernelErrors()
}

// TestUnwritten: when a device is closed, the kernel writes data without fsync for seconds, although no process has the
// device open. A handover must wait for that, also if marsd is killed meanwhile, and no block may be lost.
func TestUnwritten(t *testing.T) {
	testutil.Soak(t)
	t.Run("marsd lives", func(t *testing.T) { unwritten(t, false) })
	t.Run("marsd is killed", func(t *testing.T) { unwritten(t, true) })
}

func unwritten(t *testing.T, kill bool) {
	n := NewPrimary(t, dataSize)
	n.Sh("echo 90 > /proc/sys/vm/dirty_ratio; echo 80 > /proc/sys/vm/dirty_background_ratio; dd if=/dev/urandom of=/tmp/data bs=1M count=48")
	writer := n.Start(nil, "/bin/bash", "-c", "exec 3> "+device+"; dd if=/tmp/data bs=1M >&3; touch /tmp/written; while [ ! -e /tmp/close ]; do sleep 0.1; done")
	n.WaitFor(waitTimeout, "all is in the cache", func() bool { return n.Exists("/tmp/written") })
	n.Adm("--force", "set-link", "(none)", "resource-r0/primary")
	n.WaitFor(waitTimeout, "the role waits for the writer", func() bool { return strings.Contains(n.Link("resource-r0/actual-hosta/msg-inf-primary"), "remains") })
	n.Sh("touch /tmp/close")
	if kill {
		n.KillMarsd()
		n.StartMarsd()
	}
	n.WaitNoDevice()
	if r := writer.Wait(waitTimeout); r.Code != 0 {
		t.Errorf("the writer has ended with %d: %s", r.Code, r.Stderr)
	}
	n.Adm("primary", "r0")
	n.WaitDevice()
	n.Sh("echo 3 > /proc/sys/vm/drop_caches")
	if r := n.Try(4*waitTimeout, "/bin/busybox", "cmp", "-n", fmt.Sprint(48*mib), "/tmp/data", device); r.Code != 0 {
		t.Errorf("the device has something else: %s%s", r.Stdout, r.Stderr)
	}
	n.NoKernelErrors()
}

// TestMemoryPressure: marsd is not throttled when memory is short, because the kernel needs it to write dirty pages and
// free memory.
func TestMemoryPressure(t *testing.T) {
	testutil.Soak(t)
	n := NewPrimary(t, gib, WithMemory(450))
	const flusher = 0x180000 // PF_MEMALLOC_NOIO, PF_LOCAL_THROTTLE
	for line := range strings.FieldsSeq(n.Sh("cat /proc/$(pidof marsd)/task/*/stat | awk '{print $9}'")) {
		if flags, err := strconv.ParseUint(line, 10, 64); err != nil || flags&flusher != flusher {
			t.Errorf("a thread of marsd has the flags %#x: not PR_SET_IO_FLUSHER", flags)
		}
	}
	n.MakeFS("ext4")
	const each = 200
	begin := time.Now()
	load := n.Start(nil, "/bin/bash", "-c", fmt.Sprintf(
		`for i in 1 2 3; do dd if=/dev/zero of=/mnt/f$i bs=1M count=%d conv=fsync & done; wait`, each))
	var last string
	var changed, longest = time.Now(), time.Duration(0)
	n.WaitFor(5*time.Minute, "all is written", func() bool {
		now := n.Sh("cat /sys/block/$(readlink -f " + device + " | cut -d/ -f3)/stat | awk '{print $5, $7}'")
		if d := time.Since(changed); now != last {
			longest, changed, last = max(longest, d), time.Now(), now
		}
		return !load.Running()
	})
	if r := load.Wait(stepLimit); r.Code != 0 || strings.Contains(r.Stderr, "rror") {
		t.Errorf("%d %s", r.Code, r.Stderr)
	}
	t.Logf("3 x %d MiB in %.1f s, longest standstill of the device %.2f s", each, time.Since(begin).Seconds(), longest.Seconds())
	if longest > slack {
		t.Errorf("a standstill of %v", longest)
	}
	n.Umount()
	n.CheckFS("ext4")
	n.NoKernelErrors()
}
