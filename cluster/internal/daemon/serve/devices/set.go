// Package devices makes the devices of all volumes of a resource one unit: they appear together, and the primary role
// moves only when all are closed.
package devices

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/export"
	"mars/cluster/internal/daemon/owned"
	"mars/cluster/internal/planning"
	"mars/cluster/local"
	"mars/device/kernel"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// Set lets the worker treat the devices of all volumes as one. Its methods are those of export.Device, for the same
// goroutines.
type Set struct {
	r      *local.Replica
	config func(name string) export.Config
	layout func() volume.Layout
	list   atomic.Pointer[[]*member] // that of the first volume first

	reserved     string            // see Reserve
	reservedOnly map[string]string // the reasons of ReserveVolumes, by volume
	publishMu    sync.Mutex        // held from counting the users to writing their links, so that the latest count wins
	openCount    owned.Link[int64]
	forwarded    bool  // see SetForwarded; changed under publishMu
	counted      int64 // the value of openCount; guarded by publishMu
	block, users owned.Link[string]
}

// member is the device of one volume.
type member struct {
	*export.Device
	name         string
	closed       atomic.Bool // Close has succeeded, and Closed is due
	openCount    status[int64]
	block, users status[string]
	volume       *owned.Volume
}

// New returns the devices of a resource; none is open yet. config returns the settings for a volume. left are the further
// volumes of which an earlier marsd has left a device. layout returns what the devices serve; nil if there is nothing.
func New(r *local.Replica, layout func() volume.Layout, config func(name string) export.Config, left []string) *Set {
	s := &Set{
		r: r, layout: layout, config: config, openCount: owned.By(r, schema.OpenCount.Of(r.Res, r.Node)),
		block: owned.By(r, schema.BlockDevice.Of(r.Res, r.Node)), users: owned.By(r, schema.DeviceUsers.Of(r.Res, r.Node)),
	}
	list := []*member{s.newMember(volume.First)}
	for _, name := range left {
		list = append(list, s.newMember(name))
	}
	s.list.Store(&list)
	return s
}

func (s *Set) newMember(name string) *member {
	m, cfg := &member{name: name}, s.config(name)
	cfg.Volume = &owned.Volume{Name: name, OpenCount: &m.openCount, Block: &m.block, Users: &m.users}
	m.Device = export.New(s.r, cfg)
	m.volume = cfg.Volume
	s.applyReservation(m)
	return m
}

func (s *Set) members() []*member { return *s.list.Load() }

func (s *Set) any(is func(*member) bool) bool { return slices.ContainsFunc(s.members(), is) }

