//go:build e2e

package vmtest

import (
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// lvmRules let udev activate volume groups at boot, and tell systemd of their volumes.
var lvmRules = []string{"55-dm", "56-lvm", "60-persistent-storage-dm", "69-lvm", "95-dm-notify"}

// addLVM adds systemd, and LVM as a host has it.
func (l *lab) addLVM(m *image) error {
	for _, program := range []string{"lvm", "systemd-run", "wipefs"} {
		if err := l.addProgram(m, program); err != nil {
			return err
		}
	}
	for _, name := range lvmRules {
		m.copyFile("lib/udev/rules.d/"+name+".rules", "/lib/udev/rules.d/"+name+".rules")
	}
	m.file("etc/lvm/lvm.conf", 0o644, []byte("activation { monitoring=0 }\n"))
	return l.addSystemd(m)
}

// TestSetup: setup --vg refuses a foreign volume, continues after a failed mkfs, and makes a node that serves its data
// again after a reboot. The host activates nothing then, and the group has lost an unused physical volume.
func TestSetup(t *testing.T) {
	testutil.Soak(t)
	testutil.Program(t, "lvm")
	n := &Node{VM: NewVM(t, "hosta", withImage((*lab).addLVM), WithDisk("pv", 512*mib, "", ""), WithDisk("spare", 16*mib, "", ""))}
	boot := func() {
		n.VM.Boot()
		n.install()
		for _, unit := range []string{"mars-cron.service", "mars-cron.timer"} {
			n.Write("/etc/systemd/system/"+unit, []byte(packaged(t, "packaging/systemd/"+unit)), 0o644)
		}
		n.Sh("modprobe dm-mod; systemctl disable marsd")
	}
	const setup = "marsadm setup --vg vg0 --site east --ip 127.0.0.1"
	refused := func(want string) {
		t.Helper()
		if r := n.Try(stepLimit, "/bin/sh", "-c", setup); r.Code != 1 || !strings.Contains(r.Stderr, want) {
			t.Fatalf("exit code %d, want a refusal with %q:\n%s%s", r.Code, want, r.Stdout, r.Stderr)
		}
	}
	boot()
	n.Systemd()
	long(n, "systemctl start marsd; lvm vgcreate vg0 $(readlink -f /dev/disk/pv); lvm lvcreate -y -L 4m -n mars vg0")
	refused("setup has not created it")
	long(n, "lvm lvrename vg0 mars other; mv /bin/mkfs.ext4 /tmp")
	refused("e2fsprogs")
	t.Log(n.Sh("mv /tmp/mkfs.ext4 /bin; " + setup))
	n.Adm("create-resource", "r0", "--size=4M", "--copies=1")
	n.WaitDevice()
	n.Sh("echo written | dd of=" + device + " conv=fsync; tar -C / -cf /tmp/etc.tar etc/fstab etc/mars etc/systemd/system")
	n.Sh("lvm vgextend vg0 $(readlink -f /dev/disk/spare)")
	n.tryRootImage()
	etc := n.Read("/tmp/etc.tar") // the machine has /etc in its memory
	n.endBy("/bin/systemctl", "poweroff")

	boot()
	n.Write("/tmp/etc.tar", etc, 0o600)
	n.Sh("tar -C / -xf /tmp/etc.tar; dd if=/dev/disk/spare of=/tmp/spare bs=4k count=1; dd if=/dev/zero of=/dev/disk/spare bs=4k count=1")
	n.Write("/etc/lvm/lvm.conf", []byte("activation { monitoring=0 auto_activation_volume_list=[] }\n"), 0o644)
	n.Systemd()
	n.WaitDevice()
	if got := n.Sh("head -c 7 " + device); got != "written" {
		t.Errorf("after the reboot, the device begins with %q", got)
	}
	poolIsBroken := func() bool { return strings.Contains(n.Link("actual-hosta/pool-main"), "missing") }
	n.WaitFor(waitTimeout, "the pool reports its missing volume", poolIsBroken)
	if got := n.TryAdm("why", "r0", "--json").Stdout; strings.Contains(got, "pool-disk-failed") || !strings.Contains(got, "r0") {
		t.Errorf("a disk on the remaining volume counts as failed:\n%s", got)
	}
	n.Sh("dd if=/tmp/spare of=/dev/disk/spare conv=fsync")
	n.WaitFor(waitTimeout, "the pool is complete", func() bool { return !poolIsBroken() })
	if got := n.Sh(setup); got != "hosta is set up\n" {
		t.Errorf("after the reboot, setup has more to do:\n%s", got)
	}
	t.Log(n.Sh("cat /etc/fstab; lvm lvs -o +tags; grep vg0-mars /proc/mounts"))
}

// tryRootImage checks the udev rule for the image of setup --dir: only its loop device has no discard.
func (n *Node) tryRootImage() {
	n.t.Helper()
	n.Write("/etc/udev/rules.d/62-mars-root.rules", []byte(packaged(n.t, "packaging/udev/62-mars-root.rules")), 0o644)
	n.Sh("modprobe loop; udevadm control --reload")
	discards := func(file string) bool {
		n.Sh("truncate -s 1M " + file + "; losetup /dev/loop0 " + file + "; udevadm settle")
		defer n.Sh("udevadm settle; losetup -d /dev/loop0; udevadm settle")
		return n.Try(stepLimit, "/bin/blkdiscard", "/dev/loop0").Code == 0
	}
	if !discards("/tmp/other.img") {
		n.t.Error("the loop device of another file has no discard")
	}
	if discards("/tmp/mars-root.img") {
		n.t.Error("a discard frees the space of the logs")
	}
}
