package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/cluster/daemon/export"
	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/worker"
	"mars/device/kernel"
	"mars/device/nbd"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// newKernelPair returns two nodes whose kernels have NBD; a has created r0, b has joined it and has everything.
func newKernelPair(t *testing.T, configure ...func(*Config)) (a, b *testNode, ka, kb *fakeKernel) {
	t.Helper()
	nodes := newTestNodes(t, "a", "b")
	a, b, ka, kb = nodes["a"], nodes["b"], newFakeKernel(t), newFakeKernel(t)
	a.cfg.BlockDevices, b.cfg.BlockDevices = ka.devicesOf(a), kb.devicesOf(b)
	for _, change := range configure {
		change(&a.cfg)
		change(&b.cfg)
	}
	a.makeDisk('A')
	b.makeDisk('B')
	a.start()
	b.start()
	a.create("r0")
	a.await("has a block device", func() bool { return ka.name("r0") == "/dev/nbd0" })
	b.join("r0", "a")
	b.await("is in sync", func() bool { return settled(a, b, "r0") && b.diskSum() == a.diskSum() })
	return a, b, ka, kb
}

// newKernelNode returns one node with r0 whose kernel has NBD.
func newKernelNode(t *testing.T) (*testNode, *fakeKernel) {
	t.Helper()
	a, k := newTestNodes(t, "a")["a"], newFakeKernel(t)
	a.cfg.BlockDevices = k.devicesOf(a)
	a.makeDisk('A')
	a.start()
	a.create("r0")
	a.await("has a block device", func() bool { return k.name("r0") == "/dev/nbd0" })
	return a, k
}

// kill ends a node like a killed process.
func (n *testNode) kill() {
	n.t.Helper()
	n.node.Abandon()
	n.stop()
}

func (k *fakeKernel) mustWrite(off int64, fill string) {
	k.t.Helper()
	if err := k.write(0, off, bytes.Repeat([]byte(fill), 4096)); err != nil {
		k.t.Fatalf("write at %d: %v", off, err)
	}
}

// startWrite begins a write that may have to wait.
func (k *fakeKernel) startWrite(off int64, fill string) (done chan error) {
	done = make(chan error, 1)
	go func() { done <- k.write(0, off, bytes.Repeat([]byte(fill), 4096)) }()
	return done
}

func awaitWrite(t *testing.T, done chan error) {
	t.Helper()
	select {
	case err := <-done:
		if err != nil {
			t.Fatalf("a write that had to wait: %v", err)
		}
	case <-time.After(deadline):
		t.Fatal("a write that had to wait is not answered")
	}
}

func diskHas(t *testing.T, n *testNode, off int64, fill string) bool {
	t.Helper()
	b, err := os.ReadFile(n.disk)
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Equal(b[off:off+4096], bytes.Repeat([]byte(fill), 4096))
}

const actualA = "resource-r0/actual-a/"

// The block size of the first device is stored in the tree, and all later devices get it, on every member. An existing
// device keeps its own.
func TestBlockSizeIsStored(t *testing.T) {
	a, b, ka, kb := newKernelPair(t)
	const link = "resource-r0/defaults/block-size"
	a.awaitLink(link, "512") // the size that this device has
	b.awaitLink(link, "512")

	// An older release has made the device, and has not stored its block size.
	a.kill()
	ka.mu.Lock()
	ka.devices[0].block = 2048
	ka.mu.Unlock()
	a.put(link, symlinktree.Deleted)
	a.start()
	a.awaitLink(link, "2048")

	// Another block size is requested: the existing device keeps 2048.
	a.put(link, "4096")
	a.kill()
	a.start()
	a.await("serves the device", func() bool { return ka.write(0, 0, make([]byte, 4096)) == nil })
	a.awaitLink(actualA+"block-device", ka.dir+"/r0")
	if got := a.get(link); got != "4096" || ka.blockSize(0) != 2048 {
		t.Errorf("the link says %s, want 4096; the device has %d, want 2048", got, ka.blockSize(0))
	}
	b.awaitLink(link, "4096")
	b.put("resource-r0/primary", "b")
	b.await("has the device", func() bool { return kb.name("r0") != "" })
	if kb.blockSize(0) != 4096 {
		t.Errorf("the device of b has blocks of %d bytes, want 4096", kb.blockSize(0))
	}

	// A block size that is configured on one node is stored for all nodes.
	b.stop()
	kb.block = 1024
	b.cfg.BlockDevices = kb.devicesOf(b)
	b.start()
	b.awaitLink(link, "1024")
	a.awaitLink(link, "1024")
}

