package policy

import (
	"fmt"
	"slices"

	"mars/cluster/model/setting"
	"mars/internal/sys/lists"
)

// Judge tells whether a policy is satisfied without the members that are off.
func (r Resource) Judge(k Kind, off func(host string) bool) setting.Judgment {
	if !r.Wanted.Has(k) {
		return setting.Judgment{}
	}
	keepers := r.Keepers(k)
	running := lists.Filter(keepers, func(m Member) bool { return !off(m.Host) })
	if chosen := r.Choose(k); chosen != "" && !off(chosen) {
		running = append(running, *r.Member(chosen))
	}
	judgments := lists.Map(running, func(m Member) setting.Judgment { return r.judgeMember(k, m) })
	for _, best := range []setting.State{setting.Met, setting.OnItsWay, setting.NotMet} {
		if i := slices.IndexFunc(judgments, func(j setting.Judgment) bool { return j.State == best }); i >= 0 {
			return judgments[i]
		}
	}
	switch {
	case len(keepers) == 0:
		return setting.Failing("no member can begin it")
	case !keepers[0].departs():
		return setting.Failing(keepers[0].Host + " is unreachable")
	case k == Retention: // the others keep their logs, from which it continues
		return setting.Pending(keepers[0].Host + " is drained")
	}
	return setting.Blocked(fmt.Sprintf("apart from %s, no working member has the backup target %s", keepers[0].Host, r.Wanted.Archive.Target))
}

// judgeMember judges a keeper, or the member that has to begin.
func (r Resource) judgeMember(k Kind, m Member) setting.Judgment {
	covers := m.Covers(k, r.Wanted)
	works := (k == Retention && m.RecoveryWindowGrows) || (k == Archive && m.HasPointInTime)
	switch {
	case k == Archive && !m.Has(k) && r.PauseCause() != "":
		return setting.Blocked(r.PauseCause())
	case !r.Next(m).Covers(k, r.Wanted):
		return setting.Blocked(fmt.Sprintf("%s has the %s %s", m.Host, k, m.Words(k)))
	case k == Archive && m.Able && m.ArchiveProblem != "":
		return setting.Failing(m.ArchiveProblem + " (on " + m.Host + ")")
	case covers && works:
		return setting.Judgment{}
	case covers && k == Archive:
		return setting.Pending(m.Host + " stores its first image")
	}
	return setting.Pending(m.Host + " has not begun yet")
}
