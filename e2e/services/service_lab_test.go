//go:build e2e

package services

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/container"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// recipe is a section of the manual that sets up a service.
type recipe struct {
	commands []step
	files    map[string]string // by the language of their block
}

// ofPair changes a recipe for three copies as the manual advises for two, so that a test knows the standby, and has a
// spare node.
func ofPair(r recipe) recipe {
	r.files["yaml"] = strings.NewReplacer("copies: 3", "copies: 2", "auto-failover: on", "auto-failover: {min-copies: 1}",
		"auto-failover: {", "auto-failover: {min-copies: 1, ").Replace(r.files["yaml"])
	return r
}

func readRecipe(t testing.TB, page, heading string) recipe {
	_, text, _ := strings.Cut(string(rig.ReadFile(t, filepath.Join(rig.Repository, page))), "\n## "+heading+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	r := recipe{files: map[string]string{}}
	for _, block := range regexp.MustCompile("(?s)```(\\w+)\n(.*?)```").FindAllStringSubmatch(text, -1) {
		if block[1] == "sh" {
			r.commands = append(r.commands, blockSteps(page, 0, strings.Split(block[2], "\n"))...)
		} else {
			r.files[block[1]] = block[2]
		}
	}
	return r
}

// application has the names that a recipe uses.
type application struct {
	resource, unit, dir, address string

	logs    string // a pattern of the shell
	prepare string // runs in the root of each machine before it boots
}

// serviceMachine has the programs, a share, and room for a pool.
const serviceMachine = container.InstallBuilt + `
rm /etc/systemd/system/marsd.service # setup enables the unit
mkdir -p /archive /srv/mars; mount --bind /srv/files /archive; mount -t tmpfs -o size=6G tmpfs /srv/mars
`

// serviceLab has three machines, and a further network namespace for the client.
type serviceLab struct {
	application
	t         *testing.T
	net       *rig.Network
	machines  map[string]*container.Machine // those that are on
	terminals map[string]*container.Terminal
}

var serviceHosts = manualHosts[:3]

func bootServiceLab(t *testing.T, app application, share string) *serviceLab {
	l := &serviceLab{app, t, rig.NewNetwork(t, len(serviceHosts)+1), map[string]*container.Machine{}, map[string]*container.Terminal{}}
	for i, host := range serviceHosts {
		l.machines[host] = container.Boot(t, host, l.net.Nodes[i], serviceMachine+app.prepare, share)
		l.terminals[host] = container.NewTerminal(t, manualEnv, l.machines[host].Enter()...)
		l.run(host, "systemctl start marsd "+app.unit) // as the packages do
	}
	t.Cleanup(l.showFailure)
	return l
}

func (l *serviceLab) showFailure() {
	if !l.t.Failed() {
		return
	}
	for host := range l.machines {
		out, _ := l.terminals[host].Run("marsadm status; readlink /mars/resource-" + l.resource + "/actual-$HOSTNAME/service; " +
			"journalctl --output=short-precise | tail -n 60; tail -n 5 " + l.logs)
		l.t.Logf("--- %s\n%s", host, out)
	}
}

func (l *serviceLab) run(host, command string) string {
	l.t.Helper()
	out, status := l.terminals[host].Run(command)
	if status != 0 {
		l.t.Fatalf("%s# %s: exit status %d\n%s", host, command, status, out)
	}
	return strings.TrimSpace(out)
}

// typeAll types a command without a prompt on each machine.
func (l *serviceLab) typeAll(commands []step) {
	l.t.Helper()
	var said string
	for _, s := range commands {
		for _, host := range serviceHosts {
			if s.host == host || s.host == "" {
				said += l.run(host, withToken(s.command, said)) + "\n"
			}
		}
	}
}

// await repeats a command until it succeeds, and returns its output.
func (l *serviceLab) await(host, command string) string {
	l.t.Helper()
	return l.awaitWithin(90*time.Second, host, command)
}

func (l *serviceLab) awaitWithin(limit time.Duration, host, command string) (out string) {
	l.t.Helper()
	err := testutil.Poll(limit, host+"# "+command, func() bool {
		var status int
		out, status = l.terminals[host].Run(command + " || { sleep 0.3; false; }")
		return status == 0
	})
	if err != nil {
		l.t.Fatalf("%v\n%s", err, out)
	}
	return strings.TrimSpace(out)
}

// awaitStandby returns the member that would take over from a primary.
func (l *serviceLab) awaitStandby(primary string) string {
	l.t.Helper()
	return l.await(primary, `marsadm status | grep -m 1 -oP 'would fail over to \Khost.'`)
}

// awaitStopped waits until a host has nothing of the service.
func (l *serviceLab) awaitStopped(host string) {
	l.t.Helper()
	l.await(host, fmt.Sprintf("! systemctl is-active %s && ! grep %s /proc/mounts && ! ip address | grep -F %s/", l.unit, l.dir, l.address))
}

// addressOn returns the line of ip(8) for the virtual IP; "" if the host lacks it.
func (l *serviceLab) addressOn(host string) string {
	return l.run(host, "ip -oneline address show to "+l.address)
}

// setLine switches the port of a host "up" or "down".
func (l *serviceLab) setLine(host, state string) {
	l.net.IP("-n", l.net.Hub, "link", "set", rig.BridgePort(slices.Index(serviceHosts, host)), state)
}

// powerOff also cuts the line, because the network namespace outlives the machine.
func (l *serviceLab) powerOff(host string) {
	l.setLine(host, "down")
	l.machines[host].Off()
	delete(l.machines, host)
}

// clientCommand returns a program that runs in the network namespace of the client.
func (l *serviceLab) clientCommand(ctx context.Context, args ...string) *exec.Cmd {
	line := l.net.Enter(len(serviceHosts), args)
	return exec.CommandContext(ctx, line[0], line[1:]...)
}

// runClient returns the output of such a program.
func (l *serviceLab) runClient(limit time.Duration, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	out, err := l.clientCommand(ctx, args...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}
