package schema

import "mars/internal/format/value"

// Pools, and the disks that marsd makes in them. No path of a request names a host, so a backup node cannot make one.
var (
	Pool = ofHostKey("actual-H/pool-NAME", jsonType[PoolState]("JSON object"), marsd, Ours,
		"the pool NAME of H: its kind, labels, limit and use ([POOLS](../storage/POOLS.md))")
	Placed = ofResource("resource-R/placement", jsonType[Placement]("JSON object"),
		marsdAnd("create-resource --size, set-copies, move, leave-resource"), Ours,
		"the replicas of R in pools. Each of their nodes makes its disks and becomes a member")
	DiskOrder = ofResource("resource-R/pool-order", jsonType[OrderedDisk]("JSON object"),
		by("resize, add-volume --size"), Ours,
		"each replica in a pool enlarges the disk of a volume, or makes one for a new volume")
	PoolReport = ofMember("resource-R/pooled-H", jsonType[DiskReport]("JSON object"), marsd, Ours|Authored,
		"the answer of H to `placement` and `pool-order`")
	Transfer = ofMember("resource-R/actual-H/transfer", jsonType[TransferReport]("JSON object"), marsd, Ours,
		"how far H has copied the snapshots and the recovery window of the replica that it replaces")
	Release = ofResourceKey("resource-R/defaults/release-KEY", jsonType[ReleasedDisks]("JSON object"),
		marsdAnd("delete-resource, move, remove-volume"), Ours,
		"a node deletes its pool disks with this key when they are not used any more, and then this link")
	WantedCopies = ofResource("resource-R/defaults/copies", jsonType[CopyPolicy]("JSON object"), by("create-resource --size, set-copies"), Ours,
		"how many copies R has to have, where, and when the primary replaces one. Missing: as many as `placement` has")
	Overdue = ofResourceKey("resource-R/defaults/overdue-KEY", jsonType[OverdueCopy]("JSON object"), marsd, Ours,
		"the primary does not wait for the copy on the node KEY any more ([POOL-DETAILS](../reference/POOL-DETAILS.md)); since version 0.5")
	Resyncing = ofMember("resource-R/local-H/resyncing", boolean, marsd, EndsWithMember,
		"1: marsd invalidates its copy, and keeps the disk closed meanwhile (before 0.7 by the switches); "+
			"0: it has cancelled the invalidation, because data could be lost; since version 0.5")
	MoveEnd = ofResource("resource-R/defaults/move-end", jsonType[MoveRemoval]("JSON object"), by("move"), Ours,
		"which replica an unfinished move removes, and which of its switches were on; since version 0.5")
	Activation = ofResource("resource-R/defaults/activation", onOff, by("create-resource --size, set-activation"), Ours,
		"0: udev activates no volume group and no RAID on the devices of R; missing: it does")
	Incomplete = ofResource("resource-R/defaults/incomplete", jsonType[CloneOrder]("JSON object"), by("clone, restore"), Ours,
		"R is a clone or a restore whose replicas can lack a part of the content, so a primary exports no device")
	Allocated = ofMember("resource-R/actual-H/allocated", bytes, marsd, Ours,
		"the space that the sparse pool disks of H take, rounded down by up to 3 %; a new replica needs about as much")
	CopyStopped = ofMember("resource-R/actual-H/copy-stopped", boolean, marsd, Ours,
		"1: the initial sync or resync of H waits, because the other disks of its pool need the remaining space")
	Evacuated = ofHost("defaults-H/evacuated", onOff, by("evacuate"), Ours, "H gets a new replica only from a command that names H")
	KnownPool = ofHostKey("local-H/pool-NAME", jsonType[PoolIdentity]("JSON object"), marsdAnd("reset-pool"), 0,
		"the identity of the pool NAME. Any other directory or volume group in its place makes it a broken pool")
)

// CopyPolicy is the desired state for the copies of a resource.
type CopyPolicy struct {
	Copies       int    `json:"copies"`
	Pool         string `json:"pool,omitempty"`
	Spread       string `json:"spread,omitempty"`
	ReplaceAfter int64  `json:"replace_after,omitempty"` // seconds; 0: marsd replaces no copy
	Exact        bool   `json:"exact,omitempty"`         // further copies are reported as surplus
}

// OverdueCopy is the verdict of the primary on a copy that has been away for CopyPolicy.ReplaceAfter, or whose logs
// have taken too much space.
type OverdueCopy struct {
	Stalled  string `json:"stalled,omitempty"`  // the progress at which a replacement has stalled; it counts until that changes
	GivenUp  bool   `json:"given_up,omitempty"` // no log is kept for it, and no change of the volumes waits for it
	Log      int    `json:"log,omitempty"`      // GivenUp counts while its replay is in the log with this number
	Outdated bool   `json:"outdated,omitempty"` // the primary does not have that log any more
	// ForSpace is set if the copy is not replaced, so changes of the volumes still wait for it; since version 0.6.
	ForSpace bool `json:"for_space,omitempty"`
	// Writer completes Log, because a resync can move the copy to the same number on another branch; since version 0.7.
	Writer string `json:"writer,omitempty"`
}

// GivenUp reports whether the primary has stopped keeping logs for the copy of a host.
func GivenUp(t Reader, r value.Resource, host string) bool {
	verdict := Overdue.Of(r, host).Get(t)
	if !verdict.GivenUp || Primary.Of(r).Get(t) == host {
		return false
	}
	at := Replay.Of(r, host).Get(t)
	return verdict.Log == at.Seq && (verdict.Writer == "" || verdict.Writer == at.Origin)
}

