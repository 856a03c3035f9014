package machine

import (
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"mars/internal/format/conf"
	"mars/internal/testkit/testutil"
)

func TestStopJobIsNoDeath(t *testing.T) {
	for name, c := range map[string]struct{ a, b, stopped string }{
		"stopped":             {"inactive", "active", "a.service"},
		"stopped with 143":    {"failed 143", "active", "a.service"},
		"exited by itself":    {"active", "inactive", ""},
		"stopped for a crash": {"inactive", "failed", ""},
	} {
		b := newBench(t)
		b.start()
		b.write(markerOf("a.service"), "inactive\n")
		b.write(markerOf("b.service"), "active\n")
		b.write("a.service", c.a+"\n")
		b.write("b.service", c.b+"\n")
		for _, when := range []string{"at first", "when the marker is unknown"} {
			if s := b.look(); s.StoppedUnit != c.stopped || s.AllUp {
				t.Errorf("%s, %s: %+v", name, when, s)
			}
			b.must(removeFile(b.path(markerOf("a.service"))))
		}
	}
}

// The previous release has started the units without markers.
func TestUpgradeInstallsMarker(t *testing.T) {
	b := newBench(t)
	b.start()
	marker := markerOf("a.service")
	b.must(os.Remove(b.path("units/" + marker)))
	b.restart()
	b.write("a.service", "inactive\n")
	if s := b.look(); s.StoppedUnit != "a.service" || s.Prepared {
		t.Errorf("an end without a marker: %+v", s)
	}
	b.write("a.service", "active\n")
	b.look()
	b.write(marker, "inactive\n")
	b.must(b.Prepare(t.Context(), b.target))
	b.write("a.service", "inactive\n")
	if s := b.look(); s.StoppedUnit != "" || s.Died == "" || !s.Prepared {
		t.Errorf("with a new marker: %+v", s)
	}
}

func TestMountHealth(t *testing.T) {
	testutil.Program(t, "env")
	const header = "echo size avail inodes free; "
	for name, c := range map[string]struct {
		wanted, options, df string
		fault               string
		full                bool
	}{
		"healthy":                  {"", "rw", header + "echo 1000000000 900000000 100 50", "", false},
		"no room for a WAL file":   {"", "rw", header + "echo 1000000000 16000000 100 50", "", true},
		"a small one":              {"", "rw", header + "echo 60000000 16000000 100 50", "", false},
		"no inodes":                {"", "rw", header + "echo 1000000000 900000000 100 0", "", true},
		"Btrfs counts no inodes":   {"", "rw", header + "echo 1000000000 900000000 0 0", "", false},
		"XFS has shut down":        {"", "rw", "echo df: Input/output error >&2; exit 1", "has shut down", false},
		"ext4 has shut down":       {"", "rw,shutdown", "", "has shut down", false},
		"read-only":                {"", "ro", "", "read-only", false},
		"read-only on a new Linux": {"", "rw,emergency_ro", "", "read-only", false},
		"read-only as wanted":      {"ro", "ro", header + "echo 1000000000 0 100 50", "", false},
		"the program fails":        {"", "rw", "echo df: unrecognized option >&2; exit 1", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.target.Wish.Volumes[0].Options = c.wanted
			b.start()
			b.write("mountinfo", "9 1 1:3 / "+b.path("srv/db")+" rw - ext4 /dev/null "+c.options+"\n")
			b.write("bin/df", "#!/bin/sh\n"+c.df+"\n")
			t.Setenv("PATH", b.path("bin")+":/usr/bin:/bin")
			got := b.TestMounts(t.Context())
			if (got.Fault == "") != (c.fault == "") || !strings.Contains(got.Fault, c.fault) || (got.Full != "") != c.full {
				t.Errorf("%+v", got)
			}
		})
	}
}

func TestHangingTestEndsAtItsLimit(t *testing.T) {
	testutil.Program(t, "env")
	taken := make(slot, 1)
	taken <- struct{}{} // as by a program that a kill has not ended
	for program, s := range map[string]slot{"sleep": make(slot, 1), "true": taken} {
		if _, err := s.run(t.Context(), 100*time.Millisecond, program, "1000"); !errors.Is(err, errUnanswered) {
			t.Errorf("%s has ended with %v", program, err)
		}
	}
}

func TestFreezeAndShutdownInKernel(t *testing.T) {
	testutil.Long(t)
	for _, program := range []string{"mkfs.xfs", "xfs_io", "fsfreeze"} {
		testutil.Program(t, program)
	}
	b := newBench(t)
	b.start()
	run := func(script string) error {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir = b.dir
		return cmd.Run()
	}
	if err := run("truncate -s 320M image; mkfs.xfs -q image; mkdir -p srv/db; mount -o loop image srv/db"); err != nil {
		testutil.Skip(t, "a mount of XFS needs root")
	}
	t.Cleanup(func() { b.must(run("fsfreeze --unfreeze srv/db || true; umount --lazy srv/db")) })

	b.must(run("fsfreeze --freeze srv/db"))
	if got := b.TestMounts(t.Context()); got.Fault != "" || !b.IsFrozen(t.Context()) {
		t.Errorf("a frozen file system is not found, or has the fault %q", got.Fault)
	}
	b.must(run("fsfreeze --unfreeze srv/db"))
	testutil.WaitFor(t, time.Minute, "the thaw shows", func() bool { return !b.IsFrozen(t.Context()) })
	b.must(run("xfs_io -x -c shutdown srv/db"))
	if got := b.TestMounts(t.Context()); !strings.Contains(got.Fault, "has shut down") {
		t.Errorf("after the shutdown: %+v", got)
	}
}

func TestNetworkHealth(t *testing.T) {
	ip := inOwnNetwork(t)
	address := netip.MustParsePrefix("192.0.2.10/24")
	allowed, _ := conf.ParseAllowance([]string{address.String()})
	n := &network{allowed: allowed, record: record[ipAddress](t.TempDir() + "/address")}
	for _, step := range []struct {
		command, fault         string
		obstacle, lacksNetwork bool
	}{
		{command: "address add dev near 198.51.100.1/24", obstacle: true},
		{command: "address add dev near 192.0.2.1/24"},
		{command: "link set far down", fault: "the interface near of the virtual IP has no carrier"},
		{command: "link set far up"},
		{command: "address flush dev near", fault: "no interface is in the network of the virtual IP 192.0.2.10/24", lacksNetwork: true},
		{command: "address add dev near 192.0.2.1/24"},
	} {
		ip(step.command)
		testutil.WaitFor(t, time.Minute, "the result of ip "+step.command, func() bool {
			obstacle := n.checkAddress(address) != nil
			fault, lacksNetwork := n.testNetwork(address)
			return obstacle == step.obstacle && fault == step.fault && lacksNetwork == step.lacksNetwork
		})
	}
}
