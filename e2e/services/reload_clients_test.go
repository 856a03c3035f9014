//go:build e2e

package services

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// libnbdSession connects libnbd with structured replies and base:allocation. ask runs a Python expression with the
// handle h, and returns its value or its error.
func libnbdSession(n *rig.Node) (ask func(expression string) string) {
	const script = `
import sys
h.add_meta_context("base:allocation")
h.connect_uri(%q)
def contexts():
    seen = []
    h.block_status(4096, 0, lambda context, *_: seen.append(context) or 0)
    return seen
for line in iter(sys.stdin.readline, ""):
    try:
        print(eval(line), flush=True)
    except nbd.Error as e:
        print("error:", e, flush=True)
`
	cmd := exec.Command("nbdsh", "-c", fmt.Sprintf(script, n.URI("r0")))
	cmd.Env = append(os.Environ(), "PATH=/usr/bin:/bin:"+os.Getenv("PATH"))
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := realnode.Spawn(cmd); err != nil {
		n.T.Fatal(err)
	}
	n.T.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	lines := bufio.NewReader(out)
	ask = func(expression string) string {
		fmt.Fprintln(in, expression)
		answer := make(chan string, 1)
		go func() { line, _ := lines.ReadString('\n'); answer <- strings.TrimSpace(line) }()
		testutil.WaitFor(n.T, rig.WaitLimit, "an answer to "+expression, func() bool { return len(answer) > 0 })
		return <-answer
	}
	if got := ask("contexts()"); got != "['base:allocation']" {
		n.T.Fatalf("block status: %q", got)
	}
	return ask
}

// TestReloadKeepsClients: fio writes and verifies with many requests in flight, and connects again and again, while
// marsd is reloaded. An idle client keeps what it has negotiated, and still counts as a user.
func TestReloadKeepsClients(t *testing.T) {
	testutil.Program(t, "nbdsh")
	t.Parallel()
	a := rig.NewCluster(t, 1).Nodes[0]
	a.CreateResource(a.Disk("disk", 16*rig.MiB))
	ask := libnbdSession(a)
	more, stop := rig.KeepCalling(a, func() error {
		// fio repeats its error without end when it has lost the connection: head ends it.
		out, err := rig.TryTool(t, "bash", "-o", "pipefail", "-c", `fio "$@" 2>&1 | head -c 20000`, "-", "--thread", "--name=load",
			"--ioengine=nbd", "--uri="+a.URI("r0"), "--size=8m", "--rw=randwrite", "--bssplit=4k/90:1m/10",
			"--iodepth=32", "--fsync=16", "--verify=crc32c", "--verify_state_save=0")
		if err != nil {
			return fmt.Errorf("fio: %w\n%s", err, out)
		}
		return nil
	})
	for range 2 {
		a.WaitFor("fio has connected", func() bool {
			log := a.Log()
			return t.Failed() || (strings.LastIndex(log, "client connected") > strings.LastIndex(log, "client gone") && strings.Contains(log, "open=2"))
		})
		a.Reload()
	}
	more()
	stop()
	a.Reload("--nbd-dir", a.Path("other"))
	if got := ask("contexts()"); got != "['base:allocation']" {
		t.Errorf("block status after the reloads: %q", got)
	}
	if _, err := os.Lstat(a.Socket("r0")); err == nil {
		t.Error("the socket in the former --nbd-dir still exists")
	}
	a.WaitFor("counts one client", func() bool { return a.Res("actual-"+a.Name+"/open-count") == "1" })
}

// TestReloadKeepsFuse: a file system on a device of attach-fuse is written during reloads and gets no error. The next
// marsd knows its users, and can remove the device.
func TestReloadKeepsFuse(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := rig.WithDevices(t)
	a.CreateResource(a.Disk("disk", 32*rig.MiB))
	point, dev := rig.MountFuse(a), a.Path("dev/r0")
	loop := rig.LinkTarget(dev)
	more, stop := rig.KeepCalling(a, func() error {
		if out, err := rig.TryTool(t, "dd", "if=/dev/urandom", "of="+filepath.Join(point, "file"), "bs=1M", "count=4", "conv=fsync"); err != nil {
			return fmt.Errorf("dd: %w\n%s", err, out)
		}
		return nil
	})
	for range 2 {
		more()
		a.Reload()
	}
	more()
	stop()
	if rig.LinkTarget(dev) != loop {
		t.Errorf("the device is %s after the reloads, want %s", rig.LinkTarget(dev), loop)
	}
	if _, errs, code := a.Try("detach-fuse", "r0"); code != 1 || !strings.Contains(errs, point) {
		t.Errorf("detach-fuse of the mounted device: exit code %d, want 1 and the mount point: %s", code, errs)
	}
	want := rig.ReadFile(t, filepath.Join(point, "file"))
	testutil.Unmount(t, point)
	// The mount namespace of another test can still have a copy of the mount.
	a.WaitFor("removes the device", func() bool { _, _, code := a.Try("detach-fuse", "r0"); return code == 0 })
	a.Adm("attach-fuse", "r0")
	rig.Tool(t, "e2fsck", "-f", "-n", dev)
	rig.Tool(t, "mount", "-t", "ext4", dev, point)
	if !bytes.Equal(rig.ReadFile(t, filepath.Join(point, "file")), want) {
		t.Error("the file differs on a new device")
	}
}

