//go:build e2e

package vmtest

import (
	"regexp"
	"strings"
	"syscall"
	"testing"

	"mars/internal/testkit/testutil"
)

// startWitness runs a further node without disks on the machine of n.
func (n *Node) startWitness(name, address string) {
	n.t.Helper()
	root := "/mars-" + name
	n.Sh("mkdir " + root)
	witness := n.Start(nil, "/bin/marsd", "--root", root, "--node", name, "--bind", address, "--nbd-dir", "/tmp/"+name, "--kernel-nbd", "off")
	n.WaitFor(waitTimeout, "the witness runs", func() bool { return strings.Contains(witness.Output().Stderr, "no cluster here yet") })
	n.Adm("--root="+root, "--node="+name, "join-cluster", "hosta", "10.77.0.1", "--ip="+address)
}

func (n *Node) waitStandby(standby *Node) {
	n.t.Helper()
	n.WaitFor(waitTimeout, standby.name+" is a standby", func() bool {
		record := n.Link("resource-r0/actual-" + n.name + "/role-record")
		return strings.Contains(record, `"node":"`+standby.name)
	})
}

// TestDeposed: a standby takes over while the primary has a mounted file system. First the marsd of that primary is frozen,
// then that of its successor is killed. Each time the users get errors, the node rejoins without waiting for them, and
// no synced record is lost.
func TestDeposed(t *testing.T) {
	testutil.Soak(t)
	a, b := NewPair(t, pairSize("ext4"))
	b.startWitness("hostc", "10.77.0.2:7800")
	a.MakeFS("ext4")
	b.WaitSynced()
	a.Adm("set-sync-mode", "r0", "sync", "1")
	a.Adm("set-voters", "hosta", "hostb", "hostc")
	a.Adm("set-auto-failover", "r0", "on", "--after=20s", "--min-copies=1") // emulated machines are slow
	a.waitStandby(b)

	depose := func(old, next *Node, fail, resume func()) {
		w := old.StartWriter()
		w.More(20)
		old.waitStandby(next)
		fail()
		next.WaitDevice()
		resume()
		if r := w.proc.Wait(waitTimeout); !regexp.MustCompile("input/output error|read-only").MatchString(r.Stderr) {
			t.Errorf("the writer on %s has ended with code %d: %q", old.name, r.Code, r.Stderr)
		}
		next.Mount("ext4")
		w.MoveTo(next)
		w.Verify()
		next.Run("/bin/busybox", "rm", recordsFile)
		next.waitStandby(old)
		t.Logf("%s has rejoined: %s", old.name, old.Link("resource-r0/actual-"+old.name+"/rejoin"))
		if r := old.Try(stepLimit, "/bin/busybox", "dd", "if="+device, "of=/dev/null", "bs=4096", "count=1", "iflag=direct"); !strings.Contains(r.Stderr, "error") {
			t.Errorf("a read of the stale device on %s: %s", old.name, r.Stderr)
		}
		old.Umount()
		old.WaitNoDevice()
	}
	depose(a, b, func() {
		a.Sh("ip link set eth0 down; dd if=/dev/urandom of=/mnt/lost bs=4096 count=1 oflag=direct >/dev/null 2>&1 & sleep 1")
		a.marsd.Signal(syscall.SIGSTOP)
	}, func() {
		a.marsd.Signal(syscall.SIGCONT)
		a.Sh("ip link set eth0 up")
	})
	depose(b, a, b.KillMarsd, b.StartMarsd)
	a.Umount()
	b.Adm("primary", "r0")
	b.WaitDevice()
	b.CheckFS("ext4")
}
