package member

import (
	"mars/cluster/model/diskstate"
	"mars/cluster/model/failover"
	"mars/cluster/model/message"
	"mars/cluster/model/pool"
	"mars/cluster/model/service"
	"mars/cluster/model/setting"
	"mars/cluster/model/trust"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
)

// This file is the table of the defects. Their order is their rank: the gravest comes first.

// row describes a defect.
type row struct {
	name    string // in the manual
	text    string // a clause about the member, for messages
	effects effects
	holds   func(State) bool   // it must not ask for another Defect, which would change the order of initialization
	explain func(State) string // a more exact clause than text; it can be nil
}

// effects has the effect of a defect on each use. A use that a row does not name is not affected.
type effects [useCount]Effect

// table has the row of each Defect at its index.
var table []row

// define appends a row to the table.
func define(r row) Defect {
	table = append(table, r)
	return Defect(len(table) - 1)
}

// The defects with which a member is never chosen as primary.
var (
	Unreachable = define(row{
		name:    "unreachable",
		text:    "it is unreachable",
		effects: effects{Primary: Forbids, Standby: Forbids, Supply: Forbids, Copy: Forbids, Vote: Forbids},
		holds:   func(s State) bool { return s.res.observer != nil && s.res.observer.Silent(s.Host) },
	})
	Stopping = define(row{
		name:    "stopping",
		text:    "its marsd is stopping",
		effects: effects{Primary: Forbids, Standby: Forbids},
		holds:   func(State) bool { return false }, // only marsd itself knows that
	})
	BackupNode = define(row{
		name:    "backup node",
		text:    "it is a backup node",
		effects: effects{Primary: Forbids, Standby: Forbids, Copy: Forbids},
		holds:   func(s State) bool { return trust.IsBackup(s.res.tree, s.Host) },
	})
	// Untrusted: a backup node could change blocks unnoticed.
	Untrusted = define(row{
		name:    "untrusted source",
		text:    "it is a backup node that no member has named as a source",
		effects: effects{Primary: Forbids, Standby: Forbids, Supply: Forbids, Copy: Forbids},
		holds:   func(s State) bool { return !trust.MaySupply(s.res.tree, s.res.name, s.Host) },
	})
	// Unconfirmed: the machine was reinstalled or restored, so its disk may be empty or old.
	Unconfirmed = define(row{
		name:    "unconfirmed",
		text:    "its disk is not known to be a replica",
		effects: effects{Primary: Forbids, Standby: Forbids, Supply: Forbids, Copy: Forbids, Vote: Forbids},
		holds: func(s State) bool {
			return s.is(schema.Unconfirmed) && schema.Disk.Of(s.res.name, s.Host).Exists(s.res.tree)
		},
	})
	OtherDisk = define(row{
		name:    "foreign disk",
		text:    "its disk is not the one that it has written",
		effects: effects{Primary: Forbids, Standby: Forbids, Supply: Forbids, Copy: Forbids, Vote: Forbids},
		holds:   func(s State) bool { return schema.DiskDiffers.Of(s.res.name, s.Host).Get(s.res.tree).Differ != 0 },
	})
	// TreeFault: its links are out of date, and it accepts no commands.
	TreeFault = define(row{
		name:    "unwritable tree",
		text:    "it cannot write its cluster metadata",
		effects: effects{Primary: Forbids, Standby: Forbids, Copy: Forbids},
		holds:   func(s State) bool { return treeFault(s) != "" },
		explain: func(s State) string { return "it cannot write its cluster metadata: " + treeFault(s) },
	})
	// Inconsistent: a resync has not finished. One that only adds later volumes counts as LacksVolumes.
	Inconsistent = define(row{
		name:    "inconsistent",
		text:    "it is not consistent",
		effects: effects{Primary: Forbids, Standby: Forbids, Supply: Forbids, Copy: Forbids, Vote: Forbids},
		holds:   func(s State) bool { return !s.Synced() && len(s.LackingVolumes()) == 0 },
	})
	NoPosition = define(row{
		name:    "no position",
		text:    "it has no replay position",
		effects: effects{Primary: Forbids, Standby: Forbids, Supply: Forbids, Copy: Forbids, Vote: Forbids},
		holds: func(s State) bool {
			return schema.Replay.Of(s.res.name, s.Host).Read(s.res.tree).State != schema.Present
		},
	})
	// LogRefused: the next log does not continue what the disk has.
	LogRefused = define(row{
		name:    "log refused",
		text:    "its replay has refused a log",
		effects: effects{Primary: Forbids, Standby: Forbids, Copy: Forbids},
		holds:   func(s State) bool { return s.RefusedLog() != "" },
	})
)

