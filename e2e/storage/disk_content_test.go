//go:build e2e

package storage

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// diskContent is a typical content of a whole disk. Its commands write it to the block device $DEV.
type diskContent struct {
	name, program string
	commands      string
}

// tableOf returns commands that partition $DEV and create a file system in the last partition.
func tableOf(label string) string {
	return "printf '%s\\n' 'label: " + label + "' " +
		"| sfdisk -q --no-reread $DEV; mkfs.ext4 -q -F -b 4096 -E offset=$((24 << 20)) -L last $DEV 4M"
}

var diskContents = []diskContent{
	{"GPT", "sfdisk", tableOf("gpt' 'start=1MiB, size=8MiB, name=first' 'start=24MiB, size=8MiB, name=last")},
	{"extended partitions", "sfdisk", tableOf("dos' 'start=1MiB, size=8MiB' 'start=10MiB, size=30MiB, type=E' 'start=12MiB, size=8MiB' 'start=24MiB, size=8MiB")},
	{"LVM", "pvcreate", `pvcreate -qq --devicesfile '' --config "devices { use_devicesfile=0 scan_lvs=0 filter=[ 'a|^$DEV\$|', 'r|.*|' ] } global { locking_dir='$TMP' }" $DEV`},
	{"LUKS", "cryptsetup", "echo secret >$TMP/key; cryptsetup luksFormat -q --pbkdf pbkdf2 --pbkdf-force-iterations 1000 --key-file $TMP/key $DEV"},
	{"ext4", "mkfs.ext4", "mkfs.ext4 -q -F -L data $DEV"},
	{"xfs", "mkfs.xfs", "mkfs.xfs -q -f -L data $DEV"},
	{"swap", "mkswap", "mkswap -q -L data $DEV"},
}

// put writes the content to a block device.
func (d diskContent) put(t testing.TB, dev string) {
	t.Helper()
	testutil.Program(t, d.program)
	dev, err := filepath.EvalSymlinks(dev) // LVM accepts no other names
	if err != nil {
		t.Fatal(err)
	}
	rig.Tool(t, "env", "DEV="+dev, "TMP="+t.TempDir(), "sh", "-ec", d.commands)
}

// partitionStart matches the first sectors of partitions in the output of sfdisk -d.
var partitionStart = regexp.MustCompile(`start= *(\d+)`)

// found returns what blkid and sfdisk find on a block device: its content, its partitions and their contents.
func found(t testing.TB, dev string, sector int) string {
	t.Helper()
	look := func(at int) string {
		out, _ := rig.TryTool(t, "blkid", "-p", "-O", strconv.Itoa(at), dev) // exit code 2: nothing found
		return fmt.Sprintf("at %d: %s\n", at, strings.TrimSpace(strings.TrimPrefix(out, dev+":")))
	}
	all := look(0)
	if strings.Contains(all, "PTTYPE=") {
		table := rig.Tool(t, "sfdisk", "-d", dev)
		all += strings.ReplaceAll(table, dev, "disk")
		for _, m := range partitionStart.FindAllStringSubmatch(table, -1) {
			start, _ := strconv.Atoi(m[1])
			all += look(start * sector)
		}
	}
	return all
}

// plainDisk returns a loop device with the given sector size on a new file of the node.
func plainDisk(n *rig.Node, name string, size int64, sector int) string {
	n.T.Helper()
	dev := strings.TrimSpace(rig.Tool(n.T, "losetup", "--show", "-f", "-b", strconv.Itoa(sector), n.Disk(name, size)))
	n.T.Cleanup(func() { rig.Tool(n.T, "losetup", "-d", dev) })
	return dev
}

// movesBothWays writes content to a disk, which must appear on the device of a resource with that disk. Then it writes
// content to the device, which must appear on the disk.
func movesBothWays(t *testing.T, n *rig.Node, d diskContent, res string, size int64, sector int) {
	disk := plainDisk(n, res, size, sector)
	d.put(t, disk)
	before := found(t, disk, sector)
	if want := map[bool]string{true: `LABEL="last"`, false: `TYPE="`}[d.program == "sfdisk"]; !strings.Contains(before, want) {
		t.Fatalf("the disk does not show %s:\n%s", want, before)
	}
	dev := n.Path("dev/" + res)
	n.Adm("create-resource", res, disk)
	n.Adm("attach-fuse", res)
	if got := found(t, dev, sector); got != before {
		t.Errorf("the device shows\n%swant\n%s", got, before)
	}
	d.put(t, dev)
	through := found(t, dev, sector)
	if through == before {
		t.Errorf("the device looks as before, so the second half proves nothing:\n%s", through)
	}
	n.WaitFor("detaches the device, which the marsd of another test can open for a moment", func() bool {
		_, _, code := n.Try("detach-fuse", res)
		return code == 0
	})
	n.Adm("secondary", res)
	n.Adm("down", res)
	if got := found(t, disk, sector); got != through {
		t.Errorf("the disk shows\n%swant\n%s", got, through)
	}
	n.Adm("leave-resource", res)
	n.Adm("delete-resource", res)
}

// TestDiskContent: a partition table and a file system are at the same offsets on a disk and on the device of its
// resource.
func TestDiskContent(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := rig.WithDevices(t)
	movesBothWays(t, a, diskContents[0], "gpt4096", 64*rig.MiB, 4096)
}

// TestDiskContents is TestDiskContent for all kinds of content and for both sector sizes.
func TestDiskContents(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := rig.WithDevices(t)
	for i, d := range diskContents {
		for _, sector := range []int{512, 4096} {
			t.Run(fmt.Sprintf("%s, sectors of %d", d.name, sector), func(t *testing.T) {
				movesBothWays(t, a, d, fmt.Sprintf("r%d-%d", i, sector), 320*rig.MiB, sector) // xfs needs 300 MB
			})
		}
	}
}

// TestHungFileBelowLoop: another disk can be attached while the file below a loop device hangs, as on an unreachable
// NFS server.
func TestHungFileBelowLoop(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := rig.NewCluster(t, 1).Nodes[0]
	image, file := a.Disk("image", 4*rig.MiB), a.Path("hung")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	fuse := exec.Command("/usr/bin/nbdfuse", file, "--command", "nbdkit", "-s", "file", image)
	if err := realnode.Spawn(fuse); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { rig.Tool(t, "fusermount3", "-u", "-z", file); fuse.Wait() })
	a.WaitFor("nbdfuse shows the file", func() bool { st, err := os.Stat(file); return err == nil && st.Size() == 4*rig.MiB })
	loop := strings.TrimSpace(rig.Tool(t, "losetup", "--show", "-f", file))
	t.Cleanup(func() { rig.Tool(t, "losetup", "-d", loop) })
	if err := fuse.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer fuse.Process.Signal(syscall.SIGCONT)
	a.WaitFor("the file hangs", func() bool { _, err := rig.TryTool(t, "timeout", "-s", "KILL", "1", "stat", file); return err != nil })
	a.CreateResource(a.Disk("disk", rig.MiB))
}
