package machine

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"mars/internal/sys/lists"
	"mars/internal/sys/systemd"
)

// ownUsers tells the users of a mount that can end with the service. In doubt a user counts among them, so that no stop
// is refused that would succeed.
type ownUsers struct {
	units []string // systemd stops them with the service
	// starts are those of the units of the service. What a start script launches through su leaves its unit, but the stop
	// script ends it.
	starts []systemd.Activation
	// hasLocalStop tells that one of units has a stop command of the administrator, which can end any user.
	hasLocalStop bool
	// canUnmount tells that a process of units has the right to mount, so any bind mount can be one that it removes.
	canUnmount bool
}

func (m *machine) ownUsers(ctx context.Context, v view) (own ownUsers, err error) {
	for _, unit := range v.start.Units {
		activation, err := m.engine.Activation(ctx, unit)
		if err != nil {
			return own, err
		}
		own.starts = append(own.starts, activation)
	}
	mounts := lists.Map(v.start.Mounts, mountUnit)
	own.units, err = m.engine.StoppedWith(ctx, slices.Concat(m.liveUnits(v), mounts))
	if err != nil {
		return own, err
	}
	own.canUnmount = slices.ContainsFunc(allProcesses(), func(p process) bool { return own.isInUnit(p) && p.mayMount() })
	own.hasLocalStop, err = m.engine.HasLocalStopCommand(ctx, own.units)
	return own, err
}

func (o ownUsers) isInUnit(p process) bool {
	return slices.ContainsFunc(p.units(), func(unit string) bool { return slices.Contains(o.units, unit) })
}

func (o ownUsers) isDuringStart(uptime time.Duration) bool {
	return slices.ContainsFunc(o.starts, func(a systemd.Activation) bool {
		return a.End > 0 && a.Begin.Truncate(clockTick) <= uptime && uptime <= a.End
	})
}

// hasLaunched reports whether the process descends from the service or from marsd.
func (o ownUsers) hasLaunched(p process) bool {
	return slices.ContainsFunc(p.lineage(), func(p process) bool {
		return o.isInUnit(p) || int(p) == os.Getpid() || o.isDuringStart(p.startTime())
	})
}

// isOwnProcess includes containers, which a daemon runs on behalf of a unit. It also includes each process with a
// socket, because a client of the application ends with its connection.
func (m *machine) isOwnProcess(ctx context.Context, p process, own ownUsers) bool {
	if own.hasLaunched(p) || p.isInContainer() || p.hasSocket() {
		return true
	}
	services := lists.Filter(p.units(), func(name string) bool { return strings.HasSuffix(name, ".service") })
	return m.engine.StopsWhenUnneeded(ctx, services)
}

func (m *machine) isOwnMount(ctx context.Context, other mount, own ownUsers) bool {
	unit := systemd.EscapePath(other.Point) + ".mount"
	if own.canUnmount || slices.Contains(own.units, unit) || m.engine.StopsWhenUnneeded(ctx, []string{unit}) {
		return true
	}
	activation, err := m.engine.Activation(ctx, unit)
	return err != nil || own.isDuringStart(activation.End)
}