// A node remains primary while its device is in use. Without users the device is removed and the primary role moves,
// but only when the disk has all writes.
func TestBlockDeviceHandover(t *testing.T) {
	t.Parallel()
	a, b, ka, kb := newKernelPair(t)
	ka.mount(0)
	ka.mustWrite(0, "1")
	a.awaitLink(actualA+"device-users", "mounted on /srv (ext4)")
	a.awaitLink(actualA+"open-count", "1")
	b.put("resource-r0/primary", "b")
	a.await("reports that it remains primary", func() bool { return strings.Contains(a.get(actualA+"msg-inf-primary"), "remains") })
	ka.mustWrite(4096, "2")
	if kb.has(0) || a.get(actualA+"is-primary") != "1" || !ka.has(0) {
		t.Fatalf("while mounted: b has a device: %v, a is primary: %q, its device is there: %v", kb.has(0), a.get(actualA+"is-primary"), ka.has(0))
	}
	a.await("takes the name from new users", func() bool { return ka.name("r0") == "" && a.get(actualA+"block-device") == "/dev/nbd0" })
	b.put("resource-r0/primary", "a")
	a.await("gives the name back", func() bool { return ka.name("r0") == "/dev/nbd0" && a.get(actualA+"block-device") != "/dev/nbd0" })
	b.put("resource-r0/primary", "b")
	written := false
	ka.before(func() { written = diskHas(t, a, 0, "1") && diskHas(t, a, 4096, "2") && ka.name("r0") == "" })
	ka.umount(0)
	a.awaitLink(actualA+"is-primary", "0")
	if ka.has(0) || !written {
		t.Errorf("after the handover a still has its device: %v; it was removed after its name and after the last writeback: %v, want true", ka.has(0), written)
	}
	a.awaitLink(actualA+"block-device", symlinktree.NoHost)
	b.await("has the device", func() bool { return kb.name("r0") == "/dev/nbd0" })
	kb.mustWrite(8192, "3")
	a.await("follows", func() bool { return diskHas(t, a, 8192, "3") })
}

// Users of the device wait while marsd is down, and get no error. A device without users is removed by a marsd that
// stops, and adopted again after a kill.
func TestBlockDeviceRestart(t *testing.T) {
	t.Parallel()
	for _, old := range []bool{false, true} {
		name := "marks"
		if old {
			name = "no marks"
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, k := newKernelNode(t)
			k.mu.Lock()
			k.old = old
			k.mu.Unlock()
			restarts(t, a, k)
		})
	}
}

func restarts(t *testing.T, a *testNode, k *fakeKernel) {
	for i, tc := range []struct {
		name  string
		end   func()
		inUse bool
		stays bool
	}{
		{"killed, in use", a.kill, true, true},
		{"stopped, in use", a.stop, true, true},
		{"killed, free", a.kill, false, true},
		{"stopped, free", a.stop, false, false},
	} {
		off := int64(i) * 8192
		if tc.inUse {
			k.mount(0)
		}
		k.mustWrite(off, "x")
		tc.end()
		if k.has(0) != tc.stays || (k.name("r0") != "") != tc.stays {
			t.Fatalf("%s: the device stays: %v (name %q), want %v", tc.name, k.has(0), k.name("r0"), tc.stays)
		}
		var waiting chan error
		if tc.stays {
			waiting = k.startWrite(off+4096, "y")
		}
		a.start()
		if tc.stays {
			awaitWrite(t, waiting)
		}
		a.await(tc.name+": device", func() bool { return k.name("r0") == "/dev/nbd0" && a.get(actualA+"if-on") == "1" })
		if tc.inUse {
			a.await(tc.name+": pause", func() bool { v := a.get(actualA + "device-pause"); return v != "" && v != "0.000" })
		}
		k.umount(0)
	}
	a.stop()
	if !diskHas(t, a, 0, "x") || !diskHas(t, a, 4096, "y") || !diskHas(t, a, 8192+4096, "y") || !diskHas(t, a, 3*8192, "x") {
		t.Error("writes from the restarts are missing on the disk")
	}
}

