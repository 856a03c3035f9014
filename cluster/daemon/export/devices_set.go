package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/plan"
	"mars/device/kernel"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// The code in devices*.go makes the devices of all volumes of a resource one unit: they appear together, and the
// primary role moves only when all are closed.

// DeviceSet lets the worker treat the devices of all volumes as one. Its methods are those of Device, for the same
// goroutines.
type DeviceSet struct {
	r      *replica.Replica
	config func(name string) Config
	layout func() volume.Layout
	list   atomic.Pointer[[]*member] // that of the first volume first

	reserved     string            // see Reserve
	reservedOnly map[string]string // the reasons of ReserveVolumes, by volume
	publishMu    sync.Mutex        // held from counting the users to writing their links, so that the latest count wins
	openCount    replica.OwnedLink[int64]
	forwarded    bool  // see SetForwarded; changed under publishMu
	counted      int64 // the value of openCount; guarded by publishMu
	block, users replica.OwnedLink[string]
}

// member is the device of one volume.
type member struct {
	*Device
	name         string
	closed       atomic.Bool // Close has succeeded, and Closed is due
	openCount    status[int64]
	block, users status[string]
	volume       *replica.VolumeLinks
}

// NewDeviceSet returns the devices of a resource; none is open yet. config returns the settings for a volume. left are the further
// volumes of which an earlier marsd has left a device. layout returns what the devices serve; nil if there is nothing.
func NewDeviceSet(r *replica.Replica, layout func() volume.Layout, config func(name string) Config, left []string) *DeviceSet {
	s := &DeviceSet{
		r: r, layout: layout, config: config, openCount: replica.OwnedBy(r, schema.OpenCount.Of(r.Res, r.Node)),
		block: replica.OwnedBy(r, schema.BlockDevice.Of(r.Res, r.Node)), users: replica.OwnedBy(r, schema.DeviceUsers.Of(r.Res, r.Node)),
	}
	list := []*member{s.newMember(volume.First)}
	for _, name := range left {
		list = append(list, s.newMember(name))
	}
	s.list.Store(&list)
	return s
}

func (s *DeviceSet) newMember(name string) *member {
	m, cfg := &member{name: name}, s.config(name)
	cfg.Volume = &replica.VolumeLinks{Name: name, OpenCount: &m.openCount, Block: &m.block, Users: &m.users}
	m.Device = New(s.r, cfg)
	m.volume = cfg.Volume
	s.applyReservation(m)
	return m
}

func (s *DeviceSet) members() []*member { return *s.list.Load() }

func (s *DeviceSet) any(is func(*member) bool) bool { return slices.ContainsFunc(s.members(), is) }

func (s *DeviceSet) each(do func(*member)) {
	for _, m := range s.members() {
		do(m)
	}
}

// atOnce calls do for all members of a list at the same time, because each can wait for the kernel.
func atOnce(list []*member, do func(*member)) {
	var wg sync.WaitGroup
	for _, m := range list {
		wg.Go(func() { do(m) })
	}
	wg.Wait()
}

// Update gives each volume of the layout a device, and forgets the others. No transition may be running.
func (s *DeviceSet) Update() {
	s.each(func(m *member) {
		if m.closed.Swap(false) {
			m.Closed()
		}
	})
	l := s.layout()
	list := slices.DeleteFunc(slices.Clone(s.members()), func(m *member) bool {
		return m.name != volume.First && l.SizeOf(m.name) == 0 && !m.Exists() && !m.Left()
	})
	for _, v := range l.Volumes() {
		if !slices.ContainsFunc(list, func(m *member) bool { return m.name == v.Name }) {
			list = append(list, s.newMember(v.Name))
		}
	}
	s.list.Store(&list)
}

// Open opens the devices that are not open.
func (s *DeviceSet) Open() (err error) {
	for _, m := range s.unexported() {
		err = errors.Join(err, m.Open())
	}
	return err
}

func (s *DeviceSet) unexported() []*member {
	l := s.layout()
	return slices.DeleteFunc(slices.Clone(s.members()), func(m *member) bool { return m.Exported() || l.SizeOf(m.name) == 0 })
}

