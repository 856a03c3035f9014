package kernel

import (
	"maps"
	"sync"
)

// fuseDevices has the one FuseDevice that stands for each loop device of a Fuse. It is safe for concurrent use.
type fuseDevices struct {
	mu     sync.Mutex
	byLoop map[string]*FuseDevice
}

// add makes d the object of a loop device. It replaces an object that has not noticed the loss of that device yet.
func (t *fuseDevices) add(loop string, d *FuseDevice) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byLoop == nil {
		t.byLoop = make(map[string]*FuseDevice)
	}
	t.byLoop[loop] = d
}

// remove forgets a loop device, unless it belongs to another object by now.
func (t *fuseDevices) remove(loop string, d *FuseDevice) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byLoop[loop] == d {
		delete(t.byLoop, loop)
	}
}

// get returns the object of a loop device; nil if there is none.
func (t *fuseDevices) get(loop string) *FuseDevice {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byLoop[loop]
}

// all returns a copy of the table.
func (t *fuseDevices) all() map[string]*FuseDevice {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.byLoop)
}