// Writers get no error when marsd is killed: the kernel repeats their requests to the next marsd.
func TestAbandonUnderLoad(t *testing.T) {
	t.Parallel()
	a, k := newKernelNode(t)
	k.mount(0)
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-stop:
					return
				default:
				}
				if err := k.write(0, int64(4*(n%16)+i)*4096, bytes.Repeat([]byte{byte(n)}, 4096)); err != nil {
					t.Errorf("write %d of %d: %v", n, i, err)
					return
				}
			}
		})
	}
	for range 8 {
		a.kill()
		a.start()
		a.awaitLink(actualA+"if-on", "1")
	}
	close(stop)
	wg.Wait()
}

// The device has a user that no list shows, for example after umount -l. It stays when marsd stops, and marsd does not
// wait for that user.
func TestStopWithHiddenUser(t *testing.T) {
	t.Parallel()
	a, k := newKernelNode(t)
	k.mustWrite(0, "1")
	k.hide(true)
	begin := time.Now()
	a.stop()
	if d := time.Since(begin); d > worker.StopTimeout/2 || !k.has(0) {
		t.Fatalf("stopped after %v; the device is there: %v", d, k.has(0))
	}
	waiting := k.startWrite(4096, "2")
	a.start()
	awaitWrite(t, waiting)
	k.hide(false)
}

// A device with a hidden user counts as in use, so that a handover waits.
func TestHandoverWithHiddenUser(t *testing.T) {
	t.Parallel()
	a, b, ka, kb := newKernelPair(t)
	ka.hide(true)
	b.put("resource-r0/primary", "b")
	a.await("reports a hidden user", func() bool {
		return strings.Contains(a.get(actualA+"msg-inf-primary"), "remains") && strings.Contains(a.get(actualA+"device-users"), "does not list")
	})
	ka.mustWrite(0, "1")
	ka.hide(false)
	b.await("has the device", func() bool { return kb.name("r0") == "/dev/nbd0" })
	if ka.has(0) {
		t.Error("a still has its device after the handover to b")
	}
	if n := strings.Count(a.logs.String(), "action=demote"); n > 20 {
		t.Errorf("a tried to demote %d times, want at most 20", n)
	}
}

// A node that restarts while its device is in use remains primary, also if another member was designated meanwhile: a
// handover waits, a forced failover leads to a split brain.
func TestRemainsPrimaryAfterRestart(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, tc := range []struct {
		name  string
		force bool
		end   func(n *testNode)
	}{
		{"by order, killed", false, (*testNode).kill},
		{"by order, stopped", false, (*testNode).stop},
		{"by force, killed", true, (*testNode).kill},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			a, b, ka, kb := newKernelPair(t, func(c *Config) {
				if !tc.force {
					c.AliveWindow = time.Hour // b is promoted when the primary is unreachable for longer
				}
			})
			ka.mount(0)
			ka.mustWrite(0, "1")
			if !tc.force {
				b.put("resource-r0/primary", "b")
				a.await("remains primary", func() bool { return strings.Contains(a.get(actualA+"msg-inf-primary"), "remains") })
			}
			tc.end(a)
			if tc.force {
				b.force()
				b.await("has the device", func() bool { return kb.name("r0") != "" })
				kb.mustWrite(0, "B")
				a.put("resource-r0/primary", "b") // a learns it before its marsd runs again
			}
			waiting := ka.startWrite(4096, "2")
			a.start()
			awaitWrite(t, waiting)
			ka.mustWrite(8192, "3")
			b.awaitLink(actualA+"is-primary", "1")
			if !tc.force && kb.has(0) {
				t.Error("two primaries without force")
			}
			ka.umount(0)
			b.awaitLink(actualA+"is-primary", "0")
			if ka.has(0) {
				t.Error("a still has its device after the last user has gone")
			}
			if !diskHas(t, a, 4096, "2") || !diskHas(t, a, 8192, "3") {
				t.Error("writes from after the restart are missing on the disk of a")
			}
			if !tc.force {
				b.await("has the device and all that was written", func() bool { return kb.name("r0") != "" && diskHas(t, b, 8192, "3") })
				return
			}
			b.put("resource-r0/todo-b/connect", "1")
			a.await("reports the split brain", func() bool { return strings.Contains(a.get(actualA+"msg-err-splitbrain-detected"), "decide") })
		})
	}
}

