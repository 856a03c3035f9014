package clients

import (
	"errors"
	"os"
	"testing"
	"testing/synctest"

	"mars/internal/format/schema"
)

func TestExcludeRefusesFormerClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := play(t, "").registry
		admits := func(volume string) bool {
			const address = "192.0.2.7"
			if err := g.Volume(volume).Admit(0, address); err != nil {
				return false
			}
			g.Volume(volume).Release(0, address, false)
			return true
		}
		if !admits("v") {
			t.Fatal("a new client is refused")
		}
		admit := g.Exclude("v", "mkfs runs")
		if admits("v") || !admits("other") {
			t.Error("the exclusion does not hold for exactly its volume")
		}
		admit()
		if !admits("v") {
			t.Error("the exclusion has not ended")
		}
	})
}

// After admit-clients a process of an earlier epoch stays refused for the volume that it had open. Once it tries to
// connect, the links name it again.
func TestDismissedProcessIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := play(t, "").registry
		pid, volume := os.Getppid(), g.Volume("y")
		reported := func() bool {
			g.Report(true)
			_, ok := schema.ClientsToRestart.Of(g.r.Res, g.r.Node).Lookup(g.r.Tree)
			return ok
		}
		if err := volume.Admit(pid, ""); err != nil {
			t.Fatal(err)
		}
		volume.Release(pid, "", true)
		if err := errors.Join(g.NewEpoch(), g.r.Tree.Set(schema.AdmitClients.Of(g.r.Res).To(true))); err != nil {
			t.Fatal(err)
		}
		if reported() {
			t.Error("a dismissed process is reported although it has not returned")
		}
		if volume.Admit(pid, "") == nil {
			t.Fatal("a process of an earlier epoch is admitted")
		}
		if !reported() {
			t.Error("the refusal is not reported")
		}
	})
}
