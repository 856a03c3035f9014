package ops

import (
	"slices"
	"strings"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/remote"
	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// tellUnfollowed names those of the resources whose application would not continue after a failover.
func tellUnfollowed(s *control.Session, resources ...symlinktree.Resource) {
	t := s.Tree.Snapshot()
	var names []string
	for _, r := range resources {
		if !isFollowed(t, r) {
			names = append(names, string(r))
		}
	}
	if len(names) > 0 {
		s.Inform("%s: no service follows the primary, so a failover moves the device, but starts no application; "+
			"see marsadm help set-units", strings.Join(names, ", "))
	}
}

// isFollowed reports whether a resource has an application that moves with the primary role, or is used from other
// nodes than its primary. The CSI driver turns set-follow on before a pod opens the device.
func isFollowed(t *symlinktree.Snapshot, r symlinktree.Resource) bool {
	primary := schema.Primary.Of(r).Get(t)
	openElsewhere := slices.ContainsFunc(remote.Attachments(t, r), func(o remote.Attachment) bool { return o.NeedsLineTo(primary) })
	return rules.TemplatesMove(t, r) || service.FollowsAfterHold(t, r) || openElsewhere || schema.Follow.Of(r).Get(t)
}
