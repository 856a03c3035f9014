package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/pojntfx/go-nbd/pkg/protocol"
	"golang.org/x/sys/unix"

	"mars/cluster/daemon/export"
	"mars/device/kernel"
	"mars/internal/format/nbdproto"
	"mars/internal/sys/nbdclient"
)

// fakeKernel is the NBD driver and block layer of one machine. It outlives the marsd of a test: requests wait for a
// connection, and are sent again when their connection ends.
type fakeKernel struct {
	t    testing.TB
	dir  string        // has the links to the devices
	look time.Duration // how often marsd checks for users

	timeout time.Duration // of a request; 0 = that of kernel.Config
	block   int64         // --nbd-block-size

	mu           sync.Mutex
	changed      *sync.Cond
	devices      map[int]*fakeDevice
	users        map[int]kernel.Users
	hidden       bool // a user that no list shows has all devices open
	failConnect  error
	old          bool // an old kernel, which stores no marks (kernel.Files.Marks)
	dirty        []fakePage
	onDisconnect func() // runs before a device is removed
}

type fakeDevice struct {
	backend string
	size    int64
	block   int64
	conns   []*fakeConn // nil: dead
}

// fakeConn carries one request at a time.
type fakeConn struct {
	nc   net.Conn
	busy sync.Mutex
}

func newFakeKernel(t testing.TB) *fakeKernel {
	k := &fakeKernel{t: t, dir: filepath.Join(t.TempDir(), "dev"), look: 20 * time.Millisecond, devices: make(map[int]*fakeDevice), users: make(map[int]kernel.Users)}
	k.changed = sync.NewCond(&k.mu)
	t.Cleanup(func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		for _, d := range k.devices {
			d.close()
		}
	})
	return k
}

// devicesOf returns the block devices that the marsd of n makes in this kernel.
func (k *fakeKernel) devicesOf(n *testNode) export.BlockDevices {
	made, err := kernel.Open(kernel.Config{Node: n.name, Dir: k.dir, Log: n.cfg.Log, Netlink: k, Files: k, Look: k.look, Timeout: k.timeout, BlockSize: k.block})
	if err != nil {
		k.t.Fatal(err)
	}
	return export.KernelDevices(made)
}

func (d *fakeDevice) close() {
	for _, c := range d.conns {
		if c != nil {
			c.nc.Close()
		}
	}
}

// timeOut closes the connections with a request in flight, as the kernel does when a request takes too long.
func (k *fakeKernel) timeOut(index int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range k.devices[index].conns {
		if c != nil && !c.busy.TryLock() {
			c.nc.Close()
		} else if c != nil {
			c.busy.Unlock()
		}
	}
}

func (k *fakeKernel) take(d *fakeDevice, fd int) *fakeConn {
	dup, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 3)
	if err != nil {
		k.t.Errorf("descriptor %d: %v", fd, err)
		return nil
	}
	f := os.NewFile(uintptr(dup), "socket")
	defer f.Close()
	nc, err := net.FileConn(f)
	if err != nil {
		k.t.Error(err)
		return nil
	}
	return &fakeConn{nc: nc}
}

func (k *fakeKernel) Connect(s *kernel.Setup) (int, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.failConnect != nil {
		return -1, k.failConnect
	}
	index := max(s.Index, 0)
	for s.Index < 0 && k.devices[index] != nil {
		index++
	}
	if k.devices[index] != nil {
		return -1, unix.EBUSY
	}
	d := &fakeDevice{backend: s.Backend, size: s.Size, block: s.BlockSize}
	for _, fd := range s.Sockets {
		d.conns = append(d.conns, k.take(d, fd))
	}
	k.devices[index] = d
	k.changed.Broadcast()
	return index, nil
}

// Reconfigure replaces dead connections by new sockets. A connection is dead when marsd has closed its end.
func (k *fakeKernel) Reconfigure(s *kernel.Setup) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	d := k.devices[s.Index]
	if d == nil || d.backend != s.Backend {
		return unix.EINVAL
	}
	for _, fd := range s.Sockets {
		for i, c := range d.conns {
			if c == nil || hungUp(c.nc) {
				d.conns[i] = k.take(d, fd)
				break
			}
		}
	}
	k.changed.Broadcast()
	return nil
}

// hungUp reports whether the other end is closed.
func hungUp(nc net.Conn) bool {
	raw, err := nc.(*net.UnixConn).SyscallConn()
	gone := true
	if err == nil {
		raw.Control(func(fd uintptr) {
			p := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
			unix.Poll(p, 0)
			gone = p[0].Revents&(unix.POLLRDHUP|unix.POLLHUP|unix.POLLNVAL) != 0
		})
	}
	return gone
}

func (k *fakeKernel) Resize(index int, backend string, size int64) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if d := k.devices[index]; d == nil || d.backend != backend {
		return unix.EINVAL
	}
	k.devices[index].size = size
	return nil
}

