//go:build e2e

package vmtest

import (
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

const (
	// memoryWarning begins the message of a marsd whose setup is not safe.
	memoryWarning = "no protection against deadlocks"
	// hogLeaves is the KiB that a hog leaves for all caches of the machine, and that marsd must work with.
	hogLeaves = "16000"
	// pods is the cgroup above those of marsd and of its clients, as on a node of Kubernetes.
	pods = "/sys/fs/cgroup/pods"
	// fileMiB is the size of each file of writeScript.
	fileMiB = 4
)

// TestFullMemory: clients write ten times the memory of the machine through the page cache, while another process takes
// all available memory. They end, and marsd is not killed.
func TestFullMemory(t *testing.T) {
	testutil.Soak(t)
	n := newPressedNode(t, "mkfs.xfs", "xfs_repair")
	n.Sh("umount /mars; mkfs.xfs -q -f /dev/disk/mars; mount -t xfs /dev/disk/mars /mars") // it is emulated faster than ext4
	n.MakePrimary()
	n.MakeFS("xfs")
	if strings.Contains(n.marsd.Output().Stderr, memoryWarning) {
		t.Error("marsd warns of a safe setup")
	}
	memoryMiB := n.counter("/proc/meminfo", "MemTotal:")/1024 + 1
	hog := n.startHog(hogLeaves)
	n.WaitFor(waitTimeout, "the memory is full", func() bool { return strings.Contains(hog.Output().Stdout, "full") })
	n.writeFiles(10 * memoryMiB)
	n.stopHog(hog)
	n.checkFiles("xfs")
}

// TestOutOfMemory: a process grows again and again until the kernel kills it, first in the whole machine, and then in a
// cgroup that it shares with marsd. The writes of clients go on, and marsd is not killed although it is larger.
func TestOutOfMemory(t *testing.T) {
	testutil.Soak(t)
	t.Run("driver", func(t *testing.T) {
		n := newPressedNode(t, "e2fsck")
		n.MakePrimary()
		n.runOutOfMemory()
	})
	t.Run("fuse", func(t *testing.T) {
		n := newPressedNode(t, "e2fsck", "nbdfuse")
		n.MakeFusePrimary()
		n.runOutOfMemory()
	})
}

func (n *Node) runOutOfMemory() {
	n.t.Helper()
	n.MakeFS("ext4")
	for _, limit := range []string{"max", "110M"} {
		n.Sh("echo " + limit + " > " + pods + "/memory.max")
		hog := n.startHog("0")
		n.WaitFor(2*waitTimeout, "the kernel kills the hog during writes", func() bool {
			n.writeFiles(36)
			return strings.Contains(hog.Output().Stdout, "killed")
		})
		n.stopHog(hog)
	}
	if n.counter(pods+"/memory.events", "oom ") == 0 {
		n.t.Error("the cgroup has never run out of memory")
	}
	n.checkFiles("ext4")

	n.Sh("echo 512M > " + pods + "/memory.max")
	n.StopMarsd()
	n.StartMarsd()
	n.WaitFor(waitTimeout, "marsd warns of the small cgroup", func() bool {
		said := n.marsd.Output().Stderr
		return strings.Contains(said, memoryWarning) && strings.Contains(said, pods+"/memory.max is 512 MiB")
	})
}

// newPressedNode boots a small node on which all commands but those of startClient run in the cgroup of marsd.
func newPressedNode(t *testing.T, programs ...string) *Node {
	t.Helper()
	n := NewSmallNode(t, 5*gib, programs...)
	n.Args = []string{"--nbd-timeout", "30s"} // on a busy host, a full queue takes longer than nbdTimeout
	n.Sh(`head -c 1048576 /dev/urandom > /tmp/block
mount -t cgroup2 none /sys/fs/cgroup; cd /sys/fs/cgroup
mkdir -p pods/marsd pods/clients
echo +memory +io > cgroup.subtree_control; echo +memory +io > pods/cgroup.subtree_control
echo $PPID > pods/marsd/cgroup.procs`)
	return n
}

// counter returns the number after a label in a file of the kernel.
func (n *Node) counter(file, label string) int {
	n.t.Helper()
	_, rest, _ := strings.Cut(string(n.Read(file)), label)
	var value int
	if _, err := fmt.Sscan(rest, &value); err != nil {
		n.t.Fatalf("%q in %s: %v", label, file, err)
	}
	return value
}

// startClient starts a script in the cgroup of the clients.
func (n *Node) startClient(script string, args ...string) *Proc {
	command := []string{"/bin/busybox", "sh", "-c", "echo 0 > " + pods + "/clients/cgroup.procs\n" + script, "client"}
	return n.Start(nil, append(command, args...)...)
}

// hogScript runs the hog again whenever the kernel has killed it. While the memory of a victim is not free yet, the
// kernel can kill further processes. The sleeping ones are there for that, so that it takes no writer.
const hogScript = `ordinary() { echo 0 > /proc/self/oom_score_adj; exec "$@"; }
trap 'kill -9 $decoys $!; wait; exit' TERM
while :; do
	decoys=
	for i in 1 2 3; do
		ordinary sleep 1d &
		decoys="$decoys $!"
	done
	ordinary guest hog /proc/meminfo $1 &
	wait $!
	code=$?
	kill -9 $decoys
	[ $code = 137 ] || exit 1
	echo killed
done`

// startHog starts hogScript. It lowers the OOM score of the agent and its later commands, so marsd must run already.
func (n *Node) startHog(leaveKiB string) *Proc {
	n.t.Helper()
	n.Sh("echo -500 > /proc/$PPID/oom_score_adj")
	return n.startClient(hogScript, leaveKiB)
}

func (n *Node) stopHog(hog *Proc) {
	n.t.Helper()
	if !hog.Running() {
		n.t.Fatalf("the hog has ended early: %s\n%s", hog.Output().Stderr, n.tail())
	}
	hog.Signal(syscall.SIGTERM)
	n.t.Logf("the kernel has killed the hog %d times", strings.Count(hog.Wait(stepLimit).Stdout, "killed"))
}

// writeScript lets three writers make $1 files each, prints a line for each file, and syncs only at its end.
const writeScript = `set -e; cd /tmp
for writer in a b c; do
	for i in $(seq $1); do cat block block block block > /mnt/$writer$i; echo; done &
	writers="$writers $!"
done
for pid in $writers; do wait $pid; done
sync`

// writeFiles writes at least so many MiB to /mnt. It ends the test if the writes stand still, or if marsd ends.
func (n *Node) writeFiles(totalMiB int) {
	n.t.Helper()
	const roundMiB = 3 * fileMiB
	rounds := (totalMiB + roundMiB - 1) / roundMiB
	begin := time.Now()
	load := n.startClient(writeScript, strconv.Itoa(rounds))
	written := func() int { return fileMiB * strings.Count(load.Output().Stdout, "\n") }
	var longest time.Duration
	for load.Running() {
		before := written()
		since := time.Now()
		n.WaitFor(waitTimeout, fmt.Sprintf("the writes go on after %d MiB", before), func() bool {
			if !n.marsd.Running() {
				n.t.Fatalf("marsd or its machine has ended after %d MiB\n%s", before, n.tail())
			}
			return written() > before || !load.Running()
		})
		longest = max(longest, time.Since(since))
	}
	r := load.Wait(stepLimit)
	if r.Code != 0 || written() < totalMiB {
		n.t.Fatalf("the writers have ended with code %d after %d MiB: %s\n%s", r.Code, written(), r.Stderr, n.tail())
	}
	n.t.Logf("%d MiB in %.0f s, longest wait for a file %.0f s", written(), time.Since(begin).Seconds(), longest.Seconds())
}

// checkFiles reads a sample of the files from the device, and checks the file system. It leaves that unmounted.
func (n *Node) checkFiles(fs string) {
	n.t.Helper()
	n.Umount()
	n.Mount(fs)
	n.Sh(`cd /tmp; shopt -s nullglob; want=$(cat block block block block | md5sum)
for f in /mnt/{a,b,c}1 /mnt/a*[05]0; do [ "$(md5sum < $f)" = "$want" ] || { echo "$f differs"; exit 1; }; done`)
	n.Umount()
	n.CheckFS(fs)
	n.NoKernelErrors()
}
