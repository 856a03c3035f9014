//go:build e2e

package vmtest

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestTrim: TRIM from the kernel frees space on a thin volume. On a disk that does not guarantee zeroes after a
// discard, marsd writes zeroes.
//
// It moves little data: the page cache writes to a thin volume in blocks of 4 KiB, which is about 1 MiB/s under
// emulation.
func TestTrim(t *testing.T) {
	testutil.Soak(t)
	// The disk "plain" supports discard without guaranteed zeroes, and is limited to 4 MiB/s.
	n := NewNode(t, "hosta", 4*mib, WithDisk("pool", 80*mib, "", ""), WithDisk("meta", 4*mib, "", ""),
		WithDisk("plain", 96*mib, ",throttling.bps-write=4194304", ",write-zeroes=off"))
	n.Sh(`modprobe dm-thin-pool
export DM_DISABLE_UDEV=1
dmsetup create pool --table "0 163840 thin-pool $(readlink -f /dev/disk/meta) $(readlink -f /dev/disk/pool) 128 0 1 error_if_no_space"
dmsetup message pool 0 "create_thin 0"
dmsetup create thin --table "0 2097152 thin /dev/mapper/pool 0"`)
	n.Args = []string{"--nbd-timeout", "4m"} // the last one counts; nothing is killed here
	n.Create("127.0.0.1")
	n.StartMarsd()
	n.Adm("create-resource", "r0", "/dev/mapper/thin")
	n.WaitDevice()
	trimThin(t, n)
	zeroPlain(t, n)
}

// long is Node.Sh for what moves much data.
func long(n *Node, script string) { n.RunFor(10*waitTimeout, "/bin/bash", "-euc", script) }

// trimThin has a volume of 1 GiB in a pool of 80 MiB.
func trimThin(t *testing.T, n *Node) {
	used := func() int { // blocks of 64 KiB, of 1280
		n.WaitFor(10*waitTimeout, "all is written back", func() bool { return n.View("replay-rest") == "0" })
		f := strings.Fields(n.Sh("dmsetup status pool")) // 0 SECTORS thin-pool ID META/META DATA/DATA
		k, err := strconv.Atoi(strings.Split(f[5], "/")[0])
		if err != nil {
			t.Fatalf("%q: %v", f, err)
		}
		return k
	}
	mount := func() { // right after mkfs marsd opens the device exclusively to look for unwritten data, so mount may fail
		n.WaitFor(waitTimeout, "the file system is mounted", func() bool {
			return n.Try(stepLimit, "/bin/busybox", "mount", "-t", "ext4", device, "/mnt").Code == 0
		})
	}
	const remove = "rm /mnt/big; sync; fstrim /mnt || busybox fstrim /mnt"
	n.RunFor(10*waitTimeout, "/bin/mkfs.ext4", "-q", "-F", device)
	empty := used()
	mount()
	long(n, "dd if=/dev/urandom of=/mnt/keep bs=1M count=5; dd if=/dev/urandom of=/mnt/big bs=1M count=25; sha256sum /mnt/keep > /tmp/sum; sync")
	full := used()
	long(n, remove)
	trimmed := used()
	t.Logf("%d blocks of 64 KiB after mkfs, %d with 30 MiB, %d after the TRIM of 25 MiB", empty, full, trimmed)
	if empty > 600 || full < empty+450 || trimmed > full-350 {
		t.Error("TRIM does not free the space of the pool")
	}

	n.NoKernelErrors()
	// This exceeds the size of the pool. The log takes the data, and the following TRIM frees space.
	long(n, "dd if=/dev/urandom of=/mnt/big bs=1M count=60; sync")
	n.WaitFor(10*waitTimeout, "the pool is full", func() bool { return n.Link("resource-r0/actual-hosta/disk-error") == "-28" })
	long(n, remove)
	t.Logf("%d blocks after the TRIM on a full pool", used())
	n.WaitFor(waitTimeout, "the disk is well again", func() bool { return n.Link("resource-r0/actual-hosta/disk-error") == "0" })
	n.Umount()
	n.CheckFS("ext4")
	n.Sh("echo 3 > /proc/sys/vm/drop_caches")
	mount()
	long(n, "sha256sum -c /tmp/sum")
	n.Umount()
}

// zeroPlain zeroes 48 MiB of data. Reads and writes go on while the disk gets them, which takes 12 s.
func zeroPlain(t *testing.T, n *Node) {
	const device, size = "/dev/mars/r1", 48 * mib
	disk := n.DiskPath("plain")
	n.Adm("create-resource", "r1", disk)
	n.WaitFor(waitTimeout, device+" is there", func() bool { return n.Exists(device) })
	if got := strings.TrimSpace(n.Sh("cat /sys/block/$(basename $(readlink -f " + device + "))/queue/discard_max_bytes")); got != "0" {
		t.Errorf("the kernel is offered TRIM: discard_max_bytes is %s", got)
	}
	long(n, "yes | dd of="+device+" bs=1M count=48 iflag=fullblock conv=fsync")
	n.WaitFor(5*waitTimeout, "the data is on the disk", func() bool { return strings.TrimSpace(n.Adm("view-replay-rest", "r1")) == "0" })
	n.Sh("echo 3 > /proc/sys/vm/drop_caches")
	// Each round writes a block and reads one that no cache has, and says when.
	client := n.Start(nil, "/bin/bash", "-c", `i=12800; while [ ! -e /tmp/zeroed ]; do i=$((i < 24000 ? i + 20 : 12800))
	dd if=/dev/zero of=`+device+` bs=4k count=1 oflag=direct seek=$((i + 10)) 2>/dev/null &&
	dd if=`+device+` of=/dev/null bs=4k count=1 iflag=direct skip=$i 2>/dev/null && cut -d" " -f1 /proc/uptime
done`)
	long(n, fmt.Sprintf("blkdiscard -z -l %d %s", size, device))
	n.WaitFor(5*waitTimeout, "the last zeroes are on the disk", func() bool {
		return n.Try(waitTimeout, "/bin/busybox", "cmp", "-s", "-n", "4096", disk, "/dev/zero", fmt.Sprint(size-4096), "0").Code == 0
	})
	n.Sh("touch /tmp/zeroed")
	var first, last, longest float64
	for line := range strings.FieldsSeq(client.Wait(waitTimeout).Stdout) {
		now, err := strconv.ParseFloat(line, 64)
		if err != nil {
			t.Fatal(err)
		}
		if first == 0 {
			first, last = now, now
		}
		longest, last = max(longest, now-last), now
	}
	t.Logf("the longest pause between two rounds was %.2f s of %.2f s", longest, last-first)
	if last-first < 3 || longest > (last-first)/2 {
		t.Error("reads or writes wait for the zeroes, or there were none")
	}
	long(n, fmt.Sprintf("cmp -n %d %s /dev/zero", size, disk))
}
