package systemd

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"mars/internal/format/input"
)

// State is what systemd tells of a unit. The zero value is that of a unit that is down.
type State struct {
	Load   string // loaded, not-found, masked and others
	Result string // of its last run

	ID         string // the name of the unit, which can differ from an alias
	Invocation string // changes with each start
	Restarts   int    // how often systemd has restarted it by itself since it was started

	active, sub string
	oneshot     bool
	hasJob      bool
	exitStatus  string // of the main process
}

// Up reports whether the unit has completed its start.
func (s State) Up() bool { return s.active == "active" || s.active == "reloading" }

// Down reports whether the unit neither runs nor is about to.
func (s State) Down() bool {
	return !s.hasJob && (s.active == "" || s.active == "inactive" || s.active == "failed")
}

// Stopping reports whether a job is stopping the unit, for good or for a restart.
func (s State) Stopping() bool { return s.active == "deactivating" && s.hasJob }

// Failed reports whether the unit has ended with an error, even if systemd is going to restart it.
func (s State) Failed() bool {
	awaitsRestart := strings.HasPrefix(s.sub, "auto-restart") && s.Result != "success"
	return awaitsRestart || (s.active == "failed" && !s.hasJob)
}

// Terminated reports whether a failed unit has only obeyed SIGTERM. Shells and Java then exit with 143, which systemd
// takes for a failure, also after systemctl stop.
func (s State) Terminated() bool {
	return s.active == "failed" && s.Result == "exit-code" && s.exitStatus == "143"
}

// Ended reports whether a started unit is gone. One that an administrator restarts is not, nor one that only runs once.
func (s State) Ended() bool { return s.Failed() || (s.Down() && !s.oneshot) }

var singleUnit = input.Pattern(`^[\w:\\][\w:.\\-]*(@[\w:.\\-]+)?\.[a-z]+$`)

// HasState reports whether a name is that of one unit, and neither a script nor a pattern.
func HasState(unit string) bool {
	return validUnit(unit) == nil && isUnit(unit) && singleUnit().MatchString(unit)
}

// States returns the states of units for which HasState holds.
func (e *Engine) States(ctx context.Context, units []string) (map[string]State, error) {
	states := make(map[string]State)
	if len(units) == 0 {
		return states, nil
	}
	const properties = "Id,LoadState,ActiveState,SubState,Result,Type,Job,ExecMainStatus,InvocationID,NRestarts"
	args := append([]string{"show", "--property=" + properties, "--"}, units...)
	out, err := Output(ctx, e.cfg.Systemctl, args...)
	if err != nil {
		return nil, err
	}
	blocks := strings.Split(strings.TrimSpace(out), "\n\n")
	if len(blocks) != len(units) {
		return nil, fmt.Errorf("systemctl shows %d units instead of %d", len(blocks), len(units))
	}
	for i, block := range blocks { // by position, because systemd answers for an alias under another name
		states[units[i]] = parseState(block)
	}
	return states, nil
}

func parseState(block string) State {
	values := make(map[string]string)
	for line := range strings.SplitSeq(block, "\n") {
		key, value, _ := strings.Cut(line, "=")
		values[key] = value
	}
	restarts, _ := strconv.Atoi(values["NRestarts"]) // only a service has that
	return State{
		ID: values["Id"], Invocation: values["InvocationID"], Restarts: restarts,
		Load: values["LoadState"], Result: values["Result"], active: values["ActiveState"], sub: values["SubState"],
		oneshot: values["Type"] == "oneshot", hasJob: values["Job"] != "", exitStatus: values["ExecMainStatus"],
	}
}

// ShutsDown reports whether systemd stops the machine.
func (e *Engine) ShutsDown(ctx context.Context) bool {
	state, _ := Output(ctx, e.cfg.Systemctl, "is-system-running") // it fails in each state but one
	return strings.TrimSpace(state) == "stopping"
}
