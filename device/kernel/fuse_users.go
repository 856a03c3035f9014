package kernel

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// fuseSearch lets the devices of a Fuse share the search for users, which reads the descriptors of all processes.
type fuseSearch struct {
	devices sync.Map                  // the keys are the attached *FuseDevice
	began   atomic.Pointer[time.Time] // start of the last regular search
}

// Look determines the users of all devices now, in one search.
func (f *Fuse) Look() {
	var all []*FuseDevice
	for d := range f.search.devices.Range {
		all = append(all, d.(*FuseDevice))
	}
	f.searchUsers(all...)
}

// lookIfDue is the regular Look of each device. It does nothing shortly after that of another device.
func (f *Fuse) lookIfDue() {
	last := f.search.began.Load()
	if (last == nil || time.Since(*last) >= f.cfg.Look/2) && f.search.began.CompareAndSwap(last, new(time.Now())) {
		f.Look()
	}
}

// Refresh determines the users of the device now.
func (d *FuseDevice) Refresh() Users {
	d.f.searchUsers(d)
	return d.State().Users
}

// searchUsers updates the users in the state of each device.
func (f *Fuse) searchUsers(devices ...*FuseDevice) {
	loops := make(map[*FuseDevice]string)
	for _, d := range devices {
		d.mu.Lock()
		if d.loop != "" {
			loops[d] = d.loop
		}
		d.mu.Unlock()
	}
	if len(loops) == 0 {
		return
	}
	began := time.Now()
	found := f.claims.users(slices.Collect(maps.Values(loops)))
	for d, loop := range loops {
		if d.noteUsers(loop, found[loop], began) && d.spec.Changed != nil {
			d.spec.Changed()
		}
	}
}

// noteUsers stores the result of a search, unless the device was removed meanwhile, or a later search has ended first.
func (d *FuseDevice) noteUsers(loop string, u Users, began time.Time) (changed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.loop != loop || began.Before(d.searched) {
		return false
	}
	changed = d.state.Users.String() != u.String()
	d.state.Users, d.searched = u, began
	return changed
}
