package kernel

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/testkit/testutil"
)

const timeout = testutil.Timeout

// fakeKernel imitates the NBD driver: like the driver it keeps a duplicate of each socket that it gets.
type fakeKernel struct {
	t testing.TB

	mu      sync.Mutex
	devices map[int]*fakeDevice
	users   map[string]Users
	locked  map[string]bool // opened exclusively
	settled map[string]string
	calls   []string
	fail    map[string][]error // per command: errors of the next calls
	old     bool               // does not store names with devices
	boot    string
	flush   func() error // called for a device that is opened exclusively
}

func (k *fakeKernel) Marks() bool  { return !k.old }
func (k *fakeKernel) Boot() string { return k.boot }

type fakeDevice struct {
	unbound bool // disconnected while it is open: it keeps its status and its mark
	backend string
	size    int64
	block   int64
	flags   uint16
	conns   []net.Conn // nil: dead
}

func newFakeKernel(t testing.TB) *fakeKernel {
	k := &fakeKernel{t: t, devices: make(map[int]*fakeDevice), users: make(map[string]Users), locked: make(map[string]bool),
		settled: make(map[string]string), fail: make(map[string][]error)}
	t.Cleanup(func() {
		for i := range k.devices {
			k.kill(i)
		}
	})
	return k
}

// failure records the command and returns its next prepared error. k.mu is held.
func (k *fakeKernel) failure(cmd string) error {
	k.calls = append(k.calls, cmd)
	if list := k.fail[cmd]; len(list) > 0 {
		k.fail[cmd] = list[1:]
		return list[0]
	}
	return nil
}

// take duplicates a socket, as the driver does.
func (k *fakeKernel) take(fd int) net.Conn {
	dup, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 3)
	if err != nil {
		k.t.Errorf("descriptor %d: %v", fd, err)
		return nil
	}
	f := os.NewFile(uintptr(dup), "socket")
	defer f.Close()
	c, err := net.FileConn(f)
	if err != nil {
		k.t.Error(err)
	}
	return c
}

func (k *fakeKernel) Connect(s *Setup) (int, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if s.Timeout <= 0 || s.DeadConn <= 0 {
		k.t.Errorf("timeouts %v and %v, want both set", s.Timeout, s.DeadConn)
	}
	if err := k.failure("connect"); err != nil {
		return -1, err
	}
	index := s.Index
	for i := 0; index < 0; i++ {
		if k.devices[i] == nil {
			index = i
		}
	}
	if k.devices[index] != nil {
		return -1, fmt.Errorf("connect: %w", unix.EBUSY)
	}
	d := &fakeDevice{backend: s.Backend, size: s.Size, block: s.BlockSize, flags: s.ServerFlags}
	for _, fd := range s.Sockets {
		d.conns = append(d.conns, k.take(fd))
	}
	k.devices[index] = d
	return index, nil
}

func (k *fakeKernel) Reconfigure(s *Setup) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.failure("reconfigure"); err != nil {
		return err
	}
	d := k.devices[s.Index]
	if d == nil || d.backend != s.Backend || d.unbound {
		return fmt.Errorf("reconfigure: %w", unix.EINVAL)
	}
	for _, fd := range s.Sockets {
		for i, c := range d.conns {
			if c == nil {
				d.conns[i] = k.take(fd)
				break
			}
		}
	}
	return nil
}

func (k *fakeKernel) Resize(index int, backend string, size int64) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.failure("resize"); err != nil {
		return err
	}
	if d := k.devices[index]; d == nil || d.backend != backend {
		return unix.EINVAL
	}
	k.devices[index].size = size
	return nil
}

func (k *fakeKernel) Disconnect(index int) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.failure("disconnect"); err != nil {
		return err
	}
	if d := k.devices[index]; d != nil {
		d.kill()
		delete(k.devices, index)
	}
	return nil
}

func (k *fakeKernel) Status(index int) (bool, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.devices[index] != nil, k.failure("status")
}

// kill closes connections of the device: the given ones, or all.
func (k *fakeKernel) kill(index int, which ...int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if d := k.devices[index]; d != nil {
		d.kill(which...)
	}
}

func (d *fakeDevice) kill(which ...int) {
	for i, c := range d.conns {
		hit := len(which) == 0
		for _, w := range which {
			hit = hit || w == i
		}
		if c != nil && hit {
			c.Close()
			d.conns[i] = nil
		}
	}
}

