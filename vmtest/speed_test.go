//go:build e2e

package vmtest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

var speedCells = flag.String("speed.cells", "", "TestSpeed measures only where `regexp` matches \"ROW | COLUMN\"")

// load is a row of the comparison.
type load struct{ name, args string } // of "guest load"

var loads = []load{
	{"4 KiB writes, depth 1", "4096 1 0 0"},
	{"4 KiB writes, depth 16", "4096 16 0 0"},
	{"4 KiB writes, depth 32", "4096 32 0 0"},
	{"4 KiB writes, depth 16, FLUSH after 16", "4096 16 0 16"},
	{"1 MiB writes, depth 4", "1048576 4 0 0"},
	{"1 MiB reads, depth 4", "1048576 4 1 0"},
}

// candidate is a column of the comparison.
type candidate struct{ name, device string }

// processorTime returns what QEMU has used so far.
func (v *VM) processorTime() time.Duration {
	v.t.Helper()
	var ts unix.Timespec
	const processClock = 2 // as in clock_getcpuclockid(3)
	if err := unix.ClockGettime(int32(^v.qemu.Process.Pid<<3|processClock), &ts); err != nil {
		v.t.Fatal(err)
	}
	return time.Duration(ts.Nano())
}

// measuringNice gives a machine priority over the other work of the host.
const measuringNice = -15

// setNice sets the priority of QEMU's session. It has no effect without root rights or autogroup scheduling.
func (v *VM) setNice(nice int) {
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/autogroup", v.qemu.Process.Pid), []byte(strconv.Itoa(nice)), 0)
}

// testbed is a pair of machines on which the candidates take turns.
type testbed struct {
	a, b       *Node
	candidates []candidate
	logStat    string // path of the kernel's statistics for the disk of /mars on a
}

// sample is the result of one run of a load.
type sample struct {
	rate    float64 // requests/s
	cost    float64 // processor time of the primary's machine for a request, in µs
	flushes float64 // of the disk of the primary's /mars, for 1,000 requests
}

// testbedSize is the size of each device.
const testbedSize = 32 * mib

// forSpeed gives a machine the disks of the candidates.
func forSpeed(v *VM) {
	v.memory = 1536
	countInstructions(v)
	for _, name := range []string{"drbd", "drbd1", "raw", "nbdkit", "r1", "r2", "r3"} {
		v.Disk(name, testbedSize)
	}
}

func newTestbed(t *testing.T) *testbed {
	a, b := NewPair(t, testbedSize, forSpeed)
	a.Adm("create-resource", "r1", a.DiskPath("r1"))
	a.Adm("wait-resource", "r1", "is-device")
	b.WaitSynced()
	for _, n := range []*Node{a, b} {
		n.KillMarsd() // r0 and r1 stay with NBD
		// Even a short run pays for its writeback, and an idle marsd does not slow the other candidates down.
		n.Args = []string{"--block-device=ublk", "--writeback-age=100ms", "--heartbeat=10s", "--alive-window=5m"}
		n.StartMarsd()
	}
	a.Adm("create-resource", "r2", a.DiskPath("r2"))
	a.Adm("create-resource", "r3", a.DiskPath("r3"))
	b.Adm("join-resource", "r2", b.DiskPath("r2"))
	b.Adm("wait-resource", "r2", "is-consistent")
	a.Sh("cd /dev/mars; [[ $(realpath r0 r1 r2 r3) = *nbd*nbd*ublk*ublk* ]]")
	paired := drbd(a, b)
	a.attachDRBD(1, "drbd1")
	a.Sh(drbdsetup + " primary 1 --force")
	a.Sh("nbdkit -U /run/nbdkit /" + filePlugin + ` /dev/disk/nbdkit; nbd-client -unix /run/nbdkit /dev/nbd9
echo none > /sys/block/nbd9/queue/scheduler`)
	logStat := filepath.Join("/sys/block", filepath.Base(a.DiskPath("mars")), "stat")
	return &testbed{a: a, b: b, logStat: logStat, candidates: []candidate{
		{"disk", a.DiskPath("raw")}, {"DRBD alone", "/dev/drbd1"}, {"nbdkit", "/dev/nbd9"},
		{"NBD alone", "/dev/mars/r1"}, {"ublk alone", "/dev/mars/r3"},
		{paired.name, paired.device}, {"NBD", device}, {"ublk", "/dev/mars/r2"},
	}}
}

// settle waits until both machines have finished their work in the background. To ask them would cost processor time.
func (r *testbed) settle() {
	const window = 300 * time.Millisecond
	used := func() time.Duration { return r.a.processorTime() + r.b.processorTime() }
	since, before := time.Now(), used()
	r.a.WaitFor(waitTimeout, "both machines are idle", func() bool {
		passed := time.Since(since)
		if passed < window {
			return false
		}
		busy := used() - before
		since, before = time.Now(), used()
		return busy < passed/3
	})
}

