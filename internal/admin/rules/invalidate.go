package rules

import (
	"fmt"
	"path/filepath"

	"mars/cluster/status"
	"mars/internal/admin/change"
	"mars/internal/admin/refusal"
	"mars/symlinktree"
)

// CheckInvalidate refuses to invalidate a replica that cannot be copied again.
func CheckInvalidate(t status.Tree, r symlinktree.Resource, host string, force bool) error {
	if !Has(t, r.DataPath(host)) {
		return refusal.NotFound.New(fmt.Sprintf("marsadm join-resource %s DISK", r), "%s does not store it", host)
	}
	if err := checkConfirmed(t, r, host); err != nil {
		return err
	}
	if err := CheckNotPrimary(t, r, host, force); err != nil {
		return err
	}
	_, err := FindSource(t, r, host)
	return err
}

// PlanDiscardReplica marks nothing of the disk as synced, and deletes the position of host and its version links from the log of the
// source on.
func PlanDiscardReplica(t status.Tree, r symlinktree.Resource, host string, src Source) []change.Op {
	batch := []change.Op{change.Set(r.SyncStatusPath(host), "0")}
	for _, e := range t.List(r.Dir()) {
		if n, h, ok := symlinktree.NumberedOf(filepath.Base(e.Path), "version"); ok && h == host && n >= src.Replay.Seq {
			batch = append(batch, change.Delete(e.Path))
		}
	}
	batch = append(batch, DeleteAll(t, r.SyncPosPath(host))...)
	return append(batch, change.Delete(r.ReplayPath(host)))
}

// CloseOrder has the switches in the order in which closeDisk turns them off.
var CloseOrder = []string{symlinktree.SwitchAttach, symlinktree.SwitchSync, symlinktree.SwitchConnect, symlinktree.SwitchAllowReplay}

// PlanRestoreSwitches returns the operations that restore the present switches of a host.
func PlanRestoreSwitches(t status.Tree, r symlinktree.Resource, host string) (back []change.Op) {
	for _, sw := range CloseOrder {
		if v, ok := t.Get(r.TodoPath(host, sw)); ok {
			back = append(back, change.Set(r.TodoPath(host, sw), v))
		}
	}
	return back
}