// Abandoned reports whether the primary keeps no logs for the copy of a host, and does not expect it back.
func Abandoned(t Reader, r value.Resource, host string) bool {
	return GivenUp(t, r, host) && !Overdue.Of(r, host).Get(t).ForSpace
}

// MoveRemoval is the last stage of a move, or of its cancellation.
type MoveRemoval struct {
	Move string   `json:"move"`         // ID of the new replica; the link counts while that replaces another one
	Host string   `json:"host"`         // whose replica is removed
	On   []string `json:"on,omitempty"` // names of the switches that the move turns off
}

// CloneOrder describes an incomplete clone. A restore is a clone whose source is an archive.
type CloneOrder struct {
	Creator  string `json:"creator"`            // as in the Placement; the request does not apply to a later resource of that name
	Source   string `json:"source"`             // the resource, or the target of the archive, which is no valid name of a resource
	Moment   string `json:"moment,omitempty"`   // for --at of a repeated command; "": the present
	Snapshot string `json:"snapshot,omitempty"` // of the source, on the primary of the clone
	Token    string `json:"token,omitempty"`    // of the one copy that may write

	Restore RestoreOrder `json:"restore,omitzero"`
}

// RestoreOrder is the part of a CloneOrder about an archive.
type RestoreOrder struct {
	At    string `json:"at"`    // the position that the options have meant
	Chain string `json:"chain"` // the chain that has this position

	// The options, for a repeated command.
	Resource        string `json:"resource,omitempty"`
	Branch          string `json:"branch,omitempty"`
	StoredBefore    string `json:"stored_before,omitempty"`
	KeyFile         string `json:"key_file,omitempty"`
	CredentialsFile string `json:"credentials_file,omitempty"`
}

// IsRestore reports whether the source is an archive.
func (o CloneOrder) IsRestore() bool { return o.Restore.Chain != "" }

// Continues reports whether the request may complete an earlier one: it clones the same resource, or restores the same
// recovery point.
func (o CloneOrder) Continues(earlier CloneOrder) bool {
	if o.IsRestore() {
		return o.Restore.At == earlier.Restore.At && o.Restore.Chain == earlier.Restore.Chain
	}
	return o.Source == earlier.Source
}

// Describe returns what the resource is, for messages.
func (o CloneOrder) Describe() string {
	if o.IsRestore() {
		return "an incomplete restore from " + o.Source
	}
	return "an incomplete clone of " + o.Source
}

// CloneOf returns the order of a resource, and whether that is an incomplete clone.
func CloneOf(t Reader, r value.Resource) (CloneOrder, bool) {
	if order, ok := Incomplete.Of(r).Lookup(t); ok && order.Creator == Placed.Of(r).Get(t).Creator {
		return order, true
	}
	return CloneOrder{}, false
}

// PoolIdentity is what a node remembers of a pool.
type PoolIdentity struct {
	Place string `json:"place,omitempty"` // as in the settings; the record counts only for that
	ID    string `json:"id,omitempty"`
	Used  bool   `json:"used,omitempty"` // the pool has had a disk
}

// PoolState is the status of a pool. Sizes are bytes.
type PoolState struct {
	Build    string            `json:"build"` // the link counts while this is the buildtag of its node
	Kind     string            `json:"kind"`
	Labels   map[string]string `json:"labels,omitempty"`
	Limit    int64             `json:"limit"`
	Used     int64             `json:"used"`               // sum of the sizes of the disks
	Free     int64             `json:"free"`               // for further disks
	Backing  int64             `json:"backing"`            // free space of the file system, volume group or thin pool
	Reserve  int64             `json:"reserve,omitempty"`  // part of Backing that new replicas leave to the other disks
	Arriving int64             `json:"arriving,omitempty"` // data that new replicas still have to copy
	Low      bool              `json:"low,omitempty"`
	Disks    int               `json:"disks"`
	Unused   int               `json:"unused,omitempty"`  // disks that belong to no replica
	Example  string            `json:"example,omitempty"` // path of one of them
	Problem  string            `json:"problem,omitempty"`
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
	Added    bool   `json:"added,omitempty"`    // after the creation, so it begins with an initial sync
	Queued   bool   `json:"queued,omitempty"`   // it makes up for a missing copy, and takes its turn with others of that kind
	Inherits string `json:"inherits,omitempty"` // the host of that copy, whose settings it begins with

	// These belong to an unfinished move.
	Retention string `json:"retention,omitempty"` // of the old replica, which the new one begins with
	Transfer  string `json:"transfer,omitempty"`  // token of the request to copy the snapshots and the recovery window of the old replica
	Relieve   bool   `json:"relieve,omitempty"`   // another member has to begin the desired archive of the old replica

	Protect bool `json:"protect,omitempty"` // the host protects its recovery window when the move has ended, unless it has its own setting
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
func TransferTo(t Reader, r value.Resource, to PlacedReplica) TransferReport {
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
	Lost    bool   `json:"lost,omitempty"` // the pool works, and lacks a disk of the replica
	Used    bool   `json:"used,omitempty"` // the node has been a member with these disks, so they may have data
}

// ReleasedDisks is the request to delete pool disks.
type ReleasedDisks struct {
	Host    string `json:"host"`
	Pool    string `json:"pool"`
	Problem string `json:"problem,omitempty"` // why Host has not deleted them
	// Only limits the request to some disks of a replica: its ID, and the token of each further disk, with blanks
	// between.
	Only string `json:"only,omitempty"`
}
