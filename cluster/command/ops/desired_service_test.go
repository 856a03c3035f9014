package ops

import (
	"strings"
	"testing"

	"mars/cluster/command/change"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/service"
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
	restoring := change.Set(schema.Unconfigured.Of(s.Res).To(rules.Restoring))
	expect("the copy", s.Apply([]change.Op{restoring}), false)
	expect("apply", newWorker(s).configure(t.Context(), units), true)
	expect("start-service", StartService(s), false)
	expect("a repetition", newWorker(s).configure(t.Context(), units), false)
}

func TestRestoreTellsOfStartingService(t *testing.T) {
	for _, c := range []struct {
		units        string
		start, tells bool
	}{{"db", true, true}, {"db", false, false}, {"off", true, false}} {
		said := new(transcript)
		s, _ := halfCreated(t, said)
		if err := s.Tree.Set(schema.Unconfigured.Of(s.Res).To(rules.Restoring)); err != nil {
			t.Fatal(err)
		}
		w := newWorker(s)
		w.startServices = c.start
		err := w.configureRestored(t.Context(), desired.SpecOf(s.Tree, s.Res).With(desired.Settings{"units": c.units}))
		if err != nil || strings.Contains(said.text, "does not wait for the service of r") != c.tells {
			t.Errorf("%+v: %v, %s", c, err, said.text)
		}
	}
}

func TestApplyAsksBeforeUnitsLoseMount(t *testing.T) {
	for _, c := range []struct {
		settings desired.Settings
		asks     bool
	}{
		{desired.Settings{"mount": "off"}, true},
		{desired.Settings{"mount": "off", "units": "off"}, false},
		{desired.Settings{"units": "db web"}, false},
	} {
		s, _ := halfCreated(t, new(transcript))
		if err := storeService(s, desired.Settings{"mount": "/srv/r", "units": "db"}); err != nil {
			t.Fatal(err)
		}
		asked := false
		s.Prompt = func(string) bool {
			asked = true
			return false
		}
		goal := rules.Goal{Resource: desired.Resource{Name: s.Res, Settings: c.settings}, Differences: []rules.Difference{{}}}
		plan := rules.DesiredPlan{Resources: []rules.Goal{goal}}
		w := newWorker(s)
		w.file = new(desired.State)
		w.guard(t.Context(), plan, new(turn))
		_, err := w.applyPlan(t.Context(), s, plan, new(turn))
		refused := err != nil && schema.ServiceMount.Of(s.Res).Exists(s.Tree)
		if asked != c.asks || refused != c.asks {
			t.Errorf("%v: asked is %v, and the result %v", c.settings, asked, err)
		}
	}
}

func TestMountCouldRunTwiceOnlyWithAllowance(t *testing.T) {
	s, _ := halfCreated(t, new(transcript))
	couldRun := func(key, value string) bool {
		return newWorker(s).couldRunService(&rules.Goal{Resource: desired.Resource{Settings: desired.Settings{key: value}}})
	}
	if couldRun("mount", "/srv/r") || !couldRun("units", "db") {
		t.Error("without an allowance, units have to count, and a mount must not")
	}
	err := s.Tree.Set(schema.Allowance.Of(s.Node).To("digest"))
	if err != nil || !couldRun("mount", "/srv/r") {
		t.Errorf("with an allowance (%v), a mount does not count", err)
	}
}
