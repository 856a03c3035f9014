//go:build e2e

package vmtest

import (
	"strings"
	"testing"
)

// TestLazyUnmount: after umount -l, a process keeps a file system alive that no mount table shows. No other node can write
// until that process has ended. The first round hides it on the primary, the second on an opener.
func TestLazyUnmount(t *testing.T) {
	a, b := NewCluster(t, 8*mib)
	a.Adm("create-resource", "r0", a.DiskPath("data"))
	a.WaitDevice()
	a.MakeFS("ext4")
	for _, pair := range [][2]*Node{{a, b}, {b, a}} {
		from, to := pair[0], pair[1]
		user := from.Start(nil, "/bin/bash", "-euc", "cd /mnt; mkfifo /tmp/wake; read </tmp/wake; hostname | dd conv=fsync of="+from.name)
		from.WaitFor(waitTimeout, "a process uses the file system", func() bool { return from.Exists("/tmp/wake") })
		from.Run("/bin/busybox", "umount", "-l", "/mnt")

		if from == b {
			from.refusesInUse("close-device", "r0")
		}
		to.refusesInUse("open-device", "r0")
		to.refusesInUse("open-device", "r0", "--migrate")

		from.Sh("echo >/tmp/wake")
		if r := user.Wait(waitTimeout); r.Code != 0 {
			t.Fatalf("the hidden user on %s cannot write: %s", from.name, r.Stderr)
		}
		from.Adm("close-device", "r0")
		from.WaitFor(waitTimeout, "the hidden user, which counts for seconds after a claim, is forgotten", func() bool {
			return from.Sh("readlink /mars/resource-r0/actual-"+from.name+"/open-count || echo 0") == "0\n"
		})
		to.Adm("open-device", "r0")
		to.WaitDevice()
		to.Mount("ext4")
	}
	if got := a.Sh("cat /mnt/hosta /mnt/hostb"); got != "hosta\nhostb\n" {
		t.Errorf("the files of the hidden users have %q", got)
	}
	a.Umount()
	a.CheckFS("ext4")
	a.NoKernelErrors()
	b.NoKernelErrors()
}

// refusesInUse is marsadm, which must refuse because the device has a user.
func (n *Node) refusesInUse(args ...string) {
	n.t.Helper()
	if r := n.TryAdm(append(args, "--json", "--timeout=300")...); r.Code != 1 || !strings.Contains(r.Stdout, `"in-use"`) {
		n.t.Fatalf("%s: marsadm %q beside a hidden file system: exit code %d\n%s%s", n.name, args, r.Code, r.Stdout, r.Stderr)
	}
}
