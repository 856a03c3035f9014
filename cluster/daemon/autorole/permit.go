package autorole

import "mars/cluster/plan"

// withdraws reports whether a plan with these needs has lost a permission since its facts were collected. That can
// happen because the service changes the role record while the worker plans.
func withdraws(present, collected plan.FailoverFacts, needs plan.RoleNeeds) bool {
	roleMoved := present.Record.Term != collected.Record.Term || present.Record.Holder != collected.Record.Holder
	lostPromotion := needs.Promotes && collected.MayPromote && !present.MayPromote
	gainedStandby := needs.Alone && collected.Alone && !present.Alone
	return roleMoved || lostPromotion || gainedStandby
}

// grants reports whether the current facts permit something that the plan needs, and that the collected facts did not
// permit.
func grants(present, collected plan.FailoverFacts, needs plan.RoleNeeds) bool {
	becamePermitted := needs.Promotes && present.MayPromote && !collected.MayPromote
	becameAlone := needs.Alone && present.Alone && !collected.Alone
	return becamePermitted || becameAlone
}
