//go:build e2e

package vmtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func ublkOnly(t *testing.T) {
	t.Helper()
	if driver() != "ublk" {
		t.Skip("only with VMTEST=ublk")
	}
}

// limitedUblk reports whether the devices are those of ublk before Linux 7.0, which have no partitions.
func (n *Node) limitedUblk() bool {
	return driver() == "ublk" && strings.HasPrefix(n.Sh("uname -r"), "6.")
}

// mixedLoad commits transactions and trims the file system until /tmp/stop exists. It prints their number.
const mixedLoad = `sqlite3 /mnt/db 'create table t(v)'
for ((i = 1; ; i++)); do
	sqlite3 /mnt/db 'insert into t values (randomblob(50000))'
	fstrim /mnt
	[ ! -e /tmp/stop ] || break
done
echo $i`

// TestUblkKills: marsd is killed while it creates a device, and several times in a row while it takes a mounted one
// over, under writes, FLUSH, TRIM and a database.
func TestUblkKills(t *testing.T) {
	ublkOnly(t)
	n := NewPrimary(t, smallSize, WithProgram("sqlite3"))
	killDuringStart := func() {
		for _, microseconds := range []string{"0", "3000", "20000", "100000"} {
			n.RunFor(2*waitTimeout, "/bin/guest", "kill-at-open", "ublkc", microseconds)
		}
	}
	n.StopMarsd()
	killDuringStart()
	n.StartMarsd()
	n.WaitDevice()
	n.MakeFS("ext4")
	w, database := n.StartWriter(), n.Start(nil, "/bin/bash", "-euc", mixedLoad)
	w.More(20)
	n.KillMarsd()
	killDuringStart()
	n.StartMarsd()
	w.More(20)
	n.Sh("touch /tmp/stop")
	r := database.Wait(2 * waitTimeout)
	w.Stop()
	n.Umount()
	n.CheckFS("ext4")
	n.Mount("ext4")
	w.Verify()
	if got := n.Sh("sqlite3 /mnt/db 'pragma integrity_check; select count(*) from t'"); got != "ok\n"+r.Stdout {
		t.Errorf("the database has %q after %q transactions: %s", got, r.Stdout, r.Stderr)
	}
	n.Umount()

	// The kernel sends a TRIM and a FLUSH to a marsd that never answers them. Zeroes follow.
	n.Sh("dd if=/bin/marsd bs=1M count=3 oflag=direct of=" + device)
	n.marsd.Signal(syscall.SIGSTOP)
	waiting := n.Start(nil, "/bin/bash", "-euc", fmt.Sprintf(`busybox blkdiscard -l 1048576 %[1]s & a=$!
sync %[1]s & b=$!; wait $a; wait $b; blkdiscard -f -z -o 1M -l 1M %[1]s`, device))
	n.WaitFor(waitTimeout, "a request waits", func() bool {
		return strings.Trim(n.Sh("cat /sys/block/"+n.node()+"/inflight"), " 0\n") != ""
	})
	n.KillMarsd()
	n.StartMarsd()
	if r := waiting.Wait(waitTimeout); r.Code != 0 {
		t.Errorf("TRIM, FLUSH or zeroes: %s", r.Stderr)
	}
	n.Sh("cmp <(head -c 3145728 " + device + ") <(head -c 2097152 /dev/zero; dd if=/bin/marsd bs=1M skip=2 count=1)")
	n.NoKernelErrors()
	n.StopMarsd()
	if left := n.Sh("ls -A /dev | grep 'ublk[bc]' || true"); left != "" {
		t.Errorf("left in /dev: %s", left)
	}
}

