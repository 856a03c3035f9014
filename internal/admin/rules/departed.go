package rules

import (
	"path/filepath"
	"strings"

	"mars/internal/admin/change"
	"mars/internal/message"
	"mars/symlinktree"
)

// PlanDeparted deletes the status links of hosts that have left the cluster before limit, and the messages of other hosts about the
// connection with them. Only the tombstone of the address stays. marsd on such a host may have written links even after leave-cluster.
func PlanDeparted(snap *symlinktree.Snapshot, node string, limit symlinktree.Stamp) (batch []change.Op) {
	for _, e := range snap.Dir("ips") {
		host, ok := symlinktree.HostOf(filepath.Base(e.Path), "ip")
		if !ok || host == node || !e.IsDeleted() || e.Stamp >= limit {
			continue
		}
		for _, top := range snap.Dirs("") {
			dir := filepath.Base(top)
			own := dir == symlinktree.ActualDir(host) || dir == "defaults-"+host
			if own && len(snap.Dir(dir)) == 0 {
				batch = append(batch, change.Rmdir(dir))
			}
			for _, l := range snap.List(dir) {
				if key, _, _ := message.KeyOf(l.Path); own || strings.HasPrefix(dir, "actual-") && key == message.KeyConnection+host {
					batch = append(batch, change.Delete(l.Path))
				}
			}
		}
	}
	return batch
}