// The defects with which a promotion costs data.
var (
	Diverged = define(row{
		name:    "split brain",
		text:    "it is on another branch",
		effects: effects{Primary: NeedsDecision, Standby: Forbids, Supply: Forbids, Copy: Forbids, Vote: Forbids},
		holds:   State.diverged,
	})
	// OtherVolumes: the sides of a split brain have changed the volumes. A forced promotion keeps those of this member.
	OtherVolumes = define(row{
		name:    "other volumes",
		text:    "its volumes differ from those of the resource",
		effects: effects{Primary: NeedsDecision, Standby: Forbids, Supply: Forbids, Copy: Forbids, Vote: Forbids},
		holds:   func(s State) bool { return s.message(message.KeyVolumes).Text != "" },
	})
	// LacksVolumes: a promotion would remove that volume from the resource.
	LacksVolumes = define(row{
		name:    "lacks a volume",
		text:    "it lacks a volume",
		effects: effects{Primary: NeedsDecision, Standby: Forbids, Copy: Forbids, Vote: Forbids},
		holds:   func(s State) bool { return len(s.LackingVolumes()) > 0 },
		explain: func(s State) string { return "it lacks the volume " + s.LackingVolumes()[0].Name },
	})
	// MissesUnlogged: it lacks writes that are in no log.
	MissesUnlogged = define(row{
		name:    "behind emergency mode",
		text:    "it needs a full resync",
		effects: effects{Primary: NeedsDecision, Standby: Forbids, Supply: Forbids, Copy: Forbids, Vote: Forbids},
		holds:   func(s State) bool { return !s.is(schema.IsPrimary) && s.res.readHistory().GapBehind(s.Host) != "" },
	})
	Protected = define(row{
		name:    "protected",
		text:    "it protects its recovery window",
		effects: effects{Primary: NeedsDecision, Standby: Forbids},
		holds: func(s State) bool {
			return s.is(schema.Protected) || setting.Protection.InForce(s.res.tree, s.res.name, s.Host)
		},
	})
	LogDamaged = define(row{
		name:    "own log damaged",
		text:    "its own log is damaged",
		effects: effects{Primary: NeedsDecision, Standby: Forbids},
		holds: func(s State) bool {
			return hasValue(schema.LogDamage.Of(s.res.name, s.Host).Read(s.res.tree).State)
		},
	})
	ReplayStopped = define(row{
		name:    "replay stopped",
		text:    "its replay has stopped with an error",
		effects: effects{Primary: NeedsDecision, Standby: Forbids, Copy: Forbids},
		holds:   func(s State) bool { return schema.ReplayCode.Of(s.res.name, s.Host).Get(s.res.tree).Code < 0 },
	})
	// DiskDown: marsd goes on without the disk.
	DiskDown = define(row{
		name:    "disk failed",
		text:    "its disk has failed",
		effects: effects{Primary: NeedsDecision, Standby: Forbids, Supply: Demotes, Copy: Forbids},
		holds:   func(s State) bool { return diskstate.Of(s.res.tree, s.res.name, s.Host).Lasting },
	})
	// DiskFails: the disk returns errors, is full or hangs. That can be brief, so a standby stays one until it is
	// DiskDown.
	DiskFails = define(row{
		name:    "disk fails",
		text:    "its disk fails",
		effects: effects{Primary: NeedsDecision, Standby: Demotes, Supply: Demotes, Copy: Forbids},
		holds:   func(s State) bool { return diskstate.Of(s.res.tree, s.res.name, s.Host).Kind != "" },
	})
	CannotOpen = define(row{
		name:    "disk cannot be opened",
		text:    "its disk cannot be opened",
		effects: effects{Primary: NeedsDecision, Standby: Forbids, Supply: Forbids, Copy: Forbids, Vote: Forbids},
		holds:   func(s State) bool { return !s.is(schema.IsAttached) && s.DiskMessage().Text != "" },
	})
	// WrongContent: it supplies no block of the ranges that State.WrongIn names.
	WrongContent = define(row{
		name:    "wrong content",
		text:    "a scrub has found its copy different",
		effects: effects{Primary: Demotes, Standby: Forbids, Supply: Demotes, Copy: Forbids},
		holds:   func(s State) bool { return verifystate.HasWrongContent(s.Verdict()) },
	})
	Outdated = define(row{
		name:    "needs a resync",
		text:    "it needs a resync, because the logs that it needs are deleted",
		effects: effects{Primary: Demotes, Standby: Forbids, Copy: Forbids},
		holds:   func(s State) bool { return pool.Outdated(s.res.tree, s.res.name, s.Host) },
	})
)

