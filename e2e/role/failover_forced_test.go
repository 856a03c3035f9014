//go:build e2e

package role

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

const kernelLog = "log-000000001-nodea"

// kernelNodes returns nodes with the names of the recorded machines, nodea and nodeb.
func kernelNodes(t *testing.T) (c *rig.Cluster, a, b *rig.Node) {
	c = rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	a, b = c.Nodes[0], c.Nodes[1]
	a.Name, b.Name = "nodea", "nodeb"
	return c, a, b
}

// view returns the value of a macro for mydata.
func view(n *rig.Node, macro string) string { n.T.Helper(); return n.View(macro, string(kernelRes)) }

func waitView(n *rig.Node, macro, want string) {
	n.T.Helper()
	n.WaitFor("view-"+macro+" is "+want, func() bool { return view(n, macro) == want })
}

// ownLink returns a link of mydata.
func ownLink(n *rig.Node, name string) string { return n.Link(kernelRes.Dir() + "/" + name) }

// level waits until both nodes report the same replay position at the end of the same log, without a dirty zone.
func level(a, b *rig.Node) {
	a.T.Helper()
	a.WaitFor("has the same position as "+b.Name, func() bool {
		for _, n := range []*rig.Node{a, b} {
			ra, erra := value.ParseReplay(ownLink(n, "replay-"+a.Name))
			rb, errb := value.ParseReplay(ownLink(n, "replay-"+b.Name))
			if erra != nil || errb != nil || ra != rb || ra.Len != 0 {
				return false
			}
			va, vb := n.Link(schema.Version.Of(kernelRes, ra.Seq, a.Name).Path), n.Link(schema.Version.Of(kernelRes, ra.Seq, b.Name).Path)
			v, err := value.ParseVersion(va)
			if err != nil || va != vb || v.Pos != ra.Min {
				return false
			}
		}
		return true
	})
	for _, n := range []*rig.Node{a, b} {
		if v := view(n, "is-split-brain"); v != "0" {
			n.T.Fatalf("%s reports a split brain (%s)\n%s", n.Name, v, n.Adm("view", "all"))
		}
	}
}

// scribble makes random writes to the device of n and to image.
func scribble(n *rig.Node, image []byte, count int) {
	n.T.Helper()
	rnd := rig.Seeded(n.T)
	c := n.Dial(string(kernelRes))
	defer c.Close()
	ctx := context.Background()
	for i := range count {
		length := 512 * (1 + rnd.Int64N(200))
		off := rnd.Int64N((int64(len(image))-length)/512) * 512
		p := image[off : off+length]
		var err error
		switch {
		case i%8 == 6:
			clear(p)
			err = c.WriteZeroes(ctx, off, length)
		case i%8 == 7:
			off, length = off&^4095, 256<<10
			off = min(off, int64(len(image))-length)
			clear(image[off : off+length])
			err = c.Trim(ctx, off, length)
		default:
			for j := range p {
				p[j] = byte(rnd.Uint32())
			}
			err = c.Write(ctx, p, off)
		}
		if err != nil {
			n.T.Fatal(err)
		}
	}
	if err := c.Flush(ctx); err != nil {
		n.T.Fatal(err)
	}
}

