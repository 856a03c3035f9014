package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// listedSnapshot is one snapshot in the output of `marsadm snapshot-list --json`.
type listedSnapshot struct {
	Name, State, Position, Problem string
	EndCause                       string `json:"end_cause"`
	UsedBytes                      int64  `json:"used_bytes"`
	Device                         string `json:"block_device"`
}

// snapshots returns the snapshots of r0 on the node, by name.
func (n *Node) snapshots() map[string]listedSnapshot {
	n.t.Helper()
	var doc struct{ Snapshots []listedSnapshot }
	if err := json.Unmarshal([]byte(n.Adm("snapshot-list", "r0", "--json", "--host="+n.Name)), &doc); err != nil {
		n.t.Fatal(err)
	}
	list := map[string]listedSnapshot{}
	for _, s := range doc.Snapshots {
		list[s.Name] = s
	}
	return list
}

// takeSnapshot takes a snapshot of r0, and returns its content.
func (n *Node) takeSnapshot(name string, options ...string) []byte {
	n.t.Helper()
	n.Adm(append([]string{"snapshot", "r0", name}, options...)...)
	return n.content("r0@" + name)
}

// dialSnapshot connects to a snapshot of r0, if it is exported.
func (n *Node) dialSnapshot(name string) (*nbdclient.Client, error) {
	return nbdclient.Dial(n.t.Context(), nbdclient.Options{Network: "unix", Address: n.Socket("r0@" + name)})
}

// hasSnapshot waits until a snapshot is exported, and compares its content.
func (n *Node) hasSnapshot(when, name string, want []byte) {
	n.t.Helper()
	n.WaitFor("exports the snapshot "+name+" "+when, func() bool {
		if s := n.snapshots()[name]; s.State == "ended" || s.State == "" {
			n.t.Fatalf("%s: snapshot %s on %s: %+v", when, name, n.Name, s)
		}
		c, err := n.dialSnapshot(name)
		return err == nil && c.Close() == nil
	})
	if got := n.content("r0@" + name); len(got) != len(want) {
		n.t.Errorf("%s: snapshot %s on %s has %d bytes, want %d", when, name, n.Name, len(got), len(want))
	} else {
		same(n.t, fmt.Sprintf("snapshot %s on %s %s", name, n.Name, when), got, want)
	}
}

// overwrites waits until the load on primary has changed the disk of n.
func (w *world) overwrites(primary, n *Node) {
	w.t.Helper()
	w.more(primary, 100)
	before := readFile(w.t, w.disks[n])
	n.WaitFor("writes its disk", func() bool { return !bytes.Equal(readFile(w.t, w.disks[n]), before) })
}

// TestSnapshotUnderLoad: snapshots of the primary and of a secondary have exactly the log up to their positions, while
// the load overwrites both disks. Writes to a writable snapshot reach neither the resource nor another snapshot.
func TestSnapshotUnderLoad(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := newWorld(t, c, 4*mib)
	w.gate.limit(4e6)
	w.start(a)
	w.more(a, 100)
	w.replays(b)
	for _, n := range c.Nodes {
		const log = "log-000000001-hosta"
		least := w.position(n).Offset
		if n == a {
			least, _ = logLength(a.Path("mars/resource-r0/" + log))
		}
		n.Adm("snapshot", "r0", "old")
		opt, position := oracle.Options{AsOf: w.journal.Tick()}, n.snapshots()["old"].Position
		if offset, _ := strconv.ParseInt(strings.TrimPrefix(position, log+","), 10, 64); least == 0 || offset < least {
			t.Errorf("the snapshot on %s is at %s, but that node had %d bytes of the log before", n.Name, position, least)
		}
		changed := n.takeSnapshot("scratch", "--writable")
		scratch := startLoadOn(n, "r0@scratch", changed, 0)
		w.overwrites(a, n)
		scratch.more(n, 100)
		scratch.finish()
		w.isAt("snapshot on "+n.Name, a, n.content("r0@old"), position, opt)
		n.hasSnapshot("after writes to it", "scratch", changed)
		if err := n.dial("r0@old").Write(t.Context(), make([]byte, 4096), 0); !errors.Is(err, syscall.EPERM) {
			t.Errorf("a write to the read-only snapshot on %s returns %v, want EPERM", n.Name, err)
		}
		n.Adm("snapshot-delete", "--force", "r0", "old", "scratch")
		n.hasNoSnapshots()
	}
	w.finish()
	w.equal(a)
}

// hasNoSnapshots waits until the node lists no snapshot, and has no file, socket or device of one.
func (n *Node) hasNoSnapshots() {
	n.t.Helper()
	var left []string
	defer func() {
		if n.t.Failed() {
			n.t.Logf("left on %s: %q", n.Name, left)
		}
	}()
	n.WaitFor("has nothing left of snapshots", func() bool {
		left = nil
		for _, pattern := range []string{"mars/resource-r0/local-*/snapshot-*", "run/*@*", "run/fuse/*@*", "dev/*@*", "snapshots/*/*"} {
			list, _ := filepath.Glob(n.Path(pattern))
			left = append(left, list...)
		}
		return len(left)+len(n.snapshots()) == 0
	})
}

