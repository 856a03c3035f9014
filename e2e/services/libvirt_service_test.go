//go:build e2e

package services

import (
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestLibvirtService follows the recipe of VIRTUAL-MACHINES for a guest that is a service. The guest boots once after
// a crash of QEMU, after a handover, and after the death of its host.
func TestLibvirtService(t *testing.T) {
	const data = "/dev/mars/r0.data"
	hosts := newHypervisors(t, 3)
	a, b := hosts[0], hosts[1]
	replicate(countBoots, hosts)
	r := readRecipe(t, "docs/integrate/VIRTUAL-MACHINES.md", "Restart a guest after a failover")
	unit := strings.Replace(r.files["ini"], "timeout 60", "timeout 1", 1) // this guest ignores a shutdown
	for _, h := range []hypervisor{a, b} {
		h.do("rm /etc/systemd/system/marsd.service") // setup enables the unit
		h.do("mkdir -p /srv/mars && marsadm setup --dir /srv/mars --ip " + h.addr)
		rig.WriteFile(t, h.Path("/etc/systemd/system/guest.service"), 0o644, unit)
		for _, s := range r.commands {
			h.do(s.command)
		}
	}
	rig.WriteFile(t, a.Path("/root/cluster.yaml"), 0o600, ofPair(r).files["yaml"])
	a.do("marsadm attach-fuse r0 && marsadm apply --wait /root/cluster.yaml")
	a.awaitBoots(data, 1)

	a.do("virsh destroy guest")
	a.awaitBoots(data, 2)

	b.do("marsadm primary r0")
	b.awaitBoots(data, 3)
	a.do("virsh domstate guest | grep 'shut off'")

	b.do("sync " + data)
	testutil.WaitFor(t, time.Minute, "a standby", func() bool {
		out, _ := b.shell.Run("marsadm status")
		return strings.Contains(out, "would fail over to hosta")
	})
	b.Off()
	a.awaitBoots(data, 4)
}
