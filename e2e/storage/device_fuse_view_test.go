//go:build e2e

package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"mars/e2e/internal/rig"
)

// partitioned returns the first 4 KiB of a disk with one partition, in sectors of 512 bytes.
func partitioned() []byte {
	p := make([]byte, 4096)
	entry := p[446:]
	entry[4] = 0x83
	binary.LittleEndian.PutUint32(entry[8:], 2048)
	binary.LittleEndian.PutUint32(entry[12:], 4096)
	copy(p[510:], "\x55\xaa")
	return p
}

// partitions returns the kernel's partitions of a loop device.
func partitions(loop string) []string {
	list, _ := filepath.Glob("/sys/class/block/" + loop + "p*")
	return list
}

// shows checks that a block device shows writes of a client of the socket: after BLKFLSBUF while it is open, and after
// it is opened again.
func shows(n *rig.Node, dev string) {
	n.T.Helper()
	c := n.Client()
	defer c.Close()
	f, err := os.Open(dev)
	if err != nil {
		n.T.Fatal(err)
	}
	defer func() { f.Close() }()
	got := make([]byte, 4096)
	for i, again := range []func() error{
		func() error { return unix.IoctlSetInt(int(f.Fd()), unix.BLKFLSBUF, 0) },
		func() (err error) { f.Close(); f, err = os.Open(dev); return err },
	} {
		if _, err := f.ReadAt(got, 1<<20); err != nil { // fills all caches
			n.T.Fatal(err)
		}
		want := bytes.Repeat([]byte{byte('1' + i)}, len(got))
		if err := c.Write(context.Background(), want, 1<<20); err != nil {
			n.T.Fatal(err)
		}
		// Only the last close drops the cache, and a process that another test is starting holds copies of all open files.
		n.WaitFor(dev+" shows what was written through the socket", func() bool {
			if err := again(); err != nil {
				n.T.Fatal(err)
			}
			_, err := f.ReadAt(got, 1<<20)
			return err == nil && bytes.Equal(got, want)
		})
	}
}

// TestFuseShowsSocket: after attach-fuse returns, the device can be opened, and it shows the same data as the socket.
// detach-fuse removes its partitions.
func TestFuseShowsSocket(t *testing.T) {
	rig.NeedBlockLayer(t)
	t.Parallel()
	c := rig.NewCluster(t, 1)
	a := c.Nodes[0]
	a.Stop()
	a.Args = []string{"--dev-dir", a.Path("dev")}
	a.Start()
	t.Cleanup(func() { rig.ClearFuse(a) })
	a.Adm("create-resource", "r0", a.Disk("disk", 16*rig.MiB))
	a.Adm("attach-fuse", "r0")
	dev := a.Path("dev/r0")
	shows(a, dev)
	attr := func(name string) string {
		text, _ := os.ReadFile("/sys/class/block/" + rig.LinkTarget(dev) + "/" + name)
		return string(text)
	}
	use := attr("diskseq")
	rig.Tool(t, "losetup", "-d", dev)
	a.WaitFor("makes the device again that another program has removed", func() bool {
		return strings.HasPrefix(attr("loop/backing_file"), a.NBDDir()) && attr("diskseq") != use
	})
	shows(a, dev)

	cl := a.Client()
	if err := cl.Write(context.Background(), partitioned(), 0); err != nil {
		t.Fatal(err)
	}
	cl.Close()
	for range 3 {
		a.Adm("detach-fuse", "r0")
		a.Adm("attach-fuse", "r0")
		loop := rig.LinkTarget(dev)
		if len(partitions(loop)) == 0 { // this kernel does not read the partition table itself
			rig.Tool(t, "partx", "-a", "/dev/"+loop)
		}
		if len(partitions(loop)) != 1 {
			t.Fatalf("%s has the partitions %q, want one", loop, partitions(loop))
		}
		a.Adm("detach-fuse", "r0")
		_, err := os.Stat("/sys/class/block/" + loop + "/loop/backing_file")
		if left := partitions(loop); len(left) > 0 && err != nil { // otherwise another program already uses the loop device
			t.Errorf("the partitions %q still exist after detach-fuse", left)
		}
	}

	// The commands of docs/reference/NBD.md create such a device without marsd.
	block := regexp.MustCompile("(?s)```sh\n(mkdir[^`]*nbdfuse .*?losetup[^\n]*\n)").FindSubmatch(rig.ReadFile(t, "../../docs/reference/NBD.md"))
	if block == nil {
		t.Fatal("docs/reference/NBD.md has no commands with nbdfuse and losetup")
	}
	point := a.Path("by-hand")
	script := strings.NewReplacer("/run/mars/r0.sock", a.Socket("r0"), "/run/r0.fuse", point, " &", " >/dev/null 2>&1 &").Replace(string(block[1]))
	loop := strings.TrimSpace(rig.Tool(t, "sh", "-ec", script+"echo $loop"))
	t.Cleanup(func() { rig.Tool(t, "losetup", "-d", loop); rig.Tool(t, "fusermount3", "-u", "-z", point) })
	shows(a, loop)
}
