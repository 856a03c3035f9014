package kernel

import (
	"fmt"
	"testing"
	"time"
)

// swapFiles finds a swap area on loop1 and nbd1 while swap is set. meanwhile runs once, before a search returns.
type swapFiles struct {
	Files
	swap      bool
	searches  int
	meanwhile func()
}

func (f *swapFiles) Users([]string) map[string]Users {
	found := map[string]Users{"loop1": {Swap: f.swap}, "nbd1": {Swap: f.swap}}
	f.searches++
	if run := f.meanwhile; run != nil {
		f.meanwhile = nil
		run()
	}
	return found
}

// fuseWithLoops returns a Fuse with the devices loop0 to loop2, which exist only for the search.
func fuseWithLoops(files Files) (f *Fuse, devices []*FuseDevice) {
	f = &Fuse{cfg: Config{Look: time.Hour}, claims: newClaims(files), devices: new(fuseDevices), search: new(fuseSearch)}
	for i := range 3 {
		devices = append(devices, &FuseDevice{f: f, loop: fmt.Sprint("loop", i)})
		f.devices.add(devices[i].loop, devices[i])
	}
	return f, devices
}

func TestFuseDevicesShareSearch(t *testing.T) {
	files := &swapFiles{swap: true}
	f, devices := fuseWithLoops(files)
	for i, d := range devices {
		f.lookIfDue()
		if u := d.State().Users; u.Swap != (i == 1) || files.searches != 1 {
			t.Errorf("loop%d has the users %q after %d searches, want one search and swap on loop1", i, u, files.searches)
		}
	}
}

func TestSlowSearchHidesNoUser(t *testing.T) {
	files := new(swapFiles)
	f, devices := fuseWithLoops(files)
	files.meanwhile = func() {
		files.swap = true
		devices[1].Refresh()
	}
	f.Look()
	if !devices[1].State().Users.Swap {
		t.Error("the older search has replaced the result of the newer one")
	}
}

func TestSlowSearchHidesNoUserOfKernelDevice(t *testing.T) {
	files := new(swapFiles)
	d := &Device{k: &Kernel{claims: newClaims(files)}, state: State{Index: 1}}
	files.meanwhile = func() {
		files.swap = true
		d.Refresh()
	}
	d.Refresh()
	if !d.State().Users.Swap {
		t.Error("the older search has replaced the result of the newer one")
	}
}
