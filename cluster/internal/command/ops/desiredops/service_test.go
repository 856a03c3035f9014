package desiredops

import (
	"testing"

	"mars/cluster/internal/command/change"
	"mars/cluster/internal/command/rules/desiredrules"
	"mars/cluster/internal/model/desired"
	"mars/cluster/internal/model/service"
	"mars/internal/format/schema"
)

func TestInterruptedRestoreHoldsServiceOnce(t *testing.T) {
	s, _ := halfCreated(t, new(transcript))
	expect := func(step string, err error, held bool) {
		t.Helper()
		if got := service.Wanted(s.Tree, s.Res).IsHeld(); got != held || err != nil {
			t.Fatalf("after %s (%v), held is %v", step, err, got)
		}
	}
	units := desired.Settings{"units": "db"}
	restoring := change.Set(schema.Unconfigured.Of(s.Res).To(desiredrules.Restoring))
	expect("the copy", s.Apply([]change.Op{restoring}), false)
	expect("apply", newWorker(s).configure(t.Context(), units), true)
	expect("start-service", StartService(s), false)
	expect("a repetition", newWorker(s).configure(t.Context(), units), false)
}
