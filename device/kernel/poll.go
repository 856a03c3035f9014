package kernel

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// register adds a device to those whose users are checked.
func (k *Kernel) register(d *Device) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.devices[d] = struct{}{}
	if k.stopPolling == nil {
		k.stopPolling = make(chan struct{})
		go k.pollUsers(k.stopPolling)
	}
}

func (k *Kernel) unregister(d *Device) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.devices, d)
	if len(k.devices) == 0 && k.stopPolling != nil {
		close(k.stopPolling)
		k.stopPolling = nil
	}
}

// A search for users reads the open files of all processes. Where that takes long, searches become rarer: they use one
// part in searchShare of the time, until maxSkips of them in a row are left out.
const (
	searchShare = 100
	maxSkips    = 9
)

// activity follows the request counters of a device. They show most changes of its users, and cost one read.
type activity struct {
	counters string
	busy     bool // the counters have changed between the last two checks
}

// needsSearch notes the present counters, and reports whether the known users are probably out of date.
func (a *activity) needsSearch(counters string, known Users) bool {
	wasBusy := a.busy
	a.busy = counters != a.counters
	a.counters = counters
	unknownUser := a.busy && known.Count() == 0
	mayHaveEnded := known.Writing || known.Hidden || slices.ContainsFunc(known.Openers, hasEnded)
	return a.busy != wasBusy || unknownUser || mayHaveEnded
}

func hasEnded(o Opener) bool { return unix.Kill(o.PID, 0) == unix.ESRCH }

// pollUsers checks all devices every Config.Look until stop is closed.
func (k *Kernel) pollUsers(stop chan struct{}) {
	tick := time.NewTicker(k.cfg.Look)
	defer tick.Stop()
	activities := make(map[string]activity)
	for skips := 0; ; {
		select {
		case <-stop:
			return
		case <-tick.C:
		}
		byName := k.checkDevices()
		for name, d := range byName {
			a := activities[name]
			if a.needsSearch(k.attribute(name, "stat"), d.State().Users) {
				skips = 0
			}
			activities[name] = a
		}
		if skips > 0 {
			skips--
			continue
		}
		begun := time.Now()
		k.updateUsers(byName)
		skips = min(int(searchShare*time.Since(begun)/k.cfg.Look), maxSkips)
	}
}

// Look checks the connections, the links and the users of all devices now.
func (k *Kernel) Look() { k.updateUsers(k.checkDevices()) }

// checkDevices checks the connections and the links, and returns the existing devices by name.
func (k *Kernel) checkDevices() map[string]*Device {
	k.mu.Lock()
	defer k.mu.Unlock()
	byName := make(map[string]*Device, len(k.devices))
	for d := range k.devices {
		d.findCutConns()
		d.findLostLink()
		if index := d.State().Index; index >= 0 {
			byName[deviceName(index)] = d
		}
	}
	return byName
}

// updateUsers updates the users in the state of each device that the kernel shows.
func (k *Kernel) updateUsers(byName map[string]*Device) {
	search := searchUsers(k.claims, byName)
	for name := range search.found {
		byName[name].noteUsers(name, search)
	}
}
