package status

import (
	"mars/cluster/model/space"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// smallSpace is the size, in bytes, below which whole GiB are too coarse for the space for logs.
const smallSpace = 20 << 30

// setSpace sets the space for logs, without the reserves of marsd. The links have it in GiB, rounded down. For a small
// file system the measured space is used instead.
func (n *NodeSummary) setSpace(t symlinktree.Reader, r *NodeReport) {
	isSmall := r.TotalSpace == nil || *r.TotalSpace < smallSpace
	if isSmall && r.exactSpace {
		n.RestSpace = r.RestSpace
		n.TotalSpace = r.TotalSpace
		return
	}
	n.RestSpace = optional(t, schema.RestSpace.Of(n.Host), 1<<30)
	n.TotalSpace = optional(t, schema.TotalSpace.Of(n.Host), 1<<30)
	if n.RestSpace == nil || *n.RestSpace > 0 {
		return
	}
	n.spaceBound = "less than 1 GiB"
	if least := leastFree(t, n.Host); isSmall && least > 0 {
		n.spaceBound = "at least " + wording.SizeText(least)
	}
}

// leastFree returns how many bytes are certainly free for the logs of a host. Logs fill at most half of a room that is
// not short, and a published room is exact to an eighth.
func leastFree(t symlinktree.Reader, host string) int64 {
	room, known := space.LogRoomOf(t, host)
	if !known || room.Short {
		return 0
	}
	return (room.Bytes - room.Bytes/8) / 2
}

// SpaceBound describes a free space that RestSpace has rounded down to zero, such as "at least 448 MiB". It returns ""
// in all other cases.
func (n NodeSummary) SpaceBound() string { return n.spaceBound }
