package machine

import (
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster/daemon/services"
	"mars/internal/format/conf"
	"mars/internal/testkit/testutil"
)

// inOwnNetwork moves the test into a new network namespace with the two ends of a connection. It returns a function
// that runs ip.
func inOwnNetwork(t *testing.T) (ip func(args string) string) {
	program := testutil.Program(t, "ip")
	runtime.LockOSThread() // the thread ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		testutil.Skip(t, "network namespaces need root")
	}
	ip = func(args string) string {
		t.Helper()
		out, err := exec.Command(program, strings.Fields(args)...).CombinedOutput()
		if err != nil {
			t.Fatalf("ip %s: %v: %s", args, err, out)
		}
		return string(out)
	}
	ip("link add near up address 02:00:00:00:00:01 type veth peer name far")
	ip("link set far up")
	return ip
}

func TestAddressInKernel(t *testing.T) {
	for name, c := range map[string]struct{ own, service, elsewhere string }{
		"IPv4": {"192.0.2.1/24", "192.0.2.10/24", "198.51.100.10/24"},
		"IPv6": {"2001:db8::1/64", "2001:db8::10/64", "2001:db8:1::10/64"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ip := inOwnNetwork(t)
			ip("address add dev near nodad " + c.own)
			allowed, _ := conf.ParseAllowance([]string{c.own, c.service, c.elsewhere})
			n := &network{allowed: allowed, record: record[ipAddress](t.TempDir() + "/address")}
			address := netip.MustParsePrefix(c.service)
			isThere := func() bool { return strings.Contains(ip("address show dev near"), c.service) }
			set := func(lifetime time.Duration) {
				t.Helper()
				if err := n.SetAddress(address, lifetime); err != nil {
					t.Fatal(err)
				}
			}

			set(services.Forever)
			forbidden := netip.PrefixFrom(address.Addr().Next(), address.Bits())
			for other, want := range map[string]string{
				c.own:              "already",
				c.elsewhere:        "no interface",
				forbidden.String(): "lacks",
				netip.PrefixFrom(address.Addr(), address.Bits()+6).String(): "needs the prefix length",
				netip.PrefixFrom(address.Addr(), address.Bits()-8).String(): "needs the prefix length",
			} {
				err := n.SetAddress(netip.MustParsePrefix(other), time.Second)
				if err == nil || !strings.Contains(err.Error(), want) || !isThere() {
					t.Errorf("%s: %v", other, err)
				}
			}
			if address.Addr().Is6() { // for IPv4 the kernel ignores announcements of its own virtual IPs
				ip("neighbour add dev far lladdr 02:00:00:00:00:99 nud stale " + address.Addr().String())
				n = &network{allowed: allowed, record: n.record} // the next marsd only renews the address
				testutil.WaitFor(t, time.Minute, "the neighbour learns the address", func() bool {
					set(services.Forever)
					return !strings.Contains(ip("neighbour show dev far"), ":00:99")
				})
			}

			set(time.Second)
			testutil.WaitFor(t, time.Minute, "the address expires", func() bool { return !isThere() })
			set(time.Hour)
			if err := n.DropAddress(); err != nil || isThere() || !strings.Contains(ip("address show"), c.own) {
				t.Errorf("after the drop: %v\n%s", err, ip("address show"))
			}
		})
	}
}

// With promote_secondaries, the virtual IP outlasts the address of the node, and takes its place without a route.
func TestRouteReturnsWithOwnAddress(t *testing.T) {
	const own = "192.0.2.1/24"
	ip := inOwnNetwork(t)
	if err := os.WriteFile("/proc/sys/net/ipv4/conf/near/promote_secondaries", []byte("1"), 0); err != nil {
		testutil.Skip(t, "the settings of the network are read-only")
	}
	address := netip.MustParsePrefix("192.0.2.10/24")
	allowed, _ := conf.ParseAllowance([]string{address.String()})
	n := &network{allowed: allowed, record: record[ipAddress](t.TempDir() + "/address")}
	renew := func() {
		t.Helper()
		if err := n.SetAddress(address, services.Forever); err != nil {
			t.Fatal(err)
		}
	}
	ip("address add dev near " + own)
	renew()

	ip("address delete dev near " + own)
	if fault, lacksNetwork := n.testNetwork(address); !lacksNetwork {
		t.Errorf("without a route, the fault is %q", fault)
	}

	ip("address add dev near " + own)
	renew()
	routes, addresses := ip("route show"), ip("address show dev near")
	if !strings.Contains(routes, "src 192.0.2.1 ") || !strings.Contains(addresses, address.String()) {
		t.Errorf("after the renewal:\n%s%s", routes, addresses)
	}
}
