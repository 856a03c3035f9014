//go:build e2e

package vmtest

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// slack is what a start of marsd and one more request may take on top of the request timeout.
const slack = 30 * time.Second

// filesystems are tested one by one; the smallest xfs has 300 MiB.
var filesystems = []string{"ext4", "xfs"}

// Sizes of devices. The small one cannot hold xfs.
const dataSize, smallSize = 400 * mib, 128 * mib

// fio starts a load with a checksum in each block, which is verified at its end.
func (n *Node) fio(seconds int) *Proc {
	return n.Start(nil, "/bin/fio", "--name=v", "--filename=/mnt/fio", "--size=24m", "--rw=randwrite", "--bs=4k", "--ioengine=libaio",
		"--iodepth=8", "--direct=1", "--time_based", fmt.Sprintf("--runtime=%d", seconds), "--verify=crc32c", "--verify_state_save=0", "--verify_fatal=1",
		"--thinktime=10ms", "--thinktime_blocks=8", "--minimal")
}

// finish waits for fio, which must have seen neither an error nor a wrong block.
func (n *Node) finish(p *Proc) {
	n.t.Helper()
	if r := p.Wait(4 * time.Minute); r.Code != 0 || strings.Contains(r.Stderr, "verify:") {
		n.t.Errorf("fio: exit code %d\n%.500s%.2000s", r.Code, r.Stdout, r.Stderr)
	}
}

// pause returns the longest recent stall of r0's users, as marsd reports it.
func (n *Node) pause() time.Duration {
	n.t.Helper()
	s, err := strconv.ParseFloat(n.View("known-device-pause"), 64)
	if err != nil {
		return 0
	}
	return time.Duration(s * float64(time.Second))
}

// TestRestart: marsd is killed and started again many times under a mounted file system with load. There is no I/O
// error, no lost record, and no stall beyond the request timeout. The guest has neither systemd nor udev. TestExpiry is
// the control: if marsd does not start again, the same load fails.
func TestRestart(t *testing.T) {
	for _, fs := range filesystems[:short(1, 2)] {
		t.Run(fs, func(t *testing.T) {
			n := NewPrimary(t, dataSize)
			n.MakeFS(fs)
			rounds := short(3, 10)
			w := n.StartWriter()
			load := n.fio(8 * rounds)
			w.More(20)
			var worst, paused time.Duration
			for range rounds {
				w.Longest()
				n.KillMarsd()
				n.StartMarsd()
				w.More(20)
				stall := w.Longest()
				worst = max(worst, stall)
				n.WaitFor(waitTimeout, "view shows the pause", func() bool { return n.pause() > 0 })
				paused = max(paused, n.pause())
			}
			t.Logf("%d times kill -9: longest stall of a write %.2f s (request timeout %v), longest pause that view has shown %.2f s", rounds, worst.Seconds(), nbdTimeout, paused.Seconds())
			if worst > nbdTimeout+slack {
				t.Errorf("a write has taken %v", worst)
			}
			if worst < 100*time.Millisecond {
				t.Errorf("the longest stall was %v: nothing was under way when marsd was killed", worst)
			}
			n.finish(load)
			w.Stop()
			w.Verify()
			controlRecords(t, w)
			n.Umount()
			n.CheckFS(fs)
			n.NoKernelErrors()
		})
	}
}

// TestUpgrade: SIGUSR2 replaces the program of a running marsd, and SIGTERM with a new start does so with a stall, both
// under load. The reloaded marsd follows the users of further devices.
func TestUpgrade(t *testing.T) {
	testutil.Soak(t)
	const timeout = 40 * time.Second // a lost request stalls for that long, which a slow host does not
	n := NewNode(t, "hosta", dataSize)
	n.Args = []string{"--nbd-timeout", timeout.String()}
	n.MakePrimary()
	n.MakeFS("ext4")
	further := []string{"r1", "r2", "r3"}
	for _, res := range further {
		n.Sh("truncate -s 1M /tmp/" + res)
		n.Adm("create-resource", res, "/tmp/"+res)
	}
	w := n.StartWriter()
	load := n.fio(60)
	w.More(20)
	var upgrade, restart time.Duration
	starts := func() int { return strings.Count(n.marsd.Output().Stderr, "node runs") }
	for range 5 {
		w.Longest()
		before := starts()
		n.marsd.Signal(syscall.SIGUSR2)
		n.WaitFor(waitTimeout, "the new marsd runs in the process of the old one", func() bool { return starts() > before && n.marsd.Running() })
		w.More(20)
		upgrade = max(upgrade, w.Longest())
	}
	for _, res := range further {
		n.checkUsersFollow(res)
	}
	for range 3 {
		n.StopMarsd()
		n.StartMarsd()
		w.More(20)
		restart = max(restart, w.Longest())
	}
	t.Logf("longest stall of a write: SIGUSR2 %.2f s, SIGTERM and start %.2f s", upgrade.Seconds(), restart.Seconds())
	if upgrade >= timeout || restart > timeout+slack {
		t.Errorf("too long: %v %v", upgrade, restart)
	}
	n.finish(load)
	w.Stop()
	w.Verify()
	n.Umount()
	n.CheckFS("ext4")
	n.NoKernelErrors()
}