// stale makes a device of an earlier marsd. Its connections are closed, or, if noticed is false, still open until
// notice is called.
func (k *fakeKernel) stale(index int, backend string, size int64, noticed bool) (notice func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	d := &fakeDevice{backend: backend, size: size, conns: make([]net.Conn, 4)}
	k.devices[index] = d
	if noticed {
		return func() {}
	}
	for i := range d.conns {
		d.conns[i], _ = net.Pipe()
	}
	return func() { k.kill(index) }
}

// get returns a device and the number of its open connections, -1 if it does not exist.
func (k *fakeKernel) get(index int) (d fakeDevice, living int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.devices[index] == nil {
		return fakeDevice{}, -1
	}
	for _, c := range k.devices[index].conns {
		if c != nil {
			living++
		}
	}
	return *k.devices[index], living
}

func (k *fakeKernel) Backends() (map[int]string, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := make(map[int]string)
	for i, d := range k.devices {
		if !k.old {
			out[i] = d.backend
		}
	}
	return out, nil
}

func (k *fakeKernel) Users(devices []string) map[string]Users {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := make(map[string]Users)
	for _, d := range devices {
		out[d] = k.users[d]
	}
	return out
}

// use sets the users of a device.
func (k *fakeKernel) use(device string, u Users) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.users[device] = u
}

func (k *fakeKernel) Exclusive(device string) (flush func() error, release func(), err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.locked[device] {
		return nil, nil, ErrInUse
	}
	k.locked[device] = true
	flush = func() error {
		k.mu.Lock()
		f := k.flush
		k.mu.Unlock()
		if f == nil {
			return nil
		}
		return f()
	}
	return flush, func() { k.lock(device, false) }, nil
}

func (k *fakeKernel) lock(device string, on bool) { k.mu.Lock(); k.locked[device] = on; k.mu.Unlock() }

func (k *fakeKernel) InFlight(string) int { return 3 }

func (k *fakeKernel) Unwritten(device string) (bool, <-chan struct{}) {
	end := make(chan struct{})
	close(end)
	return k.setting(device, "unwritten") != "", end
}

func (k *fakeKernel) setting(device, attr string) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.settled[device+"/"+attr]
}

func (k *fakeKernel) Get(device, attr string) string { return k.setting(device, attr) }

func (k *fakeKernel) Set(device, attr, value string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.settled[device+"/"+attr] = value
	return nil
}

func (k *fakeKernel) Node(device string) string { return "/dev/" + device }

// echo is a server that keeps a connection until its other end closes it.
type echo struct {
	mu       sync.Mutex
	conns    []net.Conn
	received []string
	refuse   error
}

type echoConn struct{ done chan struct{} }

func (c *echoConn) Done() <-chan struct{} { return c.done }
func (c *echoConn) Err() error            { return io.EOF }

func (e *echo) serve(nc net.Conn, received []byte) (Conn, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.refuse != nil {
		nc.Close()
		return nil, e.refuse
	}
	e.conns = append(e.conns, nc)
	e.received = append(e.received, string(received))
	c := &echoConn{make(chan struct{})}
	go func() {
		defer close(c.done)
		defer nc.Close()
		io.Copy(io.Discard, nc)
	}()
	return c, nil
}

// stop closes all connections.
func (e *echo) stop() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.conns {
		c.Close()
	}
}

// world is a fake kernel, a server, and the Kernel under test.
type world struct {
	t      testing.TB
	kernel *fakeKernel
	server *echo
	k      *Kernel
	dir    string
}

func newWorld(t testing.TB) *world {
	w := &world{t: t, kernel: newFakeKernel(t), server: &echo{}, dir: filepath.Join(t.TempDir(), "mars")}
	k, err := Open(Config{Node: "a", Dir: w.dir, Netlink: w.kernel, Files: w.kernel, Look: 5 * time.Millisecond, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	w.k = k
	t.Cleanup(w.server.stop)
	return w
}

func (w *world) attach(index int) *Device {
	d := w.k.Attach(Spec{Resource: "r", Size: 8192, Index: index, Serve: w.server.serve})
	w.t.Cleanup(d.Leave)
	return d
}

// await waits until the device has all its connections, and checks its link.
func (w *world) await(d *Device) State {
	w.t.Helper()
	testutil.WaitFor(w.t, timeout, "device", func() bool {
		s := d.State()
		return s.Connections == 4 && s.Err == nil && d.complete()
	})
	s := d.State()
	if target, err := os.Readlink(filepath.Join(w.dir, "r")); err != nil || target != s.Path {
		w.t.Errorf("the link of the device leads to %q (%v), want %s", target, err, s.Path)
	}
	return s
}

var errFake = errors.New("made up")
