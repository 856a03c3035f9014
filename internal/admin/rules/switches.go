package rules

import (
	"fmt"
	"path/filepath"

	"mars/cluster/status"
	"mars/internal/admin/change"
	"mars/internal/admin/refusal"
	"mars/symlinktree"
)

// PlanSwitches turns all four switches on or off, in the order of up and down.
func PlanSwitches(r symlinktree.Resource, host string, on bool) []change.Op {
	order := []string{symlinktree.SwitchAllowReplay, symlinktree.SwitchSync, symlinktree.SwitchConnect, symlinktree.SwitchAttach}
	if on {
		order = []string{symlinktree.SwitchAttach, symlinktree.SwitchConnect, symlinktree.SwitchSync, symlinktree.SwitchAllowReplay}
	}
	var batch []change.Op
	for _, sw := range order {
		batch = append(batch, change.Set(r.TodoPath(host, sw), symlinktree.SwitchValue(on)))
	}
	return batch
}

// PlanSetSwitch sets a switch, for host or for all hosts that have it. A switch that is on already stays as it is. One that is off gets a
// new stamp, so that this command wins over an older opposite one that is still on its way.
func PlanSetSwitch(t status.Tree, r symlinktree.Resource, host, name string, on, global bool) (batch []change.Op, already bool) {
	hosts := []string{host}
	if global {
		hosts = nil
		for _, d := range t.Dirs(r.Dir()) {
			if h, ok := symlinktree.HostOf(filepath.Base(d), "todo"); ok && Has(t, r.TodoPath(h, name)) {
				hosts = append(hosts, h)
			}
		}
	}
	for _, h := range hosts {
		p := r.TodoPath(h, name)
		if v, _ := t.Get(p); on && symlinktree.Switch(v) {
			continue
		}
		batch = append(batch, change.Set(p, symlinktree.SwitchValue(on)))
	}
	return batch, len(batch) == 0
}

// CheckResumeSync refuses a sync without a primary, or from one in emergency mode.
func CheckResumeSync(t status.Tree, r symlinktree.Resource, host string) error {
	p, _ := t.Get(r.PrimaryPath())
	if p == "" || p == symlinktree.NoHost {
		return refusal.New(fmt.Sprintf("marsadm primary %s on the member with the right data", r), "it has no designated primary to sync from")
	}
	if v, _ := t.Get(r.ActualPath(p, "has-emergency")); p != host && symlinktree.Switch(v) {
		return refusal.New("free space on "+p+" and wait until it is over", "its primary %s is in emergency mode", p)
	}
	return nil
}

// CheckUnused refuses to remove a device that is in use, unless forced.
func CheckUnused(t status.Tree, r symlinktree.Resource, host string, force bool) error {
	if v, _ := t.Get(r.ActualPath(host, "open-count")); symlinktree.Switch(v) && !force {
		users := ""
		if u, _ := t.Get(r.ActualPath(host, symlinktree.DeviceUsersLink)); u != "" && u != symlinktree.NoHost {
			users = ": " + u
		}
		return refusal.InUse.New(fmt.Sprintf("umount it, disconnect its clients, wait with marsadm wait-umount %s", r), "device is in use on %s (open-count %s)%s", host, v, users)
	}
	return nil
}
