package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// order is a request to marsd, as marsadm makes it.
type order struct {
	n      *testNode
	path   string
	answer func() string
}

// newOrder returns a request about a snapshot of r0.
func (n *testNode) newOrder() order {
	token := rand.Text()
	reply := schema.SnapshotReply.Of(n.name, "r0", token)
	return order{n, schema.SnapshotAsk.Of(n.name, "r0", token).Path, func() string { return n.get(reply.Path) }}
}

// newJob returns a request for a job. Its answer is the state and the text, without the code of a failure.
func (n *testNode) newJob(res string) order {
	token := rand.Text()
	return order{n, schema.JobAsk.Of(n.name, res, token).Path, func() string {
		a := schema.JobReply.Of(n.name, res, token).Get(n.node.tree)
		return string(a.State) + "," + a.Text
	}}
}

func (o order) touch(text string) {
	o.n.t.Helper()
	o.n.edit(func(tr *symlinktree.Tree) error { return tr.Touch(o.path, text) })
}

// await renews the request until its answer begins with want.
func (o order) await(text, want string) {
	o.n.t.Helper()
	var touched time.Time
	defer func() {
		if o.n.t.Failed() {
			o.n.t.Logf("the answer to %q is %q", text, o.answer())
		}
	}()
	o.n.await(fmt.Sprintf("answers %q with %q", text, want), func() bool {
		if time.Since(touched) > 300*time.Millisecond {
			touched = time.Now()
			o.touch(text)
		}
		return strings.HasPrefix(o.answer(), want)
	})
}

// run makes the request, waits for the answer, and withdraws the request.
func (o order) run(text, want string) {
	o.n.t.Helper()
	o.await(text, want)
	o.n.edit(func(tr *symlinktree.Tree) error { return tr.Unlink(o.path) })
}

// order runs a request about a snapshot of r0.
func (n *testNode) order(text, want string) {
	n.t.Helper()
	n.newOrder().run(text, want)
}

// job runs a job for r0.
func (n *testNode) job(request, want string) {
	n.t.Helper()
	n.newJob("r0").run(request, want)
}

// snapshotOf returns the state of a snapshot of r0 on a host, as n knows it.
func (n *testNode) snapshotOf(host, name string) schema.SnapshotState {
	link := schema.Snapshot.Of("r0", host, name)
	return link.Parse(n.get(link.Path)).V
}

func (n *testNode) dialSnapshot(name string) (c *nbdclient.Client) {
	n.t.Helper()
	n.await("exports "+name, func() bool { c, _ = n.dial(context.Background(), "r0@"+name); return c != nil })
	n.t.Cleanup(func() { c.Close() })
	return c
}

func wantBlock(t *testing.T, c *nbdclient.Client, off int64, fill byte) {
	t.Helper()
	p := make([]byte, 4096)
	if err := c.Read(context.Background(), p, off); err != nil || !bytes.Equal(p, pattern(fill)) {
		t.Fatalf("block at %d begins with %q, want %q: %v", off, p[:4], fill, err)
	}
}

func (n *testNode) snapshotFiles() []string {
	return mustGlob(n.t, filepath.Join(n.cfg.Root, d0, "local-"+n.name, "snapshot*"))
}

// reloadMarsd stops the node, and starts it with the connections that it has handed over.
func (n *testNode) reloadMarsd() {
	old := n.node
	old.HandOver()
	n.stop()
	n.cfg.Inherited = old.Handed()
	n.start()
	n.cfg.Inherited = nil
}

