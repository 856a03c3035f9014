//go:build e2e

package vmtest

import (
	"strings"
	"syscall"
	"testing"
)

// Scripts that use r0 inside the kernel. In them $dev is its link.
const (
	configfs = "/sys/kernel/config"

	nvmeSubsystem = configfs + "/nvmet/subsystems/s"
	exportByNVMe  = `mkdir -p ` + nvmeSubsystem + `/namespaces/1; cd ` + nvmeSubsystem + `/namespaces/1
echo $dev >device_path; echo 1 >enable`
	unexportByNVMe = "echo 0 >" + nvmeSubsystem + "/namespaces/1/enable"
	connectByNVMe  = `echo 1 >` + nvmeSubsystem + `/attr_allow_any_host
cd ` + configfs + `/nvmet/ports; mkdir 1; echo loop >1/addr_trtype; ln -s ` + nvmeSubsystem + ` 1/subsystems/s
echo transport=loop,nqn=s >/dev/nvme-fabrics`
	writeByNVMe = "printf target | dd of=/dev/nvme0n1 bs=4096 conv=sync,fsync"

	inLIO = "cd " + configfs + "/target/core; "

	addToRAID = `echo md0 >/sys/module/md_mod/parameters/new_array; cd /sys/block/md0/md
echo none >metadata_version; cat /sys/block/$(basename $(readlink $dev))/dev >new_dev`

	mountInNamespace = `mkfs.ext4 -q -F $dev; mkfifo /tmp/mounted /tmp/unmount
unshare -m sh -c "mount -t ext4 $dev /mnt; echo >/tmp/mounted; read </tmp/unmount; umount /mnt; echo >/tmp/mounted" &>/dev/null &
read </tmp/mounted`
)

// kernelUsers are the users of a device that have no descriptor, with the words by which a refusal names them.
var kernelUsers = []struct{ named, start, stop string }{
	{"exported by NVMe target s/1", exportByNVMe, unexportByNVMe},
	{"exported by SCSI target iblock_0/a",
		inLIO + "mkdir -p iblock_0/a; cd iblock_0/a; echo udev_path=$dev >control; echo 1 >enable", inLIO + "rmdir iblock_0/a"},
	{"exported by SCSI target fileio_1/b",
		inLIO + "mkdir -p fileio_1/b; cd fileio_1/b; echo fd_dev_name=$dev >control; echo 1 >enable", inLIO + "rmdir fileio_1/b"},
	{"held by loop0", "busybox losetup /dev/loop0 $dev", "busybox losetup -d /dev/loop0"},
	{"held by dm-0", `dmsetup create top --noudevsync --table "0 8 linear $dev 0"`, "dmsetup remove top --noudevsync"},
	{"held by md0", addToRAID, "echo clear >/sys/block/md0/md/array_state"},
	{"swap area", "mkswap $dev; swapon $dev", "swapoff $dev"},
	{"mounted on /mnt", mountInNamespace, "echo >/tmp/unmount; read </tmp/mounted"},
}

// TestKernelUsers: each kind of user in the kernel keeps the role. A user that marsd does not find neither keeps a command
// from ending, nor costs the resource its device.
func TestKernelUsers(t *testing.T) {
	n := NewPrimary(t, 8*mib)
	n.Sh("for m in loop dm-mod md-mod nvme-loop target_core_iblock target_core_file; do modprobe $m; done")
	n.Sh("mount -t configfs none " + configfs)
	for _, user := range kernelUsers {
		n.onDevice(user.start)
		n.waitUsers(user.named)
		if r := n.TryAdm("secondary", "r0"); r.Code != 1 || !strings.Contains(r.Stderr, user.named) {
			t.Fatalf("secondary: exit code %d, want a refusal with %q: %s", r.Code, user.named, r.Stderr)
		}
		n.onDevice(user.stop)
	}
	n.checkHiddenUser()

	n.connectInitiator()
	n.checkTargetWithoutLink()
	n.NoKernelErrors()
	n.checkMissedTarget()
}

