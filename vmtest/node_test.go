//go:build e2e

package vmtest

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/vmtest/agent"
)

const (
	mib = 1 << 20
	gib = 1 << 30

	secretFile = "/etc/mars/secret"
	device     = "/dev/mars/r0"

	// nbdTimeout is --nbd-timeout of the nodes: the stall after a kill -9.
	nbdTimeout = 5 * time.Second
	// waitTimeout is for what takes less than a second on a machine that is not emulated.
	waitTimeout = 3 * time.Minute
)

// driver returns the driver of the block devices.
func driver() string {
	if mode("ublk") {
		return "ublk"
	}
	return "nbd"
}

// Node is a machine with marsd. /mars is an ext4 on the disk "mars".
type Node struct {
	*VM
	Args   []string // more flags of marsd, for the next start
	marsd  *Proc
	old    []*Proc // those that have ended
	secret []byte
	key    []byte // like the secret, it is in /etc, which a machine loses with its power
}

// NewNode boots a machine with an empty /mars and an empty disk /dev/disk/data.
func NewNode(t testing.TB, name string, dataSize int64, opts ...VMOption) *Node {
	t.Helper()
	n := &Node{VM: NewVM(t, name, opts...)}
	n.Disk("mars", 2*gib)
	n.Disk("data", dataSize)
	n.VM.Boot()
	n.Sh("mkfs.ext4 -q -F /dev/disk/mars; mount -t ext4 /dev/disk/mars /mars")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(n.Logs())
		}
	})
	return n
}

// NewPrimary is a node alone in its cluster, primary of r0 on /dev/disk/data.
func NewPrimary(t testing.TB, dataSize int64, opts ...VMOption) *Node {
	t.Helper()
	n := NewNode(t, "hosta", dataSize, opts...)
	n.MakePrimary()
	return n
}

// MakePrimary makes the node alone in its cluster and primary of r0. size is more for marsadm create-resource.
func (n *Node) MakePrimary(size ...string) {
	n.t.Helper()
	n.Create("127.0.0.1")
	n.StartMarsd()
	n.Adm(slices.Concat([]string{"create-resource", "r0", n.DiskPath("data")}, size)...)
	n.WaitDevice()
}

// MakeFusePrimary is MakePrimary with a device of attach-fuse.
func (n *Node) MakeFusePrimary() {
	n.t.Helper()
	n.Args = []string{"--block-device", "off"}
	n.Create("127.0.0.1")
	n.StartMarsd()
	n.Adm("create-resource", "r0", n.DiskPath("data"))
	n.Adm("attach-fuse", "r0")
	n.WaitDevice()
}

// Boot is the start of the machine on disks that were used before. marsd is not started.
func (n *Node) Boot() {
	n.t.Helper()
	n.VM.Boot()
	n.Sh("mount -t ext4 /dev/disk/mars /mars")
	n.PutSecret(n.secret)
	if n.key != nil {
		n.Write(n.keyFile(), n.key, 0o600)
	}
}

func (n *Node) keyFile() string { return secretFile + "." + n.name + ".key" }

// DiskPath is the node of a disk; it may be another one at the next boot.
func (n *Node) DiskPath(name string) string {
	n.t.Helper()
	return strings.TrimSpace(n.Run("/bin/busybox", "readlink", "-f", "/dev/disk/"+name))
}

// Create makes a cluster of this node alone.
func (n *Node) Create(ip string) {
	n.t.Helper()
	n.Adm("create-cluster", "--ip="+ip)
	n.secret = n.Read(secretFile)
}

// Secret is the secret of the cluster that the node has created.
func (n *Node) Secret() []byte { return n.secret }

// PutSecret makes the node know a secret.
func (n *Node) PutSecret(secret []byte) {
	n.t.Helper()
	n.secret = secret
	n.Write(secretFile, secret, 0o600)
}

// StartMarsd starts marsd and waits until it answers.
func (n *Node) StartMarsd() {
	n.t.Helper()
	if n.marsd != nil {
		n.old = append(n.old, n.marsd)
	}
	args := slices.Concat([]string{"/bin/marsd", "--block-device", driver(), "--nbd-timeout", nbdTimeout.String()}, n.Args)
	n.marsd = n.VM.Start(nil, args...)
	n.VM.WaitFor(waitTimeout, "marsd runs", func() bool {
		if !n.marsd.Running() {
			n.t.Fatalf("marsd does not start\n%s", n.Logs())
		}
		said := n.marsd.Output().Stderr // it waits for join-cluster where there is no cluster yet
		return strings.Contains(said, "node runs") || strings.Contains(said, "no cluster here yet")
	})
}

