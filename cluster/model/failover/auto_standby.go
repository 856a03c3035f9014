package failover

import (
	"cmp"
	"fmt"
	"slices"

	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// QuorumHint is the way out of a lost quorum.
const QuorumHint = "bring a majority of the voters back; if they are lost for good, switch them off, then: marsadm set-voters --force none"

// WhyNoStandby returns why a member may not succeed the holder of a record; "" if it may.
func WhyNoStandby(t schema.Reader, r symlinktree.Resource, record schema.RoleRecord, member string) string {
	unfit := schema.FailoverState.Of(r, member).Get(t).Unfit
	if slices.Contains(StandbyNames(record.Standbys), member) {
		return unfit
	}
	return cmp.Or(schema.FailoverState.Of(r, record.Holder).Get(t).Excluded[member], unfit, "the primary has not enrolled it")
}

// Standbys returns the members that may succeed the holder of a record.
func Standbys(t schema.Reader, r symlinktree.Resource, record schema.RoleRecord) []string {
	return lists.Filter(StandbyNames(record.Standbys), func(m string) bool { return WhyNoStandby(t, r, record, m) == "" })
}

// StandbyHint advises to turn to an enrolled member that cannot be promoted at present; "" if the record has none.
func StandbyHint(t schema.Reader, r symlinktree.Resource, record schema.RoleRecord) string {
	if len(record.Standbys) == 0 {
		return ""
	}
	node := record.Standbys[0].Node
	return fmt.Sprintf("the primary has waited for %s, so a failover to it loses the least, and needs no force if you can remove the obstacle (%s)",
		node, cmp.Or(WhyNoStandby(t, r, record, node), "it does not answer"))
}

// IsAutomatic reports whether the settings ask for a role record.
func IsAutomatic(t schema.Reader, r symlinktree.Resource) bool {
	return schema.AutoFailover.Of(r).Get(t).Enabled() && len(schema.Voters.Get(t).Nodes) > 0
}

// AloneCommand returns the command after which a primary in mode sync answers a FLUSH without the missing members.
func AloneCommand(t schema.Reader, r symlinktree.Resource) string {
	if IsAutomatic(t, r) {
		return fmt.Sprintf("marsadm set-auto-failover %s %s --min-copies=1", r, schema.AutoFailover.Of(r).Get(t).Switch)
	}
	return fmt.Sprintf("marsadm set-sync-mode %s async", r)
}
