package clients

import (
	"testing"
	"testing/synctest"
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
