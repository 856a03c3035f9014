package plan

import (
	"cmp"
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
)

// This file chooses the standbys: the members that may be promoted automatically, and for whose confirmations the
// holder (the primary that the role record names) therefore waits.

// chooseStandbys drops and enrols standbys. A member is a candidate first, until it has caught up.
func chooseStandbys(f *RecordFacts) (p RecordPlan) {
	var standbys, returning []schema.Standby
	chosen, needed := 0, f.Record.Limits.Sync
	for _, m := range f.rankedMembers() {
		why := f.exclusion(m)
		awaitsSuccessor := f.enrolled(m) && len(standbys) < needed
		surplus := needed > 0 && chosen >= needed && !awaitsSuccessor
		if why == "" && surplus {
			why = "the sync mode needs no further standby"
		}
		if why != "" {
			p.exclude(m.Node, why)
			if f.mayReturn(m) {
				returning = append(returning, m.Standby)
			}
			continue
		}
		chosen++
		if f.hasWholeLog(m) {
			standbys = append(standbys, m.Standby)
			continue
		}
		if !f.enrolled(m) {
			p.Candidates = append(p.Candidates, m.Standby)
		}
		ready := slices.Contains(f.Candidates, m.Standby) && m.CaughtUp && f.Remembers
		if f.enrolled(m) || ready {
			standbys = append(standbys, m.Standby)
		}
	}
	if chosen < needed {
		p.Candidates = append(p.Candidates, returning[:min(len(returning), needed-chosen)]...)
	}
	slices.SortFunc(standbys, byNode)
	slices.SortFunc(p.Candidates, byNode)
	if !slices.Equal(standbys, f.Record.Standbys) {
		next := f.Record
		next.Standbys = standbys
		p.Next = &next
		p.Suspects = true
	}
	return p
}

func byNode(a, b schema.Standby) int { return cmp.Compare(a.Node, b.Node) }

// rankedMembers returns first the standbys, then the candidates, and then the other members, each by their defects and
// their lag. A member that slows the application down is last, so that a faster one replaces it.
func (f *RecordFacts) rankedMembers() []RecordMember {
	rank := func(m RecordMember) int {
		switch {
		case m.Lag > f.maxLag(m):
			return 3
		case f.enrolled(m):
			return 0
		case slices.Contains(f.Candidates, m.Standby):
			return 1
		}
		return 2
	}
	members := slices.Clone(f.Members)
	slices.SortStableFunc(members, func(a, b RecordMember) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(f.Ranks[a.Node], f.Ranks[b.Node]), cmp.Compare(a.Lag, b.Lag))
	})
	return members
}

func (f *RecordFacts) enrolled(m RecordMember) bool {
	return slices.Contains(f.Record.Standbys, m.Standby)
}

// hasWholeLog reports whether a member has all writes of a holder that cannot serve. Its promotion loses nothing, so it
// need not be a candidate first. This gives a successor to a holder that dropped its standby because a voter was
// missing, and that has restarted since.
func (f *RecordFacts) hasWholeLog(m RecordMember) bool {
	needsSuccessor := f.Failed && f.Record.Limits.Sync == 0
	return needsSuccessor && f.Remembers && !f.RestingEnd.Log.IsZero() && m.Has == f.RestingEnd
}

// awaited reports whether the holder waits for a member as a standby or a candidate, even if that member has reopened
// its disk since, and so has a new Instance.
func (f *RecordFacts) awaited(m RecordMember) bool {
	sameNode := func(s schema.Standby) bool { return s.Node == m.Node }
	return slices.ContainsFunc(f.Record.Standbys, sameNode) || slices.ContainsFunc(f.Candidates, sameNode)
}

// mayReturn reports whether an awaited member has been away for so short a time that synchronous mode still waits for
// it, as during a reload of its marsd.
func (f *RecordFacts) mayReturn(m RecordMember) bool {
	away := m.Unfit != "" || !m.Reported
	brief := max(m.Away, m.Silence) <= failover.DropAfter(f.Record.Limits, f.Settings)
	return away && brief && f.awaited(m) && f.Logging && !f.NeedsAlone
}

// candidatesDuring returns the candidates while the holder proposes a record for another reason than its standbys.
// Synchronous mode keeps waiting for the same members, also if new limits make the holder enrol them again.
func (f *RecordFacts) candidatesDuring(next schema.RoleRecord) (list []schema.Standby) {
	staysSync := f.Record.Limits.Sync > 0 && next.Limits.Sync > 0
	if !staysSync || !f.Logging || !next.HeldBy(f.Node) {
		return nil
	}
	for _, m := range f.Members {
		staysAwaited := (f.awaited(m) && f.exclusion(m) == "") || f.mayReturn(m)
		if staysAwaited && !slices.Contains(next.Standbys, m.Standby) {
			list = append(list, m.Standby)
		}
	}
	return list
}

