package autorole

import (
	"testing"

	"mars/cluster/internal/planning"
	"mars/internal/format/schema"
)

// A transition does not begin if the role record has withdrawn its permission since the facts were collected.
func TestRecordChangesDuringPlan(t *testing.T) {
	type facts = planning.FailoverFacts
	promotes := planning.RoleNeeds{Promotes: true}
	alone := planning.RoleNeeds{Alone: true}
	for name, c := range map[string]struct {
		collected, present facts
		needs              planning.RoleNeeds
		action             planning.Action
		begins             bool
	}{
		"nothing changes":              {facts{MayPromote: true}, facts{MayPromote: true}, promotes, planning.StartLogging{}, true},
		"the lease ends":               {facts{MayPromote: true}, facts{}, promotes, planning.StartLogging{}, false},
		"a standby before a bypass":    {facts{Alone: true}, facts{}, alone, planning.BypassLog{}, false},
		"a standby before a promotion": {facts{Alone: true}, facts{}, promotes, planning.StartLogging{}, true},
		"a new term":                   {facts{}, facts{Record: schema.RoleRecord{Term: 2}}, alone, planning.SkipGap{}, false},
		"a new term before a demotion": {facts{}, facts{Record: schema.RoleRecord{Term: 2}}, alone, planning.Demote{}, true},
	} {
		p := &Part{withdrawn: withdraws(c.present, c.collected, c.needs)}
		_, held := p.Execute(nil, c.action)
		if held == c.begins {
			t.Errorf("%s: the transition begins: %t, want %t", name, !held, c.begins)
		}
	}
}
