package kernel

import (
	"sync/atomic"
	"time"
)

// fuseSearch lets the devices of a Fuse share the search for users, which reads the descriptors of all processes.
type fuseSearch struct {
	began atomic.Pointer[time.Time] // start of the last regular search
}

// Look determines the users of all devices now, in one search.
func (f *Fuse) Look() { f.updateUsers(f.devices.all()) }

// lookIfDue is the regular Look of each device. It does nothing shortly after that of another device.
func (f *Fuse) lookIfDue() {
	last := f.search.began.Load()
	if (last == nil || time.Since(*last) >= f.cfg.Look/2) && f.search.began.CompareAndSwap(last, new(time.Now())) {
		f.Look()
	}
}

// Refresh determines the users of the device now.
func (d *FuseDevice) Refresh() Users {
	d.mu.Lock()
	loop := d.loop
	d.mu.Unlock()
	if loop != "" {
		d.f.updateUsers(map[string]*FuseDevice{loop: d})
	}
	return d.State().Users
}

// updateUsers updates the users in the state of each device.
func (f *Fuse) updateUsers(byName map[string]*FuseDevice) {
	search := searchUsers(f.claims, byName)
	for name, d := range byName {
		d.noteUsers(name, search)
	}
}

// noteUsers takes the result of a search, unless the device has lost this name meanwhile.
func (d *FuseDevice) noteUsers(name string, s userSearch) {
	d.mu.Lock()
	changed := false
	if d.loop == name {
		changed = d.searched.update(&d.state.Users, s.found[name], s.began)
	}
	notify := d.changed
	d.mu.Unlock()
	if changed && notify != nil {
		notify()
	}
}
