//go:build e2e

package storage

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestDefaultExportOfPort: a virtual machine is connected to the NBD port without an export name. marsd restarts
// without that resource. After it reconnects, the virtual machine must not write to the only resource that is left.
func TestDefaultExportOfPort(t *testing.T) {
	testutil.Program(t, "qemu-io")
	t.Parallel()
	c := rig.NewCluster(t, 1)
	a := c.Nodes[0]
	a.Stop()
	a.Args = append(a.Args, "--nbd-tcp", a.Addr+":10809", "--nbd-tls", "off")
	a.Start()
	disk := a.Disk("disk0", rig.MiB)
	a.CreateResource(disk)
	vm := rig.OpenQemuIO(t, "file.server.type=inet,file.server.host="+a.Addr+",file.server.port=10809,file.reconnect-delay=3")
	if out := vm.Do(a, "write -P 0x11 0 4096"); !strings.Contains(out, "wrote 4096/4096") {
		t.Fatalf("qemu-io has not written: %s", out)
	}
	a.Adm("create-resource", "r1", a.Disk("disk1", rig.MiB))
	a.Adm("wait-resource", "r1", "is-device")
	a.Stop()
	if err := os.Remove(disk); err != nil {
		t.Fatal(err)
	}
	a.Start()
	a.Adm("wait-resource", "r1", "is-device")
	if out := vm.Do(a, "write -P 0x22 0 4096"); !strings.Contains(out, "failed") {
		t.Errorf("the write to a missing resource succeeded: %s", out)
	}
	if out := rig.Tool(t, "qemu-io", "-f", "raw", "-c", "read -P 0 0 4096", a.URI("r1")); strings.Contains(out, "Pattern verification failed") {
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
	c := rig.NewCluster(t, 1)
	a := c.Nodes[0]
	a.Stop()
	tcp := a.Addr + ":10809"
	a.Args = append(a.Args, "--nbd-tcp", tcp)
	a.Start()
	a.CreateResource(a.Disk("disk", rig.MiB))
	for range 1100 {
		nc, err := net.Dial("tcp", tcp)
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
	}
	a.WaitFor("the port is full", func() bool { return strings.Contains(a.Log(), "too many connections") })
	rig.Tool(t, "qemu-io", "-f", "raw", "-c", "write -P 0x33 0 65536", a.URI("r0"))
	if n := strings.Count(a.Log(), "too many connections"); n > 3 {
		t.Errorf("marsd has logged \"too many connections\" %d times, want at most 3", n)
	}
}

// queued returns the number of unread bytes in the node's unix sockets. The kernel lists sockets by their first names,
// which are in the same directory.
func queued(n *rig.Node) (bytes int) {
	for line := range strings.Lines(rig.Tool(n.T, "ss", "-xH", "state", "connected")) {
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
	c := rig.NewCluster(t, 1)
	a := c.Nodes[0]
	a.CreateResource(a.Disk("disk", rig.MiB))
	vm := rig.OpenQemuIO(t, "file.server.type=unix,file.server.path="+a.Socket("r0"))
	if out := vm.Do(a, "write -P 0x11 0 4096"); !strings.Contains(out, "wrote 4096/4096") {
		t.Fatalf("qemu-io has not written: %s", out)
	}
	a.Freeze()
	fmt.Fprintln(vm.In, "write -P 0x22 0 4096")
	a.WaitFor("has an unread write in its socket", func() bool { return queued(a) > 4096 })
	if err := vm.Cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	vm.Cmd.Wait()
	a.Thaw()
	a.WaitFor("counts no client", func() bool { return a.View("device-opened", "r0") == "0" })
	if out, err := rig.TryTool(t, "qemu-io", "-f", "raw", "-c", "read -P 0x11 0 4096", a.URI("r0")); err != nil {
		t.Errorf("marsd has executed a write of a killed client: %s", out)
	}
}

// TestDisconnectOverTLS: a client sends a write and DISC, and closes its connection while marsd is frozen. marsd must
// execute the write later.
func TestDisconnectOverTLS(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := rig.NewCluster(t, 1).Nodes[0]
	a.Stop()
	tcp, creds := a.Addr+":10809", a.Path("nbd-client")
	a.Args = append(a.Args, "--nbd-tcp", tcp)
	a.Start()
	a.CreateResource(a.Disk("disk", rig.MiB))
	marsd(t, a, "nbd-client", "--root", a.Root(), "--secret", a.Secret, "--name", "tester", creds)
	rig.Tool(t, "nbdsh", "-c", fmt.Sprintf(`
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
	if out, err := rig.TryTool(t, "qemu-io", "-f", "raw", "-c", "read -P 0x44 0 4096", a.URI("r0")); err != nil {
		t.Errorf("marsd has not executed the write before DISC: %s", out)
	}
}