// Counterpart of the test before: without users the old primary removes its device at once, and opens no log.
func TestUnusedDeviceAfterFailover(t *testing.T) {
	t.Parallel()
	a, _, ka, kb := newKernelPair(t)
	ka.mustWrite(0, "1")
	a.kill()
	a.put("resource-r0/primary", "b")
	if !ka.has(0) {
		t.Fatal("the kill of marsd has removed the device")
	}
	a.start()
	a.awaitLink(actualA+"is-primary", "0")
	if ka.has(0) || ka.name("r0") != "" {
		t.Errorf("the old primary still has its device: %v, name %q", ka.has(0), ka.name("r0"))
	}
	for _, v := range []string{"version-000000003-a", "log-000000003-a"} {
		if a.get("resource-r0/"+v) != "" {
			t.Errorf("%s exists: a has opened a log although b is primary", v)
		}
	}
	a.await("b takes over", func() bool { return kb.name("r0") != "" })
}

// Writes that are still in the page cache of the kernel when the primary role moves reach the disk and the other
// members, also if marsd was down at that time.
func TestUnwrittenAtHandover(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, killed := range []bool{false, true} {
		t.Run(fmt.Sprintf("killed=%v", killed), func(t *testing.T) {
			t.Parallel()
			a, b, ka, kb := newKernelPair(t)
			if killed {
				a.kill()
			}
			ka.leave(4096, "2")
			b.put("resource-r0/primary", "b")
			if killed {
				a.put("resource-r0/primary", "b")
				a.start()
			}
			b.await("takes over, with everything", func() bool { return kb.name("r0") != "" && diskHas(t, b, 4096, "2") })
			if ka.has(0) || !diskHas(t, a, 4096, "2") {
				t.Errorf("a still has its device: %v, want false; its disk has the cached write: %v, want true", ka.has(0), diskHas(t, a, 4096, "2"))
			}
		})
	}
}

// While its log is stuck, a primary with block devices lets clients wait as long as the kernel waits for the next marsd: a
// file system would stop at an I/O error. Without block devices they wait for twice DiskGracePeriod.
func TestBlockDeviceTimeouts(t *testing.T) {
	t.Parallel()
	n := &Node{cfg: Config{Node: "a", DiskGracePeriod: 20 * time.Second, Emergency: true}}
	if got := n.workerConfig().BypassTimeout(); got != 40*time.Second {
		t.Errorf("without block devices the patience is %v, want 40s", got)
	}
	made, err := kernel.Open(kernel.Config{Node: "a", DeadConn: 10 * time.Minute, Netlink: newFakeKernel(t), Files: newFakeKernel(t)})
	if err != nil {
		t.Fatal(err)
	}
	n.cfg.BlockDevices = export.KernelDevices(made)
	if got := n.workerConfig().BypassTimeout(); got != 10*time.Minute {
		t.Errorf("with block devices the patience is %v, want 10m", got)
	}
}

// While the log is stuck, writers of the device wait and marsd reports why: first a slow request, then that the kernel
// has closed its connections. Both reports end when the log works again, and the writers get no error.
func TestBlockDeviceIsStuck(t *testing.T) {
	t.Parallel()
	a, k, bad := newTestNodes(t, "a")["a"], newFakeKernel(t), &brokenFS{FS: vfs.OS}
	k.timeout = time.Second
	a.cfg.FS, a.cfg.BlockDevices = bad, k.devicesOf(a)
	a.makeDisk('A')
	a.start()
	a.create("r0")
	a.await("has a block device", func() bool { return k.name("r0") == "/dev/nbd0" })
	said := func(msg, text string) func() bool {
		return func() bool { return strings.Contains(a.get(actualA+"msg-"+msg), text) }
	}

	release := bad.hold(t)
	waiting := k.startWrite(0, "1")
	a.await("reports that a request takes long", said(export.MsgSlow, "under way for more than 500ms"))
	if said(export.MsgPaused, "wait since")() {
		t.Error("a reports a paused device although the kernel has connections")
	}
	a.await("reports that its users wait", func() bool { k.timeOut(0); return said(export.MsgPaused, "wait since")() }) // the kernel repeats the request on the next connection
	release()
	awaitWrite(t, waiting)
	for _, msg := range []string{export.MsgSlow, export.MsgPaused} {
		a.awaitLink(actualA+"msg-"+msg, symlinktree.MessageOK)
	}
}