// TestReloadKeepsVolumes: the open block devices of a further volume and of its snapshot work after a reload.
func TestReloadKeepsVolumes(t *testing.T) {
	t.Parallel()
	a := rig.WithDevices(t)
	a.CreateResource(a.Disk("disk", rig.MiB))
	a.Adm("add-volume", "r0", "wal", "1M")
	a.Adm("attach-fuse", "r0")
	a.Adm("snapshot", "r0", "s", "--writable")
	devices := map[string]*os.File{}
	for _, name := range []string{"r0", "r0.wal", "r0@s", "r0.wal@s"} {
		f, err := os.OpenFile(a.Path("dev/"+name), os.O_RDWR|os.O_SYNC, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		devices[name] = f
	}
	for round := range 2 {
		a.Reload()
		for name, f := range devices {
			image := make([]byte, rig.MiB)
			copy(image, fmt.Sprint(name, round))
			if _, err := f.WriteAt(image, 0); err != nil {
				t.Fatal(err)
			}
			rig.WantDevice(a, name, image)
		}
	}
}

// TestReloadAndRole: a FLUSH that waits for a member keeps waiting through a reload. Clients keep the role on their
// node, as without a reload. When they are gone, the role moves, and socket and block device disappear.
func TestReloadAndRole(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	// The designated member would take a primary for dead whose reload outlasts the alive window.
	c := rig.NewCluster(t, 2, rig.WithArgs(slices.Concat(rig.FastArgs, []string{"--alive-window", "5m"})...))
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, 4*rig.MiB)
	a.Args = append(a.Args, "--dev-dir", a.Path("dev"))
	a.Reload()
	a.Adm("attach-fuse", "r0")
	ask := libnbdSession(a)
	a.Adm("set-sync-mode", "r0", "sync", "1")
	b.Stop()
	ask(`h.pwrite(b"mars", 0)`)
	flush := ask(`h.aio_flush()`)
	a.Reload()
	if got := ask(`h.pread(4, 0)`); !strings.Contains(got, "mars") {
		t.Errorf("read after the reload: %q", got)
	}
	if got := ask("h.poll(1000), h.aio_in_flight()"); got != "(0, 1)" {
		t.Errorf("poll and requests in flight while the member is down: %s, want the FLUSH to wait", got)
	}
	b.Start()
	a.WaitFor("answers the FLUSH", func() bool { return ask("h.poll(10), h.aio_in_flight()") == "(1, 0)" })
	if got := ask("h.aio_command_completed(" + flush + ")"); got != "True" {
		t.Errorf("result of the FLUSH: %q", got)
	}

	rig.Tool(t, "ln", "-sfn", b.Name, filepath.Join(a.Root(), "resource-r0/primary"))
	a.Reload()
	if got := ask(`h.pwrite(b"late", 0)`); got != "None" || b.Res("actual-"+b.Name+"/is-primary") == "1" {
		t.Errorf("a write of the client that keeps the role: %q", got)
	}
	ask("h.shutdown()")
	b.Adm("wait-resource", "r0", "is-device")
	for _, path := range []string{a.Socket("r0"), a.Path("dev/r0")} {
		if _, err := os.Lstat(path); err == nil {
			t.Errorf("%s exists on the secondary", path)
		}
	}
}

// TestReloadRefusesNewClients: a node that keeps the role only for its present clients refuses new ones, also those
// that connect during a reload.
func TestReloadRefusesNewClients(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, 4*rig.MiB)
	t.Cleanup(func() { rig.ClearFuse(a) })
	a.Args = append(a.Args, "--dev-dir", a.Path("dev"))
	a.Reload()
	a.Adm("attach-fuse", "r0") // to take it over lengthens the start of the device
	libnbdSession(a)
	rig.Tool(t, "ln", "-sfn", b.Name, filepath.Join(a.Root(), "resource-r0/primary"))
	connect := func() error {
		client, err := nbdclient.Dial(t.Context(), nbdclient.Options{Network: "unix", Address: a.Socket("r0"), Export: "r0"})
		if err != nil {
			return nil
		}
		client.Close()
		return errors.New("a new client was admitted although another node is designated")
	}
	a.WaitFor("removes the name of the block device", func() bool { _, err := os.Lstat(a.Path("dev/r0")); return err != nil })
	more, _ := rig.KeepCalling(a, connect)
	for range 3 {
		a.Reload()
		more()
	}
}