// The circumstances that make a member a worse primary, although its promotion loses nothing.
var (
	// Detached: the administrator has switched the disk off. It is Closed as soon as marsd has followed.
	Detached = define(row{
		name:    "detached",
		text:    "its disk is detached",
		effects: effects{Primary: NeedsDecision, Standby: Forbids},
		holds:   func(s State) bool { return !s.is(schema.Attach) },
	})
	ServiceUnfit = define(row{
		name:    "cannot run the service",
		text:    "it cannot run the service",
		effects: effects{Primary: Demotes, Standby: Forbids},
		holds:   func(s State) bool { return whyServiceUnfit(s) != "" },
		explain: func(s State) string { return "it cannot run the service: " + whyServiceUnfit(s) },
	})
	// ServiceFault: the member stays a standby, because it can still confirm writes, and the fault can end at any time.
	ServiceFault = define(row{
		name:    "fails a health test",
		text:    "it fails a health test of the service",
		effects: effects{Primary: Demotes, Standby: Demotes},
		holds:   func(s State) bool { return service.FaultOf(s.res.tree, s.res.name, s.Host) != "" },
	})
	ServiceFailed = define(row{
		name:    "service has failed",
		text:    "the service has failed on it",
		effects: effects{Primary: Demotes, Standby: Demotes},
		holds:   func(s State) bool { return serviceFailure(s) != "" },
	})
	NoLogSpace = define(row{
		name:    "no space for logs",
		text:    "its space for logs is used up",
		effects: effects{Primary: Demotes, Standby: Demotes},
		holds:   func(s State) bool { return s.is(schema.HasEmergency) },
	})
	Paused = define(row{
		name:    "paused",
		text:    "its fetching or replay is paused",
		effects: effects{Primary: Demotes, Standby: Forbids, Vote: Forbids},
		holds:   func(s State) bool { return !s.is(schema.Connect) || !s.is(schema.AllowReplay) },
		explain: whatIsPaused,
	})
	Delayed = define(row{
		name:    "replay delayed",
		text:    "its replay is delayed",
		effects: effects{Primary: Demotes, Standby: Forbids},
		holds:   func(s State) bool { return schema.ReplayDelay.Of(s.res.name, s.Host).Get(s.res.tree) > 0 },
	})
	// Drained: the node may be switched off at any time.
	Drained = define(row{
		name:    "drained",
		text:    "it is drained",
		effects: effects{Primary: Demotes, Standby: Demotes},
		holds:   func(s State) bool { return failover.Drained(s.res.tree, s.Host) },
	})
	// DiskError: the disk still works, except for some sectors.
	DiskError = define(row{
		name:    "disk error",
		text:    "its disk has had an error",
		effects: effects{Primary: Demotes, Standby: Demotes, Supply: Demotes, Copy: Forbids},
		holds:   func(s State) bool { return s.DiskError() != "" },
	})
	Unreadable = define(row{
		name:    "unreadable sectors",
		text:    "a scrub has found unreadable sectors on it",
		effects: effects{Primary: Demotes, Standby: Demotes, Copy: Demotes},
		holds:   func(s State) bool { return s.Verdict().Defect.Kind != "" },
	})
	Evacuated = define(row{
		name:    "evacuated",
		text:    "its node is evacuated",
		effects: effects{Primary: Demotes, Standby: Demotes},
		holds:   func(s State) bool { return schema.Evacuated.Of(s.Host).Get(s.res.tree) },
	})
	// Closed: that is normal for some seconds during a start or a reload.
	Closed = define(row{
		name:    "disk closed",
		text:    "its disk is closed",
		effects: effects{Primary: Demotes, Standby: Forbids, Supply: Forbids, Copy: Forbids, Vote: Forbids},
		holds:   func(s State) bool { return !s.is(schema.IsAttached) },
	})
)

// The defects that a promotion repairs.
var (
	RollingBack = define(row{
		name:    "rollback unfinished",
		text:    "it has not finished a rollback",
		effects: effects{Copy: Demotes},
		holds:   func(s State) bool { return schema.Rewinding.Of(s.res.name, s.Host).Exists(s.res.tree) },
	})
	// DirtyZone: the disk has a part of some writes, and no running replay or writeback completes them.
	DirtyZone = define(row{
		name:    "dirty zone",
		text:    "its replay has stopped between two positions",
		effects: effects{Copy: Demotes},
		holds:   staysInDirtyZone,
	})
)

// hasValue reports whether a link exists, even if it cannot be parsed.
func hasValue(state schema.State) bool { return state == schema.Present || state == schema.Broken }

func treeFault(s State) string {
	if s.res.observer == nil {
		return ""
	}
	return s.res.observer.TreeFault(s.Host)
}

func whatIsPaused(s State) string {
	if !s.is(schema.Connect) {
		return "its fetching is paused"
	}
	return "its replay is paused"
}

func whyServiceUnfit(s State) string {
	if !service.Follows(s.res.tree, s.res.name) {
		return ""
	}
	return service.WhyUnfit(s.res.tree, s.res.name, s.Host)
}

func serviceFailure(s State) string {
	report, _ := service.Answer(s.res.tree, s.res.name, s.Host)
	return report.Failure
}

func staysInDirtyZone(s State) bool {
	if schema.Replay.Of(s.res.name, s.Host).Get(s.res.tree).Len == 0 {
		return false
	}
	advances := s.is(schema.IsAttached) && (s.is(schema.IsPrimary) || s.is(schema.IsReplaying))
	return !advances
}
