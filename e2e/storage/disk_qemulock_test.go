//go:build e2e

package storage

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// openInQEMU keeps an image open in qemu-io until the returned function is called.
func openInQEMU(t *testing.T, image, format string) (release func()) {
	t.Helper()
	cmd := exec.Command("qemu-io", "-f", format, image)
	in, err := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err != nil || outErr != nil || cmd.Start() != nil {
		t.Fatal("cannot start qemu-io", err, outErr)
	}
	release = func() { in.Close(); io.Copy(io.Discard, out); cmd.Wait() }
	t.Cleanup(release)
	fmt.Fprintln(in, "length")
	if line, err := bufio.NewReader(out).ReadString('\n'); !strings.Contains(line, "MiB") {
		t.Fatalf("qemu-io has not opened %s: %q, %v", image, line, err)
	}
	return release
}

// TestLocksOfQEMU: marsadm does not overwrite the image of a guest, and no guest can be started on an attached disk.
// Copies of a disk that is held remain possible.
func TestLocksOfQEMU(t *testing.T) {
	testutil.Program(t, "qemu-io")
	t.Parallel()
	c := rig.NewCluster(t, 1)
	a := c.Nodes[0]
	disk := a.Disk("disk", 2*rig.MiB)
	release := openInQEMU(t, disk, "raw")
	if _, said, code := a.Try("create-resource", "r0", disk); code != 1 || !strings.Contains(said, "QEMU or one of its tools has it open") {
		t.Fatalf("create-resource with the image of a guest: exit code %d: %s", code, said)
	}
	release()

	a.CreateResource(disk)
	if out, err := exec.Command("qemu-io", "-f", "raw", "-c", "write 0 4k", disk).CombinedOutput(); err == nil || !strings.Contains(string(out), "lock") {
		t.Errorf("qemu-io writes to an attached disk: %v: %s", err, out)
	}
	a.Adm("consistent", "r0", "--", "qemu-img", "convert", "-f", "raw", "-O", "qcow2", disk, a.Path("copy.qcow2"))

	// The disk is the backing file of a guest.
	a.Adm("secondary", "r0")
	a.Adm("down", "r0")
	overlay := a.Path("guest.qcow2")
	if out, err := exec.Command("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", a.Disk("base", 2*rig.MiB), overlay).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	openInQEMU(t, overlay, "qcow2")
	if _, said, code := a.Try("create-resource", "r1", a.Path("base")); code != 1 || !strings.Contains(said, "needs it unchanged") {
		t.Errorf("create-resource with the backing file of a guest: exit code %d: %s", code, said)
	}

	// A guest was started while the disk was detached.
	release = openInQEMU(t, disk, "raw")
	a.Adm("attach", "r0", "--no-wait")
	a.WaitFor("why names QEMU", func() bool { return strings.Contains(a.Adm("why"), "QEMU") })
	release()
	a.Adm("up", "r0")
}