// A snapshot of a secondary keeps its content and its client over writes, a handover, a reload and links of a peer. A
// detach ends only its export.
func TestSnapshotLife(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a, b := newPair(t, func(_, b *testNode) { b.cfg.SnapshotDir = dir })
	a.create("r0")
	c := a.device("r0")
	b.join("r0", "a")
	write(t, c, 0, pattern('1'))
	flush(t, c)
	b.await("has the write", func() bool { return settled(a, b, "r0") && diskHas(t, b, 0, "1") })
	b.order("take,s,rw", "taken,")
	b.order("take,s,rw", "exists,")
	if len(mustGlob(t, dir+"/r0.b/snapshot-*")) != 3 { // the saved blocks, its own writes and their checksums
		t.Errorf("the files of the snapshot are not in its directory: %v", b.snapshotFiles())
	}
	s := b.dialSnapshot("s")
	write(t, s, 8192, pattern('w'))
	write(t, c, 0, pattern('2'))
	c.Close()
	b.put(d0+"primary", "b")
	c = b.device("r0")
	wantBlock(t, c, 0, '2')
	wantBlock(t, c, 8192, 'A')
	c.Close()
	wantBlock(t, s, 0, '1')

	a.await("knows the client", func() bool { return a.snapshotOf("b", "s").Users == "1 NBD connection" })
	a.put(schema.Snapshot.Of("r0", "b", "s").Path, symlinktree.Deleted)
	a.await("gets the link again", func() bool { return a.snapshotOf("b", "s").Socket != "" })
	b.order("delete,s,ro", "in-use,1 NBD connection")
	b.reloadMarsd()
	wantBlock(t, s, 8192, 'w') // it was never flushed
	b.await("has published the new export", func() bool { return !b.snapshotOf("b", "s").Detached })

	b.put(d0+"primary", "a", d0+"todo-b/attach", "0")
	b.await("ends the export", func() bool { return b.snapshotOf("b", "s").Detached })
	if err := s.Read(context.Background(), make([]byte, 4096), 0); err == nil {
		t.Error("a client reads the snapshot of a closed disk")
	}
	b.order("take,t,ro", "no,the disk is detached")
	b.put(d0+"todo-b/attach", "1")
	s = b.dialSnapshot("s")
	wantBlock(t, s, 0, '1')
	b.order("force-delete,s,ro", "deleted,")
	a.await("has no link of it", func() bool { return a.snapshotOf("b", "s").At == "" })
	if left := append(mustGlob(t, dir+"/*/*"), mustGlob(t, b.cfg.NBDDir+"/*@*")...); len(left)+len(b.snapshotFiles()) > 0 {
		t.Errorf("files are left: %v %v", left, b.snapshotFiles())
	}
}

// The kernel device of a snapshot outlives marsd, unless writes to it can be lost, or the snapshot is gone.
func TestSnapshotKernelDevices(t *testing.T) {
	t.Parallel()
	a, k := newKernelNode(t)
	const ro, rw, temporary = 1, 2, 3
	a.order("take,ro,ro", "taken,")
	a.order("take,rw,rw", "taken,")
	if got := a.snapshotOf("a", "rw").Device; got != k.dir+"/r0@rw" || k.name("r0@rw") != "/dev/nbd2" {
		t.Fatalf("the device is %q, and leads to %q", got, k.name("r0@rw"))
	}
	device := func(index int) *fakeDevice { k.mu.Lock(); defer k.mu.Unlock(); return k.devices[index] }
	k.mount(ro)
	k.mount(rw)
	first := [...]*fakeDevice{ro: device(ro), rw: device(rw)}
	if err := k.write(rw, 0, pattern('1')); err != nil {
		t.Fatal(err)
	}
	a.order("delete,rw,ro", "in-use,mounted on /srv")
	borrowed := a.newOrder()
	borrowed.await("borrow,tmp,rw", "taken,")
	k.mount(temporary)

	a.stop()
	if device(ro) != first[ro] || device(rw) != first[rw] || device(temporary) != nil || !strings.HasPrefix(borrowed.answer(), "ended,marsd was stopped") {
		t.Fatalf("after a stop only the devices of named snapshots must stay; the answer is %q", borrowed.answer())
	}
	k.umount(temporary)
	done := make(chan error, 1)
	go func() { done <- k.write(rw, 4096, pattern('2')) }()
	a.start()
	awaitWrite(t, done)
	s := a.dialSnapshot("rw")
	wantBlock(t, s, 0, '1')
	wantBlock(t, s, 4096, '2')
	s.Close()

	a.kill()
	a.start()
	a.dialSnapshot("ro").Close()
	a.dialSnapshot("rw").Close()
	if device(rw) == first[rw] {
		t.Error("the device of the writable snapshot has survived a kill")
	}
	a.await("makes another device", func() bool { return k.name("r0@rw") != "" })
	if device(ro) != first[ro] {
		t.Error("the device of the read-only snapshot has not survived a kill")
	}
	a.order("force-delete,ro,ro", "deleted,mounted on /srv")
	if device(ro) == first[ro] || k.name("r0@ro") != "" { // the device of the resource may have got its index
		t.Error("the device of a deleted snapshot is still there")
	}
}

