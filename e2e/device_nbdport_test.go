package e2e

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// qemuIO is a running qemu-io. It has the same block layer as a virtual machine.
type qemuIO struct {
	t   testing.TB
	cmd *exec.Cmd
	in  io.WriteCloser
	out *testutil.Log
}

// openQemuIO opens an NBD export with the options of qemu's driver.
func openQemuIO(t testing.TB, options string) *qemuIO {
	t.Helper()
	q := &qemuIO{t: t, out: &testutil.Log{}}
	cmd := exec.Command("/usr/bin/qemu-io", "--image-opts", "driver=raw,file.driver=nbd,"+options)
	q.cmd, cmd.Stdout, cmd.Stderr = cmd, q.out, q.out
	var err error
	if q.in, err = cmd.StdinPipe(); err == nil {
		err = realnode.Spawn(cmd)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { q.in.Close(); cmd.Wait() })
	return q
}

// do runs a command and returns its result. qemu-io runs one command after the other.
func (q *qemuIO) do(n *Node, command string) string {
	q.t.Helper()
	before := len(q.out.String())
	fmt.Fprintf(q.in, "%s\n", command)
	n.WaitFor("qemu-io has finished "+command, func() bool {
		text := q.out.String()[before:]
		return strings.Contains(text, "ops; ") || strings.Contains(text, "failed")
	})
	return q.out.String()[before:]
}

// TestDefaultExportOfPort: a virtual machine is connected to the NBD port without an export name. marsd restarts
// without that resource. After it reconnects, the virtual machine must not write to the only resource that is left.
func TestDefaultExportOfPort(t *testing.T) {
	testutil.Program(t, "qemu-io")
	t.Parallel()
	c := NewCluster(t, 1)
	a := c.Nodes[0]
	a.Stop()
	a.Args = append(a.Args, "--nbd-tcp", a.Addr+":10809", "--nbd-tls", "off")
	a.Start()
	disk := a.Disk("disk0", mib)
	a.CreateResource(disk)
	vm := openQemuIO(t, "file.server.type=inet,file.server.host="+a.Addr+",file.server.port=10809,file.reconnect-delay=3")
	if out := vm.do(a, "write -P 0x11 0 4096"); !strings.Contains(out, "wrote 4096/4096") {
		t.Fatalf("qemu-io has not written: %s", out)
	}
	a.Adm("create-resource", "r1", a.Disk("disk1", mib))
	a.Adm("wait-resource", "r1", "is-device")
	a.Stop()
	if err := os.Remove(disk); err != nil {
		t.Fatal(err)
	}
	a.Start()
	a.Adm("wait-resource", "r1", "is-device")
	if out := vm.do(a, "write -P 0x22 0 4096"); !strings.Contains(out, "failed") {
		t.Errorf("the write to a missing resource succeeded: %s", out)
	}
	if out := tool(t, "qemu-io", "-f", "raw", "-c", "read -P 0 0 4096", a.URI("r1")); strings.Contains(out, "Pattern verification failed") {
		t.Errorf("the write for r0 went to r1: %s", out)
	}
	if !strings.Contains(a.Log(), "--nbd-default-export") {
		t.Error("marsd has not logged the advice to set --nbd-default-export")
	}
}

// TestSilentClientsOfPort: idle connections that exhaust the limit of the NBD port do not affect clients of the unix
// socket.
func TestSilentClientsOfPort(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, 1)
	a := c.Nodes[0]
	a.Stop()
	tcp := a.Addr + ":10809"
	a.Args = append(a.Args, "--nbd-tcp", tcp)
	a.Start()
	a.CreateResource(a.Disk("disk", mib))
	for range 1100 {
		nc, err := net.Dial("tcp", tcp)
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
	}
	a.WaitFor("the port is full", func() bool { return strings.Contains(a.Log(), "too many connections") })
	tool(t, "qemu-io", "-f", "raw", "-c", "write -P 0x33 0 65536", a.URI("r0"))
	if n := strings.Count(a.Log(), "too many connections"); n > 3 {
		t.Errorf("marsd has logged \"too many connections\" %d times, want at most 3", n)
	}
}

// queued returns the number of unread bytes in the node's unix sockets. The kernel lists sockets by their first names,
// which are in the same directory.
func (n *Node) queued() (bytes int) {
	for line := range strings.Lines(tool(n.t, "ss", "-xH", "state", "connected")) {
		if f := strings.Fields(line); len(f) > 4 && strings.HasPrefix(f[4], n.NBDDir()+"/") {
			n, _ := strconv.Atoi(f[2])
			bytes += n
		}
	}
	return bytes
}

// TestWriteOfKilledClient: a client is killed while marsd is frozen, and its last write is unanswered. marsd must not execute
// that write later: it could overwrite data of the next client.
func TestWriteOfKilledClient(t *testing.T) {
	testutil.Program(t, "qemu-io")
	t.Parallel()
	c := NewCluster(t, 1)
	a := c.Nodes[0]
	a.CreateResource(a.Disk("disk", mib))
	vm := openQemuIO(t, "file.server.type=unix,file.server.path="+a.Socket("r0"))
	if out := vm.do(a, "write -P 0x11 0 4096"); !strings.Contains(out, "wrote 4096/4096") {
		t.Fatalf("qemu-io has not written: %s", out)
	}
	a.Freeze()
	fmt.Fprintln(vm.in, "write -P 0x22 0 4096")
	a.WaitFor("has an unread write in its socket", func() bool { return a.queued() > 4096 })
	if err := vm.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	vm.cmd.Wait()
	a.Thaw()
	a.WaitFor("counts no client", func() bool { return a.View("device-opened", "r0") == "0" })
	if out, err := try(t, "qemu-io", "-f", "raw", "-c", "read -P 0x11 0 4096", a.URI("r0")); err != nil {
		t.Errorf("marsd has executed a write of a killed client: %s", out)
	}
}

// TestDisconnectOverTLS: a client sends a write and DISC, and closes its connection while marsd is frozen. marsd must
// execute the write later.
func TestDisconnectOverTLS(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := NewCluster(t, 1).Nodes[0]
	a.Stop()
	tcp, creds := a.Addr+":10809", a.Path("nbd-client")
	a.Args = append(a.Args, "--nbd-tcp", tcp)
	a.Start()
	a.CreateResource(a.Disk("disk", mib))
	marsd(t, a, "nbd-client", "--root", a.Root(), "--secret", a.Secret, "--name", "tester", creds)
	tool(t, "nbdsh", "-c", fmt.Sprintf(`
import os, signal, time
marsd = %d
h.set_uri_allow_local_file(True)
h.connect_uri("nbds://%s/r0?tls-certificates=%s")
os.kill(marsd, signal.SIGSTOP)
while any(open(f"/proc/{marsd}/task/{t}/stat").read().rsplit(") ", 1)[1][0] != "T" for t in os.listdir(f"/proc/{marsd}/task")):
    time.sleep(0.001)
h.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(b"\x44" * 4096)), 0)
h.aio_disconnect()
del h
os.kill(marsd, signal.SIGCONT)
`, a.Process.Pid, tcp, creds))
	a.WaitFor("counts no client", func() bool { return a.View("device-opened", "r0") == "0" })
	if out, err := try(t, "qemu-io", "-f", "raw", "-c", "read -P 0x44 0 4096", a.URI("r0")); err != nil {
		t.Errorf("marsd has not executed the write before DISC: %s", out)
	}
}
