//go:build e2e

package vmtest

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

const (
	virtualIP = "fd77::10"
	webSize   = 32 // MiB

	// webFile takes the size in MiB.
	webFile = `resources:
  db:
    size: %dM
    copies: 1
    filesystem: ext4
    mount: /mnt
    units: [app.service]
    address: ` + virtualIP + `/64
    health-check: http
`

	// webUnit binds to the virtual IP, and serves the list of its starts.
	webUnit = `[Service]
ExecStartPre=/bin/sh -c 'echo start >>/mnt/index.html'
ExecStart=/bin/busybox httpd -f -h /mnt -p [` + virtualIP + `]:80
[Install]
WantedBy=multi-user.target
`

	networkFile = `[Match]
Name=eth0
[Network]
Address=fd77::1/64
IPv6AcceptRA=no
`

	// savedSettings keeps /etc over a boot, as a root file system would.
	savedSettings = "/mars/etc.tar"
)

// withNetworkd makes a machine with systemd, systemd-networkd, and what the health tests of a service need.
func withNetworkd(t *testing.T) VMOption {
	return withImage(func(l *lab, m *image) error {
		m.file("lib/mars/checks/http", 0o755, []byte(packaged(t, "packaging/checks/http")))
		var errs []error
		for _, program := range []string{"wipefs", "df", "lib/systemd/systemd-networkd", "lib/systemd/systemd-networkd-wait-online"} {
			errs = append(errs, l.addProgram(m, program))
		}
		for _, unit := range []string{"systemd-networkd.service", "systemd-networkd.socket", "systemd-networkd-wait-online.service"} {
			path, err := l.find(unit, "lib/systemd/system", "usr/lib/systemd/system")
			if err != nil {
				return err
			}
			text, err := os.ReadFile(path)
			errs = append(errs, err)
			m.file("lib/systemd/system/"+unit, 0o644, text)
		}
		return errors.Join(append(errs, l.addSystemd(m))...)
	})
}

// webLab is a node with a web server as its service, and a machine with a client.
type webLab struct {
	*Node
	client *VM
	starts int // how often the server should have started
}

// TestServiceWithNetworkd: a client reaches a service at its virtual IPv6 address after a restart of systemd-networkd,
// which removes that address, after the growth of its ext4, and after a reboot. No write is lost meanwhile.
//
// The clock of the node counts instructions. So a busy host lets no health test time out.
func TestServiceWithNetworkd(t *testing.T) {
	testutil.Soak(t)
	cable := NewCable(t)
	l := &webLab{
		Node:   NewNode(t, "hosta", mib, withNetworkd(t), countInstructions, WithDisk("pool", 2*gib, "", ""), WithCable(cable, 1)),
		client: NewVM(t, "client", WithCable(cable, 2), WithMemory(512)),
	}
	l.client.Boot()
	l.client.Sh("/bin/ip address add fd77::2/64 dev eth0 nodad")
	l.declareService()

	w := l.StartWriter()
	w.More(10)
	l.restartNetworkd()
	w.More(10)
	l.grow()
	w.More(10)
	w.Stop()
	l.reboot()
	w.Verify()
	l.NoKernelErrors()
}

func (l *webLab) declareService() {
	l.Create("127.0.0.1")
	l.install()
	l.Write("/etc/mars/marsd.conf", []byte("pools = fast dir=/pool\nallow-services = /mnt,app.service,"+virtualIP+"\n"), 0o644)
	l.Write("/etc/systemd/system/app.service", []byte(webUnit), 0o644)
	l.Sh(`mkfs.ext4 -q -F /dev/disk/pool
echo systemd-network:x:998:998::/:/bin/false >>/etc/passwd
echo systemd-network:x:998: >>/etc/group
mkdir /etc/systemd/network
systemctl enable systemd-networkd`)
	l.Write("/etc/systemd/network/cable.network", []byte(networkFile), 0o644)
	l.startSystemd()
	l.WaitFor(waitTimeout, "the pool is offered", func() bool { return l.Link("actual-hosta/pool-fast") != "" })
	l.Adm("apply", "--wait", l.clusterFile(webSize))
	l.starts++
	l.wantServed()
}

