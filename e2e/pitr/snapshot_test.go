//go:build e2e

package pitr

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/testutil"
)

// overwrites waits until the load on primary has changed the disk of n.
func overwrites(w *scenario.World, primary, n *rig.Node) {
	w.T.Helper()
	w.More(primary, 100)
	before := rig.ReadFile(w.T, w.Disks[n])
	n.WaitFor("writes its disk", func() bool { return !bytes.Equal(rig.ReadFile(w.T, w.Disks[n]), before) })
}

// TestSnapshotUnderLoad: snapshots of the primary and of a secondary have exactly the log up to their positions, while
// the load overwrites both disks. Writes to a writable snapshot reach neither the resource nor another snapshot.
func TestSnapshotUnderLoad(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 4*rig.MiB)
	w.Gate.Limit(4e6)
	w.Start(a)
	w.More(a, 100)
	w.Replays(b)
	for _, n := range c.Nodes {
		const log = "log-000000001-hosta"
		least := w.Position(n).Offset
		if n == a {
			least, _ = rig.LogLength(a.Path("mars/resource-r0/" + log))
		}
		n.Adm("snapshot", "r0", "old")
		opt, position := oracle.Options{AsOf: w.Journal.Tick()}, n.Snapshots()["old"].Position
		if offset, _ := strconv.ParseInt(strings.TrimPrefix(position, log+","), 10, 64); least == 0 || offset < least {
			t.Errorf("the snapshot on %s is at %s, but that node had %d bytes of the log before", n.Name, position, least)
		}
		changed := n.TakeSnapshot("scratch", "--writable")
		scratch := rig.StartLoadOn(n, "r0@scratch", changed, 0)
		overwrites(w, a, n)
		scratch.More(n, 100)
		scratch.Finish()
		w.IsAt("snapshot on "+n.Name, a, n.Content("r0@old"), position, opt)
		n.HasSnapshot("after writes to it", "scratch", changed)
		if err := n.Dial("r0@old").Write(t.Context(), make([]byte, 4096), 0); !errors.Is(err, syscall.EPERM) {
			t.Errorf("a write to the read-only snapshot on %s returns %v, want EPERM", n.Name, err)
		}
		n.Adm("snapshot-delete", "--force", "r0", "old", "scratch")
		hasNoSnapshots(n)
	}
	w.Finish()
	w.Equal(a)
}

// hasNoSnapshots waits until the node lists no snapshot, and has no file, socket or device of one.
func hasNoSnapshots(n *rig.Node) {
	n.T.Helper()
	var left []string
	defer func() {
		if n.T.Failed() {
			n.T.Logf("left on %s: %q", n.Name, left)
		}
	}()
	n.WaitFor("has nothing left of snapshots", func() bool {
		left = nil
		for _, pattern := range []string{"mars/resource-r0/local-*/snapshot-*", "run/*@*", "run/fuse/*@*", "dev/*@*", "snapshots/*/*"} {
			list, _ := filepath.Glob(n.Path(pattern))
			left = append(left, list...)
		}
		return len(left)+len(n.Snapshots()) == 0
	})
}

// TestSnapshotSurvives: named snapshots keep their content under load, when marsd is killed or reloaded.
func TestSnapshotSurvives(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 4*rig.MiB)
	w.Gate.Limit(4e6)
	w.Start(a)
	w.Replays(b)
	want := map[*rig.Node]map[string][]byte{}
	for _, n := range c.Nodes {
		want[n] = map[string][]byte{"scratch": n.TakeSnapshot("scratch", "--writable")}
		text := strings.Repeat("flushed", 1000)
		copy(want[n]["scratch"][1000:], text)
		client := n.Dial("r0@scratch")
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
			w.Crashed()
			a.Start()
			b.Start()
			a.Adm("wait-resource", "r0", "is-device")
			w.ReadBack("after the kill", a)
			w.Start(a)
		}},
		{"reload", func() {
			for _, n := range c.Nodes {
				client, got := n.Dial("r0@kill"), make([]byte, w.Size)
				more, stop := rig.KeepCalling(n, func() error { return client.Read(t.Context(), got, 0) })
				before := strings.Count(n.Log(), "node runs")
				n.ReloadNoWait()
				n.WaitFor("runs again", func() bool { return strings.Count(n.Log(), "node runs") > before })
				more()
				stop()
				rig.Same(t, "a client of a snapshot after a reload", got, want[n]["kill"])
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
			want[n][event.name] = n.TakeSnapshot(event.name)
		}
		w.More(a, 50)
		event.do()
		for _, n := range c.Nodes {
			overwrites(w, a, n)
			for name, content := range want[n] {
				n.HasSnapshot("after "+event.name, name, content)
			}
		}
	}
	w.Finish()
	w.Equal(a)
}