// checkUsersFollow opens and closes the device of a resource, and waits until marsd has counted each change.
func (n *Node) checkUsersFollow(res string) {
	n.t.Helper()
	awaitCount := func(want string) {
		n.WaitFor(waitTimeout, "the count of the users of "+res+" is "+want, func() bool {
			return n.Link("resource-"+res+"/actual-"+n.name+"/open-count") == want
		})
	}
	n.Adm("wait-resource", res, "is-device")
	user := n.Start(nil, "/bin/busybox", "sh", "-c", "exec /bin/busybox sleep 3600 </dev/mars/"+res)
	awaitCount("1")
	user.Signal(syscall.SIGKILL)
	awaitCount("0")
}

// TestExpiry: if no marsd starts in time, the kernel returns EIO, as documented. The next marsd serves a device again,
// with all acknowledged data.
func TestExpiry(t *testing.T) {
	testutil.Soak(t)
	if driver() == "ublk" {
		t.Skip("ublk has no such limit; see TestUblkChoice")
	}
	n := NewPrimary(t, dataSize)
	n.StopMarsd()
	n.Args = []string{"--nbd-dead-timeout", "8s"}
	n.StartMarsd()
	n.WaitDevice()
	n.MakeFS("ext4")
	w := n.StartWriter()
	w.More(20)
	begin := time.Now()
	n.KillMarsd()
	r := w.proc.Wait(2 * waitTimeout)
	took := time.Since(begin)
	t.Logf("the writer has ended %.1f s after marsd: %s", took.Seconds(), strings.TrimSpace(r.Stderr))
	if r.Code == 0 || !regexp.MustCompile("input/output error|read-only").MatchString(r.Stderr) {
		t.Errorf("exit code %d, %q", r.Code, r.Stderr)
	}
	if len(n.kernelErrors()) == 0 {
		t.Error("the kernel has said nothing of an I/O error: it would not notice one in the other tests, either")
	}
	n.Umount()
	n.StartMarsd()
	n.WaitDevice()
	n.WaitFor(waitTimeout, "the device can be mounted", func() bool {
		return n.Try(stepLimit, "/bin/busybox", "mount", "-t", "ext4", device, "/mnt").Code == 0
	})
	w.Verify()
	n.Umount()
	n.CheckFS("ext4")
}

// TestFrozen: the kernel disconnects a marsd that was frozen for longer than the request timeout. When marsd continues,
// it serves the device again, without an I/O error.
func TestFrozen(t *testing.T) {
	testutil.Soak(t)
	n := NewPrimary(t, dataSize)
	n.MakeFS("ext4")
	w := n.StartWriter()
	w.More(20)
	w.Longest()
	n.marsd.Signal(syscall.SIGSTOP)
	frozen := nbdTimeout + 3*time.Second
	begin := time.Now()
	n.WaitFor(waitTimeout, "the request timeout is over", func() bool { return time.Since(begin) > frozen })
	n.marsd.Signal(syscall.SIGCONT)
	w.More(20)
	stall := w.Longest()
	t.Logf("frozen for %v: longest stall %.2f s", frozen, stall.Seconds())
	if stall < nbdTimeout {
		t.Errorf("a stall of %v: marsd was not frozen", stall)
	}
	if stall > frozen+nbdTimeout+slack {
		t.Errorf("a stall of %v", stall)
	}
	w.Stop()
	w.Verify()
	n.Umount()
	n.CheckFS("ext4")
	n.NoKernelErrors()
}
