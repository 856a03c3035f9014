package loss

import (
	"fmt"
	"strings"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Resync describes the invalidation of one replica, which is then copied again from the primary. marsd resyncs a replica
// by itself only if both Content and Past are empty.
type Resync struct {
	Res  symlinktree.Resource
	Host string
}

// Content returns which of the present data the resync would overwrite for good. dropsWrites tells that the replica
// has writes that no other member has, and that nobody saves.
func (x Resync) Content(t symlinktree.Reader, dropsWrites bool, now time.Time) Account {
	lost := Of(t, x.Res, Step{[]string{x.Host}, RightBlocks | TiedBlocks | OutnumberedBlocks}, now)
	if dropsWrites {
		lost = append(lost, Item{Writes, fmt.Sprintf("writes that only %s has", x.Host)})
	}
	return lost
}

// PreResync is the outcome of the attempt to take a pre-resync snapshot, which is known only once the disk is closed.
type PreResync struct {
	Taken     bool
	Needed    bool     // the replica has to stay promotable during its resync
	Snapshots []string // the names of the other snapshots of the replica
}

// Past returns which earlier states of the replica would not outlast the resync.
func (x Resync) Past(t symlinktree.Reader, p PreResync, now time.Time) (lost Account) {
	own := schema.ReplicaLayout.Of(x.Res, x.Host).Get(t)
	next := schema.Layout.Of(x.Res).Get(t)

	promotable := p.Taken && next.Cut(own.Size()).Same(own)
	if p.Needed && !promotable {
		text := fmt.Sprintf("the consistent state of %s, which cannot keep a pre-resync snapshot", x.Host)
		lost = append(lost, Item{ConsistentState, text})
	}

	// With retention the snapshots stay in the recovery window. Without it they rest on the pre-resync snapshot.
	retains := schema.Retained.Of(x.Res, x.Host).Exists(t)
	sameVolumes := own.Reads(next)
	snapshotsStay := sameVolumes && (retains || p.Taken)
	switch {
	case snapshotsStay:
	case retains:
		lost = append(lost, Of(t, x.Res, Step{[]string{x.Host}, Snapshots | RecoveryWindow}, now)...)
	case len(p.Snapshots) > 0:
		lost = append(lost, Item{Snapshots, fmt.Sprintf("the snapshots on %s: %s", x.Host, strings.Join(p.Snapshots, " "))})
	}
	return lost
}