// measure runs a load with high priority. The cost includes the work that the primary does afterwards.
func (r *testbed) measure(c candidate, l load) sample {
	for _, n := range []*Node{r.a, r.b} {
		n.setNice(measuringNice)
		defer n.setNice(0)
	}
	flushed := r.logFlushes()
	lines := make(chan string, 2)
	p := r.a.Start(func(s string) { lines <- s }, strings.Fields("/bin/guest load "+c.device+" "+l.args)...)
	r.nextLine(p, lines)
	begun, before := time.Now(), r.a.processorTime()
	time.Sleep(runTime)
	p.Signal(unix.SIGTERM)
	requests, err := strconv.ParseFloat(r.nextLine(p, lines), 64)
	if err != nil {
		r.a.t.Fatal(err)
	}
	rate := requests / time.Since(begun).Seconds()
	r.settle()
	cost := float64((r.a.processorTime() - before).Microseconds()) / requests
	return sample{rate, cost, 1000 * (r.logFlushes() - flushed) / requests}
}

// logFlushes returns how often the primary has flushed the disk of /mars.
func (r *testbed) logFlushes() float64 {
	const flushField = 15
	n, err := strconv.ParseFloat(strings.Fields(string(r.a.Read(r.logStat)))[flushField], 64)
	if err != nil {
		r.a.t.Fatal(err)
	}
	return n
}

// whereLoadWaits prints the requests in flight of each device, and the kernel stacks of the load and of DRBD.
const whereLoadWaits = `grep . /sys/block/*/inflight | grep -v ' 0 *0$'; cat /proc/drbd
for task in /proc/[0-9]*/task/*; do
	read name < $task/comm
	case $name in guest|*drbd*) echo $task $name; cat $task/stack; esac
done`

// nextLine waits for a line of a load. If the load fails or hangs, it ends the test with the reason.
func (r *testbed) nextLine(p *Proc, lines <-chan string) string {
	select {
	case line := <-lines:
		return line
	case <-p.call.Done():
		if len(lines) == 0 {
			r.a.t.Fatalf("%s has ended: %+v", p.what, p.Output())
		}
	case <-time.After(waitTimeout):
		r.a.t.Fatalf("%s hangs: %+v\n%s", p.what, p.Output(), r.a.Try(stepLimit, "/bin/bash", "-c", whereLoadWaits).Stdout)
	}
	return <-lines
}

// runTime is how long a candidate runs at a time, by the clock of the host.
const runTime = 1500 * time.Millisecond

func speedOnly(t *testing.T) {
	if !mode("speed") {
		t.Skip("a measurement: VMTEST=speed")
	}
}

// TestCosts prints what the emulated processor needs for the steps of a request. It checks no figure.
func TestCosts(t *testing.T) {
	speedOnly(t)
	v := NewVM(t, "m")
	v.Boot()
	v.setNice(measuringNice)
	t.Logf("processor %s:\n%s", processor(), v.Run("/bin/guest", "costs", "/dev/zero"))
}

// TestSpeed prints the table "Compared with DRBD" of docs/reference/BENCHMARKS.md. It checks no figure.
func TestSpeed(t *testing.T) {
	speedOnly(t)
	cells, err := regexp.Compile(*speedCells)
	if err != nil {
		t.Fatal(err)
	}
	r := newTestbed(t)
	for _, c := range r.candidates {
		r.a.Sh("dd if=/bin/marsd bs=1M count=16 oflag=direct conv=fsync of=" + c.device) // reads must not find holes
	}
	r.compare(t, cells)
}

// compare lets the candidates take turns with each load.
func (r *testbed) compare(t *testing.T, cells *regexp.Regexp) {
	const rounds = 3
	for _, l := range loads {
		chosen := slices.DeleteFunc(slices.Clone(r.candidates), func(c candidate) bool {
			return !cells.MatchString(l.name + " | " + c.name)
		})
		rates, costs, flushes := map[candidate][]float64{}, map[candidate][]float64{}, map[candidate][]float64{}
		for range rounds {
			for _, c := range chosen {
				s := r.measure(c, l)
				rates[c], costs[c], flushes[c] = append(rates[c], s.rate), append(costs[c], s.cost), append(flushes[c], s.flushes)
			}
		}
		for _, c := range chosen {
			t.Logf("%s | %-12s | %s requests/s | %s µs | %s flushes in 1,000", l.name, c.name,
				medianAndRange(rates[c]), medianAndRange(costs[c]), medianAndRange(flushes[c]))
		}
	}
	r.b.WaitEqual()
	r.a.NoKernelErrors()
}

func medianAndRange(list []float64) string {
	slices.Sort(list)
	return fmt.Sprintf("%.1f (%.0f..%.0f)", list[len(list)/2], list[0], list[len(list)-1])
}