func (s *Set) each(do func(*member)) {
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
func (s *Set) Update() {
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
func (s *Set) Open() (err error) {
	for _, m := range s.unexported() {
		err = errors.Join(err, m.Open())
	}
	return err
}

func (s *Set) unexported() []*member {
	l := s.layout()
	return slices.DeleteFunc(slices.Clone(s.members()), func(m *member) bool { return m.Exported() || l.SizeOf(m.name) == 0 })
}

// Facts sets the facts about the devices.
func (s *Set) Facts(to *planning.Facts) {
	to.Held = false
	to.HeldInUse = false
	to.Exported = false
	to.OpenCount = 0
	s.each(func(m *member) {
		var f planning.Facts
		m.Facts(&f)
		to.Held = to.Held || f.Held
		to.HeldInUse = to.HeldInUse || f.HeldInUse
		to.Exported = to.Exported || f.Exported
		to.OpenCount += f.OpenCount
	})
	to.Unexported = s.Incomplete()
}

// Incomplete reports whether this marsd serves some volumes, but not all.
func (s *Set) Incomplete() bool { return s.Exported() && len(s.unexported()) > 0 }

// Attaching reports whether the block device of a volume is about to appear.
func (s *Set) Attaching() bool { return s.any((*member).Attaching) }

// Block returns the block device of a volume.
func (s *Set) Block(name string) owned.BlockState {
	for _, m := range s.members() {
		if m.name == name {
			return owned.BlockStateOf(m.volume)
		}
	}
	return owned.BlockState{}
}

// Exists reports whether there is a device.
func (s *Set) Exists() bool { return s.any((*member).Exists) }

// Exported reports whether this marsd serves a device.
func (s *Set) Exported() bool { return s.any((*member).Exported) }

// Outlives reports whether a device can be left to the next marsd.
func (s *Set) Outlives() bool { return s.any((*member).Outlives) }

// Leaves reports whether a device has to be left to the next marsd. Then all are left.
func (s *Set) Leaves() bool { return s.any((*member).Leaves) }

// Left reports whether the devices were left to the next marsd.
func (s *Set) Left() bool { return s.any((*member).Left) }

// WantsFuse reports whether marsadm attach-fuse or a service has requested devices and this node can create them.
func (s *Set) WantsFuse() bool { return s.members()[0].WantsFuse() }

// Published returns the device of the first volume as last published; nil if there is none.
func (s *Set) Published() export.Exported { return s.members()[0].Published() }

// InFlight returns the number of requests that are not answered yet. It can be called from any goroutine.
func (s *Set) InFlight() (n int) {
	s.each(func(m *member) {
		if x := m.Published(); x != nil {
			n += x.InFlight()
		}
	})
	return n
}

// OldestRequest returns the age of the oldest request that is not answered yet; 0 if there is none.
func (s *Set) OldestRequest() (age time.Duration) {
	s.each(func(m *member) { age = max(age, m.OldestRequest()) })
	return age
}

// Reserve refuses new clients with a reason; "" admits them again.
func (s *Set) Reserve(reason string) {
	s.reserved = reason
	s.each(s.applyReservation)
}

// ReserveVolumes refuses new clients of exactly these volumes, also while Reserve admits those of the others.
func (s *Set) ReserveVolumes(names []string, reason string) {
	s.reservedOnly = map[string]string{}
	for _, name := range names {
		s.reservedOnly[name] = reason
	}
	s.each(s.applyReservation)
}

func (s *Set) applyReservation(m *member) { m.Reserve(cmp.Or(s.reserved, s.reservedOnly[m.name])) }

// IsUnused reports whether a volume has a device without a user now. It can be called from any goroutine.
func (s *Set) IsUnused(name string) bool {
	s.Look()
	return s.any(func(m *member) bool {
		x := m.Published()
		return m.name == name && x != nil && x.OpenCount() == 0
	})
}

// Resize gives each block device the size of its volume.
func (s *Set) Resize() {
	for _, m := range s.members() {
		if size := s.layout().SizeOf(m.name); size > 0 {
			m.Resize(size)
		}
	}
}

// FuseSteps returns the due steps of marsadm attach-fuse, and the next one of detach-fuse, which can be nil.
func (s *Set) FuseSteps() (attach []func(), detach func(context.Context) (apply func(), err error)) {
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
func (s *Set) RemakeBlock(readOnly bool) func(context.Context) (apply func(), err error) {
	for _, m := range s.members() {
		if remake := m.RemakeBlock(readOnly); remake != nil {
			return remake
		}
	}
	return nil
}

// HasWritableBlock reports whether a volume has a block device that was made writable.
func (s *Set) HasWritableBlock() bool { return s.RemakeBlock(true) != nil }

// HasReadOnlyBlock reports whether a volume has a block device that was made read-only.
func (s *Set) HasReadOnlyBlock() bool { return s.RemakeBlock(false) != nil }

// RemoveLeftover removes the devices of an earlier marsd.
func (s *Set) RemoveLeftover(ctx context.Context) (apply func(), err error) {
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
func (s *Set) Claim(ctx context.Context) (err error) {
	s.each(func(m *member) { err = errors.Join(err, m.Claim(ctx)) })
	return err
}

// Close closes all devices. used reports that a process has opened a block device meanwhile, so that this one stays.
func (s *Set) Close() (used bool, err error) { return closeAll(s.members()) }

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
func (s *Set) CloseRemoved(next volume.Layout) func() error {
	if s.forwarded {
		next = s.layout() // not that of a replica, which can lag
	}
	list := slices.DeleteFunc(slices.Clone(s.members()), func(m *member) bool { return next.SizeOf(m.name) > 0 })
	for _, m := range list {
		var f planning.Facts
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
func (s *Set) Closed() { s.each((*member).Closed) }

// Leave leaves the devices to the next marsd. HasLeft has to follow in the run goroutine.
func (s *Set) Leave(ctx context.Context) {
	atOnce(s.members(), func(m *member) {
		if m.Exported() {
			m.Leave(ctx)
		}
	})
}

// HasLeft records that the devices were left.
func (s *Set) HasLeft() { s.each((*member).HasLeft) }

// Cut disconnects the clients without answering their requests.
func (s *Set) Cut() { s.each((*member).Cut) }

// Abandon closes the devices without publishing anything.
func (s *Set) Abandon() { s.each((*member).Abandon) }

// RepairSocket creates missing sockets again.
func (s *Set) RepairSocket() (err error) {
	s.each(func(m *member) { err = errors.Join(err, m.RepairSocket()) })
	return err
}

// Look counts the users of the block devices now.
func (s *Set) Look() { s.each((*member).Look) }

// Hide replaces Report when this node is not a member any more.
func (s *Set) Hide() { s.each((*member).Hide) }