// TestSnapshotOnPort: the NBD port serves a snapshot only to clients that name it.
func TestSnapshotOnPort(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	port := b.Addr + ":10809"
	b.Stop()
	b.Args = append(b.Args, "--nbd-tcp", port, "--nbd-tls", "off")
	b.Start()
	rig.Replicate(a, b, rig.MiB)
	rig.WriteAt(t, a, 0, 'A')
	rig.Settle(a, b)
	b.Adm("snapshot", "r0", "old", "--writable")
	rig.Tool(t, "qemu-io", "-f", "raw", "-c", "read -P 65 0 4096", "nbd://"+port+"/r0@old")
	for _, name := range []string{"", "r0"} {
		if out, err := rig.TryTool(t, "nbdinfo", "nbd://"+port+"/"+name); err == nil {
			t.Errorf("a secondary serves the export %q: %s", name, out)
		}
	}
	b.Dial("r0@old") // this client is no user of the resource, so it prevents no handover
	b.Primary()
	rig.WriteAt(t, b, 0, 'B')
	rig.Tool(t, "qemu-io", "-f", "raw", "-c", "read -P 66 0 4096", "nbd://"+port)
	a.Primary()
}

// TestSnapshotBlockDevices: snapshots of a mounted file system are block devices with the block size of the resource. A
// mounted one outlives a reload and is not deleted. After a kill the next marsd makes the devices again.
func TestSnapshotBlockDevices(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t, "blockdev")
	a := rig.WithDevices(t)
	a.CreateResource(a.Disk("disk", 32*rig.MiB))
	a.Adm("set-block-size", "r0", "4096")
	live := rig.MountFuse(a)
	rig.WriteFile(t, live+"/file", 0o600, "before")
	rig.Tool(t, "sync", "-f", live)
	content := a.TakeSnapshot("old")
	a.Adm("snapshot", "r0", "scratch", "--writable")
	rig.WriteFile(t, live+"/file", 0o600, "after")
	old, scratch := a.Path("dev/r0@old"), a.Path("dev/r0@scratch")
	for dev, want := range map[string]string{old: "1\n4096\n", scratch: "0\n4096\n"} {
		if got := rig.Tool(t, "blockdev", "--getro", "--getss", dev); got != want {
			t.Errorf("read-only flag and block size of %s: %q, want %q", dev, got, want)
		}
	}
	withMounted := func(use func(dir string)) {
		dir := t.TempDir()
		rig.Tool(t, "mount", scratch, dir)
		defer testutil.Unmount(t, dir)
		use(dir)
	}
	withMounted(func(dir string) {
		if got := string(rig.ReadFile(t, dir+"/file")); got != "before" {
			t.Errorf("the file in the snapshot contains %q", got)
		}
		rig.WriteFile(t, dir+"/new", 0o600, "scratch")
		a.Reload()
		rig.Tool(t, "sync", "-f", dir)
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
		_, err := rig.TryTool(t, "e2fsck", "-fn", scratch)
		return bytes.Equal(got, content) && err == nil
	})
	withMounted(func(dir string) { rig.ReadFile(t, dir+"/new") })
	a.Adm("snapshot-delete", "r0", "old", "scratch")
	hasNoSnapshots(a)
}
