package rules

import (
	"fmt"

	"mars/cluster/command/change"
	"mars/cluster/model/refusal"
	"mars/cluster/model/remote"
	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// PlanSwitches turns all four switches on or off, in the order of up and down.
func PlanSwitches(r symlinktree.Resource, host string, on bool) []change.Op {
	order := []schema.Flag{schema.AllowReplay, schema.AllowSync, schema.Connect, schema.Attach}
	if on {
		order = []schema.Flag{schema.Attach, schema.Connect, schema.AllowSync, schema.AllowReplay}
	}
	return lists.Map(order, func(sw schema.Flag) change.Op { return change.Set(sw.Of(r, host).To(on)) })
}

// PlanSetSwitch sets a switch, for host or for all hosts that have it. A switch that is on already stays as it is. One
// that is off gets a new stamp, so that this command wins over an older opposite one that is still in transit.
func PlanSetSwitch(t symlinktree.Reader, r symlinktree.Resource, host string, sw schema.Flag, on, global bool) (batch []change.Op, already bool) {
	hosts := []string{host}
	if global {
		hosts = nil
		for _, dir := range ResourceDirs(t, r) {
			if at, ok := schema.TodoDir.Row.Match(dir); ok && sw.Of(r, at.Host).Exists(t) {
				hosts = append(hosts, at.Host)
			}
		}
	}
	for _, h := range hosts {
		if link := sw.Of(r, h); !on || !link.Get(t) {
			batch = append(batch, change.Set(link.To(on)))
		}
	}
	return batch, len(batch) == 0
}

// CheckResumeSync refuses a resync without a primary, or from one in emergency mode.
func CheckResumeSync(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	p := schema.Primary.Of(r).Get(t)
	if p == "" || p == symlinktree.NoHost {
		return refusal.New(fmt.Sprintf("marsadm primary %s on the member with the right data", r),
			"it has no designated primary to sync from")
	}
	if p != host && schema.HasEmergency.Of(r, p).Get(t) {
		return refusal.New("free space on "+p+" and wait until it is over", "its primary %s is in emergency mode", p)
	}
	return nil
}

// CheckUnused refuses to remove a device that is in use, unless forced.
func CheckUnused(t symlinktree.Reader, r symlinktree.Resource, host string, force bool) error {
	if v := schema.OpenCount.Of(r, host).Get(t); v != 0 && !force {
		users := ""
		if u, ok := schema.DeviceUsers.Of(r, host).Lookup(t); ok {
			users = ": " + u
		}
		hint := fmt.Sprintf("umount it, disconnect its clients, wait with marsadm wait-umount %s", r)
		if service.IsActive(t, r, host) {
			hint = fmt.Sprintf("its service runs there. Move the primary role, or stop the service with marsadm secondary %s", r)
		}
		if absent, ok := schema.AbsentClients.Of(r, host).Lookup(t); ok {
			users += "; disconnected by marsd, and expected to reconnect: " + absent
			hint = fmt.Sprintf("stop its clients. If a disconnected one will never use the device again: marsadm admit-clients %s", r)
		}
		return refusal.InUse.New(hint, "device is in use on %s (open-count %d)%s", host, v, users)
	}
	if force || !schema.IsPrimary.Of(r, host).Get(t) || !schema.Primary.Of(r).Is(t, host) {
		return nil
	}
	return CheckNoAttachment(t, r)
}

// CheckNoAttachment refuses while open-device or a live handover keeps the device open on a node.
func CheckNoAttachment(t symlinktree.Reader, r symlinktree.Resource) error {
	if list := remote.Attachments(t, r); len(list) > 0 {
		return refusal.InUse.New(fmt.Sprintf("stop its users, then marsadm close-device %s there", r), "the device is open on %s", list[0].Host)
	}
	return nil
}
