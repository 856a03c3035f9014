package recordplan

import (
	"cmp"
	"slices"

	"mars/cluster/internal/model/auto"
	"mars/internal/format/schema"
)

// hold decides for the holder.
func hold(f *Facts) Plan {
	next := f.Record
	stays := f.Primary == f.Node || f.MayServe || f.ClaimStamp != 0 || f.Designation < next.Designation
	switch {
	case f.ClaimStamp > next.Claim: // proves to the command that this node still holds the role
		next.Claim = f.ClaimStamp
	case next.Phase == schema.RoleClaimed:
		if !f.Waited || (stays && !f.Logging) {
			return Plan{}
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
	return Plan{Next: &next}
}

// released returns the role record in the phase RoleReleased, with the position of the holder.
func (f *Facts) released() schema.RoleRecord {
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
func (f *Facts) abandonsForce() bool {
	end := f.Replayed.Log
	unused := f.Designation == f.Record.Designation || (!end.IsZero() && end.Host != f.Node)
	return f.Record.Forced && unused && !f.refusesDesignation()
}

// refusesDesignation reports whether the link primary names a member whose branch has lost, without an accepted loss.
func (f *Facts) refusesDesignation() bool {
	return f.OtherBranch && !f.LossAccepted && f.Designation >= f.Record.Designation
}

// chooseStandbys drops and enrols standbys. A member is a candidate first, until it has caught up.
func chooseStandbys(f *Facts) (p Plan) {
	rank := func(m Member) int {
		switch {
		case slices.Contains(f.Record.Standbys, m.Standby):
			return 0
		case slices.Contains(f.Candidates, m.Standby):
			return 1
		}
		return 2
	}
	members := slices.Clone(f.Members)
	slices.SortStableFunc(members, func(a, b Member) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Lag, b.Lag)) })
	var standbys []schema.Standby
	chosen := 0
	for _, m := range members {
		enrolled, candidate := slices.Contains(f.Record.Standbys, m.Standby), slices.Contains(f.Candidates, m.Standby)
		why := f.exclusion(m, enrolled, candidate)
		if n := f.Record.Limits.Sync; why == "" && n > 0 && chosen == n {
			why = "the sync mode needs no further standby"
		}
		if why != "" {
			if p.Excluded == nil {
				p.Excluded = map[string]string{}
			}
			p.Excluded[m.Node] = why
			continue
		}
		chosen++
		if !enrolled {
			p.Candidates = append(p.Candidates, m.Standby)
		}
		if enrolled || (candidate && m.CaughtUp && f.Remembers) {
			standbys = append(standbys, m.Standby)
		}
	}
	byNode := func(a, b schema.Standby) int { return cmp.Compare(a.Node, b.Node) }
	slices.SortFunc(standbys, byNode)
	slices.SortFunc(p.Candidates, byNode)
	if !slices.Equal(standbys, f.Record.Standbys) {
		next := f.Record
		next.Standbys = standbys
		p.Next, p.Suspects = &next, true
	}
	return p
}

// The exclusions that have made the application wait.
const (
	isSilent = "it does not answer"
	lags     = "it lags too much"
)

// HasFailed reports whether a member is excluded for a cause that can return at any time.
func (p *Plan) HasFailed(node string) bool {
	return p.Excluded[node] == isSilent || p.Excluded[node] == lags
}

// exclusion returns why a member cannot be a standby; "" if it can.
func (f *Facts) exclusion(m Member, enrolled, candidate bool) string {
	limits := f.Record.Limits
	maxLag := auto.MaxLag(limits)
	if !enrolled && !candidate {
		maxLag -= maxLag / 4
	} else if enrolled && f.Failed && f.Settings.Switch == schema.FailoverOn {
		maxLag += auto.RestartGrace // a standby stops confirming before it takes over
	}
	switch {
	case limits.Sync == 0 && limits.MaxLoss == 0:
		return "this sync mode needs --max-loss"
	case len(f.Settings.To) > 0 && !slices.Contains(f.Settings.To, m.Node):
		return "--to does not name it"
	case f.NeedsAlone:
		return "the primary fills or rewinds the device, or writes without a log"
	case m.Unfit != "":
		return m.Unfit
	case m.Silence > auto.DropAfter(limits), !enrolled && !m.Reported:
		return isSilent
	case !enrolled && !f.Logging:
		return "the primary does not serve"
	case m.Lag > maxLag:
		return lags
	case !enrolled && m.HeldOff:
		return "it has failed a short time ago"
	}
	return ""
}
