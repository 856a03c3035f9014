package machine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"mars/cluster/model/service"
	"mars/cluster/plan"
	"mars/internal/sys/lists"
	"mars/internal/sys/wait"
)

const (
	// stopDeadline is how long the units of a failed service may need for their stop. Their own limit can be an hour.
	stopDeadline = 30 * time.Second
	// killInterval is how long a stop command may run after a kill.
	killInterval = 30 * time.Second
)

// StopUnits stops the units in the reverse order of their start.
func (m *machine) StopUnits(ctx context.Context, mode plan.StopMode) error {
	m.units.expire()
	defer m.units.expire()
	v, err := m.view(ctx, service.Local{})
	if err != nil {
		return err
	}
	if v.start.Complete {
		v.start.Complete = false
		_ = m.started.write(v.start) // a full /run must not prevent a stop
	}
	units := m.unitsToStop(v)
	switch mode {
	case plan.StopOrderly:
		return m.stopEach(ctx, units)
	case plan.StopFencing:
		return m.killEach(ctx, units)
	}
	limited, cancel := context.WithTimeout(ctx, m.stopDeadline)
	defer cancel()
	if err := m.stopEach(limited, units); err == nil || ctx.Err() != nil {
		return err
	}
	return m.killEach(ctx, units)
}

// unitsToStop includes the failed units of the start, because only a stop job ends the units that are a part of them.
func (m *machine) unitsToStop(v view) []string {
	isDue := func(unit string) bool { return !v.units[unit].Down() || v.units[unit].Failed() }
	started := lists.Filter(m.withActivated(v.start.Units), isDue)
	return append(started, m.strayUnits(v)...)
}

func (m *machine) stopEach(ctx context.Context, units []string) error {
	for _, unit := range slices.Backward(units) {
		if err := m.engine.StopNow(ctx, unit); err != nil {
			return err
		}
	}
	return nil
}

func (m *machine) killEach(ctx context.Context, units []string) error {
	for _, unit := range slices.Backward(units) {
		if err := m.kill(ctx, unit); err != nil {
			return err
		}
	}
	return nil
}

// kill is repeated until the unit is down, because systemd then runs its stop commands, which can hang, too.
func (m *machine) kill(ctx context.Context, unit string) error {
	for {
		m.engine.Kill(ctx, unit)
		limited, cancel := context.WithTimeout(ctx, m.killInterval)
		err := m.engine.StopNow(limited, unit)
		hangs := err != nil && limited.Err() != nil
		cancel()
		if !hangs || ctx.Err() != nil {
			return err
		}
	}
}

// Unmount unmounts the volumes, and removes the record of the start.
func (m *machine) Unmount(ctx context.Context, mode plan.StopMode) error {
	defer m.units.expire()
	begun, _ := m.started.read()
	for _, vol := range slices.Backward(begun.Mounts) {
		if err := m.unmount(ctx, vol, mode >= plan.StopEvicting); err != nil {
			return err
		}
	}
	clear(m.grown)
	clear(m.proven)
	return m.started.remove()
}

// An unmount is repeated, because the last processes can still be ending.
const (
	unmountTries = 5
	unmountPause = 200 * time.Millisecond
)

func (m *machine) unmount(ctx context.Context, v service.Volume, evict bool) error {
	if err := removeFile(m.deviceLink(v)); err != nil {
		return err
	}
	for try := 1; ; try++ {
		if evict {
			m.evict(ctx, v)
		}
		stopErr := m.engine.StopNow(ctx, mountUnit(v)) // it also ends a mount that is still under way
		table, err := m.readMounts()
		mount := table.at(v.Path)
		if err := errors.Join(err, ctx.Err()); err != nil || !mount.exists() {
			return err
		}
		if try == unmountTries {
			return whyStillMounted(ctx, table, mount, stopErr)
		}
		if err := wait.Sleep(ctx, unmountPause); err != nil {
			return err
		}
	}
}

func whyStillMounted(ctx context.Context, table mountTable, mount mount, stopErr error) error {
	if users := table.users(ctx, mount); len(users) > 0 {
		return fmt.Errorf("unmount %s: %s uses it", mount.Point, users[0])
	}
	return errors.Join(fmt.Errorf("%s is still mounted", mount.Point), stopErr)
}
