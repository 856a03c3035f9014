package plan

import (
	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// StepFacts describes the transitions of the worker.
type StepFacts struct {
	Promotes bool   // the running one makes this node primary
	Bypasses bool   // the running one begins emergency mode
	Failed   string // the name of the last one, if that has failed
}

// RewindFacts describes a rollback that has not begun to write.
type RewindFacts struct {
	Wanted      bool // it needs the device to be gone
	AwaitsClose bool // it waits for the removal of the device, which refuses new clients already
	InUse       bool // the device still has a client or a remote attachment
}

// PreResyncFacts describes the pre-resync snapshot.
type PreResyncFacts struct {
	Ordered bool // the link kept-state has a request that is not carried out yet
	// Unfinished is set if a restore has written the content, and was not tried since the last up or start of marsd.
	Unfinished bool
	Exists     bool // the content of the snapshot is there
	Superseded bool // the replica is consistent, at least with the volumes of the snapshot
	DiskOpen   bool
}

// PreResyncReviewFacts tells whether the pre-resync snapshot is still of use.
type PreResyncReviewFacts struct {
	HasSnapshot bool // also if that has ended
	DiskOpen    bool // only then the following fields are valid

	Exists       bool // see PreResyncFacts
	Superseded   bool // see PreResyncFacts
	JustRestored bool // the replica has neither replayed nor logged anything since its restore

	Size                  int64            // of the snapshot, in bytes
	PreResyncLayout       volume.Layout    // of the snapshot
	Layout                volume.Layout    // of the engine
	Disks                 map[string]int64 // sizes of the open disks, by volume
	RetainsRecoveryWindow bool
}

// RequestFacts describes what the requests of clients pass on their way to the engine.
type RequestFacts struct {
	Fence     failover.Fenced // zero: it is not raised
	HasDevice bool            // of this marsd or of an earlier one
}

// Fenced reports whether this node has lost the primary role while it could not write its tree.
func (f *Facts) Fenced() bool { return f.Requests != nil && f.Requests.Fence.Order != 0 }

// SyncModeFacts describes what binds this node to a sync mode.
type SyncModeFacts struct {
	Promise      schema.Promise // to its clients
	HasOwnDevice bool           // it has a device that belongs to no remote attachment
	// LeasedMembers is for how many members a FLUSH has to wait until a lease on idle clients expires; 0: there is none.
	LeasedMembers int
}
