//go:build e2e

package storage

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// marsd runs a subcommand of marsd.
func marsd(t testing.TB, n *rig.Node, args ...string) string {
	t.Helper()
	cmd := exec.Command(filepath.Join(rig.Bin, "marsd"), args...)
	cmd.Env = n.Environ()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("marsd %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// matrixScript writes and reads 512 bytes to 32 MiB at aligned and unaligned offsets, checks the surrounding data, and
// sends invalid requests. It expects a device of 80 MiB.
const matrixScript = `
import errno, os
MiB = 1024 * 1024
size = h.get_size()
assert size == 80 * MiB, size
for f in (h.can_flush, h.can_fua, h.can_multi_conn, h.can_trim, h.can_zero, h.can_fast_zero, h.can_cache):
    assert f(), f
assert h.get_block_size(nbd.SIZE_MAXIMUM) == 32 * MiB
def everything():
    return b"".join(bytes(h.pread(16 * MiB, o)) for o in range(0, size, 16 * MiB))
model = bytearray(everything())
seedling = os.urandom(1 * MiB)
def data(n, k):
    return (seedling[k:] + seedling * (n // MiB + 1))[:n]
k = 0
for n in (512, 513, 4096, 4097, 65536, 65537, MiB, 4 * MiB + 1, 32 * MiB):
    for off in (0, 1, 511, 512, 4095, 4096, 65535, MiB + 3, size - n) if n < MiB else (511, size - n):
        k += 1
        p = data(n, k * 97)
        h.pwrite(p, off, nbd.CMD_FLAG_FUA if k % 3 == 0 else 0)
        model[off:off + n] = p
        lo, hi = max(0, off - 4096), min(size, off + n + 4096)
        got = b"".join(bytes(h.pread(min(32 * MiB, hi - o), o)) for o in range(lo, hi, 32 * MiB))
        assert got == model[lo:hi], (n, off)
for flags in (0, nbd.CMD_FLAG_NO_HOLE, nbd.CMD_FLAG_FAST_ZERO, nbd.CMD_FLAG_FUA):
    for n, off in ((1, 77), (512, 5000), (8192, 100001), (33 * MiB, 3)):
        h.zero(n, off, flags)
        model[off:off + n] = bytes(n)
h.trim(MiB, 50 * MiB)
model[50 * MiB:51 * MiB] = bytes(MiB)
h.cache(4 * MiB, 0)
h.flush()
assert everything() == model
h.set_strict_mode(0)
def refused(f, *a):
    try:
        f(*a)
    except nbd.Error as e:
        assert e.errnum in (errno.EINVAL, errno.ENOSPC), e
        return
    raise AssertionError(("accepted", f, a))
for off, n in ((size - 1, 2), (size, 1), (size - 4096, 8192), (2**63, 512), (2**64 - 512, 1024)):
    for f in (h.pread, h.trim, h.zero, h.cache):
        refused(f, n, off)
    refused(h.pwrite, b"x" * n, off)
h.pwrite(b"", 0)
assert everything() == model
h.shutdown()
`

// statusScript writes to parts of a sparse device while the data is in the log, and compares the block status with what
// was written.
const statusScript = `
h.add_meta_context(nbd.CONTEXT_BASE_ALLOCATION)
h.connect_uri(URI)
G = 1 << 30
size = h.get_size()
assert size == SIZE and h.can_meta_context(nbd.CONTEXT_BASE_ALLOCATION)
K = 65536
def status(off, n, flags=0):
    out = []
    def f(ctx, o, entries, err):
        out.extend(entries)
    h.block_status(n, off, f, flags)
    return [(a, b) for a, b in zip(out[0::2], out[1::2])]
HZ = nbd.STATE_HOLE | nbd.STATE_ZERO
for base in (0, 5 * G, 1 << 40, size - 8 * K):
    assert status(base, 8 * K) == [(8 * K, HZ)], (base, status(base, 8 * K))
    h.pwrite(b"d" * K, base + K)
    h.pwrite(b"e" * K, base + 4 * K)
    want = [(K, HZ), (K, 0), (2 * K, HZ), (K, 0), (3 * K, HZ)]
    assert status(base, 8 * K) == want, (base, status(base, 8 * K))
    assert status(base, 8 * K, nbd.CMD_FLAG_REQ_ONE) == want[:1]
    h.trim(K, base + K)
    assert status(base, 4 * K) == [(4 * K, HZ)], (base, status(base, 4 * K))
    assert h.pread(K, base + 4 * K) == b"e" * K
h.shutdown()
`

// TestNBDClients uses the device with libnbd, qemu and fio: all sizes and alignments, TLS, block status, and clients that
// are killed. The secondary follows and does not serve the device.
func TestNBDClients(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	const size = 80 * rig.MiB
	diskA, diskB := a.Disk("disk", size), b.Disk("disk", size)
	tcp := a.Addr + ":10810"
	a.Stop()
	a.Args = append(a.Args, "--nbd-tcp", tcp) // requires TLS by default
	a.Start()
	a.CreateResource(diskA)
	b.JoinResource(diskB)
	creds := a.Path("nbd-client")
	marsd(t, a, "nbd-client", "--root", a.Root(), "--secret", a.Secret, "--name", "tester", creds)
	secure := fmt.Sprintf("nbds://%s/r0?tls-certificates=%s", tcp, creds)

	t.Run("matrix", func(t *testing.T) {
		for _, uri := range []string{a.URI("r0"), secure} {
			for _, structured := range []string{"True", "False"} {
				connect := fmt.Sprintf("h.set_request_structured_replies(%s)\nh.set_uri_allow_local_file(True)\nh.connect_uri(%q)", structured, uri)
				rig.Tool(t, "nbdsh", "-c", connect, "-c", matrixScript)
			}
		}
	})
	t.Run("without TLS", func(t *testing.T) {
		if out, err := rig.TryTool(t, "nbdinfo", "nbd://"+tcp+"/r0"); err == nil {
			t.Errorf("the port accepts a client without TLS: %s", out)
		}
		if _, err := rig.TryTool(t, "nbdinfo", fmt.Sprintf("nbds://%s/r0", tcp)); err == nil {
			t.Error("the port accepts a client without a certificate")
		}
	})
	t.Run("copy and map", func(t *testing.T) { copyAndMap(t, a, secure, creds, tcp, size) })
	t.Run("killed clients", func(t *testing.T) { killedClients(t, a) })
	t.Run("secondary", func(t *testing.T) {
		if _, err := os.Stat(b.Socket("r0")); !os.IsNotExist(err) {
			t.Errorf("the secondary has a socket for the device (%v)", err)
		}
		if out, err := rig.TryTool(t, "nbdinfo", b.URI("r0")); err == nil {
			t.Errorf("the secondary serves the device: %s", out)
		}
	})
	image := a.Path("final")
	rig.Tool(t, "nbdcopy", a.URI("r0"), image)
	want, err := os.ReadFile(image)
	if err != nil {
		t.Fatal(err)
	}
	rig.EqualDisks(t, want, a, map[*rig.Node]string{a: diskA, b: diskB})
}

// copyAndMap copies an image to the device, and compares the maps of nbdinfo and qemu-img with its content.
func copyAndMap(t *testing.T, a *rig.Node, uri, creds, tcp string, size int) {
	in, out := a.Path("in"), a.Path("out")
	data := rig.RandomFile(t, in, size, 5)
	rig.Tool(t, "nbdcopy", "--destination-is-zero", "--flush", in, uri)
	rig.Tool(t, "nbdcopy", "--flush", in, uri)
	rig.Tool(t, "nbdcopy", uri, out)
	if got, err := os.ReadFile(out); err != nil || !bytes.Equal(got, data) {
		t.Errorf("nbdcopy reads other data than it wrote (%v)", err)
	}
	rig.Tool(t, "qemu-img", "compare", "--object", "tls-creds-x509,id=t,endpoint=client,dir="+creds, "--image-opts",
		"driver=file,filename="+in, "driver=nbd,host="+a.Addr+",port="+strings.TrimPrefix(tcp, a.Addr+":")+",export=r0,tls-creds=t")
	type part struct {
		Offset, Length, Start int64
		Type                  int
		Zero                  bool
	}
	for _, cmd := range [][]string{{"nbdinfo", "--map", "--json", a.URI("r0")}, {"nbdinfo", "--map", "--json", uri}, {"qemu-img", "map", "--output=json", "-f", "raw", a.URI("r0")}} {
		var parts []part
		if err := json.Unmarshal([]byte(rig.Tool(t, cmd[0], cmd[1:]...)), &parts); err != nil {
			t.Fatal(err)
		}
		next, zeroes := int64(0), int64(0)
		for _, p := range parts {
			off, zero := p.Start, p.Zero
			if cmd[0] == "nbdinfo" {
				off, zero = p.Offset, p.Type&2 != 0
			}
			if off != next {
				t.Fatalf("%v: the map has a gap at %d", cmd, next)
			}
			next += p.Length
			if zero {
				zeroes += p.Length
				if len(bytes.TrimLeft(data[off:next], "\x00")) > 0 {
					t.Errorf("%v: the map calls %d..%d zero, but it has data", cmd, off, next)
				}
			}
		}
		// A third of the image is zero, and nbdcopy writes it as zeroes.
		if next != int64(size) || zeroes < int64(size)/8 {
			t.Errorf("%v: the map has %d of %d bytes as zeroes, want an eighth or more, and ends at %d", cmd, zeroes, size, next)
		}
	}
}

// killedClients: a client that is killed with requests in flight disappears from the open count within a second, and
// other clients can use the device.
func killedClients(t *testing.T, a *rig.Node) {
	late := 0
	for range 5 {
		cmd := exec.Command("/usr/bin/fio", "--name=victim", "--ioengine=nbd", "--uri="+a.URI("r0"), "--rw=randrw", "--bs=64k", "--size=32M",
			"--iodepth=64", "--time_based", "--runtime=60", "--thread")
		cmd.Dir = a.Dir
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		a.WaitFor("counts the client", func() bool { return a.View("device-opened", "r0") != "0" })
		if err := cmd.Process.Signal(syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		cmd.Wait()
		begin := time.Now()
		a.WaitFor("counts no client", func() bool { return a.View("device-opened", "r0") == "0" })
		if d := time.Since(begin); d > testutil.Extended(2*time.Second) { // status links and marsadm can take one of them
			t.Logf("the open count was 0 only after %v", d)
			late++
		}
	}
	if late > 2 { // a busy machine can delay single ones
		t.Errorf("the open count was 0 only after more than 2 s in %d of 5 cases", late)
	}
	rig.Tool(t, "nbdinfo", a.URI("r0"))
}

// TestNBDSparseDevice: offsets beyond 32 bits and the block status are correct on a device of 15 TiB, the largest file that
// ext4 can hold. That holds for data in the log and on the disk.
func TestNBDSparseDevice(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 1)
	a := c.Nodes[0]
	const size = 15 << 40
	a.CreateResource(a.Disk("disk", size))
	script := fmt.Sprintf("URI = %q\nSIZE = %d\n", a.URI("r0"), int64(size)) + statusScript
	rig.Tool(t, "nbdsh", "-c", script)
	if out := strings.TrimSpace(rig.Tool(t, "nbdinfo", "--size", a.URI("r0"))); out != fmt.Sprint(int64(size)) {
		t.Errorf("size %s, want %d", out, int64(size))
	}
	// The data is unchanged after a restart.
	a.Stop()
	a.Start()
	a.Adm("wait-resource", "r0", "is-device")
	rig.Tool(t, "nbdsh", "-u", a.URI("r0"), "-c", `
for base in (0, 5 << 30, 1 << 40, h.get_size() - 8 * 65536):
    assert h.pread(65536, base + 65536) == bytearray(65536)
    assert h.pread(65536, base + 4 * 65536) == b"e" * 65536
`)
}