// newSnapshotNode returns a primary without peers.
func newSnapshotNode(t *testing.T) *testNode {
	a := newTestNodes(t, "a")["a"]
	a.makeDisk('A')
	a.start()
	a.create("r0")
	a.device("r0").Close()
	return a
}

// A temporary snapshot lasts as long as its request is renewed, and no request takes a snapshot at a later time.
func TestSnapshotLease(t *testing.T) { fakeTime(t, testSnapshotLease) }

func testSnapshotLease(t *testing.T) {
	a := newSnapshotNode(t)
	o := a.newOrder()
	o.await("borrow,tmp,rw", "taken,")
	for _, text := range []string{"keep,tmp,rw", "nonsense", "keep,tmp,rw"} {
		o.touch(text)
		time.Sleep(symlinktree.HoldLease / 2)
	}
	if a.snapshotOf("a", "tmp").At == "" {
		t.Fatal("the snapshot is gone although its request was renewed")
	}
	a.await("ends the lease", func() bool { return a.get(o.path) == "" && o.answer() == "" && len(a.snapshotFiles()) == 0 })
	o.await("keep,tmp,rw", "ended,marsadm has not renewed")

	o = a.newOrder()
	o.await("borrow,tmp,rw", "taken,")
	a.kill()
	abandoned := a.newOrder()
	abandoned.touch("take,late,ro")
	a.start()
	o.await("release,tmp,rw", "ended,marsd was restarted")
	a.await("drops the request of a killed marsadm", func() bool { return a.get(abandoned.path) == "" })
	if len(a.snapshotFiles()) > 0 || a.snapshotOf("a", "tmp").At != "" {
		t.Errorf("there is a snapshot: %v", a.snapshotFiles())
	}
}

// Snapshots end before the space for logs reaches a level above the first.
func TestSnapshotYieldsSpace(t *testing.T) { fakeTime(t, testSnapshotYieldsSpace) }

func testSnapshotYieldsSpace(t *testing.T) {
	a := newTestNodes(t, "a")["a"]
	full := &brokenFS{FS: a.cfg.FS}
	a.cfg.FS = freedWithSnapshots{full}
	a.cfg.Reserves = eightEach()
	full.total.Store(64 * mib)
	full.free.Store(64 * mib)
	a.makeDisk('A')
	a.start()
	a.create("r0")
	a.order("take,s,ro", "taken,")
	full.free.Store(25 * mib)
	a.awaitLink("actual-a/emergency", "1")
	if s := a.snapshotOf("a", "s"); s.Ended != "" {
		t.Fatalf("the snapshot has ended at level 1: %s", s.Why)
	}
	full.free.Store(mib)
	a.await("ends the snapshot", func() bool { return a.snapshotOf("a", "s").Ended == string(snapshot.BySpace) })
	a.awaitLink("actual-a/emergency", "0")
	if strings.Contains(a.logs.String(), "level=4") {
		t.Error("the space of a snapshot has caused the emergency level")
	}
}

// freedWithSnapshots is a file system that is empty once the file of a snapshot is removed.
type freedWithSnapshots struct{ *brokenFS }

func (f freedWithSnapshots) Remove(name string) error {
	if strings.HasSuffix(name, ".old") {
		f.free.Store(f.total.Load())
	}
	return f.brokenFS.Remove(name)
}

