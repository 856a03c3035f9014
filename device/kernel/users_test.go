package kernel

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"mars/internal/testkit/testutil"
)

// tree creates the files of list, a map from path to content. A content that begins with -> makes a symlink.
func tree(t testing.TB, list map[string]string) *files {
	t.Helper()
	dir := t.TempDir()
	for path, content := range list {
		path = filepath.Join(dir, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		var err error
		if target, ok := strings.CutPrefix(content, "->"); ok {
			err = os.Symlink(target, path)
		} else {
			err = os.WriteFile(path, []byte(content), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return &files{sys: filepath.Join(dir, "sys"), proc: filepath.Join(dir, "proc"), dev: "/dev"}
}

// Swap areas are found on partitions, on volumes of the device mapper, and in files.
func TestUsersFindSwap(t *testing.T) {
	file := filepath.Join(t.TempDir(), "swap")
	var st unix.Stat_t
	if err := errors.Join(os.WriteFile(file, nil, 0o600), unix.Stat(file, &st)); err != nil {
		t.Fatal(err)
	}
	f := tree(t, map[string]string{
		"sys/block/nbd0/dev": "43:0\n", "sys/block/nbd0/nbd0p1/dev": "43:1\n",
		"sys/block/nbd1/dev": "43:32\n", "sys/block/nbd1/holders/dm-90": "",
		"sys/block/dm-90/dev": "4000:90\n", "sys/block/dm-90/holders/dm-91": "", "sys/block/dm-91/dev": "4000:91\n",
		"sys/block/nbd2/dev": fmt.Sprintf("%d:%d\n", unix.Major(st.Dev), unix.Minor(st.Dev)),
		"sys/block/nbd3/dev": "43:96\n", "sys/block/nbd3/holders/dm-92": "", "sys/block/dm-92/dev": "4000:92\n",
		"proc/swaps": "Filename Type Size Used Priority\n/dev/nbd0p1 partition 1 0 -2\n/dev/dm-91 partition 1 0 -3\n" + file + " file 1 0 -4\n",
	})
	got := f.Users([]string{"nbd0", "nbd1", "nbd2", "nbd3"})
	for name, want := range map[string]bool{"nbd0": true, "nbd1": true, "nbd2": true, "nbd3": false} {
		if got[name].Swap != want {
			t.Errorf("swap on %s: %v, want %v", name, got[name].Swap, want)
		}
	}
}

// Users finds mounts, holders, swap areas and loop devices that use a device, in all mount namespaces, and reports each
// once.
func TestUsers(t *testing.T) {
	mount := func(dev, point, fstype, source string) string {
		return "36 35 " + dev + " / " + point + " rw,noatime shared:1 - " + fstype + " " + source + " rw,errors=continue\n"
	}
	f := tree(t, map[string]string{
		"sys/block/nbd0/dev": "43:0\n", "sys/block/nbd0/nbd0p1/dev": "43:1\n",
		"sys/block/nbd1/dev": "43:32\n", "sys/block/nbd1/holders/dm-3": "", "sys/block/nbd1/inflight": "   2   5\n",
		"sys/block/nbd2/dev": "43:64\n", "sys/block/nbd2/inflight": "0 0\n",
		"sys/block/nbd3/dev": "43:96\n", "sys/block/nbd3/inflight": "0 5\n",
		"sys/block/nbd1/backend":            "a/r1\n",
		"sys/block/nbdx/backend":            "a/r2\n",
		"sys/block/loop4/loop/backing_file": "/dev/nbd2\n",
		"proc/swaps":                        "Filename Type Size Used Priority\n/dev/nbd2 partition 1 0 -2\n",
		"proc/self/ns/mnt":                  "->mnt:[1]",
		"proc/self/mountinfo": mount("43:1", `/srv/with\040blank`, "ext4", "/dev/nbd0p1") + mount("43:1", "/again", "ext4", "/dev/nbd0p1") +
			mount("8:1", "/", "ext4", "/dev/sda1") + mount("0:50", "/b", "btrfs", "/dev/nbd1") + "rubbish\n" + mount("x", "/", "y", "z"),
		"proc/17/ns/mnt":    "->mnt:[2]",
		"proc/17/mountinfo": mount("43:32", "/container", "xfs", "/dev/other"),
		"proc/18/ns/mnt":    "->mnt:[2]",
		"proc/18/mountinfo": mount("43:64", "/not-looked-at-twice", "xfs", "/dev/nbd2"),
		"proc/18/fd/0":      "->/dev/null",
		"proc/18/fd/1":      "->/dev/nbd0-that-is-not-there",
	})
	got := f.Users([]string{"nbd0", "nbd1", "nbd2", "nbd3", "nbd7"})
	for name, want := range map[string]string{
		"nbd0": "mounted on /srv/with blank (ext4)",
		"nbd1": "mounted on /b (btrfs), mounted on /container (xfs), held by dm-3",
		"nbd2": "swap area, held by loop4",
	} {
		if u := got[name]; u.String() != want || u.Count() != strings.Count(want, ",")+1 {
			t.Errorf("%s: %q (%d), want %q", name, u, u.Count(), want)
		}
	}
	if m := got["nbd0"].Mounts; len(m) != 1 || m[0].Flags != "rw,noatime,rw,errors=continue" {
		t.Errorf("mounts of nbd0: %+v", m)
	}
	if m := got["nbd1"].Mounts; len(m) != 2 || m[0].PID != 0 || m[1].PID != 17 {
		t.Errorf("mounts of nbd1: %+v, want one here and one in the namespace of process 17", m)
	}
	if _, ok := got["nbd7"]; ok {
		t.Error("a device that does not exist has users")
	}
	if u := got["nbd3"]; !u.Writing || u.Count() != 1 || got["nbd1"].Writing {
		t.Errorf("Writing of nbd3, which is closed but written to: %+v, of nbd1: %+v; want it only for nbd3", u, got["nbd1"])
	}
	if n := f.InFlight("nbd1"); n != 7 {
		t.Errorf("%d in flight, want 7", n)
	}
	if b, err := f.Backends(); err != nil || len(b) != 1 || b[1] != "a/r1" {
		t.Errorf("backends %v, %v; want a/r1 for 1 alone", b, err)
	}
}

// Users and Exclusive on a real loop device: they see processes that have the device open, also through another device
// node. This package's own claim does not count as a user.
func TestRealUsers(t *testing.T) {
	if os.Geteuid() != 0 {
		testutil.Skip(t, "needs root")
	}
	image := filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(image, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	fuse, err := OpenFuse(Config{Node: "a"}, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	loop, err := fuse.makeLoop(image, 4096, false)
	if err != nil {
		testutil.Skip(t, "no loop devices here: "+err.Error())
	}
	t.Cleanup(func() { fuse.freeLoop(loop) })
	f := kernelFiles()
	if u := f.Users([]string{loop})[loop]; u.Count() != 0 {
		t.Errorf("users of a new device: %s", u)
	}
	dev, err := os.OpenFile(f.Node(loop), os.O_RDWR|unix.O_EXCL, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := f.Exclusive(loop); !errors.Is(err, ErrInUse) {
		t.Errorf("Exclusive of a device that is opened with O_EXCL: %v, want ErrInUse", err)
	}
	opened := func(dev *os.File) {
		t.Helper()
		cmd := exec.Command("sleep", "60")
		cmd.ExtraFiles = []*os.File{dev}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		dev.Close()
		if u := f.Users([]string{loop})[loop]; len(u.Openers) != 1 || u.Openers[0].PID != cmd.Process.Pid {
			t.Errorf("%s is open, users: %s", dev.Name(), u)
		}
		cmd.Process.Kill()
		cmd.Wait()
	}
	opened(dev)
	var st unix.Stat_t
	node := filepath.Join(t.TempDir(), "disk") // another device node, as in a chroot
	if err := errors.Join(unix.Stat(f.Node(loop), &st), unix.Mknod(node, unix.S_IFBLK|0o600, int(st.Rdev))); err != nil {
		t.Fatal(err)
	}
	if dev, err = os.Open(node); err == nil {
		opened(dev)
		lock, err := fuse.makeLoop(node, 4096, false) // as the kubelet does, at a path that marsd cannot see
		if err := errors.Join(err, os.Remove(node)); err != nil {
			t.Fatal(err)
		}
		if u := f.Users([]string{loop})[loop]; !slices.Contains(u.Holders, lock) {
			t.Errorf("%s lies on the device, users: %s", lock, u)
		}
		fuse.freeLoop(lock)
		testutil.WaitFor(t, testutil.Timeout, "the device has no user", func() bool { return f.Users([]string{loop})[loop].Count() == 0 })
	} else {
		t.Log("no device nodes here: ", err)
	}
	for _, f.exe = range []string{f.exe, "/no/process/can/be/started"} {
		flush, release, err := f.Exclusive(loop)
		if err != nil {
			t.Fatal(err)
		}
		if u := f.Users([]string{loop})[loop]; u.Count() != 0 {
			t.Errorf("users while this process claims the device: %s, want none", u)
		}
		if err := flush(); err != nil {
			t.Error(err)
		}
		if _, _, err := f.Exclusive(loop); !errors.Is(err, ErrInUse) {
			t.Errorf("second Exclusive: %v, want ErrInUse", err)
		}
		release()
	}
	if got := fuse.loopOf(image); got != loop {
		t.Errorf("the loop device of the file is %q, want %s", got, loop)
	}
}

// TestLoopOfAnotherProgram: another program has freed a loop device and uses it for its own file. freeLoop leaves it.
func TestLoopOfAnotherProgram(t *testing.T) {
	testReuse(t, func(fuse *Fuse, loop string, reuse func() bool) bool {
		if fuse.isGone(loop) {
			t.Errorf("%s counts as gone while it has its file", loop)
		}
		loopControl(t, fuse, loop, unix.LOOP_CLR_FD, 0)
		testutil.WaitFor(t, testutil.Timeout, "the device that another program has freed counts as gone", func() bool { return fuse.isGone(loop) })
		if !reuse() {
			return false
		}
		if gone, err := fuse.freeLoop(loop); !gone || err != nil {
			t.Errorf("freeLoop: gone is %v, error %v; want true and none", gone, err)
		}
		return true
	})
}

// TestDead: a removed device is reported while it is in use, but not when another program uses it afterwards.
func TestDead(t *testing.T) {
	testReuse(t, func(fuse *Fuse, loop string, reuse func() bool) bool {
		end, seq := openElsewhere(t, fuse.files.Node(loop)), fuse.files.Get(loop, "diskseq")
		if err := fuse.remove("r", loop); err != nil {
			t.Error(err)
		}
		if path, users := fuse.Dead("r"); path != fuse.files.Node(loop) || users.Count() != 1 {
			t.Errorf("removed devices in use: %q with the users %s, want %s with one", path, users, loop)
		}
		end()
		testutil.WaitFor(t, testutil.Timeout, "the kernel frees the device after its last user", func() bool { return fuse.files.Get(loop, "diskseq") != seq })
		if !reuse() {
			return false
		}
		defer openElsewhere(t, fuse.files.Node(loop))()
		if path, users := fuse.Dead("r"); path != "" {
			t.Errorf("%s belongs to another program and is reported with the users %s", path, users)
		}
		return true
	})
}

// testReuse calls test with a new loop device. reuse gives the device another file, as another program does, after test
// has freed it. It returns false if a program outside this test has been faster: then test returns false, too, and is
// called again.
func testReuse(t *testing.T, test func(fuse *Fuse, loop string, reuse func() bool) bool) {
	image := filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(image, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(image)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for range 100 {
		fuse, err := OpenFuse(Config{Node: "a"}, t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		loop, err := fuse.makeLoop(image, 4096, false)
		if err != nil {
			testutil.Skip(t, "no loop devices here: "+err.Error())
		}
		if fuse.files.Get(loop, "diskseq") == "" {
			fuse.freeLoop(loop)
			testutil.Skip(t, "this kernel does not number the uses of a loop device")
		}
		if test(fuse, loop, func() bool { return loopControl(t, fuse, loop, unix.LOOP_SET_FD, int(file.Fd())) }) {
			loopControl(t, fuse, loop, unix.LOOP_CLR_FD, 0)
			return
		}
	}
	t.Fatal("other programs take each free loop device first")
}

// loopControl sends a request to a loop device. It returns false if another program uses the device.
func loopControl(t *testing.T, fuse *Fuse, loop string, request uint, value int) bool {
	t.Helper()
	dev, err := os.Open(fuse.files.Node(loop))
	if err != nil {
		t.Fatal(err)
	}
	defer dev.Close()
	err = unix.IoctlSetInt(int(dev.Fd()), request, value)
	if err != nil && !errors.Is(err, unix.EBUSY) {
		t.Fatal(err)
	}
	return err == nil
}

// openElsewhere starts a process that has the device open until end is called.
func openElsewhere(t *testing.T, device string) (end func()) {
	t.Helper()
	dev, err := os.Open(device)
	if err != nil {
		t.Fatal(err)
	}
	defer dev.Close()
	cmd := exec.Command("sleep", "600")
	cmd.Stdin = dev
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return func() {
		cmd.Process.Kill()
		cmd.Wait()
	}
}

// loopOf does not return a loop device that another container has made from another file with the same path, not even
// while this container has no such file.
func TestLoopOfOtherContainer(t *testing.T) {
	dir := t.TempDir()
	image := filepath.Join(dir, "disk")
	other := exec.Command("unshare", "--mount", "sh", "-ec", `mount --make-rprivate /; mount -t tmpfs none $0; truncate -s 1M $1; losetup -f --show $1; read end`, dir, image)
	in, err := other.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := other.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := other.Start(); err != nil {
		testutil.Skip(t, "no namespaces here: "+err.Error())
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	loop := filepath.Base(strings.TrimSpace(line))
	fuse := &Fuse{files: kernelFiles(), made: new(sync.Map)}
	t.Cleanup(func() {
		if err == nil {
			fuse.freeLoop(loop)
		}
		in.Close()
		other.Wait()
	})
	if err != nil {
		testutil.Skip(t, "no namespaces or loop devices here: "+err.Error())
	}
	if got := fuse.loopOf(image); got != "" {
		t.Errorf("the loop device of a missing file is %q, want none", got)
	}
	if err := os.WriteFile(image, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := fuse.loopOf(image); got != "" {
		t.Errorf("the loop device of the file is %q, which belongs to another container", got)
	}
}

func TestDeviceNumber(t *testing.T) {
	for name, want := range map[string]int{"nbd0": 0, "nbd15": 15, "nbd": -1, "nbd01": -1, "nbd-1": -1, "nbd0p1": -1, "loop1": -1} {
		got, ok := nbdIndex(name)
		if ok != (want >= 0) || (ok && got != want) {
			t.Errorf("%s: device number %d, %v; want %d (-1: none)", name, got, ok, want)
		}
	}
}
