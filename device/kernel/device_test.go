package kernel

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"mars/device/nbd"
	"mars/internal/testkit/testutil"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == ClaimCommand {
		if err := Claim(os.Args[2], os.Stdin, os.Stdout); err != nil {
			os.Exit(1)
		}
		return
	}
	goleak.VerifyTestMain(m)
}

// Attach makes a device, or reconnects one that an earlier marsd has left, whatever devices the kernel has.
func TestAttach(t *testing.T) {
	for _, tc := range []struct {
		name    string
		before  func(w *world) // sets up the devices of the kernel
		index   int            // saved device number
		want    int
		connect bool // a new device is made, not an old one reconnected
	}{
		{name: "fresh", index: -1, want: 0, connect: true},
		{name: "others have devices", index: -1, want: 1, connect: true, before: func(w *world) { w.kernel.stale(0, "b/r", 1, true) }},
		{name: "left by an earlier marsd", index: 2, want: 2, before: func(w *world) { w.kernel.stale(2, "a/r", 8192, true) }},
		{name: "smaller before", index: 2, want: 2, before: func(w *world) { w.kernel.stale(2, "a/r", 4096, true) }},
		{name: "saved index without a device", index: 2, want: 2, connect: true},
		{name: "saved index with a device of another node", index: 0, want: 1, connect: true, before: func(w *world) { w.kernel.stale(0, "b/r", 1, true) }},
		{name: "saved index, device still in use", index: 0, want: 0, connect: true, before: func(w *world) {
			w.kernel.fail["connect"] = []error{unix.EBUSY}
		}},
		{name: "the kernel fails three times", index: -1, want: 0, connect: true, before: func(w *world) {
			w.kernel.fail["connect"] = []error{errFake, unix.EBUSY, unix.ENOMEM}
		}},
		{name: "reconfigure fails once", index: 2, want: 2, before: func(w *world) {
			w.kernel.stale(2, "a/r", 8192, true)
			w.kernel.fail["reconfigure"], w.kernel.fail["status"] = []error{unix.EINTR}, []error{errFake}
		}},
		{name: "the kernel has not noticed the end of marsd", index: 2, want: 2, before: func(w *world) {
			notice := w.kernel.stale(2, "a/r", 8192, false)
			go func() {
				testutil.WaitFor(w.t, timeout, "two attempts", func() bool {
					w.kernel.mu.Lock()
					defer w.kernel.mu.Unlock()
					return strings.Count(strings.Join(w.kernel.calls, " "), "reconfigure") > 1
				})
				notice()
			}()
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			if tc.before != nil {
				tc.before(w)
			}
			d := w.attach(tc.index)
			s := w.await(d)
			kd, living := w.kernel.get(tc.want)
			if s.Index != tc.want || s.Path != "/dev/"+deviceName(tc.want) || living != 4 || kd.backend != "a/r" || kd.size != 8192 {
				t.Errorf("state %+v, in the kernel %+v with %d connections; want device %d with 4", s, kd, living, tc.want)
			}
			if made := kd.block == 4096; made != tc.connect {
				t.Errorf("a new device was made: %v, want %v", made, tc.connect)
			}
			if got := w.kernel.setting(deviceName(tc.want), "queue/scheduler"); tc.connect && got != "none" {
				t.Errorf("scheduler %q, want none", got)
			}
			if !tc.connect && s.LastPause <= 0 {
				t.Error("the state of a reconnected device shows no pause")
			}
		})
	}
}

// A connection that the kernel closes, because a request took too long, is replaced. The device is paused only while it
// has no connection.
func TestReconnect(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	d := w.attach(-1)
	w.await(d)
	w.kernel.kill(0, 1, 3)
	testutil.WaitFor(t, timeout, "four connections again", func() bool { _, n := w.kernel.get(0); return n == 4 && d.complete() })
	if s := d.State(); s.LastPause != 0 {
		t.Errorf("a pause of %v although two connections were left", s.LastPause)
	}
	w.kernel.mu.Lock()
	w.kernel.fail["reconfigure"] = []error{errFake}
	w.kernel.mu.Unlock()
	w.kernel.kill(0)
	testutil.WaitFor(t, timeout, "pause", func() bool { return d.State().Paused() })
	testutil.WaitFor(t, timeout, "reason", func() bool { return errors.Is(d.State().Err, errFake) })
	if s := w.await(d); s.LastPause <= 0 || s.Paused() {
		t.Errorf("state after the pause: %+v, want its length", s)
	}
}