// These reasons for excluding a member mean that the application has had to wait for it.
const (
	isSilent    = "it does not answer"
	standsStill = "it receives no log"
)

const doesNotServe = "the primary does not serve"

func (p *RecordPlan) exclude(node, why string) {
	if p.Excluded == nil {
		p.Excluded = map[string]string{}
	}
	p.Excluded[node] = why
}

// HasFailed reports whether a member is excluded for a failure, which can return at any time. Lag is no failure.
func (p *RecordPlan) HasFailed(node string) bool {
	return p.Excluded[node] == isSilent || p.Excluded[node] == standsStill
}

// exclusion returns why a member cannot be a standby; "" if it can.
func (f *RecordFacts) exclusion(m RecordMember) string {
	limits, enrolled := f.Record.Limits, f.enrolled(m)
	behind := f.whyBehind(m)
	switch {
	case limits.Sync == 0 && limits.MaxLoss == 0:
		return "this sync mode needs --max-loss"
	case len(f.Settings.To) > 0 && !slices.Contains(f.Settings.To, m.Node):
		return "--to does not name it"
	case f.NeedsAlone:
		return "the primary fills or rolls back the device, or writes without a log"
	case m.Unfit != "":
		return m.Unfit
	case m.Silence > failover.DropAfter(limits, f.Settings):
		return isSilent
	case !enrolled && !m.Reported:
		return "it has not reported its state"
	case !enrolled && !f.Logging && !f.hasWholeLog(m):
		return doesNotServe
	case f.waitsInVain():
		return failover.NoMajority
	case behind != "":
		return behind
	case !enrolled && m.HeldOff:
		return "it has failed a short time ago"
	}
	return ""
}

// WhyEnrolmentWaits returns what the holder waits for before it enrols a member that its plan does not exclude; "" if the
// member is a standby or excluded.
func (f *RecordFacts) WhyEnrolmentWaits(p *RecordPlan, m RecordMember) string {
	switch {
	case f.enrolled(m) || p.Excluded[m.Node] != "":
		return ""
	case !f.Logging:
		return doesNotServe
	case !f.Remembers:
		return "the primary has not stored its role record"
	case slices.Contains(f.Candidates, m.Standby) && !m.CaughtUp:
		return "it has not confirmed the log from before its enrolment"
	}
	return "the voters have not stored a change of the role record"
}

// maxLag returns the lag up to which a member counts as current.
func (f *RecordFacts) maxLag(m RecordMember) time.Duration {
	limit := failover.MaxLag(f.Record.Limits, f.Settings)
	switch {
	case !f.awaited(m):
		return limit - limit/4
	case f.enrolled(m) && f.Failed && f.Settings.Switch == schema.FailoverOn:
		return limit + failover.RestartGrace // a standby stops confirming before it is promoted
	case f.delaysWrites(m):
		return limit / 4 // it gets only the time to fetch what has just become durable
	}
	return limit
}

// whyBehind returns why a member lacks too much of the log; "" if it does not. In synchronous mode, FLUSH slows the
// application down to the speed of an awaited member, so only a stall counts. The same holds once a stop has ended the
// log.
func (f *RecordFacts) whyBehind(m RecordMember) string {
	limit := f.maxLag(m)
	setsPace := (f.Record.Limits.Sync > 0 || f.Stop.logEnded()) && f.awaited(m)
	switch {
	case m.Lag <= limit:
		return ""
	case !setsPace:
		return "it lags too much"
	case m.ChangesLog && m.Standstill <= failover.LogChangeGrace:
		return ""
	case m.Standstill > limit:
		return standsStill
	}
	return ""
}

// delaysWrites reports whether the application waits for a member, because slow fsyncs of the holder have used up
// --max-loss.
func (f *RecordFacts) delaysWrites(m RecordMember) bool {
	bound := failover.WithMargin(f.Record.Limits.MaxLoss)
	return f.Logging && bound > 0 && m.WriteLag > bound
}

// waitsInVain reports whether standbys are useless, because the other voters have no majority for a failover if the
// holder dies. Standbys would then only stall the application when their network fails. There are two exceptions.
// Synchronous mode needs standbys as copies. A holder whose storage fails needs a successor, and can vote for it.
func (f *RecordFacts) waitsInVain() bool {
	timeout := max(failover.VoterSilence, failover.DropAfter(f.Record.Limits, f.Settings))
	needsSuccessor := f.Failed || f.DiskFails
	return f.Record.Limits.Sync == 0 && f.MajoritySilence > timeout && !needsSuccessor
}
