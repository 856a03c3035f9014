package services

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/container"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// countBoots is a boot sector that adds one to the first byte of the second disk.
const countBoots = "\x31\xc0\x8e\xd8\x8e\xc0" + // xor ax,ax; mov ds,ax; mov es,ax
	"\xbb\x00\x7e\xb9\x01\x00\xba\x81\x00" + // the buffer 0x7e00, sector 1, disk 0x81
	"\xb8\x01\x02\xcd\x13\xfe\x07" + // read; inc byte [bx]
	"\xb8\x01\x03\xcd\x13" + // write
	"\xf4\xeb\xfd" // halt

// guestXML defines a guest by its name, a digit of its UUID, and the suffix of its devices.
const guestXML = `<domain type='qemu'><name>%s</name><uuid>6d617273-0000-4000-8000-00000000000%d</uuid>
<memory unit='MiB'>16</memory><os><type arch='x86_64'>hvm</type></os><devices>
<disk type='block' device='disk'><driver name='qemu' type='raw' cache='none' discard='unmap'/>
  <source dev='/dev/mars/r0%[3]s'/><target dev='vda' bus='virtio'/><boot order='1'/></disk>
<disk type='block' device='disk'><driver name='qemu' type='raw' cache='none' discard='unmap'/>
  <source dev='/dev/mars/r0.data%[3]s'/><target dev='vdb' bus='virtio'/><boot order='2'/></disk>
</devices></domain>`

// startLibvirt starts a libvirtd that leaves the cgroups alone, and that the other container reaches.
const startLibvirt = `groupadd -f libvirt-qemu && { id libvirt-qemu || useradd -g libvirt-qemu libvirt-qemu; } &&
printf '%s\n' 'user="root"' 'group="root"' 'security_driver="none"' 'cgroup_controllers=[]' 'namespaces=[]' \
  'stdio_handler="file"' 'remember_owner=0' >/etc/libvirt/qemu.conf &&
printf '%s\n' listen_tls=0 listen_tcp=1 'auth_tcp="none"' 'auth_unix_rw="none"' \
  "host_uuid=\"$(cat /proc/sys/kernel/random/uuid)\"" >/etc/libvirt/libvirtd.conf &&
libvirtd --daemon --listen && virsh define /root/guest.xml`

// hypervisor is a machine with the installed package and Debian's libvirt.
type hypervisor struct {
	*container.Machine
	shell *container.Terminal
}

func newHypervisor(t *testing.T, name, netns string) hypervisor {
	c := container.Boot(t, name, netns, container.InstallBuilt)
	env := []string{"HOME=/root", "GORACE=atexit_sleep_ms=0", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	h := hypervisor{c, container.NewTerminal(t, env, c.Enter()...)}
	rig.WriteFile(t, c.Path("/root/guest.xml"), 0o600, fmt.Sprintf(guestXML, "guest", 1, ""))
	h.do("mount -t tmpfs tmpfs /mars && truncate -s 8M /root/r0 /root/data")
	h.do(startLibvirt)
	return h
}

func (h hypervisor) do(command string) {
	h.T.Helper()
	if out, code := h.shell.Run(command); code != 0 {
		h.T.Fatalf("%s# %s: exit code %d\n%s", h.Name, command, code, out)
	}
}

func (h hypervisor) refuses(command, reason string) {
	h.T.Helper()
	out, code := h.shell.Run(command)
	if h.T.Logf("%s# %s\n%s", h.Name, command, out); code == 0 || !strings.Contains(out, reason) {
		h.T.Fatalf("want a refusal with %q", reason)
	}
}

// awaitBoots waits until the guest has counted so many boots on a device.
func (h hypervisor) awaitBoots(device string, n int) {
	h.T.Helper()
	testutil.WaitFor(h.T, time.Minute, fmt.Sprintf("%s on %s shows %d boots", device, h.Name, n), func() bool {
		out, _ := h.shell.Run("dd status=none iflag=direct bs=4096 count=1 if=" + device + " | od -An -tu1 -N1")
		return strings.TrimSpace(out) == fmt.Sprint(n)
	})
}

// TestLibvirt: with the packaged hook, a guest with two disks runs on one host at a time, and takes its disks along.
func TestLibvirt(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, program := range []string{"libvirtd", "virsh", "qemu-system-x86_64"} {
		testutil.Program(t, program)
	}
	const data = "/dev/mars/r0.data"
	w := rig.NewNetwork(t, 2)
	a, b := newHypervisor(t, "hosta", w.Nodes[0]), newHypervisor(t, "hostb", w.Nodes[1])
	disk := make([]byte, 8<<20)
	copy(disk, countBoots)
	copy(disk[510:], "\x55\xaa")
	if err := os.WriteFile(a.Path("/root/r0"), disk, 0o600); err != nil {
		t.Fatal(err)
	}
	a.do(`sed '/<disk/,/<.disk>/d; s/guest/other/; s/001</002</' /root/guest.xml >/root/other.xml`)
	a.do("virsh create /root/other.xml && virsh destroy other") // without marsd, and without a cluster
	a.do("marsadm create-cluster --ip=10.0.0.1 && systemctl restart marsd && marsadm create-resource r0 /root/r0")
	a.do("marsadm wait-resource r0 is-device && marsadm add-volume r0 data /root/data")
	if out, code := rig.CopyFile(a.Path("/etc/mars/secret"), b.Path("/etc/mars/secret")); code != 0 {
		t.Fatal(out)
	}
	b.do("systemctl restart marsd && marsadm join-cluster hosta 10.0.0.1 --ip=10.0.0.2")
	b.do("marsadm join-resource r0 /root/r0 data=/root/data && marsadm wait-resource r0 is-consistent && marsadm attach-fuse r0")

	a.refuses("virsh start guest", "marsadm attach-fuse r0")
	a.do("marsadm attach-fuse r0 && virsh start guest")
	a.awaitBoots(data, 1)
	b.refuses("virsh start guest", "in use")
	a.refuses("virsh migrate --live guest qemu+tcp://10.0.0.2/system tcp://10.0.0.2", "live migration is not supported")
	a.do("virsh domstate guest | grep running")

	a.do("virsh destroy guest")
	b.do("virsh start guest")
	b.awaitBoots(data, 2)

	b.do("virsh save guest /root/memory")
	if out, code := rig.CopyFile(b.Path("/root/memory"), a.Path("/root/memory")); code != 0 {
		t.Fatal(out)
	}
	a.do("virsh restore /root/memory")
	a.awaitBoots(data, 2)

	rig.WriteFile(t, b.Path("/root/rehearsal.xml"), 0o600, fmt.Sprintf(guestXML, "rehearsal", 3, "@test"))
	b.do("marsadm snapshot r0 test --writable && virsh create /root/rehearsal.xml")
	b.awaitBoots(data+"@test", 3)
	b.do("virsh destroy rehearsal && marsadm snapshot-delete r0 test")
	a.awaitBoots(data, 2)

	a.Off()
	b.refuses("virsh start guest", "marsadm failover")
	b.do("marsadm failover r0 && virsh start guest")
	b.awaitBoots(data, 3)
}
