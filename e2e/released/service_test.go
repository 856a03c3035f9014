//go:build e2e

package released

import (
	"fmt"
	"testing"

	"mars/e2e/internal/container"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// serviceMachine prepares a container with the programs of a release in /opt/release, and today's in /opt/today. Its
// application appends the name of its node to a file at each start.
const serviceMachine = container.InstallBuilt + `
mkdir -p /opt/release /opt/today /pool
cp /srv/files/marsd /srv/files/marsadm /opt/release
cp /srv/bin/marsd /srv/bin/marsadm /opt/today
install /opt/release/* /usr/sbin
cat >>/etc/mars/marsd.conf <<END
pools = fast dir=/pool limit=1G
block-device = off
allow-services = /srv/app,app.service,10.0.0.100
END
cat >/etc/systemd/system/app.service <<END
[Service]
ExecStartPre=/bin/sh -c 'hostname >>/srv/app/starts'
ExecStart=/bin/sleep infinity
WorkingDirectory=/srv/app
END
cat >/root/cluster.yaml <<END
resources:
  app: {size: 16M, copies: 2, filesystem: ext4, mount: /srv/app, units: [app.service], address: 10.0.0.100/24}
END
`

// TestReleasedService: a release runs a service with a mount, a unit and a virtual IP under systemd. An upgrade and a
// downgrade neither restart it nor change its desired state, and each version moves it to the other node.
func TestReleasedService(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	release := rig.PreviousRelease
	primary, secondary := bootServicePair(t, release)
	starts := primary.Name
	primary.wantService(starts)
	exported := primary.run("marsadm export")

	for _, programs := range []string{"today", "release"} {
		for _, h := range []serviceHost{secondary, primary} {
			h.run(fmt.Sprintf("install /opt/%s/* /usr/sbin && systemctl reload marsd", programs))
		}
		primary.run("marsadm apply /root/cluster.yaml --wait")
		primary.wantService(starts)
		if got := primary.run("marsadm export"); got != exported {
			t.Errorf("with the programs of %s, export prints %q, want %q", programs, got, exported)
		}

		primary, secondary = secondary, primary
		primary.run("marsadm primary app")
		starts += " " + primary.Name
		primary.wantService(starts)
		secondary.await("! mountpoint /srv/app && ! systemctl is-active app && ! " + hasVirtualIP)
	}
}

// lateUsers are drop-ins of app.service. Each makes a user of the mount after the start of the unit, and then the file
// /run/used. The stop of the unit ends that user.
var lateUsers = map[string]string{
	// Without KillMode=mixed, systemd can also terminate the umount that the trap has just started.
	"a bind mount": `KillMode=mixed
ExecStart=
ExecStart=/bin/sh -c 'sleep 1; mount --bind /srv/app /mnt; trap "umount /mnt; exit 0" TERM; touch /run/used; sleep infinity & wait'`,
	"another unit": `ExecStart=
ExecStart=/bin/sh -c 'sleep 1; systemd-run --unit=helper --same-dir sleep infinity; touch /run/used; exec sleep infinity'
ExecStop=-/bin/systemctl stop helper`,
}

// TestReleasedHandoverWithUsers: the users of a mount that end with the units prevent a handover in no version.
func TestReleasedHandoverWithUsers(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	release := rig.PreviousRelease
	primary, secondary := bootServicePair(t, release)
	for _, programs := range []string{"release", "today"} {
		for _, h := range []serviceHost{secondary, primary} {
			h.run(fmt.Sprintf("install /opt/%s/* /usr/sbin && systemctl reload marsd", programs))
		}
		for name, lines := range lateUsers {
			t.Logf("%s, with the programs of %s", name, programs)
			rig.WriteFile(t, primary.Path(userDropIn), 0o644, "[Service]\n"+lines+"\n")
			primary.run("rm -f /run/used && systemctl daemon-reload && systemctl restart app")
			primary.await("test -e /run/used")
			secondary.run("marsadm primary app")
			primary.run("rm " + userDropIn + " && systemctl daemon-reload")
			primary, secondary = secondary, primary
		}
	}
}

const userDropIn = "/etc/systemd/system/app.service.d/user.conf"

const hasVirtualIP = "ip address show eth0 | grep -F 10.0.0.100/24"

// serviceHost is a container of serviceMachine with a shell.
type serviceHost struct {
	*container.Machine
	shell *container.Terminal
}

// bootServicePair lets two hosts of a release run the service.
func bootServicePair(t *testing.T, release string) (primary, secondary serviceHost) {
	network := rig.NewNetwork(t, 2)
	a := bootServiceHost(t, "hosta", network.Nodes[0], release)
	b := bootServiceHost(t, "hostb", network.Nodes[1], release)
	a.run("marsadm create-cluster --ip=10.0.0.1 && systemctl start marsd")
	rig.WriteFile(t, b.Path("/etc/mars/secret"), 0o600, string(rig.ReadFile(t, a.Path("/etc/mars/secret"))))
	b.run("systemctl start marsd && marsadm join-cluster hosta 10.0.0.1 --ip=10.0.0.2")
	a.await("test -L /mars/actual-hostb/pool-fast")
	a.run("marsadm apply /root/cluster.yaml --wait")
	if a.run("readlink /mars/resource-app/primary") == b.Name {
		return b, a
	}
	return a, b
}

func bootServiceHost(t *testing.T, name, netns, release string) serviceHost {
	m := container.Boot(t, name, netns, serviceMachine, rig.ReleasedBin(t, release))
	env := []string{"HOME=/root", "GORACE=atexit_sleep_ms=0", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	h := serviceHost{m, container.NewTerminal(t, env, m.Enter()...)}
	h.run("mount -t tmpfs tmpfs /mars")
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := h.shell.Run("marsadm status; journalctl -n 60")
			t.Logf("--- %s\n%s", name, out)
		}
	})
	return h
}

// run returns the output of a command, which has to succeed, as one line.
func (h serviceHost) run(command string) string {
	h.T.Helper()
	out, status := h.shell.Run(command)
	if status != 0 {
		h.T.Fatalf("%s# %s: exit status %d\n%s", h.Name, command, status, out)
	}
	return rig.OneLine(out)
}

// await repeats a command until it succeeds.
func (h serviceHost) await(command string) {
	h.T.Helper()
	testutil.WaitFor(h.T, rig.WaitLimit, h.Name+"# "+command, func() bool {
		_, status := h.shell.Run(command)
		return status == 0
	})
}

// wantService waits until the service runs on the host, and checks on which nodes the application has started so far.
func (h serviceHost) wantService(starts string) {
	h.T.Helper()
	h.await("mountpoint /srv/app && systemctl is-active app && " + hasVirtualIP)
	if got := h.run("cat /srv/app/starts"); got != starts {
		h.T.Errorf("the application has started on %q, want %q", got, starts)
	}
}