func (k *fakeKernel) Disconnect(index int) error {
	k.mu.Lock()
	f := k.onDisconnect
	k.mu.Unlock()
	if f != nil {
		f()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if d := k.devices[index]; d != nil {
		d.close()
		delete(k.devices, index)
		k.changed.Broadcast()
	}
	return nil
}

func (k *fakeKernel) Status(index int) (bool, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.devices[index] != nil, nil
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

func (k *fakeKernel) Users(devices []string) map[string]kernel.Users {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := make(map[string]kernel.Users)
	for _, d := range devices {
		out[d] = k.users[k.index(d)]
	}
	return out
}

func (k *fakeKernel) index(device string) (i int) {
	if _, err := fmt.Sscanf(device, "nbd%d", &i); err != nil {
		k.t.Errorf("device %q: %v", device, err)
	}
	return i
}

func (k *fakeKernel) Exclusive(device string) (flush func() error, release func(), err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	index := k.index(device)
	if k.users[index].Count() > 0 || k.hidden {
		return nil, nil, kernel.ErrInUse
	}
	return func() error { return k.flush(index) }, func() {}, nil
}

// leave acts like a program that writes and closes the device at once: the data stays in the page cache until flush.
func (k *fakeKernel) leave(off int64, fill string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.dirty = append(k.dirty, fakePage{off, fill})
}

type fakePage struct {
	off  int64
	fill string
}

func (k *fakeKernel) flush(index int) error {
	k.mu.Lock()
	dirty := k.dirty
	k.dirty = nil
	k.mu.Unlock()
	var errs []error
	for _, p := range dirty {
		errs = append(errs, k.write(index, p.off, bytes.Repeat([]byte(p.fill), 4096)))
	}
	return errors.Join(errs...)
}

func (k *fakeKernel) Marks() bool         { k.mu.Lock(); defer k.mu.Unlock(); return !k.old }
func (k *fakeKernel) Boot() string        { return "b1" }
func (k *fakeKernel) InFlight(string) int { return 0 }

// Get returns the block size of a device, the only attribute that is read.
func (k *fakeKernel) Get(device, _ string) string {
	return strconv.FormatInt(k.blockSize(k.index(device)), 10)
}

func (k *fakeKernel) blockSize(index int) int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	if d := k.devices[index]; d != nil {
		return d.block
	}
	return 0
}

func (k *fakeKernel) Set(_, _, _ string) error  { return nil }
func (k *fakeKernel) Node(device string) string { return "/dev/" + device }
func (k *fakeKernel) hide(on bool)              { k.mu.Lock(); k.hidden = on; k.mu.Unlock() }
func (k *fakeKernel) fail(err error)            { k.mu.Lock(); k.failConnect = err; k.mu.Unlock() }
func (k *fakeKernel) name(r string) (path string) {
	path, _ = os.Readlink(filepath.Join(k.dir, r))
	return path
}
func (k *fakeKernel) has(index int) bool { on, _ := k.Status(index); return on }
func (k *fakeKernel) mount(index int) {
	k.use(index, kernel.Users{Mounts: []kernel.Mount{{Point: "/srv", FSType: "ext4"}}})
}
func (k *fakeKernel) umount(index int)              { k.use(index, kernel.Users{}) }
func (k *fakeKernel) use(index int, u kernel.Users) { k.mu.Lock(); k.users[index] = u; k.mu.Unlock() }
func (k *fakeKernel) before(disconnect func()) {
	k.mu.Lock()
	k.onDisconnect = disconnect
	k.mu.Unlock()
}

var errDevice = errors.New("input/output error")

// write is a write of a program that has the device open. It waits while there is no connection, and is repeated when
// one breaks. It fails if the device is removed, or if marsd answers with an error.
func (k *fakeKernel) write(index int, off int64, p []byte) error {
	return k.writeWith(0, index, off, p)
}

// writeWith is write with flags of the NBD protocol.
func (k *fakeKernel) writeWith(flags uint16, index int, off int64, p []byte) error {
	k.mu.Lock()
	d := k.devices[index]
	k.mu.Unlock()
	if d == nil {
		return fmt.Errorf("nbd%d: no such device: %w", index, errDevice)
	}
	for next := 0; ; next++ {
		k.mu.Lock()
		if k.devices[index] != d {
			k.mu.Unlock()
			return fmt.Errorf("nbd%d was taken away: %w", index, errDevice)
		}
		slot := next % len(d.conns)
		c := d.conns[slot]
		if !slices.ContainsFunc(d.conns, func(c *fakeConn) bool { return c != nil }) {
			k.changed.Wait() // for a reconfigure
		}
		k.mu.Unlock()
		if c == nil {
			continue
		}
		errno, err := c.write(flags, off, p)
		if err == nil && errno == 0 {
			return nil
		}
		if err == nil {
			return fmt.Errorf("nbd%d: errno %d: %w", index, errno, errDevice)
		}
		c.nc.Close()
		k.mu.Lock()
		if d.conns[slot] == c {
			d.conns[slot] = nil
		}
		k.mu.Unlock()
	}
}

func (c *fakeConn) write(flags uint16, off int64, p []byte) (errno uint32, err error) {
	c.busy.Lock()
	defer c.busy.Unlock()
	head := nbdclient.RequestHeader(protocol.TRANSMISSION_TYPE_REQUEST_WRITE, flags, uint64(off)+1, uint64(off), uint32(len(p)))
	if _, err := c.nc.Write(append(head, p...)); err != nil {
		return 0, err
	}
	var reply [nbdproto.SimpleReplySize]byte
	if _, err := io.ReadFull(c.nc, reply[:]); err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint32(reply[4:]), nil
}
