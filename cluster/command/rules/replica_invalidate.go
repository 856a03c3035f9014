package rules

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// CheckInvalidate refuses to invalidate a replica that cannot be copied again.
func CheckInvalidate(t symlinktree.Reader, r symlinktree.Resource, host string, force bool) error {
	if !schema.Disk.Of(r, host).Exists(t) {
		return refusal.NotFound.New(fmt.Sprintf("marsadm join-resource %s DISK", r), "%s does not store it", host)
	}
	if err := checkConfirmed(t, r, host); err != nil {
		return err
	}
	if err := CheckNotPrimary(t, r, host, force); err != nil {
		return err
	}
	_, err := FindSyncSource(t, r, host)
	return err
}

// PlanDiscardReplica marks nothing of the disk as synced, and deletes the position of host and its version links from the log of the
// source on.
func PlanDiscardReplica(t symlinktree.Reader, r symlinktree.Resource, host string, src SyncSource) []change.Op {
	batch := []change.Op{change.Set(schema.SyncStatus.Of(r, host).To(0))}
	for at, e := range schema.Version.Row.In(t.List(r.Dir())) {
		if at.Host == host && at.Seq >= src.Replay.Seq {
			batch = append(batch, change.Delete(e.Path))
		}
	}
	batch = append(batch, DeleteAll(t, schema.SyncPos.Of(r, host).Path)...)
	return append(batch, change.Delete(schema.Replay.Of(r, host).Path))
}

// CloseOrder has the switches in the order in which closeDisk turns them off.
var CloseOrder = []schema.Flag{schema.Attach, schema.AllowSync, schema.Connect, schema.AllowReplay}

// PlanRestoreSwitches returns the operations that restore the present switches of a host.
func PlanRestoreSwitches(t symlinktree.Reader, r symlinktree.Resource, host string) (back []change.Op) {
	for _, sw := range CloseOrder {
		if link := sw.Of(r, host); link.Exists(t) {
			back = append(back, change.Set(link.Path, link.Text(t)))
		}
	}
	return back
}

// IsHealthySecondary reports whether the host is a secondary without a known fault that invalidate would repair.
func IsHealthySecondary(c *status.Context) bool {
	r, primary := c.Report(c.Host), c.Designated()
	losesSplit := c.Split().Found && !slices.ContainsFunc(c.SplitSides(), func(side []string) bool {
		return slices.Contains(side, c.Host) && slices.Contains(side, primary)
	})
	advised := slices.ContainsFunc(c.Findings(r), func(f status.Finding) bool {
		return slices.Contains(strings.Split(f.On, ", "), c.Host) && status.RepairedByInvalidate.Has(f.Name)
	})
	return primary != c.Host && status.Unsynced(c.Tree, c.Resource(), c.Host) == nil && !losesSplit && !advised
}
