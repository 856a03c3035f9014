//go:build e2e

package services

import (
	"bytes"
	"fmt"
	"os"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// counter is a boot sector that counts in a register and in the next sector. In each step it writes that sector, waits
// for the timer, reads it back, and prints a dot. It halts with S after a stale read, and with E after an I/O error.
const counter = "\x31\xc0\x8e\xd8\x8e\xc0\x8e\xd0\xbc\x00\x7c\x66\x31\xf6" + // ds, es, ss and esi are 0; mov sp,0x7c00
	"\x66\x46\x66\x89\x36\x00\x7e\xb4\x03\xe8\x1e\x00" + // step: inc esi; mov [0x7e00],esi; mov ah,WRITE; call disk
	"\xfb\xf4\x66\xf7\x16\x00\x7e\xb4\x02\xe8\x12\x00" + // sti; hlt; not dword [0x7e00]; mov ah,READ; call disk
	"\x66\x3b\x36\x00\x7e\xb0S\x75\x05" + // cmp esi,[0x7e00]; mov al,'S'; jne stop
	"\xb0.\xee\xeb\xda" + // mov al,'.'; out dx,al; jmp step
	"\xee\xf4\xeb\xfd" + // stop: out dx,al; halt
	"\xb0\x01\xbb\x00\x7e\xb9\x02\x00\xba\x80\x00\xcd\x13" + // disk: the buffer 0x7e00, sector 2, disk 0x80
	"\xba\xf8\x03\xb0E\x72\xe8\xc3" // mov dx,SERIAL; mov al,'E'; jc stop; ret

// counts waits until the guest has made further steps on this host.
func (h hypervisor) counts() {
	h.T.Helper()
	steps := func() int {
		said := rig.ReadFile(h.T, h.Path("/root/guest.serial"))
		if bytes.ContainsAny(said, "SE") {
			h.T.Fatalf("the guest on %s has halted: %s", h.Name, said)
		}
		return len(said)
	}
	want := steps() + 3
	testutil.WaitFor(h.T, rig.WaitLimit, "the guest counts on "+h.Name, func() bool { return steps() >= want })
}

// awaitLink waits for the value of a link of r0.
func (h hypervisor) awaitLink(name, want string) {
	h.T.Helper()
	testutil.WaitFor(h.T, rig.WaitLimit, fmt.Sprintf("%s on %s is %s", name, h.Name, want), func() bool {
		got, _ := os.Readlink(h.Path("/mars/resource-r0/" + name))
		return got == want
	})
}

// TestLibvirtMigration: a guest that checks its disk migrates among three hosts, of which hostc has no replica.
func TestLibvirtMigration(t *testing.T) {
	hosts := newHypervisors(t, 3)
	a, b, c := hosts[0], hosts[1], hosts[2]
	replicate(counter, hosts)
	a.do("marsadm attach-fuse r0 && virsh start guest")
	a.counts()

	// QEMU on the target has opened the disks when the source fails to reach it.
	a.refuses(migrateTo(b)+" --live --listen-address 127.0.0.1", "Connection refused")
	a.awaitLink("open-hostb", ".deleted")
	a.counts()

	from, tour := a, []hypervisor{b, c, a, c, b, a} // each pair in both directions
	for i := range 20 {
		to := tour[i%len(tour)]
		t.Logf("migration %d: %s to %s", i+1, from.Name, to.Name)
		from.do(migrateTo(to) + " --live")
		if to != c {
			to.awaitLink("actual-"+to.Name+"/is-primary", "1")
		}
		to.counts()
		from = to
	}

	c.do("virsh destroy guest && test ! -L /dev/mars/r0 && virsh start guest")
	c.counts()
	b.refuses("virsh start guest", "in use on hostc")

	const closeIt = "marsadm close-device r0 --host=hostc --force"
	c.Off()
	a.refuses("virsh start guest", closeIt)
	a.do(closeIt + " && marsadm set-follow r0 off && virsh start guest")
	a.counts()
	a.do("marsadm verify r0 && marsadm view-get-primary r0 | grep hostb")
}

// countKeys is a boot sector that prints a dot and waits for a key. Then it adds one to byte 512 of both disks, and repeats.
const countKeys = "\x31\xc0\x8e\xd8\x8e\xc0" + // ds and es are 0
	"\xba\xf8\x03\xb0.\xee\x30\xe4\xcd\x16" + // idle: mov dx,SERIAL; mov al,'.'; out dx,al; wait for a key
	"\xbb\x00\x7e\xb9\x02\x00\xba\x80\x00" + // the buffer 0x7e00, sector 2, disk 0x80
	"\xb8\x01\x02\xcd\x13\xfe\x07\xb8\x01\x03\xcd\x13" + // disk: read; inc byte [bx]; write
	"\x42\x80\xfa\x82\x72\xee\xeb\xd9" // inc dx; cmp dl,0x82; jb disk; jmp idle

// awaitDots waits until the guest has printed so many dots on this host.
func (h hypervisor) awaitDots(n int) {
	h.T.Helper()
	testutil.WaitFor(h.T, rig.WaitLimit, "the guest is idle on "+h.Name, func() bool {
		return len(rig.ReadFile(h.T, h.Path("/root/guest.serial"))) >= n
	})
}

// TestLibvirtMigrationIdle: a guest that makes no request migrates, and its old host is shut down at once. Then the guest
// reads and writes both of its disks.
func TestLibvirtMigrationIdle(t *testing.T) {
	hosts := newHypervisors(t, 2)
	a, b := hosts[0], hosts[1]
	replicate(countKeys, hosts)
	a.do("marsadm attach-fuse r0 && qemu-io -f raw -c 'write -P 20 512 512' /dev/mars/r0.data && virsh start guest")
	a.awaitDots(1)
	a.do("virsh send-key guest KEY_A")
	a.awaitDots(2)

	a.do(migrateTo(b) + " --live && systemctl stop marsd")
	b.do("marsadm view-get-primary r0 | grep hostb && ! readlink /mars/resource-r0/open-hosta | grep id")
	a.Off()

	b.do("virsh send-key guest KEY_A")
	b.awaitDots(1)
	b.do("virsh destroy guest")
	b.do("qemu-io -f raw -c 'read -P 2 512 1' /dev/mars/r0 && qemu-io -f raw -c 'read -P 22 512 1' /dev/mars/r0.data")
	b.awaitLink("defaults/activation", "0")
}