// A role change retries as long as the disk makes progress. It stops with a disk that completes no writes, and after
// one try when marsd stops.
func TestRetryWhileProgress(t *testing.T) {
	const turns = 4
	for _, closing := range []bool{false, true} {
		w := &replica.Replica{DiskGracePeriod: 5 * time.Millisecond}
		want := turns + 1 // the last try makes no progress
		if closing {
			w.Closing.Store(true)
			want = 1
		}
		calls := 0
		err := w.RetryWhileProgress(t.Context(), func() int64 { return int64(min(calls, turns)) }, func(ctx context.Context) error {
			calls++
			<-ctx.Done()
			return ctx.Err()
		})
		if !errors.Is(err, context.DeadlineExceeded) || calls != want {
			t.Errorf("closing %v: %d turns, want %d; %v", closing, calls, want, err)
		}
	}
}

// At the start marsd removes the kernel device and its name of a resource that is not on this node any more.
func TestRemoveLeftoverDevice(t *testing.T) {
	t.Parallel()
	a, k := newKernelNode(t)
	k.mount(0)
	a.kill()
	a.edit(func(tr *symlinktree.Tree) error { return tr.Delete("resource-r0/data-a") })
	waiting := k.startWrite(0, "x")
	a.start()
	if k.has(0) || k.name("r0") != "" {
		t.Errorf("the device is still there: %v, name %q", k.has(0), k.name("r0"))
	}
	select {
	case err := <-waiting:
		if !errors.Is(err, errDevice) {
			t.Errorf("the waiting write ended with %v, want an error of the device", err)
		}
	case <-time.After(deadline):
		t.Error("the waiting write is not answered")
	}
}

// If the kernel gives no device, marsd reports that and tries again. Clients can use the sockets meanwhile.
func TestNoBlockDevice(t *testing.T) {
	t.Parallel()
	a, k := newTestNodes(t, "a")["a"], newFakeKernel(t)
	a.cfg.BlockDevices = k.devicesOf(a)
	a.makeDisk('A')
	k.fail(errors.New("out of everything"))
	a.start()
	a.create("r0")
	a.await("reports the error", func() bool { return strings.Contains(a.get(actualA+"msg-err-block-device"), "out of everything") })
	c := a.device("r0")
	write(t, c, 0, []byte("x"))
	c.Close()
	if got := a.get(actualA + "block-device"); got != symlinktree.NoHost {
		t.Errorf("block device %q, want none", got)
	}
	k.fail(nil)
	a.await("has it", func() bool {
		return k.name("r0") == "/dev/nbd0" && a.get(actualA+"msg-err-block-device") == symlinktree.MessageOK
	})
	a.awaitLink(actualA+"block-device", filepath.Join(k.dir, "r0"))
}

// fakeFuse makes devices that end with marsd.
type fakeFuse struct {
	mu      sync.Mutex
	cleaned int
	device  *fakeFuseDevice
	slow    bool // new devices are pending
}

type fakeFuseDevice struct {
	mu             sync.Mutex
	users          kernel.Users
	detached, left bool
	pending        bool // it is not made yet
	changed        func()
}

func (f *fakeFuse) Attach(spec kernel.Spec) export.BlockDevice {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.device = &fakeFuseDevice{pending: f.slow, changed: spec.Changed}
	return f.device
}

func (f *fakeFuse) CleanUp()                           { f.mu.Lock(); f.cleaned++; f.mu.Unlock() }
func (f *fakeFuse) NoteDead(string, string)            {}
func (f *fakeFuse) Look()                              {}
func (f *fakeFuse) Dead(string) (string, kernel.Users) { return "", kernel.Users{} }
func (f *fakeFuse) get() *fakeFuseDevice {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.device
}

