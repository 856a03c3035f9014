package sim

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"mars/cluster/daemon/services"
	realmachine "mars/cluster/daemon/services/machine"
	"mars/cluster/model/drill"
	keys "mars/cluster/model/service"
	"mars/cluster/plan"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// This file has the operating system below the service of a simulated node.

const (
	unitStartTime = 200 * time.Millisecond
	unitStopTime  = 700 * time.Millisecond // longer than a handover, so that one that does not wait shows
	unitDeathTime = 500 * time.Millisecond // after its start, with the fault "dies"
	unitLoopTime  = 3 * time.Second        // likewise with "loops"
	wearOutTime   = 4 * time.Second        // likewise until "hangs" or "filesystem" shows
	drillTime     = 2 * time.Second
)

func init() {
	realmachine.NewHost = func(cfg services.Config) services.Host {
		if fs, ok := cfg.FS.(modelFS); ok {
			return &serviceHost{n: fs.n, inc: fs.n.life(), system: &fs.n.system}
		}
		return &serviceHost{system: &system{}}
	}
}

// system is the part of a node that outlives marsd.
type system struct {
	mu     sync.Mutex
	fault  string // lacks, no-check, look, start, dies, stop, grow, or one of healthFaults; "": none
	starts int
	sinceBoot
}

// sinceBoot is the part of a system that a boot resets.
type sinceBoot struct {
	prepared   keys.Local
	started    *keys.Local  // nil: none
	mounted    *modelDevice // nil: none
	unitsUp    bool
	upSince    time.Duration
	died       bool
	stopped    bool // a stop job has ended the units
	invocation int
	restarts   int  // by systemd
	hadAddress bool // since the last mount
	address    netip.Prefix
	expiresAt  time.Time // by the clock of the leases; zero: never
	restartEnd time.Time // by the same clock
}

// serviceHost is a system as one marsd uses it.
type serviceHost struct {
	*system
	n   *node
	inc *incarnation
}

var errSabotaged = errors.New("the scenario lets it fail")

// For gives each other resource, such as a clone, a system of its own.
func (h *serviceHost) For(r symlinktree.Resource) services.Machine {
	if r != res {
		return &serviceHost{n: h.n, inc: h.inc, system: &system{}}
	}
	return h
}

func (h *serviceHost) RunsTemplates() bool { return false }

// Drill takes long enough that other steps of a scenario meet it.
func (h *serviceHost) Drill(ctx context.Context, _ symlinktree.Resource, _ drill.Trial) error {
	if err := wait.Sleep(ctx, drillTime); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.fault == "lacks" {
		return errSabotaged
	}
	return nil
}

func (h *serviceHost) Left() []symlinktree.Resource {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.started == nil && h.prepared.IsZero() {
		return nil
	}
	return []symlinktree.Resource{res}
}

// change applies a change of marsd, unless that has been killed.
func (h *serviceHost) change(apply func() error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.inc.isDead() {
		return context.Canceled
	}
	return apply()
}

func (h *serviceHost) Look(_ context.Context, t services.Target) (s plan.ServiceState, _ error) {
	device := h.n.w.model.anyExport(h.n)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.fault == "look" {
		return s, errSabotaged
	}
	if h.fault == "dies" && h.unitsUp && h.n.w.now() >= h.upSince+unitDeathTime {
		h.unitsUp = false
		h.died = true
	}
	if h.fault == "loops" && h.unitsUp && h.n.w.now() >= h.upSince+unitLoopTime {
		h.upSince = h.n.w.now()
		h.invocation++
		h.restarts++
	}
	if t.Wish.Address.IsValid() && h.lacksCarrier() {
		s.NetworkFault = "the interface has no carrier"
		s.LacksNetwork = h.fault == "network"
	}
	s.Prepared = h.prepared.Equal(t.Wish)
	s.AnyUp = h.unitsUp || h.mounted != nil || h.hasAddress(h.n)
	s.DevicesReady = true
	s.ShutsDown = h.n.shutsDown.Load()
	if h.fault == "no-check" && t.Wish.Check.Name != "" {
		s.CheckObstacle = "the program is not installed"
	}
	if h.fault == "lacks" && !t.Wish.IsZero() {
		s.Obstacles = []keys.Obstacle{{Kind: keys.Missing, Text: "the unit does not exist"}}
	}
	if h.started == nil {
		return s, nil
	}
	s.StartRecorded = true
	s.AllUp = h.unitsUp
	s.Mounted = h.mounted != nil
	s.DeviceLost = s.Mounted && device != nil && h.mounted != device
	s.SpecDiffers = !slices.Equal(h.started.Units, t.Wish.Units) || !slices.Equal(h.started.Volumes, t.Wish.Volumes)
	s.SpecNeedsStop = s.SpecDiffers
	if h.died {
		s.Died = "the unit has failed"
	}
	if h.stopped {
		s.Died = "the unit was stopped"
		s.StoppedUnit = "app.service"
	}
	s.Invocations = strconv.Itoa(h.invocation)
	s.Restarts = map[string]int{"app.service": h.restarts}
	s.GrowDue = h.growDue()
	return s, nil
}

