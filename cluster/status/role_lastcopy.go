package status

import (
	"mars/cluster/model/member"
	"mars/internal/format/wording"
)

// offerDegradedCopy adds to the advice for a primary p without a healthy replica that a member could still continue,
// and at which price. successor chooses that member; "" if there is none.
func offerDegradedCopy(x *finder, p string, successor func(lost string, excused ...member.Defect) string) {
	for i := range x.Findings {
		f := &x.Findings[i]
		aboutOtherDisk := f.Is(condDiskFailedLast) && x.Host != p && f.About != p
		if !f.in(lastCopy) || aboutOtherDisk {
			continue
		}
		if taker := successor(p); taker != "" {
			f.Effect += offerOf(x, taker)
		}
	}
}

// offerOf returns the sentences that offer the copy of a member; "" if a failover to it would be refused.
func offerOf(x *finder, taker string) string {
	state := x.Member(taker)
	howTo := ". To continue with that copy instead, run on " + taker + ": "
	if lacks := x.Lacking(taker); lacks != nil {
		return ". " + taker + " has a consistent copy without " + wording.Volumes(lacks) + howTo + forcedFailoverOf(string(x.Res))
	}
	_, refused := state.Gravest(member.Primary, member.NeedsDecision)
	why := state.Why(member.Copy, member.Forbids)
	if refused || why == "" {
		return ""
	}
	return ". " + taker + " has a consistent copy, but " + why + howTo + "marsadm failover " + string(x.Res)
}
