// Package pacemakertest has the scenario that tests the resource agent under a real Pacemaker. e2e/services runs it in
// containers, package vmtest in virtual machines.
package pacemakertest

import (
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// Machine has systemd, marsd and Pacemaker, and is configured by Configure.
type Machine interface {
	// Shell runs a command of bash to its end.
	Shell(command string) (output string, status int)
	// SwitchOff ends the machine at once.
	SwitchOff()
	// SwitchOn boots the machine on its old /mars and disk, and starts marsd.
	SwitchOn()
}

// Cluster is hosta and hostb with a resource r0, of which hosta is primary.
type Cluster struct {
	T    *testing.T
	A, B Machine
	// Store is a command that writes the file /tmp/data to the start of the device, durably. Load copies the device to
	// /tmp/device.
	Store, Load string
}

const (
	limit = 5 * time.Minute
	// dataSize takes 40 s on slowLine.
	dataSize = "4194304"
	slowLine = "marsadm set-traffic-limit log 100"
	fastLine = "marsadm set-traffic-limit log 0"
)

func (c Cluster) name(m Machine) string {
	if m == c.A {
		return "hosta"
	}
	return "hostb"
}

// Run runs a command that must succeed, and returns its output.
func (c Cluster) Run(m Machine, command string) string {
	c.T.Helper()
	out, status := m.Shell(command)
	if status != 0 {
		c.T.Fatalf("%s: %s: exit status %d\n%s", c.name(m), command, status, out)
	}
	return strings.TrimSpace(out)
}

// waitFor waits until a command succeeds.
func (c Cluster) waitFor(m Machine, what, command string) {
	c.T.Helper()
	reached := false
	defer func() {
		if !reached {
			out, _ := m.Shell("crm_mon -1 -A -f; marsadm view r0; marsadm view-ocf-state r0; tail -n 30 /var/log/pacemaker/pacemaker.log")
			c.T.Log(out)
		}
	}()
	testutil.WaitFor(c.T, limit, c.name(m)+": "+what, func() bool {
		// faster polls would starve an emulated machine
		_, status := m.Shell("timeout 60 bash -c 'until " + command + "; do sleep 1; done'")
		return status == 0
	})
	reached = true
}

// Start starts Pacemaker on both machines.
func (c Cluster) Start() {
	c.T.Helper()
	c.Run(c.A, "systemctl start corosync pacemaker")
	c.Run(c.B, "systemctl start corosync pacemaker")
	c.waitFor(c.A, "both machines are online", `crm_mon -1 | grep -F "Online: [ hosta hostb ]"`)
}

// RunsOn waits until a machine has the device and the service srv, which depends on it.
func (c Cluster) RunsOn(m Machine) {
	c.T.Helper()
	c.waitFor(m, "the device and its service run here",
		`crm_resource -W -r srv | grep "running on: `+c.name(m)+`" && [ $(marsadm view-is-primary r0) = 1 ]`)
}

// Undisturbed waits until hostb is ready to take over, and checks that no action has failed so far.
func (c Cluster) Undisturbed() {
	c.T.Helper()
	c.canBePromoted(c.B)
	c.RunsOn(c.A)
	if out := c.Run(c.A, "crm_mon -1"); strings.Contains(out, "Failed") {
		c.T.Fatalf("an action has failed:\n%s", out)
	}
}

func (c Cluster) unpromoted(m Machine) {
	c.T.Helper()
	c.waitFor(m, "it is an unpromoted instance", `crm_mon -1 | grep "Unpromoted: .*`+c.name(m)+`"`)
}

const queryScore = "crm_attribute -l reboot -n master-r0 -G -q"

func (c Cluster) canBePromoted(m Machine) {
	c.T.Helper()
	c.unpromoted(m)
	c.waitFor(m, "it has the score of a fresh replica", `[ "$(`+queryScore+`)" = 100 ]`)
}

func (c Cluster) standby(m Machine, value string) {
	c.T.Helper()
	c.Run(m, "crm_attribute -t nodes -N "+c.name(m)+" -n standby -v "+value)
}

// write stores new data, and returns its checksum.
func (c Cluster) write(m Machine) string {
	c.T.Helper()
	c.Run(m, "head -c "+dataSize+" /dev/urandom >/tmp/data && "+c.Store)
	return c.Run(m, "md5sum </tmp/data")
}

func (c Cluster) holds(m Machine, sum, after string) {
	c.T.Helper()
	c.Run(m, c.Load)
	if got := c.Run(m, "head -c "+dataSize+" /tmp/device | md5sum"); got != sum {
		c.T.Fatalf("%s lacks flushed writes after %s", c.name(m), after)
	}
}

// Play runs the scenario. Pacemaker must have r0 as a promotable clone with force=yes, and srv.
func (c Cluster) Play() {
	c.Run(c.A, "systemctl reload marsd")
	c.Undisturbed()
	for _, step := range []func(){c.plannedMove, c.plannedShutdown, c.fencedNodeReturns} {
		begin := time.Now()
		step()
		c.T.Logf("step done in %.0f s", time.Since(begin).Seconds())
	}
}

// plannedMove moves the role to hostb, which lags for longer than demote and promote may take.
func (c Cluster) plannedMove() {
	timeouts := func(value string) {
		for _, action := range []string{"demote", "promote"} {
			c.Run(c.A, `cibadmin --modify --xml-text '<op id="r0-`+action+`-interval-0s" timeout="`+value+`"/>'`)
		}
	}
	timeouts("20s")
	c.Run(c.A, slowLine)
	sum := c.write(c.A)
	c.standby(c.A, "on")
	c.RunsOn(c.B)
	c.holds(c.B, sum, "a planned move")
	timeouts("180s")
	c.standby(c.A, "off")
	c.canBePromoted(c.A)
}

// plannedShutdown stops Pacemaker and marsd on hostb while hosta lags. As in a shutdown, only the order of the units makes
// marsd wait for Pacemaker.
func (c Cluster) plannedShutdown() {
	c.Run(c.B, "marsadm set-traffic-limit log 200")
	sum := c.write(c.B)
	c.Run(c.B, "systemctl stop pacemaker corosync marsd")
	c.RunsOn(c.A)
	c.holds(c.A, sum, "a shutdown of the primary")
	c.Run(c.B, "systemctl start marsd corosync pacemaker && "+fastLine)
	c.canBePromoted(c.B)
}

// fencedNodeReturns switches hosta off with writes that hostb lacks. hosta returns diverged, and is not promoted before it
// is a replica again.
func (c Cluster) fencedNodeReturns() {
	c.Run(c.A, slowLine)
	c.write(c.A)
	c.A.SwitchOff()
	c.waitFor(c.B, "Pacemaker fences hosta", "test -e /run/switch-off-hosta")
	if role := c.Run(c.B, "marsadm view-is-primary r0"); role != "0" {
		c.T.Fatalf("hostb is primary before hosta is fenced: is-primary is %s", role)
	}
	c.Run(c.B, "touch /run/is-off-hosta")
	c.RunsOn(c.B)
	sum := c.write(c.B)

	c.A.SwitchOn()
	c.Run(c.A, "systemctl start corosync pacemaker && "+fastLine)
	c.unpromoted(c.A)
	c.RunsOn(c.B)
	c.standby(c.B, "on")
	c.waitFor(c.B, "it is demoted", "[ $(marsadm view-is-primary r0) = 0 ]")
	c.Run(c.B, "crm_resource --wait")
	if score, status := c.A.Shell(queryScore); status == 0 || c.Run(c.A, "marsadm view-is-primary r0") != "0" {
		c.T.Fatalf("the diverged hosta was promoted, or has a score: %s", score)
	}
	c.standby(c.B, "off")
	c.RunsOn(c.B)
	c.holds(c.B, sum, "the return of hosta")

	c.Run(c.A, "marsadm invalidate r0 --yes")
	c.canBePromoted(c.A)
	c.standby(c.B, "on")
	c.RunsOn(c.A)
	c.holds(c.A, sum, "the move back")
}
