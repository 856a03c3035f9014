package autorole

import "mars/cluster/internal/planning"

// withdraws reports whether the present facts forbid what the collected ones have permitted to a plan with these needs.
// The service changes the role record also while the worker plans.
func withdraws(present, collected planning.FailoverFacts, needs planning.RoleNeeds) bool {
	roleMoved := present.Record.Term != collected.Record.Term || present.Record.Holder != collected.Record.Holder
	lostPromotion := needs.Promotes && collected.MayPromote && !present.MayPromote
	gainedStandby := needs.Alone && collected.Alone && !present.Alone
	return roleMoved || lostPromotion || gainedStandby
}

// grants reports whether the present facts meet a need that the collected ones have not met.
func grants(present, collected planning.FailoverFacts, needs planning.RoleNeeds) bool {
	becamePermitted := needs.Promotes && present.MayPromote && !collected.MayPromote
	becameAlone := needs.Alone && present.Alone && !collected.Alone
	return becamePermitted || becameAlone
}
