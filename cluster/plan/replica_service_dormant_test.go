package plan

import (
	"testing"

	"mars/cluster/model/service"
	"mars/internal/format/schema"
)

func TestDormantServiceDoesNotFail(t *testing.T) {
	refuses := func(c *serviceCase) {
		c.Obstacles = []service.Obstacle{{Kind: service.NoneAllowed, Text: "it lacks /srv"}}
	}
	held := func(c *serviceCase) { c.Spec = service.Local{} }
	for name, c := range map[string]struct {
		changes    []serviceChange
		state      schema.ServiceState
		allowsNone bool
	}{
		"no other report":   {given(refuses, unformatted), "stopped", true},
		"no member allows":  {given(refuses, reportedBy("a", schema.ServiceReport{AllowsNone: true})), "stopped", true},
		"another one does":  {given(refuses, reportedBy("a", schema.ServiceReport{})), "failed", true},
		"former keys run":   {given(allUp, refuses), "running", false},
		"an archive's hold": {given(held), "stopped", true},
	} {
		steps, report := planService(t, c.changes...)
		if steps != "" || report.State != c.state || report.AllowsNone != c.allowsNone {
			t.Errorf("%s: %q and %+v", name, steps, report)
		}
	}
}
