package rules

import (
	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/state/message"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// PlanDeparted deletes the status links of hosts that have left the cluster before limit, and the messages of other hosts about the
// connection with them. Only the tombstone of the address stays. marsd on such a host may have written links even after leave-cluster.
func PlanDeparted(snap *symlinktree.Snapshot, node string, limit symlinktree.Stamp) (batch []change.Op) {
	for at, e := range schema.Address.In(snap.Dir(schema.AddressDir.Path)) {
		host := at.Host
		if host == node || !e.IsDeleted() || e.Stamp >= limit {
			continue
		}
		for _, dir := range snap.Dirs("") {
			own := dir == schema.HostStatusDir.Of(host).Path || dir == schema.HostDefaultsDir.Of(host).Path
			if own && len(snap.Dir(dir)) == 0 {
				batch = append(batch, change.Rmdir(dir))
			}
			for _, l := range snap.List(dir) {
				if key, _, _ := message.KeyOf(l.Path); own || schema.HostStatusDir.Matches(dir) && key == message.KeyConnection+host {
					batch = append(batch, change.Delete(l.Path))
				}
			}
		}
	}
	return batch
}
