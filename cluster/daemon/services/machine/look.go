package machine

import (
	"context"
	"slices"

	"mars/cluster/daemon/services"
	"mars/cluster/model/service"
	"mars/cluster/plan"
)

// view is the state of the machine at one point in time.
type view struct {
	systemdState
	mounts    mountTable
	start     start
	isStarted bool
}

func (m *machine) view(ctx context.Context, spec service.Local) (v view, err error) {
	v.start, v.isStarted = m.started.read()
	if v.mounts, err = m.readMounts(); err != nil {
		return v, err
	}
	v.systemdState, err = m.units.get(ctx, slices.Concat(spec.Units, v.start.Units, m.guardedUnits()))
	return v, err
}

// Look compares the machine with a target. It shows mkfs for each target, because that outlasts its key and its allowance.
func (m *machine) Look(ctx context.Context, t services.Target) (plan.ServiceState, error) {
	s, err := m.lookAtService(ctx, t)
	s.Formatting = m.Formatting()
	s.CheckObstacle = m.checker.obstacle(t.Wish.Check.Name, s.AllUp)
	return s, err
}

func (m *machine) lookAtService(ctx context.Context, t services.Target) (plan.ServiceState, error) {
	if _, startedByKeys := m.started.read(); t.Template != "" && !startedByKeys {
		return m.lookAtTemplates(ctx, t)
	}
	if m.isUninvolved(t.Wish) {
		return plan.ServiceState{Prepared: true, Obstacles: t.Wish.Obstacles(m.Allowed)}, nil
	}
	v, err := m.view(ctx, t.Wish)
	if err != nil {
		return plan.ServiceState{}, err
	}
	m.noteMountedTypes(v)
	s := plan.ServiceState{
		Obstacles: m.obstacles(ctx, t, v), StartRecorded: v.isStarted, AnyUp: m.isAnyUp(v), TakenAddress: m.takenAddress(),
		DevicesReady: len(t.Devices) == len(t.Wish.Volumes), ShutsDown: v.shutsDown,
	}
	s.Prepared = m.isPrepared(t.Wish)
	s.NetworkFault, s.LacksNetwork = m.testNetwork(t.Wish.Address)
	if !v.isStarted {
		return s, nil
	}
	s.Mounted = v.hasMount()
	s.DeviceLost = v.hasLostDevice(t)
	s.SpecDiffers = !v.start.meets(t.Wish)
	s.SpecNeedsStop = !v.start.leadsTo(t.Wish)
	if v.start.Complete {
		s.Died, s.StoppedUnit = m.firstEnded(ctx, v)
		s.AllUp = s.Died == ""
		s.Invocations, s.Restarts = v.unitRuns()
	}
	m.lookBeforeStop(ctx, t, v, &s)
	s.Unproven = m.unproven(t)
	s.GrowDue = m.growDue(t, v.mounts)
	s.Grown = m.grownSizes(t, v.mounts)
	return s, nil
}

func (m *machine) isAnyUp(v view) bool {
	return len(m.liveUnits(v)) > 0 || v.hasMount() || m.takenAddress().IsValid()
}

func (v view) hasMount() bool {
	return slices.ContainsFunc(v.start.Mounts, func(vol service.Volume) bool { return v.mounts.at(vol.Path).exists() })
}

// liveUnits returns the units of the resource that are not down, in the order of their start.
func (m *machine) liveUnits(v view) (live []string) {
	for _, unit := range slices.Concat(m.withActivated(v.start.Units), m.guardedUnits()) {
		if !v.units[unit].Down() && !slices.Contains(live, unit) {
			live = append(live, unit)
		}
	}
	return live
}

// hasLostDevice reports whether a mount is on another device than its volume, as after the end of a device of FUSE.
func (v view) hasLostDevice(t services.Target) bool {
	return slices.ContainsFunc(v.start.Mounts, func(vol service.Volume) bool {
		present := deviceNumber(t.Devices[vol.Name])
		mount := v.mounts.at(vol.Path)
		return present != 0 && mount.exists() && !mount.isOn(present)
	})
}