func (l *webLab) startSystemd() {
	l.t.Helper()
	l.Sh("mkdir /pool; mount -t ext4 /dev/disk/pool /pool")
	l.Systemd()
}

// clusterFile writes the desired state, and returns its path.
func (l *webLab) clusterFile(size int) string {
	const path = "/tmp/cluster.yaml"
	l.Write(path, fmt.Appendf(nil, webFile, size), 0o644)
	return path
}

// wantServed demands that the service is healthy on a device of the driver, and that the client sees l.starts starts.
func (l *webLab) wantServed() {
	l.t.Helper()
	l.WaitFor(2*waitTimeout, "the service passes its health check", func() bool {
		report := l.Link("resource-db/actual-hosta/service")
		return strings.Contains(report, `"state":"running"`) && !strings.Contains(report, `"fault"`)
	})
	l.wantMount("ext4")
	var page string
	l.client.WaitFor(waitTimeout, "the server answers", func() bool {
		r := l.client.Try(stepLimit, "/bin/busybox", "wget", "-qO-", "http://["+virtualIP+"]/")
		page = r.Stdout
		return r.Code == 0
	})
	if got := strings.Count(page, "start\n"); got != l.starts {
		l.t.Fatalf("the server has started %d times, want %d", got, l.starts)
	}
	if status := l.TryAdm("status", "--json").Stdout; strings.Contains(status, `"service-`) || status == "" {
		l.t.Errorf("status: %s", l.TryAdm("status").Stdout)
	}
}

// restartNetworkd also demands that the virtual IP is removed. Otherwise the restart would prove nothing.
func (l *webLab) restartNetworkd() {
	l.t.Helper()
	changes := l.Start(nil, "/bin/bash", "-c", "exec /bin/ip -oneline monitor address")
	l.WaitFor(waitTimeout, "a renewal shows", func() bool { return strings.Contains(changes.Output().Stdout, virtualIP) })
	l.Run("/bin/systemctl", "restart", "systemd-networkd")
	l.WaitFor(waitTimeout, "networkd has removed the virtual IP", func() bool {
		for line := range strings.Lines(changes.Output().Stdout) {
			if strings.HasPrefix(line, "Deleted") && strings.Contains(line, virtualIP) {
				return true
			}
		}
		return false
	})
	changes.Signal(9)
	l.wantServed()
}

// grow doubles the size. An old ublk cannot follow: status has to say so, and the file system grows at the next boot.
func (l *webLab) grow() {
	l.t.Helper()
	l.Adm("apply", l.clusterFile(2*webSize))
	if l.limitedUblk() {
		l.WaitFor(waitTimeout, "status tells that the device has not grown", func() bool {
			return strings.Contains(l.TryAdm("status", "--json").Stdout, "old size")
		})
	} else {
		l.WaitFor(waitTimeout, "the file system has grown", l.hasGrown)
	}
	l.wantServed()
}

func (l *webLab) hasGrown() bool { return l.mountedMiB() > webSize }

// reboot enables the unit first, so that systemd tries to start it on the empty mount point.
func (l *webLab) reboot() {
	l.t.Helper()
	l.Sh("systemctl enable app; tar -C / -cf " + savedSettings + " etc; " + keepCache + "printf late >/mnt/late")
	if said := l.systemctlEnd("reboot"); strings.Contains(said, "I/O error") || strings.Contains(said, droppedText) {
		l.t.Errorf("the device was in use when marsd stopped\n%s", l.tail())
	}
	l.Boot()
	l.install()
	l.Sh("tar -C / -xf " + savedSettings)
	l.startSystemd()
	l.starts++
	l.wantServed()
	if got := string(l.Read("/mnt/late")); got != "late" || !l.hasGrown() {
		l.t.Errorf("after the reboot the last file has %q, and the file system %d MiB", got, l.mountedMiB())
	}
	if hidden := l.Sh("mkdir /tmp/root; mount --bind / /tmp/root; ls /tmp/root/mnt"); hidden != "" {
		l.t.Errorf("the server has run without its mount, and has left %q", hidden)
	}
}
