package ops

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/command/control"
)

func TestReliefTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for timeout, want := range map[time.Duration]time.Duration{time.Minute: 30 * time.Second, control.NoTimeout: 5 * time.Minute} {
			if got := reliefTimeout(t.Context(), timeout); got != want {
				t.Errorf("with the timeout %v: %v, want %v", timeout, got, want)
			}
			limited, cancel := context.WithTimeout(t.Context(), timeout)
			if got := reliefTimeout(limited, control.NoTimeout); got != want {
				t.Errorf("%v before the deadline: %v, want %v", timeout, got, want)
			}
			cancel()
		}
	})
}