// TestSnapshotSurvives: named snapshots keep their content under load, when marsd is killed or reloaded.
func TestSnapshotSurvives(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := newWorld(t, c, 4*mib)
	w.gate.limit(4e6)
	w.start(a)
	w.replays(b)
	want := map[*Node]map[string][]byte{}
	for _, n := range c.Nodes {
		want[n] = map[string][]byte{"scratch": n.takeSnapshot("scratch", "--writable")}
		text := strings.Repeat("flushed", 1000)
		copy(want[n]["scratch"][1000:], text)
		client := n.dial("r0@scratch")
		if err := errors.Join(client.Write(t.Context(), []byte(text), 1000), client.Flush(t.Context()), client.Close()); err != nil {
			t.Fatal(err)
		}
	}
	for _, event := range []struct {
		name string
		do   func()
	}{
		{"kill", func() {
			b.Kill()
			a.Kill()
			w.crashed()
			a.Start()
			b.Start()
			a.Adm("wait-resource", "r0", "is-device")
			w.readBack("after the kill", a)
			w.start(a)
		}},
		{"reload", func() {
			for _, n := range c.Nodes {
				client, got := n.dial("r0@kill"), make([]byte, w.size)
				more, stop := keepCalling(n, func() error { return client.Read(t.Context(), got, 0) })
				before := strings.Count(n.Log(), "node runs")
				n.reloadNoWait()
				n.WaitFor("runs again", func() bool { return strings.Count(n.Log(), "node runs") > before })
				more()
				stop()
				same(t, "a client of a snapshot after a reload", got, want[n]["kill"])
				client.Close()
			}
		}},
		{"delete", func() {
			for _, n := range c.Nodes {
				n.Adm("snapshot-delete", "r0", "kill", "reload")
				delete(want[n], "kill")
				delete(want[n], "reload")
			}
		}},
	} {
		for _, n := range c.Nodes {
			want[n][event.name] = n.takeSnapshot(event.name)
		}
		w.more(a, 50)
		event.do()
		for _, n := range c.Nodes {
			w.overwrites(a, n)
			for name, content := range want[n] {
				n.hasSnapshot("after "+event.name, name, content)
			}
		}
	}
	w.finish()
	w.equal(a)
}

// TestSnapshotOnPort: the NBD port serves a snapshot only to clients that name it.
func TestSnapshotOnPort(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	port := b.Addr + ":10809"
	b.Stop()
	b.Args = append(b.Args, "--nbd-tcp", port, "--nbd-tls", "off")
	b.Start()
	replicate(a, b, mib)
	writeAt(t, a, 0, 'A')
	Settle(a, b)
	b.Adm("snapshot", "r0", "old", "--writable")
	tool(t, "qemu-io", "-f", "raw", "-c", "read -P 65 0 4096", "nbd://"+port+"/r0@old")
	for _, name := range []string{"", "r0"} {
		if out, err := try(t, "nbdinfo", "nbd://"+port+"/"+name); err == nil {
			t.Errorf("a secondary serves the export %q: %s", name, out)
		}
	}
	b.dial("r0@old") // this client is no user of the resource, so it prevents no handover
	b.Primary()
	writeAt(t, b, 0, 'B')
	tool(t, "qemu-io", "-f", "raw", "-c", "read -P 66 0 4096", "nbd://"+port)
	a.Primary()
}

// TestSnapshotBlockDevices: snapshots of a mounted file system are block devices with the block size of the resource. A
// mounted one outlives a reload and is not deleted. After a kill the next marsd makes the devices again.
func TestSnapshotBlockDevices(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needBlockLayer(t, "blockdev")
	a := withDevices(t)
	a.CreateResource(a.Disk("disk", 32*mib))
	a.Adm("set-block-size", "r0", "4096")
	live := mountFuse(a)
	writeFile(t, live+"/file", 0o600, "before")
	tool(t, "sync", "-f", live)
	content := a.takeSnapshot("old")
	a.Adm("snapshot", "r0", "scratch", "--writable")
	writeFile(t, live+"/file", 0o600, "after")
	old, scratch := a.Path("dev/r0@old"), a.Path("dev/r0@scratch")
	for dev, want := range map[string]string{old: "1\n4096\n", scratch: "0\n4096\n"} {
		if got := tool(t, "blockdev", "--getro", "--getss", dev); got != want {
			t.Errorf("read-only flag and block size of %s: %q, want %q", dev, got, want)
		}
	}
	withMounted := func(use func(dir string)) {
		dir := t.TempDir()
		tool(t, "mount", scratch, dir)
		defer testutil.Unmount(t, dir)
		use(dir)
	}
	withMounted(func(dir string) {
		if got := string(readFile(t, dir+"/file")); got != "before" {
			t.Errorf("the file in the snapshot contains %q", got)
		}
		writeFile(t, dir+"/new", 0o600, "scratch")
		a.Reload()
		tool(t, "sync", "-f", dir)
		if _, said, code := a.Try("snapshot-delete", "r0", "scratch"); code == 0 || !strings.Contains(said, dir) {
			t.Errorf("snapshot-delete of a mounted snapshot: exit code %d, want an error that names %s: %s", code, dir, said)
		}
	})
	if _, err := os.Stat(live + "/new"); err == nil {
		t.Error("a file of the snapshot is on the resource")
	}
	testutil.Unmount(t, live)
	a.Kill()
	a.Start()
	a.WaitFor("has the devices again", func() bool {
		got, _ := os.ReadFile(old)
		_, err := try(t, "e2fsck", "-fn", scratch)
		return bytes.Equal(got, content) && err == nil
	})
	withMounted(func(dir string) { readFile(t, dir+"/new") })
	a.Adm("snapshot-delete", "r0", "old", "scratch")
	a.hasNoSnapshots()
}