func (d *fakeFuseDevice) State() kernel.State {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pending {
		return kernel.State{Index: -1}
	}
	return kernel.State{Index: -1, Path: "/dev/loop9", Link: "/dev/mars/r0", Users: d.users}
}
func (d *fakeFuseDevice) Refresh() kernel.Users       { d.mu.Lock(); defer d.mu.Unlock(); return d.users }
func (d *fakeFuseDevice) InFlight() int               { return 0 }
func (d *fakeFuseDevice) Resize(int64)                {}
func (d *fakeFuseDevice) Leave()                      { d.mu.Lock(); d.left = true; d.mu.Unlock() }
func (d *fakeFuseDevice) Outlives() bool              { return false }
func (d *fakeFuseDevice) PID() int                    { return 0 }
func (d *fakeFuseDevice) Reserve(string)              {}
func (d *fakeFuseDevice) Claim(context.Context) error { return nil }
func (d *fakeFuseDevice) HandOver(context.Context) []nbd.Handed {
	d.Leave()
	return nil
}
func (d *fakeFuseDevice) Detach(context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.users.Count() > 0 {
		return kernel.ErrInUse
	}
	d.detached = true
	return nil
}

func (d *fakeFuseDevice) use(u kernel.Users) { d.mu.Lock(); d.users = u; d.mu.Unlock() }
func (d *fakeFuseDevice) fate() (detached, left bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.detached, d.left
}

// A FUSE device is made and removed on request, but not while it is in use. Only the end of marsd takes it from its
// users.
func TestFuseDevice(t *testing.T) {
	t.Parallel()
	a, f := newTestNodes(t, "a")["a"], &fakeFuse{}
	a.cfg.FuseDevices = f
	a.makeDisk('A')
	a.start()
	if f.cleaned != 1 {
		t.Errorf("cleaned up %d times, want once", f.cleaned)
	}
	a.create("r0")
	a.awaitLink(actualA+"if-on", "1")
	if f.get() != nil {
		t.Fatal("a has a FUSE device before attach-fuse was set")
	}
	a.put("resource-r0/local-a/attach-fuse", "1")
	a.awaitLink(actualA+"block-device", "/dev/mars/r0")
	mounted := kernel.Users{Mounts: []kernel.Mount{{Point: "/srv", FSType: "ext4"}}}
	d := f.get()
	d.use(mounted)
	a.put("resource-r0/local-a/attach-fuse", "0")
	a.await("reports that it is in use", func() bool { return strings.Contains(a.get(actualA+"msg-err-transition"), "umount") })
	d.use(kernel.Users{})
	a.awaitLink(actualA+"block-device", symlinktree.NoHost)
	if detached, left := d.fate(); !detached || left {
		t.Errorf("detached %v, want true; left to the kernel %v, want false", detached, left)
	}

	// Commands on other nodes wait for if-on, so a new primary sets that only when the device exists.
	a.put("resource-r0/primary", symlinktree.NoHost)
	a.awaitLink(actualA+"if-on", "0")
	f.mu.Lock()
	f.slow = true
	f.mu.Unlock()
	a.put("resource-r0/local-a/attach-fuse", "1")
	a.put("resource-r0/primary", "a")
	a.await("has another one", func() bool { return f.get() != d })
	d = f.get()
	for range 2 { // the second answer proves that the round of the first one is published
		known := a.get(schema.KnownOrder.Of("r0", "a").Path)
		a.edit(func(tr *symlinktree.Tree) error { return tr.Touch(schema.Primary.Of("r0").To("a")) })
		a.await("knows the order", func() bool { return a.get(schema.KnownOrder.Of("r0", "a").Path) != known })
	}
	if a.get(actualA+"if-on") != "0" {
		t.Error("if-on is set before the device exists")
	}
	d.mu.Lock()
	d.pending = false
	d.mu.Unlock()
	d.changed()
	a.awaitLink(actualA+"if-on", "1")

	// A change of the role leaves the device to its users.
	d.use(mounted)
	a.put("resource-r0/primary", symlinktree.NoHost)
	a.await("remains primary", func() bool { return strings.Contains(a.get(actualA+"msg-inf-primary"), "remains") })
	a.put("resource-r0/primary", "a")
	// The end of marsd does not.
	a.stop()
	if _, left := d.fate(); !left {
		t.Error("the device outlived its marsd")
	}
	if got := a.get(actualA + "is-primary"); got != "0" {
		t.Errorf("is-primary %q after the end of marsd, want 0", got)
	}
}
