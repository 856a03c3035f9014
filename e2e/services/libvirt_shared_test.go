//go:build e2e

package services

import "testing"

// TestLibvirtSharedResource: a guest cannot migrate beside another guest of its resource, and the end of that guest
// also releases a disk that it has detached. Guests with a read-only disk run on both hosts.
func TestLibvirtSharedResource(t *testing.T) {
	hosts := newHypervisors(t, 2)
	a, b := hosts[0], hosts[1]
	replicate(countKeys, hosts)
	// USB, because a guest without an operating system does not release a PCI device.
	const other = `sed "3,4d; s/guest/other/; s/001</002</; s/'vdb' bus='virtio'/'sda' bus='usb'/" /root/guest.xml >/root/other.xml`
	a.do(other + " && marsadm attach-fuse r0 && virsh detach-disk guest vdb --config")
	a.do("virsh start guest && virsh create /root/other.xml")
	a.refuses(migrateTo(b)+" --live", "the guest other uses it on hosta")
	b.refuses("marsadm open-device r0 --migrate", "the guest")
	a.do("virsh detach-disk other sda && virsh destroy other")
	a.do(migrateTo(b) + " --live")
	b.awaitLink("actual-hostb/is-primary", "1")
	b.do("virsh destroy guest")

	const reader = `sed "s/cache='none'//; s,</disk>,<readonly/>&," /root/guest.xml >/root/reader.xml && virsh create /root/reader.xml`
	for _, h := range hosts {
		h.do(reader)
		h.awaitDots(1)
	}
	b.do("virsh destroy guest")
	a.do(migrateTo(b) + " --live")
	b.do("virsh destroy guest && test ! -L /dev/mars/r0")
}
