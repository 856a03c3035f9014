package plan

import (
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

const (
	// rankDelay is the head start of the standby with most log.
	rankDelay = time.Second
	// defectDelay is the head start of a standby with lesser defects.
	defectDelay = 5 * time.Second
	// keptFailovers is the number of failovers that a record lists.
	keptFailovers = 5
)

// claim decides for a member that does not hold the primary role.
func claim(f *RecordFacts) RecordPlan {
	old := f.Record
	next := schema.RoleRecord{Holder: f.Node, Phase: schema.RoleHeld, Term: old.Term + 1, Limits: old.Limits,
		Designation: f.Designation, Settings: old.Settings, Claim: max(old.Claim, f.ClaimStamp), Takeovers: old.Takeovers}
	ordered := f.ClaimStamp > old.Claim
	designated := f.Primary == f.Node && f.Designation >= old.Designation
	switch {
	case !old.Active():
		switchedOn := f.Settings.Enabled() && f.SettingsStamp > old.Settings
		needsRole := ordered || (designated && (f.Promotes || f.Logging))
		if !switchedOn || !needsRole {
			return RecordPlan{}
		}
		next.Limits, next.Settings = f.Limits, f.SettingsStamp
	case old.Phase != schema.RoleReleased:
		next.Phase, next.Former = schema.RoleClaimed, old.Holder
		return succeed(f, next, ordered, designated && f.Promotes)
	case ordered && f.Claim.Force, (ordered || (designated && f.Promotes)) && f.continuesRelease():
		if f.HolderDiskFails && !ordered && old.Holder != f.Node && f.Settings.Switch == schema.FailoverOn {
			next.Takeovers = f.withFailover(schema.CauseDisk, 0)
		}
	case f.SettingsStamp > old.Settings && !f.Settings.Enabled():
		next = old
		next.Phase, next.Settings = schema.RoleOff, f.SettingsStamp
	case f.takesBack():
		next.Designation = f.Designation + 1
		return RecordPlan{Next: &next, Suspects: true}
	default:
		return RecordPlan{}
	}
	return RecordPlan{Next: &next}
}

// continuesRelease reports whether this member has the writes of the holder that has released the primary role. Its
// tree can be too old to tell that.
func (f *RecordFacts) continuesRelease() bool {
	old, writer := f.Record, f.Replayed.Log.Host
	end, err := logfile.ParsePosition(old.End)
	hasAll := (writer == end.Log.Host || writer == old.Holder) && f.Replayed.Reached(end)
	wroteLast := old.Holder == f.Node || old.Former == f.Node
	return hasAll || err != nil || wroteLast || f.HolderLeft
}

// takesBack reports whether this member has released the primary role for one that cannot take it.
func (f *RecordFacts) takesBack() bool {
	target, isMember := f.member(f.Primary)
	gone := isMember && f.automatic() && f.Designation >= f.Record.Designation && target.Unheard >= f.timeout(target)
	couldServe := f.Record.Holder == f.Node && f.Instance != 0
	return couldServe && (f.refusesDesignation() || (gone && f.Unfit == ""))
}

// succeed decides whether this member takes the primary role from a holder that has not released it.
func succeed(f *RecordFacts, next schema.RoleRecord, ordered, promotes bool) RecordPlan {
	old := f.Record
	holder, _ := f.member(old.Holder)
	standby := f.Unfit == "" && slices.Contains(old.Standbys, schema.Standby{Node: f.Node, Instance: f.Instance})
	switch cause := f.cause(holder); {
	case ordered && f.Claim.Force && !(standby && f.hasConfirmed()), promotes && f.HolderLeft:
		next.Forced = true
		return RecordPlan{Next: &next}
	case !standby: // the holder may have enrolled this member, and failed before it has told of that
		return RecordPlan{Suspects: cause != "" && f.Unfit == ""}
	case ordered:
	case cause != "":
		next.Designation = max(f.Now, f.Designation+1, old.Designation+1)
		next.Takeovers = f.withFailover(cause, old.Limits.MaxLoss)
	case !promotes || holder.Unheard < old.Limits.After: // otherwise a handover from a stopped marsd
		return RecordPlan{}
	}
	if !f.hasConfirmed() {
		return RecordPlan{Claims: true, Suspects: true}
	}
	return RecordPlan{Next: &next, Claims: true, Suspects: true}
}

// withFailover returns the failovers of the record, and that of this member after them.
func (f *RecordFacts) withFailover(cause schema.TakeoverCause, maxLoss time.Duration) []schema.Takeover {
	old := f.Record
	return append(slices.Clone(old.Takeovers[max(0, len(old.Takeovers)-keptFailovers+1):]),
		schema.Takeover{Term: old.Term + 1, From: old.Holder, To: f.Node, At: f.Now, Cause: cause, End: f.Replayed.String(), MaxLoss: maxLoss,
			InUse: f.InUse})
}

// hasConfirmed reports whether replay has read all that this member has confirmed, which proves that it is durable and valid.
func (f *RecordFacts) hasConfirmed() bool {
	end := f.Replayed
	end.Offset = max(end.Offset, f.Torn)
	return end.Log.Host == f.Record.Holder && end.Reached(f.Confirmed)
}

// automatic reports whether the primary role may move without a command. After an outage of the voters the peers get
// time to connect again, because the cause may have been the network of this node.
func (f *RecordFacts) automatic() bool {
	return f.Settings.Switch == schema.FailoverOn && f.SettingsStamp >= f.Record.Settings && f.QuorumAge >= f.Record.Limits.After
}

// timeout returns how long a member must be unreachable to count as failed. One that has just reconnected gets time for
// its next heartbeat, because its own vote can be what has restored the quorum.
func (f *RecordFacts) timeout(m RecordMember) time.Duration {
	timeout := f.Record.Limits.After
	if m.Restarts {
		timeout = max(timeout, failover.RestartGrace)
	}
	if m.Reconnected {
		timeout += failover.RestartGrace
	}
	return timeout
}

// cause returns why this standby has to be promoted now; "" if it must not.
func (f *RecordFacts) cause(holder RecordMember) schema.TakeoverCause {
	timeout := f.timeout(holder)
	if slices.ContainsFunc(f.Members, f.precedes) {
		timeout += rankDelay
	}
	yields := slices.ContainsFunc(f.Members, f.yieldsTo)
	if yields {
		timeout += defectDelay
	}
	switch {
	case !f.automatic(), f.Primary == symlinktree.NoHost, f.AwaitsReboot():
		return ""
	case yields && holder.Unheard < timeout && holder.Failing < defectDelay:
		return ""
	case holder.Failure == "" && holder.Unheard >= timeout:
		return schema.CauseSilence
	}
	return holder.Failure
}

// precedes reports whether m is a standby with more log than this one.
func (f *RecordFacts) precedes(m RecordMember) bool {
	return f.canClaim(m) && m.Has.Passed(f.Confirmed)
}

// canClaim reports whether m is a standby that runs.
func (f *RecordFacts) canClaim(m RecordMember) bool {
	return slices.Contains(f.Record.Standbys, m.Standby) && m.Unfit == "" && m.Unheard < f.Record.Limits.After
}

// yieldsTo reports whether m is a standby with lesser defects than this one. No write is given up for that, unless only
// this node is drained: it may be switched off at any time, and its writes with it.
func (f *RecordFacts) yieldsTo(m RecordMember) bool {
	if !f.canClaim(m) || f.Ranks[m.Node] >= f.Ranks[f.Node] {
		return false
	}
	onlyThisIsDrained := slices.Contains(f.Drained, f.Node) && !slices.Contains(f.Drained, m.Node)
	return onlyThisIsDrained || !f.Confirmed.Passed(m.Has)
}