// KillMarsd is kill -9.
func (n *Node) KillMarsd() {
	n.t.Helper()
	n.marsd.Signal(syscall.SIGKILL)
	if r := n.marsd.Wait(stepLimit); r.Code != -int(syscall.SIGKILL) {
		n.t.Fatalf("marsd ended by itself, code %d\n%s", r.Code, n.Logs())
	}
}

// StopMarsd is SIGTERM; marsd must end without an error.
func (n *Node) StopMarsd() {
	n.t.Helper()
	n.marsd.Signal(syscall.SIGTERM)
	if r := n.marsd.Wait(waitTimeout); r.Code != 0 {
		n.t.Fatalf("marsd ended with code %d\n%s", r.Code, n.Logs())
	}
}

// Logs is what all daemons have said since the last boot, the end of it.
func (n *Node) Logs() string {
	var b strings.Builder
	list := n.old
	if n.marsd != nil {
		list = append(slices.Clone(list), n.marsd)
	}
	for i, p := range list {
		lines := strings.Split(p.Output().Stderr, "\n")
		fmt.Fprintf(&b, "marsd %d of %s:\n  %s\n", i+1, n.name, strings.Join(lines[max(0, len(lines)-60):], "\n  "))
	}
	return b.String()
}

// Adm is marsadm, which must succeed.
func (n *Node) Adm(args ...string) string {
	n.t.Helper()
	r := n.TryAdm(args...)
	if r.Code != 0 {
		n.t.Fatalf("%s: marsadm %q: exit code %d\n%s%s", n.name, args, r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout
}

// TryAdm is marsadm.
func (n *Node) TryAdm(args ...string) agent.Result {
	n.t.Helper()
	return n.Try(2*waitTimeout, append([]string{"/bin/marsadm"}, args...)...)
}

// View is a macro of r0.
func (n *Node) View(macro string) string {
	n.t.Helper()
	return strings.TrimSpace(n.Adm("view-"+macro, "r0"))
}

// WaitView waits for the value of a macro of r0.
func (n *Node) WaitView(macro, want string) {
	n.t.Helper()
	n.WaitFor(waitTimeout, macro+" of r0 is "+want, func() bool { return n.View(macro) == want })
}

// Link is the value of a symlink below /mars, "" if there is none.
func (n *Node) Link(path string) string {
	n.t.Helper()
	return strings.TrimSpace(n.Try(stepLimit, "/bin/busybox", "readlink", "/mars/"+path).Stdout)
}

// WaitDevice waits until r0 is a block device here.
func (n *Node) WaitDevice() {
	n.t.Helper()
	n.WaitFor(waitTimeout, device+" is a block device", func() bool {
		return n.Try(stepLimit, "/bin/busybox", "test", "-b", device).Code == 0
	})
}

// WaitNoDevice waits until r0 is none any more.
func (n *Node) WaitNoDevice() {
	n.t.Helper()
	n.WaitFor(waitTimeout, device+" is gone", func() bool { return !n.Exists(device) })
}

// MakeFS makes a file system on r0 and mounts it at /mnt.
func (n *Node) MakeFS(fs string) {
	n.t.Helper()
	if fs == "xfs" {
		n.Run("/bin/mkfs.xfs", "-q", "-f", device)
	} else {
		n.Run("/bin/mkfs.ext4", "-q", "-F", device)
	}
	n.Mount(fs)
}

// Mount mounts r0 at /mnt.
func (n *Node) Mount(fs string) {
	n.t.Helper()
	n.Run("/bin/busybox", "mount", "-t", fs, device, "/mnt")
}

// Umount takes /mnt away.
func (n *Node) Umount() {
	n.t.Helper()
	n.Run("/bin/busybox", "umount", "/mnt")
}

// CheckFS has the file system on r0 checked, which is not mounted. After a crash its
// journal is applied first by a mount, as at a real start.
func (n *Node) CheckFS(fs string) {
	n.t.Helper()
	cmd := []string{"/bin/e2fsck", "-f", "-n", device}
	if fs == "xfs" {
		cmd = []string{"/bin/xfs_repair", "-n", device}
	}
	if r := n.Try(2*waitTimeout, cmd...); r.Code != 0 {
		n.t.Errorf("%q: exit code %d\n%s%s", cmd, r.Code, r.Stdout, r.Stderr)
	}
}

// NoKernelErrors wants the kernel not to have seen an error of I/O since the boot.
func (n *Node) NoKernelErrors() {
	n.t.Helper()
	if list := n.kernelErrors(); len(list) > 0 {
		n.t.Errorf("kernel of %s:\n  %s", n.name, strings.Join(list, "\n  "))
	}
}
