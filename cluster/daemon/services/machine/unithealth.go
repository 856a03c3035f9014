package machine

import (
	"cmp"
	"context"
	"fmt"

	"mars/internal/sys/systemd"
)

// firstEnded describes the first mount or unit of the start that is gone; "" if all are there. If stop jobs explain all
// that is gone, it also returns the first stopped unit. A crash comes first, because it can cause stop jobs.
func (m *machine) firstEnded(ctx context.Context, v view) (cause, stoppedUnit string) {
	for _, vol := range v.start.Mounts {
		if !v.mounts.at(vol.Path).exists() {
			return vol.Path + " is not mounted any more", ""
		}
	}
	known := m.stopped
	m.stopped = map[string]bool{}
	for _, unit := range v.start.Units {
		state := v.units[unit]
		if !state.Ended() && !state.Stopping() {
			continue
		}
		if !state.Stopping() && !known[unit] && !m.wasStopped(ctx, unit, state) {
			return describeEnd(unit, state) + m.explainExit(ctx, unit, state), ""
		}
		m.stopped[unit] = state.Ended() // a later question to a busy systemd must not end the grace period
		stoppedUnit = cmp.Or(stoppedUnit, unit)
	}
	if stoppedUnit == "" {
		return "", ""
	}
	return fmt.Sprintf("the unit %s was stopped", stoppedUnit), stoppedUnit
}

func describeEnd(unit string, state systemd.State) string {
	if state.Failed() {
		return fmt.Sprintf("the unit %s has failed (%s)", unit, state.Result)
	}
	return fmt.Sprintf("the unit %s has stopped", unit)
}

// unitRuns returns what shows that a unit was started again between two looks.
func (v view) unitRuns() (invocations string, restarts map[string]int) {
	restarts = map[string]int{}
	for _, unit := range v.start.Units {
		if v.units[unit].Up() { // a timer can keep starting one that only runs once
			invocations += v.units[unit].Invocation
		}
		restarts[unit] = v.units[unit].Restarts
	}
	return invocations, restarts
}
