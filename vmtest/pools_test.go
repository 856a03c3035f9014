//go:build e2e

package vmtest

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// TestPools: resources in a volume group and in a thin pool read as zeroes, grow, and leave only the foreign volumes.
func TestPools(t *testing.T) {
	testutil.Soak(t)
	n := NewNode(t, "hosta", 4*mib, WithDisk("pv", 64*mib, "", ""))
	n.installLVM(t)
	long(n, `modprobe dm-thin-pool; pv=$(readlink -f /dev/disk/pv)
yes | dd of=/tmp/old bs=1M count=1 iflag=fullblock; for i in $(seq 64); do cat /tmp/old; done | dd of=$pv bs=1M conv=fsync
lvm vgcreate vg $pv; lvm lvcreate -y -L 4m -n mars.r0.aaaaaaaa vg; lvm lvcreate -y -L 16m -T vg/tp`)
	n.Args = []string{"--nbd-timeout", "4m", "--pools", "thick lvm=vg, thin thin=vg/tp limit=1G"}
	n.Create("127.0.0.1")
	n.StartMarsd()
	for _, pool := range []string{"thick", "thin"} {
		n.WaitFor(5*waitTimeout, "the pool is offered", func() bool { return n.Link("actual-hosta/pool-"+pool) != "" })
		n.Adm("create-resource", "r0", "--size=3M", "--copies=1", "--pool="+pool)
		n.WaitDevice()
		n.Adm("resize", "r0", "6M")
		long(n, "head -c 6291456 /dev/zero | cmp - "+device+"; dd if=/tmp/old of="+device+" bs=1M conv=fsync")
		t.Log(n.Adm("status"))
		t.Log(n.Adm("delete-resource", "r0", "--yes"))
		if left := strings.Fields(n.Sh("lvm lvs --noheadings -o lv_name vg")); len(left) != 2 {
			t.Errorf("%s: the group has %q", pool, left)
		}
	}
}

// TestThinPool runs the tests that all kinds of pools share on a thin pool, which needs device-mapper.
func TestThinPool(t *testing.T) {
	testutil.Soak(t)
	program := filepath.Join(t.TempDir(), "store.test")
	build := exec.Command("go", "test", "-c", "-vet=off", "-trimpath", "-ldflags=-s -w", "-o", program, "mars/cluster/controller/poolstore")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, buildErr := build.CombinedOutput()
	data, err := os.ReadFile(program)
	if err != nil {
		t.Fatalf("%v: %s", errors.Join(buildErr, err), out)
	}
	n := NewNode(t, "hosta", 4*mib, WithDisk("first", 65*mib, "", ""), WithDisk("second", 65*mib, "", ""))
	n.installLVM(t)
	n.Write("/tmp/store.test", data, 0o755)
	result := n.RunFor(30*time.Minute, "/bin/sh", "-ec", `modprobe dm-thin-pool
MARS_SPARE_DISKS="$(readlink -f /dev/disk/first) $(readlink -f /dev/disk/second)" MARS_TESTS=all /tmp/store.test -test.v -test.run=TestKinds/thin`)
	if !strings.Contains(result, "--- PASS: TestKinds/thin/identity") {
		t.Error(result)
	}
}

// installLVM copies LVM of this machine into the guest, which has no udev.
func (n *Node) installLVM(t *testing.T) {
	program := testutil.Program(t, "lvm")
	libraries, err := exec.Command("ldd", program).Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range append(regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1), program) {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if file == program {
			file = "/bin/lvm"
		}
		if !n.Exists(file) {
			n.Sh("mkdir -p /etc/lvm /run/lock $(dirname " + file + ")")
			n.Write(file, data, 0o755)
		}
	}
	n.Write("/etc/lvm/lvm.conf", []byte(`activation { udev_sync=0 udev_rules=0 monitoring=0 }
global { thin_check_executable="" }
`), 0o644)
}