// Facts sets the facts about the devices.
func (s *DeviceSet) Facts(to *plan.Facts) {
	to.Held = false
	to.HeldInUse = false
	to.Exported = false
	to.OpenCount = 0
	s.each(func(m *member) {
		var f plan.Facts
		m.Facts(&f)
		to.Held = to.Held || f.Held
		to.HeldInUse = to.HeldInUse || f.HeldInUse
		to.Exported = to.Exported || f.Exported
		to.OpenCount += f.OpenCount
	})
	to.Unexported = s.Incomplete()
}

// Incomplete reports whether this marsd serves some volumes, but not all.
func (s *DeviceSet) Incomplete() bool { return s.Exported() && len(s.unexported()) > 0 }

// Attaching reports whether the block device of a volume is about to appear.
func (s *DeviceSet) Attaching() bool { return s.any((*member).Attaching) }

// Block returns the block device of a volume.
func (s *DeviceSet) Block(name string) replica.BlockState {
	for _, m := range s.members() {
		if m.name == name {
			return replica.BlockStateOf(m.volume)
		}
	}
	return replica.BlockState{}
}

// Exists reports whether there is a device.
func (s *DeviceSet) Exists() bool { return s.any((*member).Exists) }

// Exported reports whether this marsd serves a device.
func (s *DeviceSet) Exported() bool { return s.any((*member).Exported) }

// Outlives reports whether a device can be left to the next marsd.
func (s *DeviceSet) Outlives() bool { return s.any((*member).Outlives) }

// Leaves reports whether a device has to be left to the next marsd. Then all are left.
func (s *DeviceSet) Leaves() bool { return s.any((*member).Leaves) }

// Left reports whether the devices were left to the next marsd.
func (s *DeviceSet) Left() bool { return s.any((*member).Left) }

// WantsFuse reports whether marsadm attach-fuse or a service has requested devices and this node can create them.
func (s *DeviceSet) WantsFuse() bool { return s.members()[0].WantsFuse() }

// Published returns the device of the first volume as last published; nil if there is none.
func (s *DeviceSet) Published() Exported { return s.members()[0].Published() }

// InFlight returns the number of requests that are not answered yet. It can be called from any goroutine.
func (s *DeviceSet) InFlight() (n int) {
	s.each(func(m *member) {
		if x := m.Published(); x != nil {
			n += x.InFlight()
		}
	})
	return n
}

// OldestRequest returns the age of the oldest request that is not answered yet; 0 if there is none.
func (s *DeviceSet) OldestRequest() (age time.Duration) {
	s.each(func(m *member) { age = max(age, m.OldestRequest()) })
	return age
}

// Reserve refuses new clients with a reason; "" admits them again.
func (s *DeviceSet) Reserve(reason string) {
	s.reserved = reason
	s.each(s.applyReservation)
}

// ReserveVolumes refuses new clients of exactly these volumes, also while Reserve admits those of the others.
func (s *DeviceSet) ReserveVolumes(names []string, reason string) {
	s.reservedOnly = map[string]string{}
	for _, name := range names {
		s.reservedOnly[name] = reason
	}
	s.each(s.applyReservation)
}

func (s *DeviceSet) applyReservation(m *member) {
	m.Reserve(cmp.Or(s.reserved, s.reservedOnly[m.name]))
}

// IsUnused reports whether a volume has a device without a user now. It can be called from any goroutine.
func (s *DeviceSet) IsUnused(name string) bool {
	s.Look()
	return s.any(func(m *member) bool {
		x := m.Published()
		return m.name == name && x != nil && x.OpenCount() == 0
	})
}

// Resize gives each block device the size of its volume.
func (s *DeviceSet) Resize() {
	for _, m := range s.members() {
		if size := s.layout().SizeOf(m.name); size > 0 {
			m.Resize(size)
		}
	}
}

// FuseSteps returns the due steps of marsadm attach-fuse, and the next one of detach-fuse, which can be nil.
func (s *DeviceSet) FuseSteps() (attach []func(), detach func(context.Context) (apply func(), err error)) {
	for _, m := range s.members() {
		add, remove := m.FuseSteps()
		if add != nil {
			attach = append(attach, add)
		}
		if remove != nil && (detach == nil || m.openCount.get() == 0) {
			detach = remove
		}
	}
	return attach, detach
}

