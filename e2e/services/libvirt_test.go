//go:build e2e

package services

import (
	"fmt"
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
<serial type='file'><source path='/root/%[1]s.serial'/></serial>
</devices></domain>`

// startLibvirt starts a libvirtd that leaves the cgroups alone, and that the other containers reach.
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
	addr  string
}

func newHypervisor(t *testing.T, name, netns, addr string) hypervisor {
	c := container.Boot(t, name, netns, container.InstallBuilt)
	env := []string{"HOME=/root", "GORACE=atexit_sleep_ms=0", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	h := hypervisor{c, container.NewTerminal(t, env, c.Enter()...), addr}
	rig.WriteFile(t, c.Path("/root/guest.xml"), 0o600, fmt.Sprintf(guestXML, "guest", 1, ""))
	h.do("mount -t tmpfs tmpfs /mars && truncate -s 8M /root/r0 /root/data")
	h.do(startLibvirt)
	t.Cleanup(func() {
		if t.Failed() && rig.Exists(c.Path("/root")) {
			out, _ := h.shell.Run("marsadm status; ls -l /mars/resource-r0/open*; journalctl -n 60 -u marsd; tail -n 5 /var/log/libvirt/qemu/guest.log")
			t.Logf("--- %s\n%s", name, out)
		}
	})
	return h
}

// newHypervisors begins a long test with hosta, hostb and so on. They have the guest defined, and no cluster.
func newHypervisors(t *testing.T, n int) (hosts []hypervisor) {
	testutil.Long(t)
	t.Parallel()
	for _, program := range []string{"libvirtd", "virsh", "qemu-system-x86_64"} {
		testutil.Program(t, program)
	}
	for i, netns := range rig.NewNetwork(t, n).Nodes {
		hosts = append(hosts, newHypervisor(t, manualHosts[i], netns, fmt.Sprint("10.0.0.", i+1)))
	}
	return hosts
}

// replicate makes a cluster whose first two hosts have the disks of the guest. All but the first use attach-fuse.
func replicate(bootSector string, hosts []hypervisor) {
	a, disk := hosts[0], make([]byte, 8<<20)
	copy(disk, bootSector)
	copy(disk[510:], "\x55\xaa")
	rig.WriteFile(a.T, a.Path("/root/r0"), 0o600, string(disk))
	a.do("marsadm create-cluster --ip=10.0.0.1 && systemctl restart marsd && marsadm create-resource r0 /root/r0")
	a.do("marsadm wait-resource r0 is-device && marsadm add-volume r0 data /root/data")
	for i, h := range hosts[1:] {
		if out, code := rig.CopyFile(a.Path("/etc/mars/secret"), h.Path("/etc/mars/secret")); code != 0 {
			a.T.Fatal(out)
		}
		h.do("systemctl restart marsd && marsadm join-cluster hosta 10.0.0.1 --ip=" + h.addr)
		if i == 0 {
			h.do("marsadm join-resource r0 /root/r0 data=/root/data && marsadm wait-resource r0 is-consistent")
		}
		h.do("marsadm attach-fuse r0")
	}
}

func migrateTo(h hypervisor) string {
	return fmt.Sprintf("virsh migrate guest qemu+tcp://%s/system tcp://%[1]s", h.addr)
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
	h.T.Logf("%s# %s\n%s", h.Name, command, out)
	if code == 0 || !strings.Contains(out, reason) {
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
	const data = "/dev/mars/r0.data"
	hosts := newHypervisors(t, 2)
	a, b := hosts[0], hosts[1]
	a.do(`sed '/<disk/,/<.disk>/d; s/guest/other/; s/001</002</' /root/guest.xml >/root/other.xml`)
	a.do("virsh create /root/other.xml && virsh destroy other") // without marsd, and without a cluster
	replicate(countBoots, hosts)

	a.refuses("virsh start guest", "marsadm attach-fuse r0")
	a.do("marsadm attach-fuse r0 && virsh start guest")
	a.awaitBoots(data, 1)
	a.do(migrateTo(b) + " --offline --persistent")
	b.refuses("virsh start guest", "in use")
	a.do("marsadm set-follow r0 off && " + migrateTo(b) + " --live")
	a.refuses("virsh start guest", "in use on hostb")

	b.do("virsh destroy guest && test ! -L /dev/mars/r0")
	b.do("marsadm open-device r0") // as after a crash
	a.refuses("virsh start guest", "marsadm close-device r0 --host=hostb")
	b.do("marsadm set-follow r0 on && virsh start guest")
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

	a.do("virsh managedsave guest && virsh start guest && virsh managedsave guest")
	b.do("virsh start guest")
	b.awaitBoots(data, 3)
	b.do("virsh destroy guest")
	a.refuses("virsh start guest", "virsh start --force-boot guest")
	a.do("virsh start --force-boot guest --paused")

	a.Off()
	b.refuses("virsh start guest", "marsadm failover")
	b.do("marsadm failover r0 && virsh start guest")
	b.awaitBoots(data, 4)
}
