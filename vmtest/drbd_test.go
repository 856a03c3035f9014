//go:build e2e

package vmtest

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// replicator is marsd or DRBD on a pair of machines.
type replicator struct {
	name, device string
	a, b         *Node // the primary and the secondary
	// state of the replica: whether its disk is consistent, and whether it is up to date.
	state func() (consistent, upToDate bool)
}

const drbdsetup = "/lib/drbd/drbdsetup-84"

// slowLine returns the netem rule of a line that carries a fifth of so many writes of 4 KiB a second. A fixed rate
// would not be slow for the machines of a slow host.
func slowLine(writes float64) string {
	return fmt.Sprintf("delay 25ms rate %.0fbit limit 100000", writes*4096*8/5)
}

// Line applies a netem rule to everything that the machine sends over the cable. "" removes it.
func (n *Node) Line(netem string) {
	n.t.Helper()
	n.Sh("modprobe sch_netem; tc qdisc del dev eth0 root 2>/dev/null || true")
	if netem != "" {
		n.Sh("tc qdisc add dev eth0 root netem " + netem)
	}
}

func (r *replicator) line(netem string) {
	r.a.t.Helper()
	r.a.Line(netem)
	r.b.Line(netem)
}

// waitUpToDate waits until the replica is up to date. It also returns for how long the replica was inconsistent.
func (r *replicator) waitUpToDate() (took, inconsistent time.Duration) {
	r.a.t.Helper()
	begin := time.Now()
	last := begin
	r.b.WaitFor(10*time.Minute, r.name+": the replica is up to date", func() bool {
		consistent, upToDate := r.state()
		if now := time.Now(); !consistent {
			inconsistent += now.Sub(last)
		}
		last = time.Now()
		return upToDate
	})
	return time.Since(begin), inconsistent
}

// fio writes 4 KiB blocks at random offsets, and returns the writes per second and the longest write. The first seconds,
// in which the buffers of the sockets fill, do not count.
func (r *replicator) fio() (rate float64, longest time.Duration) {
	r.a.t.Helper()
	out := r.a.Sh("fio --name=x --rw=randwrite --bs=4k --size=30M --direct=1 --ioengine=libaio --iodepth=16 --refill_buffers " +
		"--ramp_time=8 --runtime=15 --time_based --norandommap --output-format=json --filename=" + r.device)
	var report struct {
		Jobs [1]struct {
			Write struct {
				IOPS    float64
				Latency struct{ Max time.Duration } `json:"lat_ns"`
			}
		}
	}
	err := json.Unmarshal([]byte(out), &report)
	w := report.Jobs[0].Write
	if err != nil || w.IOPS == 0 {
		r.a.t.Fatalf("fio: %v: %q", err, out)
	}
	return w.IOPS, w.Latency.Max
}

// attachDRBD creates the resource dMINOR of DRBD on an empty disk.
func (n *Node) attachDRBD(minor int, disk string) {
	n.t.Helper()
	n.Sh(fmt.Sprintf(`modprobe drbd; drbdmeta --force %[3]d v08 %[1]s internal create-md
%[2]s new-resource d%[3]d; %[2]s new-minor d%[3]d %[3]d 0; %[2]s attach %[3]d %[1]s %[1]s internal`,
		n.DiskPath(disk), drbdsetup, minor))
}

// promoteDRBD makes the node primary of /dev/drbd0, whose disks are both empty.
func (n *Node) promoteDRBD() {
	n.t.Helper()
	n.WaitFor(waitTimeout, "DRBD is connected", func() bool {
		return strings.HasPrefix(n.Sh(drbdsetup+" cstate 0"), "Connected")
	})
	n.Sh(drbdsetup + " new-current-uuid 0 --clear-bitmap; " + drbdsetup + " primary 0")
}

