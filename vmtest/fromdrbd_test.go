//go:build e2e

package vmtest

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

const drbdResource = `resource r0 {
	device /dev/drbd0; disk /dev/vg/r0; meta-disk internal;
	on hosta { address 10.77.0.1:7788; }
	on hostb { address 10.77.0.2:7788; }
}
`

// typedCommand matches a command of the manual: its host, its text and its output.
var typedCommand = regexp.MustCompile("(?m)^(host[ab])# (.*)\n((?:[^#`\n]+\n)*)")

// TestFromDRBD types the commands of docs/start/FROM-DRBD.md on a pair of DRBD. The files must survive on both disks, and the
// network must not carry them again.
func TestFromDRBD(t *testing.T) {
	testutil.Soak(t)
	const content = 16 * mib
	a, b := NewCluster(t, 64*mib)
	for _, n := range []*Node{a, b} {
		n.Sh(`mkdir -p /dev/vg /etc/drbd.d /srv/r0; ln -s $(readlink -f /dev/disk/data) /dev/vg/r0
echo 'global { usage-count no; } include "drbd.d/*.res";' > /etc/drbd.conf`)
		n.Write("/etc/drbd.d/r0.res", []byte(drbdResource), 0o644)
		n.Sh("modprobe drbd; drbdadm -- --force create-md r0; drbdadm up r0")
	}
	a.promoteDRBD()
	long(a, `mkfs.ext4 -q -E nodiscard /dev/drbd0; mount /dev/drbd0 /srv/r0
head -c `+strconv.Itoa(content)+` /dev/urandom > /srv/r0/old; sync`)
	sum := a.Sh("md5sum /srv/r0/old")
	before := b.received()
	if before < content {
		t.Fatalf("DRBD has sent only %d bytes: the counter is wrong", before)
	}

	nodes := map[string]*Node{a.name: a, b.name: b}
	for _, m := range typedCommand.FindAllStringSubmatch(packaged(t, "docs/start/FROM-DRBD.md"), -1) {
		if got := nodes[m[1]].RunFor(5*waitTimeout, "/bin/bash", "-c", m[2]); m[3] != "" && got != m[3] {
			t.Fatalf("%s prints %q, want %q", m[2], got, m[3])
		}
		if strings.HasPrefix(m[2], "mount") { // the application runs before the second node joins
			sum += a.Sh("date > /srv/r0/new; sync; md5sum /srv/r0/new")
		}
	}
	sent := b.received() - before
	t.Logf("hostb has received %d KiB for %d KiB of files", sent>>10, content>>10)
	if sent > content/4 {
		t.Error("the disk was copied")
	}

	a.Sh("umount /srv/r0")
	b.Adm("primary", "r0")
	b.WaitDevice()
	b.CheckFS("ext4")
	if got := b.Sh("mount " + device + " /srv/r0; md5sum /srv/r0/old /srv/r0/new"); got != sum {
		t.Errorf("hostb has the files\n%swant\n%s", got, sum)
	}
}

// received returns how many bytes have arrived over the cable.
func (n *Node) received() int {
	n.t.Helper()
	bytes, err := strconv.Atoi(strings.TrimSpace(n.Sh("cat /sys/class/net/eth0/statistics/rx_bytes")))
	if err != nil {
		n.t.Fatal(err)
	}
	return bytes
}
