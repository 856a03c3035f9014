package packetpath

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

const threadNamespace = "/proc/thread-self/ns/net"

// Host is a network namespace whose only way out is a Path.
type Host struct {
	Site Site
	Addr string

	namespace *os.File
	device    *os.File
}

// Add creates a host at a site.
func (l *Path) Add(site Site) (*Host, error) { return l.add(site, l.congestion) }

func (l *Path) add(site Site, congestion string) (*Host, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	addr := netip.AddrFrom4([4]byte{198, 51, 100, byte(len(l.hosts) + 1)})
	h := &Host{Site: site, Addr: addr.String()}
	unshare := func() error { return unix.Unshare(unix.CLONE_NEWNET) }
	if err := inNamespace(unshare, func() error { return h.setUp(congestion) }); err != nil {
		h.close()
		return nil, fmt.Errorf("create a host on a line of packets: %w", err)
	}
	l.hosts[addr] = h
	l.work.Go(func() { l.forward(h) })
	return h, nil
}

// setUp configures the namespace of the calling thread.
func (h *Host) setUp(congestion string) (err error) {
	if h.namespace, err = os.Open(threadNamespace); err != nil {
		return err
	}
	if h.device, err = openDevice("eth0"); err != nil {
		return err
	}
	ip := exec.Command("ip", "-batch", "-")
	ip.Stdin = strings.NewReader("link set lo up\n" +
		"link set eth0 txqueuelen 10000 up\n" +
		"addr add " + h.Addr + "/32 dev eth0\n" +
		"route add 198.51.100.0/24 dev eth0 congctl lock " + congestion + "\n")
	if out, err := ip.CombinedOutput(); err != nil {
		return fmt.Errorf("ip: %w: %s", err, out)
	}
	return errors.Join(
		os.WriteFile("/proc/sys/net/ipv4/tcp_wmem", []byte("4096 16384 4194304"), 0),
		os.WriteFile("/proc/sys/net/ipv4/tcp_rmem", []byte("4096 131072 6291456"), 0))
}

// openDevice creates a TUN device that leaves checksums and segmentation to its reader.
func openDevice(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	err = errors.Join(
		unix.IoctlIfreq(fd, unix.TUNSETIFF, request),
		unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4))
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("create a TUN device: %w", err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

func (h *Host) close() {
	h.device.Close()
	h.namespace.Close()
}

func (h *Host) receive(packet []byte) {
	_, _ = h.device.Write(packet) // packets may be lost, as in any network
}

// Enter returns the prefix of a command line that runs a program on the host.
func (h *Host) Enter() []string {
	return []string{"nsenter", fmt.Sprintf("--net=/proc/%d/fd/%d", os.Getpid(), h.namespace.Fd()), "--"}
}

// Do calls f on the host. The sockets and processes that f creates belong to the host; those of other goroutines do not.
func (h *Host) Do(f func() error) error {
	return inNamespace(func() error { return setNamespace(h.namespace) }, f)
}

// Listen listens on a free TCP port of the host.
func (h *Host) Listen() (l net.Listener, err error) {
	err = h.Do(func() error {
		l, err = net.Listen("tcp", h.Addr+":0")
		return err
	})
	return l, err
}

// Dial connects from the host to a numeric address.
func (h *Host) Dial(ctx context.Context, network, addr string) (c net.Conn, err error) {
	err = h.Do(func() error {
		c, err = new(net.Dialer).DialContext(ctx, network, addr)
		return err
	})
	return c, err
}

// inNamespace calls f on a thread that enter has moved to another network namespace.
func inNamespace(enter, f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	home, err := os.Open(threadNamespace)
	if err != nil {
		return err
	}
	defer home.Close()
	if err := enter(); err != nil {
		return err
	}
	defer func() {
		if err := setNamespace(home); err != nil {
			panic(err) // other goroutines would run in the wrong namespace
		}
	}()
	return f()
}

func setNamespace(f *os.File) error { return unix.Setns(int(f.Fd()), unix.CLONE_NEWNET) }
