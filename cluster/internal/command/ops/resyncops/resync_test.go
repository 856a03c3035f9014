package resyncops

import (
	"testing"

	"mars/cluster/internal/command/control"
)

type quietObserver struct{ control.Observer }

func (quietObserver) Notify(*control.Session, control.Kind, string) {}

func TestLossGuard(t *testing.T) {
	for kind, refuses := range map[control.Kind]bool{control.Info: false, control.Warning: false, control.Loss: true} {
		g := &lossGuard{Observer: quietObserver{}}
		g.Notify(nil, kind, "first")
		g.Notify(nil, control.Info, "second")
		if err := g.Confirm(nil); (err != nil) != refuses {
			t.Errorf("after a message of kind %d: %v, want a refusal: %v", kind, err, refuses)
		}
	}
}
