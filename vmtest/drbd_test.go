package vmtest

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// replicator is marsd or DRBD on a pair of machines.
type replicator struct {
	name, device string
	a, b         *Node // the primary and the secondary
	// state of the replica: whether its disk is consistent, and whether it is up to date.
	state func() (consistent, upToDate bool)
}

const (
	slowLine  = "delay 25ms rate 8mbit limit 100000"
	drbdsetup = "/lib/drbd/drbdsetup-84"
)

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

// fio writes 4 KiB blocks at random offsets and returns the number of writes in each second, and the longest write.
func (r *replicator) fio(seconds int, more string) (perSecond []int, longest time.Duration) {
	r.a.t.Helper()
	out := r.a.Sh(fmt.Sprintf(`rm -f /tmp/l_*; fio --name=x --filename=%s --rw=randwrite --bs=4k --size=64M --direct=1 --ioengine=libaio --iodepth=16 --refill_buffers \
	--runtime=%d --time_based --norandommap --write_iops_log=/tmp/l --log_avg_msec=1000 --output-format=json %s > /tmp/fio.json
awk -F, '{print $2}' /tmp/l_iops.1.log; echo max; grep -A 3 '"clat_ns"' /tmp/fio.json | grep '"max"' | tr -dc '0-9\n' | sort -n | tail -n 1`, r.device, seconds, more))
	counts, ns, _ := strings.Cut(out, "max")
	for _, f := range strings.Fields(counts) {
		v, err := strconv.Atoi(f)
		if err != nil {
			r.a.t.Fatalf("fio: %q", out)
		}
		perSecond = append(perSecond, v)
	}
	v, err := strconv.ParseInt(strings.TrimSpace(ns), 10, 64)
	if err != nil || len(perSecond) < seconds/2 {
		r.a.t.Fatalf("fio: %q", out)
	}
	return perSecond, time.Duration(v)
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
	n.WaitFor(patience, "DRBD is connected", func() bool {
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
		return consistent, consistent && b.View("work-rest") == "0"
	}}
}

// TestSlowLine compares marsd with DRBD on a slow and on a broken network: the writer must not wait for it, and the
// replica must stay consistent. Emulated machines have no meaningful speed, so each replicator is compared with itself
// on a fast network. DRBD is the control: it must be affected, otherwise the network is not slow.
func TestSlowLine(t *testing.T) {
	longOnly(t)
	a, b := NewPair(t, smallSize, func(v *VM) { v.Disk("drbd", smallSize) })
	b.WaitSynced()
	for _, r := range []*replicator{drbd(a, b), mars(a, b)} {
		fast, _ := r.fio(9, "")
		r.waitUpToDate()
		flushed, _ := r.fio(9, "--fsync=16")
		r.waitUpToDate()

		r.line(slowLine)
		slow, stall := r.fio(15, "")
		consistent, upToDate := r.state()
		if !consistent {
			t.Errorf("%s: the replica is inconsistent on a slow line", r.name)
		}
		r.line("")
		caught, inconsistent := r.waitUpToDate()

		// The network fails for 15 s under a load that it could carry. The load is stopped when the network is back.
		load := r.a.Start(nil, "/bin/fio", "--name=y", "--filename="+r.device, "--rw=randwrite", "--bs=4k", "--size=64M", "--direct=1",
			"--ioengine=libaio", "--iodepth=4", "--refill_buffers", "--rate_iops=300", "--time_based", "--runtime=120", "--minimal")
		r.b.Sh("sleep 5; ip link set eth0 down; sleep 15; ip link set eth0 up")
		if !load.Running() {
			t.Errorf("%s: fio: %s", r.name, load.Output().Stderr)
		}
		load.Signal(syscall.SIGINT)
		load.Wait(patience)
		flap, flapInconsistent := r.waitUpToDate()
		tail := slow[len(slow)/2:]
		ratio := mean(tail) / mean(fast)
		t.Logf("%s: %v writes/s, with a FLUSH per 16 %v; 50 ms and 8 Mbit/s: %v, ratio of the second half %.2f, longest write %.2f s, up to date %.1f s after the line is fast again (inconsistent for %.1f s); after a cut of 15 s up to date in %.1f s (inconsistent for %.1f s)",
			r.name, fast, flushed, slow, ratio, stall.Seconds(), caught.Seconds(), inconsistent.Seconds(), flap.Seconds(), flapInconsistent.Seconds())
		if r.device == device {
			if ratio < 0.5 || math.IsNaN(ratio) {
				t.Errorf("the writer feels the line: %v of %v", slow, fast)
			}
			if upToDate {
				t.Error("the replica was never behind: the line was not slow")
			}
			if inconsistent+flapInconsistent > 0 {
				t.Error("the replica was inconsistent")
			}
		} else if ratio > 0.5 {
			t.Errorf("%s does not feel the line: it is none", r.name)
		}
	}
	a.NoKernelErrors()
	b.NoKernelErrors()
}

func mean(list []int) float64 {
	sum := 0
	for _, v := range list {
		sum += v
	}
	return float64(sum) / float64(len(list))
}
