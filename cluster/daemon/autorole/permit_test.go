package autorole

import (
	"testing"

	"mars/cluster/plan"
	"mars/internal/format/schema"
)

// A transition does not begin if the role record has withdrawn its permission since the facts were collected.
func TestRecordChangesDuringPlan(t *testing.T) {
	type facts = plan.FailoverFacts
	promotes := plan.RoleNeeds{Promotes: true}
	alone := plan.RoleNeeds{Alone: true}
	for name, c := range map[string]struct {
		collected, present facts
		needs              plan.RoleNeeds
		action             plan.Action
		begins             bool
	}{
		"nothing changes":              {facts{MayPromote: true}, facts{MayPromote: true}, promotes, plan.StartLogging{}, true},
		"the lease ends":               {facts{MayPromote: true}, facts{}, promotes, plan.StartLogging{}, false},
		"a standby before a bypass":    {facts{Alone: true}, facts{}, alone, plan.BypassLog{}, false},
		"a standby before a promotion": {facts{Alone: true}, facts{}, promotes, plan.StartLogging{}, true},
		"a new term":                   {facts{}, facts{Record: schema.RoleRecord{Term: 2}}, alone, plan.SkipGap{}, false},
		"a new term before a demotion": {facts{}, facts{Record: schema.RoleRecord{Term: 2}}, alone, plan.Demote{}, true},
	} {
		p := &Part{withdrawn: withdraws(c.present, c.collected, c.needs)}
		_, held := p.Execute(nil, c.action)
		if held == c.begins {
			t.Errorf("%s: the transition begins: %t, want %t", name, !held, c.begins)
		}
	}
}
