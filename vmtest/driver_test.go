//go:build e2e

package vmtest

import (
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/device/kernel"
	"mars/internal/testkit/testutil"
)

// TestDriver: everything that marsd needs from the kernel, on one machine. Run it on the oldest and the newest kernel
// that apt offers.
func TestDriver(t *testing.T) {
	testutil.Soak(t)
	var opts []VMOption
	program := cgoTest(t)
	if program != "" {
		opts = append(opts, WithFile("program", program))
	}
	n := NewPrimary(t, dataSize, opts...)
	t.Log(n.Run("/bin/busybox", "uname", "-r"))
	t.Run("block size", func(t *testing.T) { driverBlockSize(t, n) })
	if program != "" {
		t.Run("flusher", func(t *testing.T) { driverFlusher(t, n) })
	}
	t.Run("unwritten", func(t *testing.T) { driverUnwritten(t, n) })
}

// node returns the name of r0's device, for example nbd0.
func (n *Node) node() string {
	n.t.Helper()
	return filepath.Base(strings.TrimSpace(n.Run("/bin/busybox", "readlink", device)))
}

// driverBlockSize: the device has the sector size of the disk regardless of its content, and keeps it over a restart of
// marsd. set-block-size takes effect when the device is created again.
func driverBlockSize(t *testing.T, n *Node) {
	// A partition table that fits the device in units of 512 and of 4096 bytes.
	mbr := make([]byte, 512)
	mbr[446+4] = 0x83
	binary.LittleEndian.PutUint32(mbr[446+8:], 2048)
	binary.LittleEndian.PutUint32(mbr[446+12:], 8192)
	mbr[510], mbr[511] = 0x55, 0xaa
	n.Write("/tmp/mbr", mbr, 0o600)
	n.Sh("dd if=/tmp/mbr of=" + device + " conv=notrunc,fsync")
	expect := func(when, block, start string) {
		t.Helper()
		n.Sh("dd if=" + device + " of=/dev/null bs=4096 count=1 iflag=direct") // the kernel looks for partitions at the first open
		name := n.node()
		if n.limitedUblk() {
			n.Sh("test $(blockdev --getss " + device + ") = " + block)
			return
		}
		n.WaitFor(waitTimeout, "the partition exists", func() bool { return n.Exists("/dev/" + name + "p1") })
		got := strings.Fields(n.Sh("cat /sys/block/" + name + "/queue/logical_block_size /sys/block/" + name + "/" + name + "p1/start"))
		if !slices.Equal(got, []string{block, start}) {
			t.Errorf("%s: block size and start of the partition in units of 512 bytes are %q, want %s and %s", when, got, block, start)
		}
	}
	again := func() {
		n.Adm("secondary", "r0")
		n.WaitNoDevice()
		n.Adm("primary", "r0")
		n.WaitDevice()
	}
	again()
	expect("new device", "512", "2048")
	if stored := n.Link("resource-r0/defaults/block-size"); stored != "512" {
		t.Errorf("%q is stored, want 512", stored)
	}
	n.Adm("set-block-size", "r0", "4096")
	n.KillMarsd()
	n.StartMarsd()
	expect("after a restart of marsd", "512", "2048")
	again()
	expect("after set-block-size", "4096", "16384")
}

// cgoTest makes the test program of marsd, linked with cgo as `go build` does it; "" if that is impossible here.
func cgoTest(t *testing.T) string {
	needLab(t)
	program := filepath.Join(t.TempDir(), "marsd.test")
	cmd := exec.Command("go", "test", "-c", "-o", program, "-ldflags", "-s -w -linkmode external -extldflags -static", "mars/cmd/marsd")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Logf("cannot link with cgo: %v: %.500s", err, out)
		return ""
	}
	return program
}

// driverFlusher: all threads of marsd are I/O flushers, also if it is linked with cgo. A test of marsd checks that, but
// needs CAP_SYS_RESOURCE.
func driverFlusher(t *testing.T, n *Node) {
	n.Sh("cp /dev/disk/program /tmp/marsd.test; chmod +x /tmp/marsd.test")
	if out := n.Run("/tmp/marsd.test", "-test.run=^TestFlusher$", "-test.v"); !strings.Contains(out, "--- PASS: TestFlusher") {
		t.Error(out)
	}
	n.Run("/bin/busybox", "rm", "/tmp/marsd.test")
}

// driverUnwritten: after kill -9 of marsd a closed device counts as in use while the kernel still has dirty data for
// it.
func driverUnwritten(t *testing.T, n *Node) {
	name := n.node()
	users := func() string { return strings.TrimSpace(n.Run("/bin/guest", "users", "r0")) }
	n.Sh("echo 90 > /proc/sys/vm/dirty_ratio; echo 80 > /proc/sys/vm/dirty_background_ratio")
	writer := n.Start(nil, "/bin/bash", "-c", "exec 3> "+device+"; dd if=/dev/urandom bs=1M count=7 >&3; touch /tmp/written; while [ ! -e /tmp/close ]; do sleep 0.1; done; exec 3>&-")
	n.WaitFor(waitTimeout, "all is in the cache", func() bool { return n.Exists("/tmp/written") })
	n.KillMarsd()
	n.Sh("touch /tmp/close")
	n.WaitFor(waitTimeout, "no process has the device open", func() bool {
		return n.Try(stepLimit, "/bin/bash", "-c", "ls -l /proc/[0-9]*/fd 2> /dev/null | grep /dev/"+name).Code != 0
	})
	if got := users(); got != kernel.StillWrites {
		t.Errorf("users of a device with unwritten data: %q (requests in flight: %s)", got, n.Read("/sys/block/"+name+"/inflight"))
	}
	n.StartMarsd()
	if r := writer.Wait(waitTimeout); r.Code != 0 {
		t.Errorf("the writer has ended with %d: %s", r.Code, r.Stderr)
	}
	if got := users(); got != "" {
		t.Errorf("users of a device that is not open: %q", got)
	}
}