func (h *serviceHost) Prepare(_ context.Context, t services.Target) error {
	return h.change(func() error {
		h.prepared = t.Wish
		return nil
	})
}

func (h *serviceHost) Format(context.Context, services.Target, string) error {
	h.n.w.violation("P30-format", "%s formats a volume that has data", h.n.name)
	return nil
}

func (h *serviceHost) Formatting() []string { return nil }

// Probe is never due, because each volume of the model has a mount.
func (h *serviceHost) Probe(context.Context, services.Target) error { return errSabotaged }

// Grow is due only with the fault "grow".
func (h *serviceHost) Grow(context.Context, services.Target, string) error { return errSabotaged }

func (h *serviceHost) Mount(_ context.Context, t services.Target) (growDue []string, _ error) {
	device := h.n.w.model.anyExport(h.n)
	err := h.change(func() error {
		h.starts++
		h.hadAddress = false
		h.started = &t.Wish
		if len(t.Wish.Volumes) > 0 {
			h.mounted = device
		}
		growDue = h.growDue()
		return nil
	})
	return growDue, err
}

func (s *system) growDue() []string {
	if s.fault == "grow" {
		return []string{""}
	}
	return nil
}

func (h *serviceHost) StartUnits(ctx context.Context, t services.Target) error {
	if err := wait.Sleep(ctx, unitStartTime); err != nil {
		return err
	}
	return h.change(func() error {
		if t.Wish.Address.IsValid() && !h.hadAddress {
			h.n.w.violation("P30-order", "%s starts the units before it has the address", h.n.name)
		}
		if h.fault == "start" {
			return errSabotaged
		}
		h.unitsUp = true
		h.stopped = false
		h.invocation++
		h.upSince = h.n.w.now()
		h.died = false
		return nil
	})
}

func (h *serviceHost) StopUnits(ctx context.Context, _ plan.StopMode) error {
	if err := wait.Sleep(ctx, unitStopTime); err != nil {
		return err
	}
	return h.change(func() error {
		if h.fault == "stop" && h.unitsUp {
			return errSabotaged
		}
		h.unitsUp = false
		h.stopped = false
		h.died = false
		return nil
	})
}

func (h *serviceHost) Unmount(context.Context, plan.StopMode) error {
	return h.change(func() error {
		h.started = nil
		h.mounted = nil
		return nil
	})
}

func (s *system) lacksCarrier() bool { return s.fault == "carrier" || s.fault == "network" }

func (s *system) has(fault string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fault == fault
}

// shows reports whether the node has a fault that needs some time after each start, and that time is over.
func (h *serviceHost) shows(fault string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.fault == fault && h.n.w.now() >= h.upSince+wearOutTime
}

func (h *serviceHost) TestMounts(context.Context) (health services.MountHealth) {
	if h.shows("filesystem") {
		health.Fault = "the file system has shut down"
	}
	if h.shows("full") {
		health.Full = "/srv/r"
	}
	return health
}

func (h *serviceHost) Check(ctx context.Context, t services.Target) error {
	if h.has("not-ready") {
		return keys.ErrNotReady
	}
	if !h.shows("hangs") && !h.has("dead") {
		return nil
	}
	return errors.Join(errSabotaged, wait.Sleep(ctx, t.Wish.Check.Timeout))
}

func (h *serviceHost) IsFrozen(context.Context) bool { return false }

func (h *serviceHost) SetAddress(address netip.Prefix, lifetime time.Duration) error {
	return h.change(func() error {
		if address.IsValid() && h.fault == "network" {
			return errSabotaged
		}
		h.hadAddress = h.hadAddress || address.IsValid()
		h.address = address
		h.expiresAt = time.Time{}
		if lifetime != services.Forever {
			h.expiresAt = h.n.leaseClock.now().Add(lifetime)
		}
		return nil
	})
}

func (h *serviceHost) DropAddress() error { return h.SetAddress(netip.Prefix{}, services.Forever) }

func (h *serviceHost) NoteRestart(lifetime time.Duration) error {
	return h.change(func() error {
		h.restartEnd = h.n.leaseClock.now().Add(lifetime)
		return nil
	})
}

func (h *serviceHost) RestartRest() time.Duration {
	state := h.state()
	if !state.address.IsValid() {
		return 0
	}
	return max(0, state.restartEnd.Sub(h.n.leaseClock.now()))
}

func (v sinceBoot) hasAddress(n *node) bool {
	return v.address.IsValid() && (v.expiresAt.IsZero() || n.leaseClock.now().Before(v.expiresAt))
}

func (s *system) state() sinceBoot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sinceBoot
}

func (s *system) countStarts() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.starts
}

func (s *system) setFault(fault string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = fault
	switch {
	case fault == "stopped" && s.unitsUp:
		s.unitsUp = false
		s.stopped = true
	case fault == "" && s.stopped: // the upgrade of the package has ended
		s.unitsUp = true
		s.stopped = false
		s.invocation++
	}
}

func (s *system) switchOff() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sinceBoot = sinceBoot{}
}

// mounts returns how often the service has a device open.
func (s *system) mounts(d *modelDevice) int {
	if s.state().mounted == d {
		return 1
	}
	return 0
}
