package checksums

import (
	"mars/cluster/daemon/replica"
	"mars/cluster/model/verifystate"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// action is what happens to the checksums of a disk.
type action int

const (
	keep action = iota // they stay as they are
	fill
	dropAsOff
	dropForSpace
)

// facts is what a round knows about an open disk.
type facts struct {
	device.ChecksumStatus
	size       int64
	wanted     bool // the setting is on
	consistent bool // the disk has the content of its log position
	lacksSpace bool
	// revertsEdit tells that healing may have reverted a part of an offline edit. The checksums stay until a scrub has
	// reverted the rest.
	revertsEdit bool
}

func readFacts(s *symlinktree.Snapshot, r *replica.Replica, f *plan.Facts, eng *device.Engine) facts {
	in := plan.ReadMemberState(s, r.Res, r.Node)
	return facts{
		ChecksumStatus: eng.Checksums(),
		size:           eng.Size(),
		wanted:         schema.Checksums.Of(r.Res).Get(s),
		consistent:     in.Consistent(),
		lacksSpace:     f.Space.IsShort(),
		revertsEdit:    eng.Counters().HealedBlocks > 0 && verifystate.EditOf(s, r.Res, r.Node) == verifystate.EditSuspected,
	}
}

func (f facts) isComplete() bool { return f.Covered == f.size }

// decide returns what has to happen.
func (f facts) decide() action {
	switch {
	case f.revertsEdit && f.isComplete():
		return keep
	case !f.wanted && f.Kept:
		return dropAsOff
	case f.lacksSpace && f.Kept:
		return dropForSpace
	case f.wanted && !f.lacksSpace && f.consistent && !f.isComplete():
		return fill
	}
	return keep
}

// coverage returns the value of the link of the member; false if it has no such link.
func (f facts) coverage() (schema.ChecksumCoverage, bool) {
	share := schema.ChecksumCoverage{Percent: 100, NoSpace: f.lacksSpace && !f.Kept}
	if !f.isComplete() {
		share.Percent = min(99, int64(100*float64(f.Covered)/float64(f.size)))
	}
	return share, f.wanted && f.consistent
}