// TestUblkChoice: a device in use keeps its driver when the setting changes. `marsd drop-device` ends the wait for a
// marsd, and auto takes ublk only where it has no limits.
func TestUblkChoice(t *testing.T) {
	ublkOnly(t)
	n := NewNode(t, "hosta", smallSize)
	n.Args = []string{"--block-device=auto", "--kernel-nbd=on"}
	n.MakePrimary()
	restart := func(setting, want string) {
		t.Helper()
		if n.marsd.Running() {
			n.StopMarsd()
		}
		n.Args = []string{"--block-device=" + setting}
		n.StartMarsd()
		n.WaitDevice()
		if got := n.node(); !strings.HasPrefix(got, want) {
			t.Fatalf("with %s the device is %s, want %s", setting, got, want)
		}
	}
	n.MakeFS("ext4")
	restart("ublk", "nbd")
	n.Umount()
	restart("ublk", "ublk")
	n.WaitFor(waitTimeout, "an idle device causes no iowait", func() bool {
		return strings.Contains(n.Sh("cat /proc/stat"), "procs_blocked 0")
	})
	n.Mount("ext4")
	w := n.StartWriter()
	restart("nbd", "ublk")
	w.More(20)
	// No reload may leave the mounted device without its driver.
	for _, script := range []string{"marsd reload --block-device=off", "sysctl -w kernel.io_uring_disabled=2; marsd reload"} {
		if r := n.Try(waitTimeout, "/bin/bash", "-c", script); r.Code == 0 || !strings.Contains(r.Stderr, "ublk device") {
			t.Errorf("%s: exit code %d: %s", script, r.Code, r.Stderr)
		}
	}
	n.Sh("sysctl -w kernel.io_uring_disabled=0")
	w.More(20)
	for path, want := range map[string]string{device: "marsd serves", "/dev/disk/data": "no device of ublk"} {
		if r := n.Try(stepLimit, "/bin/marsd", "drop-device", path); r.Code == 0 || !strings.Contains(r.Stderr, want) {
			t.Errorf("drop-device %s: exit code %d: %s", path, r.Code, r.Stderr)
		}
	}
	n.NoKernelErrors()

	n.KillMarsd()
	n.WaitFor(waitTimeout, "the device is dropped", func() bool {
		return n.Try(stepLimit, "/bin/marsd", "drop-device", device).Code == 0
	})
	if r := w.proc.Wait(waitTimeout); r.Code == 0 {
		t.Error("the writer has got no error")
	}
	n.Umount()
	if n.limitedUblk() {
		restart("auto", "nbd")
	} else {
		restart("auto", "ublk")
	}
	n.Mount("ext4")
	w.Verify()
}

// TestUblkDropped: `marsd drop-device` removes a device that the running marsd cannot serve. marsd does not mistake the
// next device with that number for it.
func TestUblkDropped(t *testing.T) {
	ublkOnly(t)
	n := NewNode(t, "hosta", mib)
	n.Create("127.0.0.1")
	n.StartMarsd()
	n.Sh("truncate -s 8M /tmp/disk; marsadm create-resource r0 /tmp/disk")
	n.WaitDevice()
	n.MakeFS("ext4")
	former := n.node()
	n.KillMarsd()
	n.Sh("rm /tmp/disk")
	n.StartMarsd()
	n.WaitFor(waitTimeout, "the device is dropped", func() bool {
		return n.Try(stepLimit, "/bin/marsd", "drop-device", device).Code == 0
	})
	n.Umount()
	n.Sh("marsadm create-resource r1 1M; marsadm wait-resource r1 is-device; test /dev/mars/r1 -ef /dev/" + former)
	n.Sh("marsadm secondary r0; marsadm down r0; dd if=/dev/zero of=/dev/mars/r1 count=1 conv=fsync")
	if log := n.marsd.Output().Stderr; strings.Count(log, `msg="block device attached" resource=r1`) != 1 {
		t.Error("marsd has removed the device of r1")
	}
}

// TestUblkStops replaces the server of a device under load far more often than reloads of marsd could.
func TestUblkStops(t *testing.T) {
	ublkOnly(t)
	needLab(t)
	program := filepath.Join(t.TempDir(), "ublk.test")
	build := exec.Command("go", "test", "-c", "-trimpath", "-vet=off", "-o", program, "mars/device/internal/ublk")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	v := NewVM(t, "m", WithFile("program", program))
	v.Boot()
	v.Sh("modprobe ublk_drv; cp /dev/disk/program /tmp/test; chmod +x /tmp/test")
	const stops = 100
	p := v.Start(nil, "/tmp/test", "-test.v", fmt.Sprint("-ublk.stops=", stops))
	for i := range stops { // a program that hangs in the kernel cannot report that
		v.WaitFor(waitTimeout, fmt.Sprint("server ", i, " answers requests"), func() bool {
			return !p.Running() || strings.Contains(p.Output().Stdout, fmt.Sprintf("stop %d.", i))
		})
	}
	if r := p.Wait(waitTimeout); !strings.Contains(r.Stdout, "--- PASS") {
		t.Error(r.Stdout, r.Stderr)
	}
}