// When another program disconnects the device (nbd-client -d), it is made again with the same number.
func TestDisconnectedByOtherProgram(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	d := w.attach(-1)
	w.await(d)
	if err := w.kernel.Disconnect(0); err != nil {
		t.Fatal(err)
	}
	testutil.WaitFor(t, timeout, "device", func() bool { _, n := w.kernel.get(0); return n == 4 && d.complete() })
}

// A device that is disconnected while it is open accepts no connections. That is an error and no pause, until its last
// user has closed it.
func TestDisconnectedWhileOpen(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	d := w.attach(-1)
	w.await(d)
	w.kernel.mu.Lock()
	w.kernel.devices[0].unbound = true
	w.kernel.mu.Unlock()
	w.kernel.kill(0)
	testutil.WaitFor(t, timeout, "reason", func() bool { s := d.State(); return errors.Is(s.Err, errDisconnected) && s.Connections == 0 })
	if d.State().Paused() {
		t.Error("the device counts as paused, but its users get errors")
	}
	if err := w.kernel.Disconnect(0); err != nil { // the last user closes it
		t.Fatal(err)
	}
	testutil.WaitFor(t, timeout, "device", func() bool { _, n := w.kernel.get(0); return n == 4 && d.State().Err == nil })
}

// The next marsd does not take over a device that was removed under a user. One that another program has disconnected
// still has its link, and stays the device of its resource.
func TestHeldOmitsRemovedDevice(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for index, marker := range []string{"a/removed", "a/disconnected", "a/reserved"} {
		w.kernel.stale(index, marker, 8192, true)
		w.kernel.devices[index].unbound = marker != "a/reserved"
	}
	if err := w.k.link("disconnected", 1); err != nil {
		t.Fatal(err)
	}
	held, err := w.k.Held(nil)
	if err != nil || len(held) != 2 || held["disconnected"] != 1 || held["reserved"] != 2 {
		t.Errorf("held %v, %v; want the devices 1 and 2", held, err)
	}
}

// A link that another program has removed is made again.
func TestLinkRemoved(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	d := w.attach(-1)
	w.await(d)
	testutil.WaitFor(t, timeout, "all connections", d.complete)
	for range 2 {
		if err := os.Remove(filepath.Join(w.dir, "r")); err != nil {
			t.Fatal(err)
		}
		testutil.WaitFor(t, timeout, "link", func() bool { _, err := os.Lstat(filepath.Join(w.dir, "r")); return err == nil })
	}
}

// Detach removes a device only if it is not mounted, not open and not locked.
func TestDetach(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	d := w.attach(-1)
	w.await(d)
	gone := func() bool {
		_, err := os.Lstat(filepath.Join(w.dir, "r"))
		_, n := w.kernel.get(0)
		return os.IsNotExist(err) && n < 0
	}
	w.kernel.use("nbd0", Users{Mounts: []Mount{{Point: "/srv", FSType: "xfs"}}})
	if err := d.Detach(t.Context()); !errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), "/srv") || gone() {
		t.Errorf("Detach of a mounted device: %v, want ErrInUse and the mount point", err)
	}
	w.kernel.use("nbd0", Users{Openers: []Opener{{7, "fio"}}})
	testutil.WaitFor(t, timeout, "users", func() bool { return d.State().Users.Count() == 1 })
	if err := d.Detach(t.Context()); !errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), "fio") || gone() {
		t.Errorf("Detach of an open device: %v, want ErrInUse and the process", err)
	}
	w.kernel.use("nbd0", Users{})
	w.kernel.lock("nbd0", true) // by a user that cannot be seen
	if err := d.Detach(t.Context()); !errors.Is(err, ErrInUse) || gone() {
		t.Errorf("Detach of a locked device: %v, want ErrInUse", err)
	}
	if u := d.State().Users; !u.Hidden || u.Count() != 1 {
		t.Errorf("users of a locked device: %+v, want a hidden one", u)
	}
	w.kernel.lock("nbd0", false)
	testutil.WaitFor(t, timeout, "no users", func() bool { return d.State().Users.Count() == 0 })
	w.await(d) // the device works as before
	if err := d.Detach(t.Context()); err != nil || !gone() {
		t.Errorf("Detach of an unused device: %v", err)
	}
	if err := d.Detach(t.Context()); err != nil {
		t.Errorf("second Detach: %v", err)
	}
}