// Snapshots end before marsd uses a disk that can have another content.
func TestSnapshotsOfOtherDisk(t *testing.T) {
	testutil.Long(t)
	for name, c := range map[string]struct {
		change func(b *testNode)
		want   snapshot.Cause
	}{
		"unchanged":  {func(*testNode) {}, ""},
		"invalidate": {func(b *testNode) { b.put(d0+"todo-b/sync", "0", d0+"syncstatus-b", "0") }, snapshot.ByFullSync},
		"fake-sync": {func(b *testNode) {
			b.makeDisk('X')
			b.edit(func(tr *symlinktree.Tree) error {
				return tr.SetAt(schema.Faked.Of("r0", "b").Path, "1", symlinktree.Stamp(time.Now().Add(deadline).UnixNano())) // files have the real time
			})
		}, snapshot.ByOtherDisk},
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			a, b := newPair(t, nil)
			a.create("r0")
			b.join("r0", "a")
			b.await("is settled", func() bool { return settled(a, b, "r0") })
			b.order("take,s,ro", "taken,")
			b.stop()
			c.change(b)
			b.start()
			b.await("has opened the disk", func() bool { return !b.snapshotOf("b", "s").Detached })
			if got := b.snapshotOf("b", "s"); got.Ended != string(c.want) || got.At == "" {
				t.Errorf("%+v, want the cause %q", got, c.want)
			}
		})
	}
}

// A disk that differs ends no snapshot while it stays closed, because the right one can return. Its adoption does.
func TestSnapshotsOfAdoptedDisk(t *testing.T) { fakeTime(t, testSnapshotsOfAdoptedDisk) }

func testSnapshotsOfAdoptedDisk(t *testing.T) {
	a := newSnapshotNode(t)
	c := a.device("r0")
	write(t, c, 0, pattern('1'))
	c.Close()
	a.order("take,s,ro", "taken,")
	a.stop()
	a.makeDisk('X')
	a.start()
	link := schema.DiskDiffers.Of("r0", "a")
	a.await("notices the other disk", func() bool { return link.Parse(a.get(link.Path)).V.Differ > 0 })
	if s := a.snapshotOf("a", "s"); s.Ended != "" || !s.Detached {
		t.Fatalf("while the other disk is closed: %+v", s)
	}
	a.put(d0+"todo-a/give-up", link.Parse(a.get(link.Path)).V.At.String())
	a.await("ends the snapshot", func() bool { return strings.Contains(a.snapshotOf("a", "s").Why, "adopted another disk") })
}

// A node that leaves a resource removes its snapshots, also if marsd does not run at that time.
func TestSnapshotsOfLeftResource(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		runInFakeTime(t, fmt.Sprint("stopped=", stopped), func(t *testing.T) {
			a := newSnapshotNode(t)
			a.order("take,s,rw", "taken,")
			if len(a.snapshotFiles()) == 0 {
				t.Fatal("the snapshot has no files")
			}
			if stopped {
				a.stop()
			}
			a.edit(func(tr *symlinktree.Tree) error {
				for _, e := range append(tr.List("resource-r0"), tr.List(d0+"actual-a")...) {
					if err := tr.Delete(e.Path); err != nil {
						return err
					}
				}
				return nil
			})
			if stopped {
				a.start()
			}
			a.await("removes the files", func() bool { return len(a.snapshotFiles()) == 0 && a.snapshotOf("a", "s").At == "" })
		})
	}
}

func TestSnapshotDirIsChecked(t *testing.T) {
	for dir, ok := range map[string]bool{"": true, "/marsnap": true, "snap": false, "/mars": false, "/mars/snap": false} {
		if err := (&Config{Root: "/mars", SnapshotDir: dir}).checkSnapshotDir(); (err == nil) != ok {
			t.Errorf("%q: %v", dir, err)
		}
	}
}

// keeperMutants: the tests notice a device that hides lost writes, and snapshots that cause emergency mode.
var keeperMutants = mutants.Group{
	Mutants: []mutants.Mutant{
		{Name: "a writable device survives a kill", Run: "TestSnapshotKernelDevices",
			In: "snapshots.Keeper.checkLeftovers", Old: "(saved.Flushed || !s.Writable)", New: `s.Name != ""`},
		{Name: "snapshots end after the level has risen", Run: "TestSnapshotYieldsSpace",
			In: "daemon.SpaceMonitor.Measure", Old: "m.cfg.SnapshotRoom.Make(", New: "defer OLD"},
	},
}
