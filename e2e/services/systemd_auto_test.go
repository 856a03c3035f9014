//go:build e2e

package services

import (
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestSystemdAutoFailover: under a real systemd, a file system and an address follow the role without a command.
func TestSystemdAutoFailover(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needSystemd(t)
	c := rig.NewCluster(t, 3, rig.WithNetwork())
	a, b := c.Nodes[0], c.Nodes[1]
	disk := a.Disk("disk", 16*rig.MiB)
	rig.Tool(t, "mkfs.ext4", "-q", disk)
	a.CreateResource(disk)
	b.JoinResource(b.Disk("disk", 16*rig.MiB))
	on := map[*rig.Node]*machine{a: boot(a), b: boot(b)}
	for n := range on {
		writeTemplates(n, watchTemplates, stackTemplates, map[string]string{
			"app-@{res}.service": strings.Replace(stackTemplates["app-@{res}.service"], "[Unit]", "[Unit]\nWants=address-@{res}.service", 1),
			// It does not need the device, so only marsadm keeps it from running twice.
			"address-@{res}.service": "[Unit]\nPartOf=run-srv-@{res}.mount\n[Service]\nExecStart=sleep infinity\n",
		})
	}
	await := func(n *rig.Node, what string, active bool) {
		t.Helper()
		defer func() {
			if t.Failed() {
				t.Log(on[n].run("systemctl", "status", "--all", "*r0*"))
			}
		}()
		testutil.WaitFor(t, serviceLimit, n.Name+" "+what, func() bool {
			states, _ := on[n].run("systemctl", "is-active", "app-r0", "address-r0", "run-srv-r0.mount", "nbd-r0")
			count := strings.Count("\n"+states, "\nactive")
			return (active && count == 4) || (!active && count == 0)
		})
	}
	arm := func(primary, standby *rig.Node, setting string) {
		t.Helper()
		primary.Adm("set-auto-failover", "r0", setting, "--min-copies=1")
		primary.WaitFor("has a standby", func() bool {
			return strings.Contains(primary.Res("actual-"+primary.Name+"/role-record"), `"node":"`+standby.Name)
		})
		primary.Adm("wait-cluster")
	}
	a.Adm("set-systemd-unit", "r0", "DEFAULT")
	a.Adm("set-sync-mode", "r0", "sync", "1")
	a.Adm("set-voters", a.Name, b.Name, c.Nodes[2].Name)
	arm(a, b, "on")
	b.Adm("systemd-trigger", "r0")
	await(a, "runs the services", true)

	arm(a, b, "pause")
	c.Isolate(a)
	await(a, "stops its services while it is cut off", false)
	c.Heal()
	await(a, "has kept the role, and starts them again", true)

	arm(a, b, "on")
	c.Isolate(a)
	await(b, "takes the services over", true)
	await(a, "stops them without knowing its successor", false)
	c.Heal()

	arm(b, a, "on")
	b.Kill()
	on[b].off()
	await(a, "takes the services back", true)
	on[b] = boot(b)
	b.Adm("systemd-trigger-extern", "r0") // its links still say that it has the device
	b.Start()
	arm(a, b, "on")
	if started, _ := on[b].run("systemctl", "show", "--value", "-p", "ExecMainStartTimestampMonotonic", "address-r0"); started != "0" {
		t.Errorf("the rebooted old primary has started its services at %s", started)
	}
}