// When disconnecting fails, Detach returns the error and can be called again.
func TestDetachFails(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	d := w.attach(-1)
	w.await(d)
	w.kernel.mu.Lock()
	w.kernel.fail["disconnect"] = []error{errFake}
	w.kernel.mu.Unlock()
	if err := d.Detach(t.Context()); !errors.Is(err, errFake) {
		t.Fatalf("Detach: %v, want %v", err, errFake)
	}
	if err := d.Detach(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, n := w.kernel.get(0); n >= 0 {
		t.Error("the device exists after Detach")
	}
}

// A device keeps the number of connections that it was made with. A higher number in the configuration does not lead to
// endless attempts.
func TestMoreConnectionsThanBefore(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.k.cfg.Connections = 6
	w.kernel.stale(0, "a/r", 8192, true)
	d := w.attach(0)
	testutil.WaitFor(t, timeout, "all connections", func() bool { return d.complete() })
	if s := w.await(d); s.Connections != 4 {
		t.Errorf("%d connections, want 4", s.Connections)
	}
	w.kernel.kill(0, 2)
	testutil.WaitFor(t, timeout, "four connections again", func() bool { _, n := w.kernel.get(0); return n == 4 && d.complete() })
}

// For a change of size the kernel waits for all running requests, and accepts no new connections meanwhile. So Resize
// waits until no request is slow.
func TestResizeWaitsForSlowRequests(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	var age atomic.Int64
	d := w.k.Attach(Spec{Resource: "r", Size: 8192, Index: -1, Serve: w.server.serve, Oldest: func() time.Duration { return time.Duration(age.Load()) }})
	t.Cleanup(d.Leave)
	w.await(d)
	age.Store(int64(w.k.cfg.Timeout / 2))
	d.Resize(16384)
	calls := func() (resizes, looks int) {
		w.kernel.mu.Lock()
		defer w.kernel.mu.Unlock()
		for _, c := range w.kernel.calls {
			if c == "resize" {
				resizes++
			}
			if c == "status" {
				looks++
			}
		}
		return resizes, looks
	}
	testutil.WaitFor(t, timeout, "some checks", func() bool { _, n := calls(); return n > 3 })
	if n, _ := calls(); n != 0 {
		t.Errorf("%d resize commands while a request is slow, want none", n)
	}
	age.Store(0)
	testutil.WaitFor(t, timeout, "size", func() bool { kd, _ := w.kernel.get(0); return kd.size == 16384 })
}

// If the kernel has several devices with the name of a resource, Held returns the one that the link in the device
// directory names. The others have been replaced, but are still open.
func TestHeldDuplicate(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for i := range 6 {
		w.kernel.stale(i, "a/r", 8192, true)
	}
	if err := w.k.link("r", 3); err != nil {
		t.Fatal(err)
	}
	if held, err := w.k.Held(nil); err != nil || held["r"] != 3 {
		t.Errorf("held %v, %v; want device 3 for r", held, err)
	}
}

// A device that one marsd leaves is found and served by the next one, with or without connections.
func TestLeave(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	d := w.attach(-1)
	w.await(d)
	d.Leave()
	if _, n := w.kernel.get(0); n != 4 {
		t.Fatalf("%d connections after Leave, want 4", n)
	}
	w.server.stop()
	w.kernel.kill(0)
	w.kernel.stale(5, "ab/r", 1, true)
	held, err := w.k.Held(nil)
	if err != nil || len(held) != 1 || held["r"] != 0 {
		t.Fatalf("held %v, %v; want device 0 for r alone", held, err)
	}
	other := filepath.Join(w.dir, "other")
	if err := os.Symlink("/dev/nbd9", other); err != nil {
		t.Fatal(err)
	}
	neighbour := filepath.Join(w.dir, "neighbour")
	if err := os.Symlink("/dev/nbd5", neighbour); err != nil {
		t.Fatal(err)
	}
	w.k.Sweep(held)
	if _, err := os.Lstat(other); !os.IsNotExist(err) {
		t.Errorf("Sweep kept a link to a missing device (%v)", err)
	}
	if _, err := os.Lstat(neighbour); err != nil {
		t.Errorf("Sweep removed the link to the device of another node: %v", err)
	}
	next := w.k.Attach(Spec{Resource: "r", Size: 8192, Index: held["r"], Serve: w.server.serve, Down: time.Now().Add(-time.Minute)})
	t.Cleanup(next.Leave)
	if s := w.await(next); s.LastPause < time.Minute {
		t.Errorf("pause of %v, want more than a minute", s.LastPause)
	}
	next.Leave()
	w.kernel.use("nbd0", Users{Swap: true})
	if n := w.k.Users(0).Count(); n != 1 {
		t.Errorf("%d users, want the swap area", n)
	}
	if err := w.k.Drop(t.Context(), "r", 0, false); !errors.Is(err, ErrInUse) {
		t.Errorf("Drop of a device in use: %v, want ErrInUse", err)
	}
	if _, n := w.kernel.get(0); n < 0 {
		t.Fatal("Drop removed a device in use")
	}
	if err := w.k.Drop(t.Context(), "r", 0, true); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Lstat(filepath.Join(w.dir, "r")); !os.IsNotExist(err) {
		t.Errorf("Drop kept the link (%v)", err)
	}
}

// Old kernels do not store the name of the resource with a device. There devices are found by the saved numbers, if
// these are from the present boot.
func TestHeldWithoutMarks(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.kernel.old, w.kernel.boot = true, "b2"
	w.kernel.stale(4, "", 8192, true)
	w.kernel.stale(5, "", 8192, true)
	held, err := w.k.Held(map[string]SavedIndex{"r": {4, "b2"}, "gone": {7, "b2"}, "rebooted": {5, "b1"}})
	if err != nil || len(held) != 1 || held["r"] != 4 {
		t.Fatalf("held %v, %v; want device 4 for r alone", held, err)
	}
	d := w.attach(4)
	w.kernel.mu.Lock()
	w.kernel.devices[4].backend = "a/r" // an old kernel does not compare it
	w.kernel.mu.Unlock()
	if s := w.await(d); s.Index != 4 || w.k.Remember(4).String() != "4,b2" {
		t.Errorf("state %+v, saved as %v; want device 4, saved as 4,b2", s, w.k.Remember(4))
	}
	w.kernel.fail["status"] = []error{errFake}
	if _, err := w.k.Held(map[string]SavedIndex{"r": {4, "b2"}}); !errors.Is(err, errFake) {
		t.Errorf("Held when the status cannot be read: %v, want %v", err, errFake)
	}
}

// Old kernels answer a slow request with an error if the device has only one connection. So Attach makes two there.
func TestOneConnection(t *testing.T) {
	t.Parallel()
	for old, want := range map[bool]int{false: 1, true: 2} {
		fake, server := newFakeKernel(t), &echo{}
		fake.old = old
		k, err := Open(Config{Node: "a", Dir: t.TempDir(), Netlink: fake, Files: fake, Connections: 1, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		d := k.Attach(Spec{Resource: "r", Size: 8192, Index: -1, Serve: server.serve})
		t.Cleanup(func() { d.Leave(); server.stop() })
		testutil.WaitFor(t, timeout, "device", func() bool { return d.State().Connections > 0 })
		if got := d.State().Connections; got != want {
			t.Errorf("old kernel: %v, %d connections, want %d", old, got, want)
		}
	}
}

func TestOlderThan(t *testing.T) {
	for release, old := range map[string]bool{"5.13.19-amd64\n": true, "5.14.0": false, "6.1.0-18": false, "4.19.0": true, "10.0": false, "nonsense": false} {
		if olderThan(release, 5, 14) != old {
			t.Errorf("%q is older than 5.14: %v, want %v", release, !old, old)
		}
	}
}

// Connections that the previous marsd has handed over are served without any command to the kernel.
func TestInherit(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.kernel.stale(3, "a/r", 8192, true)
	var inherited []nbd.Handed
	for i := range 4 {
		p, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		f := os.NewFile(uintptr(p[1]), "socket")
		c, err := net.FileConn(f)
		f.Close()
		if err != nil {
			t.Fatal(err)
		}
		w.kernel.devices[3].conns[i] = c
		inherited = append(inherited, nbd.Handed{Socket: os.NewFile(uintptr(p[0]), "nbd"), Received: []byte{byte('0' + i)}})
	}
	d := w.k.Attach(Spec{Resource: "r", Size: 8192, Index: 3, Serve: w.server.serve, Inherited: inherited})
	t.Cleanup(d.Leave)
	w.await(d)
	w.kernel.mu.Lock()
	defer w.kernel.mu.Unlock()
	if slices.Contains(w.kernel.calls, "reconfigure") || slices.Contains(w.kernel.calls, "connect") {
		t.Errorf("commands to the kernel: %v, want no connect and no reconfigure", w.kernel.calls)
	}
	if got := strings.Join(w.server.received, ""); got != "0123" {
		t.Errorf("the handed over bytes are %q, want 0123", got)
	}
}

// The block size is that of the resource, unless the configuration sets one for all devices. If neither is set, the
// content decides.
func TestBlockSizeOfDevice(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "disk")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		name  string
		head  string
		size  int64
		fixed int64
		spec  int64
		disk  string
		want  int64
	}{
		{name: "empty", size: 8192, want: 4096},
		{name: "empty, on a file", size: 8192, disk: file, want: 512},
		{name: "XFS on small sectors", head: "XFSB", size: 8192, want: 512},
		{name: "swap area on a file", head: strings.Repeat("\x00", 4086) + "SWAPSPACE2", size: 8192, disk: file, want: 4096},
		{name: "odd size", size: 8192 + 512, want: 512},
		{name: "as configured", head: "XFSB", size: 8192, fixed: 4096, spec: 512, want: 4096},
		{name: "configured, and impossible", size: 8192 + 512, fixed: 4096, want: 512},
		{name: "of the resource", head: "XFSB", size: 8192, spec: 4096, want: 4096},
	} {
		w := newWorld(t)
		w.k.cfg.BlockSize = tc.fixed
		d := w.k.Attach(Spec{Resource: "r", Size: tc.size, Index: -1, Serve: w.server.serve, BlockSize: tc.spec, Disk: tc.disk, Head: func(p []byte) error {
			if int64(len(p)) > tc.size {
				t.Errorf("%s: Head is called for %d bytes, more than the device has", tc.name, len(p))
			}
			copy(p, tc.head)
			return nil
		}})
		t.Cleanup(d.Leave)
		s := w.await(d)
		if kd, _ := w.kernel.get(0); kd.block != tc.want || s.BlockSize != tc.want {
			t.Errorf("%s: blocks of %d bytes, %d in the state, want %d", tc.name, kd.block, s.BlockSize, tc.want)
		}
	}
	w := newWorld(t)
	w.kernel.stale(2, "a/r", 8192, true)
	w.kernel.settled["nbd2/queue/logical_block_size"] = "1024"
	if s := w.await(w.attach(2)); s.BlockSize != 1024 {
		t.Errorf("block size %d in the state of a device of an earlier marsd, want 1024", s.BlockSize)
	}
	w = newWorld(t)
	d := w.k.Attach(Spec{Resource: "r", Size: 8192, Index: -1, Serve: w.server.serve, Head: func([]byte) error { return errFake }})
	t.Cleanup(d.Leave)
	testutil.WaitFor(t, timeout, "error", func() bool { return errors.Is(d.State().Err, errFake) })
}

// A failed Resize is repeated.
func TestResize(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	d := w.attach(-1)
	w.await(d)
	w.kernel.mu.Lock()
	w.kernel.fail["resize"] = []error{errFake}
	w.kernel.mu.Unlock()
	d.Resize(16384)
	testutil.WaitFor(t, timeout, "size", func() bool { kd, _ := w.kernel.get(0); return kd.size == 16384 && d.State().Err == nil })
	if d.InFlight() != 3 {
		t.Errorf("%d requests in flight, want 3", d.InFlight())
	}
}

// If the server refuses the connections, the state shows the error, and Detach does not block.
func TestNoServer(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.server.refuse = errFake
	d := w.attach(-1)
	testutil.WaitFor(t, timeout, "error", func() bool { return errors.Is(d.State().Err, errFake) })
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	if err := d.Detach(ctx); err != nil {
		t.Error(err)
	}
}

// A directory in place of the device's link is an error that names --dev-dir, until it is removed.
func TestNameTaken(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	if err := os.MkdirAll(filepath.Join(w.dir, "r"), 0o700); err != nil {
		t.Fatal(err)
	}
	d := w.attach(-1)
	testutil.WaitFor(t, timeout, "error", func() bool { s := d.State(); return s.Err != nil && strings.Contains(s.Err.Error(), "--dev-dir") })
	if err := os.Remove(filepath.Join(w.dir, "r")); err != nil {
		t.Fatal(err)
	}
	w.await(d)
}

func TestConfig(t *testing.T) {
	good := Config{Node: "a"}
	if err := good.Validate(); err != nil {
		t.Error(err)
	}
	for name, c := range map[string]Config{
		"block size":        {Node: "a", BlockSize: 8192},
		"no node":           {},
		"relative":          {Node: "a", Dir: "dev"},
		"half a second":     {Node: "a", Timeout: 500 * time.Millisecond},
		"fraction":          {Node: "a", DeadConn: 300*time.Second + 1},
		"dead before late":  {Node: "a", Timeout: 20 * time.Second, DeadConn: 10 * time.Second},
		"too many sockets":  {Node: "a", Connections: 65},
		"negative sockets":  {Node: "a", Connections: -1},
		"negative timeouts": {Node: "a", Timeout: -time.Second},
	} {
		if _, err := Open(c); err == nil || errors.Is(err, ErrNoNBD) {
			t.Errorf("%s: Open returned %v, want an error of the configuration", name, err)
		}
	}
}
