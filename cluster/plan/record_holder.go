package plan

import "mars/internal/format/schema"

// decideAsHolder decides for the holder.
func decideAsHolder(f *RecordFacts) RecordPlan {
	next := f.Record
	stays := f.Primary == f.Node || f.MayServe || f.ClaimStamp != 0 || f.Designation < next.Designation
	switch {
	case f.ClaimStamp > next.Claim: // proves to the command that this node still holds the primary role
		next.Claim = f.ClaimStamp
	case next.Phase == schema.RoleClaimed:
		if !f.Waited || (stays && !f.Logging) {
			return RecordPlan{}
		}
		if !stays && f.abandonsForce() {
			next = f.released() // with Former
		} else {
			next.Phase = schema.RoleHeld
			next.Former = ""
			next.Forced = false
		}
	case f.SettingsStamp > next.Settings && !f.Settings.Enabled():
		next.Phase = schema.RoleOff
		next.Standbys = nil
		next.Settings = f.SettingsStamp
	case f.refusesDesignation():
		next.Designation = f.Designation + 1
	case !stays:
		next = f.released()
	case f.SettingsStamp >= next.Settings && f.Limits != next.Limits:
		next.Standbys = nil
		next.Limits = f.Limits
		next.Settings = f.SettingsStamp
	case f.SettingsStamp > next.Settings:
		next.Settings = f.SettingsStamp
	default:
		return chooseStandbys(f)
	}
	return RecordPlan{Next: &next, Candidates: f.candidatesDuring(next)}
}

// released returns the role record in the phase RoleReleased, with the position of the holder.
func (f *RecordFacts) released() schema.RoleRecord {
	next := f.Record
	next.Phase = schema.RoleReleased
	next.Standbys = nil
	next.Designation = f.Designation
	next.Forced = false
	if !f.Replayed.Log.IsZero() {
		next.End = f.Replayed.String()
	}
	return next
}

// abandonsForce reports whether a member that is not designated has claimed by force, and has written nothing since.
// It can be many logs behind, so its position does not prove that its predecessor may continue.
func (f *RecordFacts) abandonsForce() bool {
	end := f.Replayed.Log
	unused := f.Designation == f.Record.Designation || (!end.IsZero() && end.Host != f.Node)
	return f.Record.Forced && unused && !f.refusesDesignation()
}

// refusesDesignation reports whether the link primary names a member whose branch has lost, without an accepted loss.
func (f *RecordFacts) refusesDesignation() bool {
	return f.OtherBranch && !f.LossAccepted && f.Designation >= f.Record.Designation
}