// RemakeBlock returns the transition for the next block device that has to become read-only or writable; nil if there is
// none.
func (s *DeviceSet) RemakeBlock(readOnly bool) func(context.Context) (apply func(), err error) {
	for _, m := range s.members() {
		if remake := m.RemakeBlock(readOnly); remake != nil {
			return remake
		}
	}
	return nil
}

// HasWritableBlock reports whether a volume has a block device that was made writable.
func (s *DeviceSet) HasWritableBlock() bool { return s.RemakeBlock(true) != nil }

// HasReadOnlyBlock reports whether a volume has a block device that was made read-only.
func (s *DeviceSet) HasReadOnlyBlock() bool { return s.RemakeBlock(false) != nil }

// RemoveLeftover removes the devices of an earlier marsd.
func (s *DeviceSet) RemoveLeftover(ctx context.Context) (apply func(), err error) {
	var applies []func()
	for _, m := range s.members() {
		apply, e := m.RemoveLeftover(ctx)
		applies, err = append(applies, apply), errors.Join(err, e)
	}
	return func() {
		for _, apply := range applies {
			apply()
		}
	}, err
}

// Claim proves that no device has a user, also no hidden one.
func (s *DeviceSet) Claim(ctx context.Context) (err error) {
	s.each(func(m *member) { err = errors.Join(err, m.Claim(ctx)) })
	return err
}

// Close closes all devices. used reports that a process has opened a block device meanwhile, so that this one stays.
func (s *DeviceSet) Close() (used bool, err error) { return closeAll(s.members()) }

func closeAll(list []*member) (used bool, err error) {
	var mu sync.Mutex
	atOnce(list, func(m *member) {
		stays, e := m.Close()
		m.closed.Store(!stays && e == nil)
		mu.Lock()
		defer mu.Unlock()
		used, err = used || stays, errors.Join(err, e)
	})
	return used, err
}

// CloseRemoved returns a function for a transition. That closes the devices of the volumes that a layout lacks, and fails
// if one is in use.
func (s *DeviceSet) CloseRemoved(next volume.Layout) func() error {
	if s.forwarded {
		next = s.layout() // not that of a replica, which can lag
	}
	list := slices.DeleteFunc(slices.Clone(s.members()), func(m *member) bool { return next.SizeOf(m.name) > 0 })
	for _, m := range list {
		var f plan.Facts
		m.Facts(&f)
		if f.OpenCount > 0 {
			return func() error { return fmt.Errorf("remove %s: %w", volume.DeviceName(s.r.Res, m.name), kernel.ErrInUse) }
		}
	}
	return func() error {
		used, err := closeAll(list)
		if used {
			return fmt.Errorf("remove a volume of %s: %w", s.r.Res, kernel.ErrInUse)
		}
		return err
	}
}

// Closed records that there is no device any more.
func (s *DeviceSet) Closed() { s.each((*member).Closed) }

// Leave leaves the devices to the next marsd. HasLeft has to follow in the run goroutine.
func (s *DeviceSet) Leave(ctx context.Context) {
	atOnce(s.members(), func(m *member) {
		if m.Exported() {
			m.Leave(ctx)
		}
	})
}

// HasLeft records that the devices were left.
func (s *DeviceSet) HasLeft() { s.each((*member).HasLeft) }

// Cut disconnects the clients without answering their requests.
func (s *DeviceSet) Cut() { s.each((*member).Cut) }

// Abandon closes the devices without publishing anything.
func (s *DeviceSet) Abandon() { s.each((*member).Abandon) }

// RepairSocket creates missing sockets again.
func (s *DeviceSet) RepairSocket() (err error) {
	s.each(func(m *member) { err = errors.Join(err, m.RepairSocket()) })
	return err
}

// Look counts the users of the block devices now.
func (s *DeviceSet) Look() { s.each((*member).Look) }

// Hide replaces Report when this node is not a member any more.
func (s *DeviceSet) Hide() { s.each((*member).Hide) }