// drbd creates a pair of DRBD 8.4, protocol A, on the disks "drbd" of both machines. They are empty and need no first
// sync.
func drbd(a, b *Node) *replicator {
	for i, n := range []*Node{a, b} {
		n.attachDRBD(0, "drbd")
		n.Sh(fmt.Sprintf("%s connect d0 ipv4:10.77.0.%d:7788 ipv4:10.77.0.%d:7788 --protocol=A", drbdsetup, 1+i, 2-i))
	}
	a.promoteDRBD()
	return &replicator{"DRBD A", "/dev/drbd0", a, b, func() (consistent, upToDate bool) {
		state := strings.TrimSpace(b.Sh(drbdsetup + " dstate 0; " + drbdsetup + " cstate 0"))
		mine, _, _ := strings.Cut(state, "/")
		pending := strings.TrimSpace(a.Sh("grep -o 'ap:[0-9]*' /proc/drbd"))
		return mine != "Inconsistent", strings.HasPrefix(state, "UpToDate/UpToDate\nConnected") && pending == "ap:0"
	}}
}

// mars returns r0 of the same machines.
func mars(a, b *Node) *replicator {
	return &replicator{"marsd", device, a, b, func() (consistent, upToDate bool) {
		consistent = b.View("is-consistent") == "1"
		// After a cut, b alone does not know yet what it lacks.
		return consistent, consistent && b.View("work-rest") == "0" &&
			b.Link("resource-r0/replay-hostb") == a.Link("resource-r0/replay-hosta")
	}}
}

// TestSlowLine compares marsd with DRBD on a slow and on a broken network: the writer must not wait for it, and the
// replica must stay consistent. Emulated machines have no meaningful speed, so each replicator is compared with itself
// on a fast network. DRBD is the control: it must be affected, otherwise the network is not slow.
func TestSlowLine(t *testing.T) {
	testutil.Soak(t)
	a, b := NewPair(t, testbedSize, func(v *VM) { v.Disk("drbd", testbedSize) })
	b.WaitSynced()
	a.setNice(-20) // other work of the host must not slow the writer down
	b.setNice(-20)
	for _, r := range []*replicator{drbd(a, b), mars(a, b)} {
		fast, _ := r.fio()
		r.waitUpToDate()

		r.line(slowLine(fast))
		slow, stall := r.fio()
		consistent, upToDate := r.state()
		if !consistent {
			t.Errorf("%s: the replica is inconsistent on a slow line", r.name)
		}
		r.line("")
		caught, inconsistent := r.waitUpToDate()

		// The network fails for 15 s under a load that it could carry. The load is stopped when the network is back.
		load := r.a.Start(nil, "/bin/fio", "--name=y", "--filename="+r.device, "--rw=randwrite", "--bs=4k", "--size=30M", "--direct=1",
			"--ioengine=libaio", "--iodepth=4", "--refill_buffers", fmt.Sprintf("--rate_iops=%.0f", fast/3), "--time_based", "--runtime=120", "--minimal")
		r.b.Sh("sleep 5; ip link set eth0 down; sleep 15; ip link set eth0 up")
		if !load.Running() {
			t.Errorf("%s: fio: %s", r.name, load.Output().Stderr)
		}
		load.Signal(syscall.SIGINT)
		load.Wait(waitTimeout)
		flap, flapInconsistent := r.waitUpToDate()
		ratio := slow / fast
		t.Logf("%s: %.0f writes/s; on the slow line %.0f, ratio %.2f, longest write %.2f s",
			r.name, fast, slow, ratio, stall.Seconds())
		t.Logf("%s: up to date %.1f s after the slow line (inconsistent for %.1f s), %.1f s after the cut (%.1f s)",
			r.name, caught.Seconds(), inconsistent.Seconds(), flap.Seconds(), flapInconsistent.Seconds())
		if r.device == device {
			if ratio < 0.5 {
				t.Errorf("the line slows the writer down from %.0f to %.0f writes/s", fast, slow)
			}
			if upToDate {
				t.Error("the replica was never behind: the line was not slow")
			}
			if inconsistent+flapInconsistent > 0 {
				t.Error("the replica was inconsistent")
			}
		} else if ratio > 0.5 {
			t.Errorf("the line does not slow %s down, so it is too fast for this test", r.name)
		}
	}
	a.NoKernelErrors()
	b.NoKernelErrors()
}