// TestFailoverPair: two nodes with the kernel module of the original lose power, nodea during writeback, nodeb with
// less of the log. marsd takes over their disks, logs and trees without losing a write. The way back to the kernel
// works, too.
func TestFailoverPair(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c, a, b := kernelNodes(t)
	unpackKernelTree(a, "nodea-1-resource.tgz")
	log := rig.ReadFile(t, filepath.Join(a.Root(), kernelRes.Dir(), kernelLog))
	ends := borders(t, log, kernelLog)
	half := ends[len(ends)/2]
	replay := func(min, end int64) string {
		return symlinktree.Replay{Seq: 1, Origin: "nodea", Min: min, Len: end - min}.String()
	}
	version := func(pos int64) string { return symlinktree.NewVersion(1, "nodea", pos, "").String() }
	// The logs of the later recording do not exist. So its trees are changed to match the length of the older log.
	known := ends[len(ends)-20]
	for n, listing := range map[*rig.Node]string{a: "nodea-2-joined.list", b: "nodeb-2-joined.list"} {
		if err := os.RemoveAll(n.Root()); err != nil {
			t.Fatal(err)
		}
		if err := os.Mkdir(n.Root(), 0o700); err != nil {
			t.Fatal(err)
		}
		plant(n, listing, func(string) bool { return true })
		n.SetBack(schema.Replay.Of(kernelRes, "nodea").Path, replay(ends[len(ends)-200], known))
		n.SetBack(schema.Replay.Of(kernelRes, "nodeb").Path, replay(half, half))
		n.SetBack(schema.SyncPos.Of(kernelRes, "nodeb").Path, replay(ends[100], ends[100]))
		n.SetBack(schema.Version.Of(kernelRes, 1, "nodea").Path, version(known))
		n.SetBack(schema.Version.Of(kernelRes, 1, "nodeb").Path, version(half))
	}
	write := func(path string, p []byte) {
		if err := os.WriteFile(path, p, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(filepath.Join(a.Root(), kernelRes.Dir(), kernelLog), log)
	write(filepath.Join(b.Root(), kernelRes.Dir(), kernelLog), log[:half])
	write(a.Path("disk"), kernelImage(t, log, kernelLog, ends[len(ends)-200], known))
	write(b.Path("disk"), kernelImage(t, log, kernelLog, half, half))
	image := kernelImage(t, log, kernelLog, int64(len(log)), int64(len(log)))

	// marsadm can read the tree before the takeover.
	for _, n := range c.Nodes {
		if out := n.Adm("view", "all"); !strings.Contains(out, "mydata [2/2]") {
			t.Errorf("view on %s before the takeover does not show mydata with two members:\n%s", n.Name, out)
		}
	}
	a.MakeSecret()
	b.CopySecret(a)
	rig.Readdress(a, b)
	for _, n := range c.Nodes {
		n.Ln(n.Path("disk"), schema.Disk.Of(kernelRes, n.Name).Path)
		n.Start()
	}
	a.Adm("wait-resource", "mydata", "is-device")
	rig.Same(t, "device after the takeover", kernelDevice(a), image)
	level(a, b)
	waitView(b, "is-consistent", "1")
	if l := ownLink(a, "primary"); l != "nodea" {
		t.Errorf("after the takeover the primary is %q, want nodea", l)
	}

	scribble(a, image, 100)
	level(a, b)
	b.Adm("primary", "mydata")
	rig.Same(t, "device after the handover", kernelDevice(b), image)
	scribble(b, image, 50)
	level(b, a)
	a.Adm("primary", "mydata")
	rig.Same(t, "device after the way back", kernelDevice(a), image)
	for _, n := range c.Nodes {
		if bad := complaints(n, a.Name, b.Name); len(bad) > 0 {
			t.Errorf("%s reports errors:\n%s", n.Name, strings.Join(bad, "\n"))
		}
	}
	backToKernel(t, a, b, image)
}

// complaints returns the error messages in the links of hosts, as n has them.
func complaints(n *rig.Node, hosts ...string) (bad []string) {
	for _, h := range hosts {
		for _, dir := range []string{"actual-" + h, schema.StatusDir.Of(kernelRes, h).Path} {
			list, err := filepath.Glob(filepath.Join(n.Root(), dir, "msg-err-*"))
			if err != nil {
				n.T.Fatal(err)
			}
			for _, path := range list {
				rel, _ := filepath.Rel(n.Root(), path)
				if v := n.Link(rel); v != "" && v != "OK" {
					bad = append(bad, rel+" -> "+v)
				}
			}
		}
	}
	return bad
}

// backToKernel follows the way back in docs/start/MIGRATION.md and checks what the original's kernel module would find: equal
// positions without a dirty zone, logs that it can replay, and only names and addresses that it can parse.
func backToKernel(t *testing.T, a, b *rig.Node, image []byte) {
	nodes := []*rig.Node{a, b}
	for _, n := range nodes {
		n.Stop()
		n.Args = append(n.Args, "--log-format", "kernel")
		n.Start()
	}
	a.Adm("wait-resource", "mydata", "is-device")
	a.WaitFor("has written everything back", func() bool { return view(a, "replay-rest") == "0" })
	first := ownLink(a, "maxnr")
	scribble(a, image, 100)
	a.Adm("log-rotate", "mydata")
	scribble(a, image, 100)
	c := a.Dial("mydata")
	if err := c.Write(context.Background(), make([]byte, 100), 0); err == nil {
		t.Error("a write of 100 bytes succeeded, which the original's kernel module cannot replay")
	}
	c.Close()
	a.Adm("wait-umount", "mydata")
	level(a, b)
	for _, n := range nodes {
		n.Stop()
	}

	start, err := strconv.Atoi(first)
	if err != nil {
		t.Fatal(err)
	}
	checked := 0
	for _, n := range nodes {
		rig.Same(t, "disk of "+n.Name, rig.ReadFile(t, n.Path("disk")), image)
		own, err := value.ParseReplay(ownLink(n, "replay-"+n.Name))
		if err != nil || own.Len != 0 {
			t.Errorf("%s: the replay position is %v (%v), want no dirty zone", n.Name, own, err)
		}
		logs, _ := filepath.Glob(filepath.Join(n.Root(), kernelRes.Dir(), "log-*"))
		for _, path := range logs {
			name := filepath.Base(path)
			seq, _, ok := value.NumberedOf(name, "log")
			if !ok {
				t.Errorf("%s: the original's kernel module cannot parse the name %s", n.Name, name)
			}
			if st, err := os.Lstat(path); err != nil || !st.Mode().IsRegular() || seq < start {
				continue
			}
			p := rig.ReadFile(t, path)
			if name == filepath.Base(schema.Log.Of(kernelRes, own.Seq, own.Origin).Path) && int64(len(p)) != own.Min {
				t.Errorf("%s: %s has %d bytes, but the replay position is %v, want its end", n.Name, name, len(p), own)
			}
			opt := logoracle.Options{Original: true, Sealed: true, Size: kernelSize}
			err := logoracle.Parse(bytes.NewReader(p), name, int64(len(p)), opt, func(*logoracle.Record) error { checked++; return nil })
			if err != nil {
				t.Errorf("%s: %v", n.Name, err)
			}
		}
		for _, o := range nodes {
			if ip := n.Link("ips/ip-" + o.Name); ip == "" || strings.Contains(ip, ":") {
				t.Errorf("%s: address of %s is %q, which the original's kernel module cannot use", n.Name, o.Name, ip)
			}
		}
		if bad := foreignNames(n); len(bad) > 0 {
			t.Errorf("%s: names in the tree that the original may not accept: %v", n.Name, bad)
		}
	}
	if checked < 1000 {
		t.Errorf("only %d log records were checked, want at least 1000", checked)
	}
}

// ours lists names that only this project writes. The original's kernel module replicates links with unknown names and
// ignores them.
var ours = []string{"syncsource-", "given-up-", "lineage-", "discarded-", "verify", "verified-"}

// foreignNames returns entries in the directory of the resource that neither the original uses nor the list ours has.
func foreignNames(n *rig.Node) (bad []string) {
	known := append([]string{"size", "primary", "maxnr", "data-", "device-", "actsize-", "syncstatus-", "syncpos-", "verifystatus-",
		"replay-", "version-", "skip-check-", "log-", "userspace", "defaults", "local-", "actual-", "todo-", "systemd-"}, ours...)
	list, err := os.ReadDir(filepath.Join(n.Root(), kernelRes.Dir()))
	if err != nil {
		n.T.Fatal(err)
	}
next:
	for _, e := range list {
		for _, k := range known {
			if strings.HasPrefix(e.Name(), k) {
				continue next
			}
		}
		bad = append(bad, e.Name())
	}
	return bad
}

// TestFailoverSingle: marsd takes over a single node of the original. A second node joins with an empty disk, and
// handovers work.
func TestFailoverSingle(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for name, tt := range map[string]struct {
		archive      string
		clean, dirty int64  // positions in log 1: replayed completely, replayed in part
		file         string // size of a file in the file system
	}{
		"rotated": {"single-node.tgz", 5785932, 5785932, "1048576"},
		"written": {"nodea-1-resource.tgz", 8450340, 8986052, "2097152"}, // the disk has more than the links say
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, a, b := kernelNodes(t)
			unpackKernelTree(a, tt.archive)
			log := rig.ReadFile(t, filepath.Join(a.Root(), kernelRes.Dir(), kernelLog))
			if err := os.WriteFile(a.Path("disk"), kernelImage(t, log, kernelLog, tt.clean, tt.dirty), 0o600); err != nil {
				t.Fatal(err)
			}
			image := kernelImage(t, log, kernelLog, int64(len(log)), int64(len(log)))
			a.MakeSecret()
			b.CopySecret(a)
			a.Ln(a.Path("disk"), schema.Disk.Of(kernelRes, a.Name).Path)
			rig.Readdress(a)
			if a.Link("ips/ip-nodeb") != "" { // nodeb is in the cluster, but not a member of the resource
				plant(b, "nodeb-2-joined.list", func(path string) bool {
					return !strings.HasPrefix(path, kernelRes.Dir()) && !strings.HasPrefix(path, "cache-")
				})
				rig.Readdress(a, b)
			}
			a.Start()
			a.Adm("wait-resource", "mydata", "is-device")
			rig.Same(t, "device after the takeover", kernelDevice(a), image)
			soundExt4(t, image, tt.file)
			b.Start()
			if a.Link("ips/ip-nodeb") == "" {
				b.Adm("join-cluster", a.Name, a.Addr, "--ip="+b.Addr)
			}
			b.WaitFor("knows mydata", func() bool { return ownLink(b, "primary") == "nodea" })
			disk := b.Disk("disk", kernelSize)
			b.Adm("join-resource", "mydata", disk)
			scribble(a, image, 50)
			waitView(b, "is-consistent", "1")
			level(a, b)
			b.Adm("primary", "mydata")
			rig.Same(t, "device after the handover", kernelDevice(b), image)
			scribble(b, image, 20)
			level(b, a)
			for _, n := range c.Nodes {
				n.Adm("down", "mydata")
				rig.Same(t, "disk of "+n.Name, rig.ReadFile(t, n.Path("disk")), image)
			}
		})
	}
}

// soundExt4 checks that an image is an ext4 that needs only a replay of its journal, and that it has a file of the
// given size.
func soundExt4(t *testing.T, image []byte, size string) {
	t.Helper()
	for _, tool := range []string{"e2fsck", "debugfs"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Logf("the file system is not checked: %v", err)
			return
		}
	}
	file := filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(file, image, 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("e2fsck", "-fp", file).CombinedOutput()
	if exit := new(exec.ExitError); err != nil && (!errors.As(err, &exit) || exit.ExitCode() > 1) {
		t.Errorf("e2fsck: %v\n%s", err, out)
	}
	if out, err = exec.Command("debugfs", "-R", "ls -l /", file).Output(); err != nil || !strings.Contains(string(out), size) {
		t.Errorf("no file of %s bytes: %v\n%s", size, err, out)
	}
}
