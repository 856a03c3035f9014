package machine

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"

	"mars/cluster/daemon/services"
	"mars/cluster/plan"
	"mars/internal/sys/systemd"
)

// marsadm expands templates and starts their units. marsd only calls it once, and reports the state of the start unit.

func (m *machine) prepareTemplates(ctx context.Context, unit string) error {
	if !m.engine.IsGenerated(unit) {
		err := systemd.Run(ctx, marsadm(), "--root="+m.Root, "--node="+m.Node, "systemd-trigger", string(m.res))
		if err != nil {
			return err
		}
	}
	m.templatesPrepared = unit
	return nil
}

// marsadm prefers the program beside marsd.
func marsadm() string {
	if self, err := os.Executable(); err == nil {
		if beside, err := exec.LookPath(filepath.Join(filepath.Dir(self), "marsadm")); err == nil {
			return beside
		}
	}
	return "marsadm"
}

func (m *machine) lookAtTemplates(ctx context.Context, t services.Target) (plan.ServiceState, error) {
	unit := t.Template
	s := plan.ServiceState{Prepared: m.templatesPrepared == unit && m.isPrepared(t.Wish)}
	if s.Prepared && !t.TemplateNamed && !m.engine.IsGenerated(unit) {
		s.Obstacles = missing("there is no template for the unit %q", unit)
		return s, nil
	}
	if !systemd.HasState(unit) {
		return s, nil
	}
	if t.TemplateStart != m.templateStart {
		m.templateStart = t.TemplateStart
		m.units.expire()
	}
	seen, err := m.units.get(ctx, []string{unit})
	if err != nil {
		return s, err
	}
	state := seen.units[unit]
	if s.Prepared {
		s.Obstacles = unitObstacles(unit, state)
	}
	s.ShutsDown = seen.shutsDown
	s.AnyUp = !state.Down()
	s.AllUp = state.Up()
	if state.Failed() && !state.Terminated() { // an administrator may stop the unit of a template
		s.Died = describeEnd(unit, state)
	}
	return s, nil
}