// TestMissedFuseUser: a user that marsd does not find costs no device of attach-fuse either.
func TestMissedFuseUser(t *testing.T) {
	n := newFusePrimary(t)
	n.Sh("modprobe nvme-loop; mount -t configfs none " + configfs)
	n.connectInitiator()
	n.waitUsers("NVMe target")
	n.Sh(writeByNVMe)
	n.checkMissedTarget()
}

// connectInitiator exports r0 by NVMe to this machine.
func (n *Node) connectInitiator() {
	n.t.Helper()
	n.onDevice(exportByNVMe + "\n" + connectByNVMe)
	n.WaitFor(waitTimeout, "the initiator has a device", func() bool { return n.Exists("/dev/nvme0n1") })
}

// onDevice is Sh with the link to r0 in $dev.
func (n *Node) onDevice(script string) string {
	n.t.Helper()
	return n.Sh("dev=" + device + "\n" + script)
}

const noUsers = "(none)"

// waitUsers waits until marsd reports these words about the users of r0.
func (n *Node) waitUsers(words string) {
	n.t.Helper()
	n.WaitFor(waitTimeout, "the users of r0: "+words, func() bool {
		return strings.Contains(n.Link("resource-r0/actual-"+n.name+"/device-users"), words)
	})
}

// checkHiddenUser: a demotion that meets a file system after umount -l fails, and gives the designation back.
func (n *Node) checkHiddenUser() {
	n.Mount("ext4")
	user := n.Start(nil, "/bin/bash", "-euc", "cd /mnt; mkfifo /tmp/wake; read </tmp/wake; hostname | dd conv=fsync of=file")
	n.WaitFor(waitTimeout, "a process uses the file system", func() bool { return n.Exists("/tmp/wake") })
	n.waitUsers("mounted on")
	n.Sh("busybox umount -l /mnt")
	n.waitUsers(noUsers)

	command := n.Start(nil, "/bin/marsadm", "secondary", "r0")
	n.WaitFor(waitTimeout, "secondary names the user", func() bool {
		return strings.Contains(command.Output().Stderr, "the kernel does not list")
	})
	command.Signal(syscall.SIGTERM) // in place of a timeout, which a slow machine could reach before the demotion
	if r := command.Wait(waitTimeout); r.Code == 0 {
		n.t.Fatalf("secondary succeeds under a hidden user: %s", r.Stderr)
	}
	if got := n.Link("resource-r0/primary"); got != n.name {
		n.t.Fatalf("after the failed demotion, %s is designated", got)
	}
	n.Sh("echo >/tmp/wake")
	if r := user.Wait(waitTimeout); r.Code != 0 {
		n.t.Fatalf("the hidden user cannot write: %s", r.Stderr)
	}
}

// checkTargetWithoutLink: a forced takeover by another node removes the link that the target has opened. The target counts
// all the same.
func (n *Node) checkTargetWithoutLink() {
	n.Adm("lowlevel-set-host-ip", "hostb", "127.0.0.2")
	n.Adm("set-link", "hostb", "resource-r0/primary", "--force")
	n.WaitNoDevice()
	if got := n.Run("/bin/guest", "users", "r0"); !strings.Contains(got, "NVMe target") {
		n.t.Errorf("users of the device without its link: %q", got)
	}
	n.Sh(writeByNVMe)
	n.Adm("primary", "r0")
	n.WaitDevice()
}

// checkMissedTarget: without configfs, as in a container, marsd removes the device under a target. The resource gets a
// new device, also from a marsd that finds the old one in the kernel. The target cannot write to it.
func (n *Node) checkMissedTarget() {
	n.Sh("umount " + configfs)
	n.waitUsers(noUsers)
	n.Adm("secondary", "r0")
	n.StopMarsd()
	n.StartMarsd()
	n.Adm("primary", "r0")
	n.WaitDevice()
	n.StopMarsd() // this removes the new device, so the old one alone has the mark of r0
	n.StartMarsd()
	n.WaitDevice()
	if r := n.Try(stepLimit, "/bin/bash", "-c", "dd if=/dev/zero of=/dev/nvme0n1 bs=4096 count=1 oflag=direct"); r.Code == 0 {
		n.t.Error("the target writes to a removed device without an error")
	}
	if got := n.onDevice("head -c 6 $dev"); got != "target" {
		n.t.Errorf("the new device begins with %q, want what the target had flushed", got)
	}
}
