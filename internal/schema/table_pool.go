package schema

import "mars/internal/schema/value"

// Pools, and the disks that marsd makes in them. No path of an order names a host, so a backup node can give none.
var (
	Pool = ofHostKey("actual-H/pool-NAME", jsonType[PoolState]("JSON object"), marsd, Ours,
		"the pool NAME of H: its kind, labels, limit and use ([POOLS](POOLS.md))")
	Placed = ofResource("resource-R/placement", jsonType[Placement]("JSON object"),
		by("create-resource --size, move, leave-resource"), Ours,
		"the replicas of R in pools. Each of their nodes makes its disks and becomes a member")
	DiskOrder = ofResource("resource-R/pool-order", jsonType[OrderedDisk]("JSON object"),
		by("resize, add-volume --size"), Ours,
		"each replica in a pool enlarges the disk of a volume, or makes one for a new volume")
	PoolReport = ofMember("resource-R/pooled-H", jsonType[DiskReport]("JSON object"), marsd, Ours|Authored,
		"the answer of H to `placement` and `pool-order`")
	Transfer = ofMember("resource-R/actual-H/transfer", jsonType[TransferReport]("JSON object"), marsd, Ours,
		"how far H has copied the snapshots and the past of the replica that it replaces")
	Release = ofResourceKey("resource-R/defaults/release-KEY", jsonType[ReleasedDisks]("JSON object"),
		marsdAnd("delete-resource, move, remove-volume"), Ours,
		"a node deletes its pool disks with this key when they are not used any more, and then this link")
)

// PoolState is the status of a pool. Sizes are bytes.
type PoolState struct {
	Build   string            `json:"build"` // the link counts while this is the buildtag of its node
	Kind    string            `json:"kind"`
	Labels  map[string]string `json:"labels,omitempty"`
	Limit   int64             `json:"limit"`
	Used    int64             `json:"used"`    // sum of the sizes of the disks
	Free    int64             `json:"free"`    // for further disks
	Backing int64             `json:"backing"` // free space of the file system, volume group or thin pool
	Low     bool              `json:"low,omitempty"`
	Disks   int               `json:"disks"`
	Unused  int               `json:"unused,omitempty"`  // disks that belong to no replica
	Example string            `json:"example,omitempty"` // path of one of them
	Problem string            `json:"problem,omitempty"`
}

// Placement has the replicas of a resource that are in pools.
type Placement struct {
	Size     int64           `json:"size,omitempty"`    // with which the resource begins
	Block    int64           `json:"block,omitempty"`   // logical block size; 0: that of the disk of the creator
	FirstLog int             `json:"log,omitempty"`     // number of the log that begins with zeroes on all disks
	Creator  string          `json:"creator,omitempty"` // ID of the replica that creates the resource
	Pool     string          `json:"pool,omitempty"`    // the name that was asked for
	Spread   string          `json:"spread,omitempty"`
	Replicas []PlacedReplica `json:"replicas"`
}

// PlacedReplica is one replica of a Placement.
type PlacedReplica struct {
	Host     string `json:"host"`
	Pool     string `json:"pool"`
	ID       string `json:"id"`                 // random; part of the names of its disks
	Replaces string `json:"replaces,omitempty"` // the member that an unfinished move takes out
	Left     bool   `json:"left,omitempty"`     // the host has left the resource, and does not join by itself again

	// These belong to an unfinished move.
	Retention string `json:"retention,omitempty"` // of the old replica, which the new one begins with
	Transfer  string `json:"transfer,omitempty"`  // token of the order to copy the snapshots and the past of the old replica

	Protect bool `json:"protect,omitempty"` // the host protects its past when the move has ended, unless it has its own setting
}

// TransferReport is the answer to PlacedReplica.Transfer.
type TransferReport struct {
	Token string        `json:"token"`
	Phase TransferPhase `json:"phase"`
	Text  string        `json:"text,omitempty"` // the progress, or why the transfer waits or has failed
}

// TransferPhase is the state of a transfer.
type TransferPhase string

// The phases.
const (
	TransferRuns   TransferPhase = "running"
	TransferWaits  TransferPhase = "waiting" // for the replay of the old replica
	TransferDone   TransferPhase = "done"
	TransferFailed TransferPhase = "failed"
)

// Ended reports whether the transfer is done or has failed.
func (r TransferReport) Ended() bool { return r.Phase == TransferDone || r.Phase == TransferFailed }

// TransferTo returns the answer to the present order of a replica; zero if there is none.
func TransferTo(t Getter, r value.Resource, to PlacedReplica) TransferReport {
	if report := Transfer.Of(r, to.Host).Get(t); report.Token == to.Transfer {
		return report
	}
	return TransferReport{}
}

// Replacing returns the new replica of an unfinished move from a host.
func (p Placement) Replacing(host string) (PlacedReplica, bool) {
	for _, r := range p.Replicas {
		if r.Replaces == host {
			return r, true
		}
	}
	return PlacedReplica{}, false
}

// On returns the replica of a host.
func (p Placement) On(host string) (PlacedReplica, bool) {
	for _, r := range p.Replicas {
		if r.Host == host {
			return r, true
		}
	}
	return PlacedReplica{}, false
}

// OrderedDisk asks for disks of at least Size bytes for a volume.
type OrderedDisk struct {
	Token  string `json:"token"`
	Volume string `json:"volume,omitempty"`
	Size   int64  `json:"size"`
	Start  int64  `json:"start,omitempty"` // address of a new volume; 0: the volume exists
}

// DiskReport tells that a node has the disks of a replica, or why not.
type DiskReport struct {
	ID      string `json:"id"`
	Token   string `json:"token,omitempty"` // of the OrderedDisk that the report includes
	Problem string `json:"problem,omitempty"`
	NoSpace bool   `json:"no_space,omitempty"`
	Used    bool   `json:"used,omitempty"` // the node has been a member with these disks, so they can have data
}

// ReleasedDisks is the order to delete pool disks.
type ReleasedDisks struct {
	Host    string `json:"host"`
	Pool    string `json:"pool"`
	Problem string `json:"problem,omitempty"` // why Host has not deleted them
	// Only limits the order to some disks of a replica: its ID, and the token of each further disk, with blanks between.
	Only string `json:"only,omitempty"`
}
