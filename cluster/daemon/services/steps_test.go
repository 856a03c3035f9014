package services

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"mars/cluster/daemon/fencing"
	"mars/cluster/daemon/replica"
	"mars/cluster/model/service"
	"mars/cluster/plan"
)

// recordedMachine lists its calls, and lets one of them fail.
type recordedMachine struct {
	Machine
	calls []string
	fails string
}

func (m *recordedMachine) call(name string) error {
	m.calls = append(m.calls, name)
	if name == m.fails {
		return errors.New("failed")
	}
	return nil
}

func (m *recordedMachine) Mount(context.Context, Target) ([]string, error) {
	return []string{""}, m.call("mount")
}

func (m *recordedMachine) Grow(context.Context, Target, string) error     { return m.call("grow") }
func (m *recordedMachine) SetAddress(netip.Prefix, time.Duration) error   { return m.call("add") }
func (m *recordedMachine) StartUnits(context.Context, Target) error       { return m.call("start") }
func (m *recordedMachine) StopUnits(context.Context, plan.StopMode) error { return m.call("stop") }
func (m *recordedMachine) DropAddress() error                             { return m.call("drop") }
func (m *recordedMachine) Unmount(context.Context, plan.StopMode) error   { return m.call("unmount") }

type idleDevices struct{ Devices }

func (idleDevices) Look() {}

func TestOrderOfParts(t *testing.T) {
	target := Target{Wish: service.Local{Address: testAddress}}
	start := func(p *Part) error { return p.start(t.Context(), target) }
	restart := func(p *Part) error { return p.restart(t.Context(), target, plan.StopBounded) }
	stop := func(mode plan.StopMode) func(*Part) error {
		return func(p *Part) error { return p.stop(t.Context(), mode) }
	}
	for name, c := range map[string]struct {
		step        func(*Part) error
		fails, want string
		succeeds    bool
	}{
		"start":           {start, "", "mount grow add start", true},
		"a failed growth": {start, "grow", "mount grow add start", true},
		"no address":      {start, "add", "mount grow add", false},
		"stop":            {stop(plan.StopOrderly), "", "stop drop unmount", true},
		"a stuck unit":    {stop(plan.StopOrderly), "stop", "stop", false},
		"fencing":         {stop(plan.StopFencing), "stop", "drop stop", false},
		"restart":         {restart, "", "stop drop unmount mount grow add start", true},
		"a busy mount":    {restart, "unmount", "stop drop unmount mount grow add start", true},
	} {
		m := &recordedMachine{fails: c.fails}
		node := &replica.Replica{}
		node.Log = slog.New(slog.DiscardHandler)
		p := &Part{PartConfig: PartConfig{Replica: node, Devices: idleDevices{}}, machine: m}
		p.address = newAddressKeeper(m, &fencing.Enforcer{Now: time.Now}, func() time.Time { return time.Time{} }, func() {}, func() {})
		err := c.step(p)
		if got := strings.Join(m.calls, " "); got != c.want || (err == nil) != c.succeeds {
			t.Errorf("%s: %q with the error %v, want %q", name, got, err, c.want)
		}
	}
}
