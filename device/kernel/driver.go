package kernel

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"mars/device/internal/ublk"
)

// driver has the steps of a Device that differ between NBD and ublk. They may block, and are repeated after an error.
type driver interface {
	// connections returns how many values of Conn serve a complete device.
	connections() int
	// isOurs reports whether the device with this index exists and is marked for this resource.
	isOurs(index int) (bool, error)
	// create makes and serves a device, if possible with its former index.
	create(former int, size, block int64) (index int, err error)
	// reconnect serves a device that lacks connections.
	reconnect(index, missing int) error
	resize(index int, size int64) error
	// leave stops serving, unless the NBD server does that.
	leave()
}

// Values of Config.Driver.
const (
	driverAuto = "auto"
	driverUblk = "ublk"
)

// firstUblk is the index of /dev/ublkb0. The indexes below it are those of NBD devices.
const firstUblk = 1 << 19

func deviceName(index int) string {
	if index >= firstUblk {
		return fmt.Sprintf("ublkb%d", index-firstUblk)
	}
	return fmt.Sprintf("nbd%d", index)
}

// deviceIndex is the inverse of deviceName.
func deviceIndex(name string) (int, bool) {
	if id, ok := strings.CutPrefix(name, "ublkb"); ok {
		n, ok := nbdIndex("nbd" + id)
		return firstUblk + n, ok
	}
	return nbdIndex(name)
}

// WaitsWithoutLimit reports whether Config.Timeout and Config.DeadConn do not apply to the device with this index.
func WaitsWithoutLimit(index int) bool { return index >= firstUblk }

// driverFor returns the driver of a device. An existing device keeps its driver.
func (k *Kernel) driverFor(d *Device) driver {
	isNew := d.spec.Index < 0
	if d.spec.Index >= firstUblk || (isNew && k.prefersUblk) {
		return &ublkDriver{Device: d}
	}
	return nbdDriver{d}
}

// findDrivers chooses the driver of new devices. It opens the other one as well, for devices of an earlier marsd.
func (k *Kernel) findDrivers() error {
	choice := k.cfg.Driver
	var err error
	if choice != "" {
		wanted := choice == driverUblk || (choice == driverAuto && !kernelFiles().olderThan(7, 0))
		k.ublk, err = k.openUblk(wanted)
	}
	if err != nil && choice == driverUblk {
		return err
	}
	if err != nil {
		if left := UblkDevices(k.cfg.Node); len(left) > 0 { // their users wait, and must not get a second device
			return fmt.Errorf("cannot take over the ublk device of %s: %w", strings.Join(left, ", "), err)
		}
		k.log.Debug("no ublk driver", keyErr, err)
	}
	k.prefersUblk = k.ublk != nil && (choice == driverUblk || (choice == driverAuto && k.ublk.Complete()))
	if k.cfg.Netlink != nil {
		return nil
	}
	nl, err := findNetlink()
	if errors.Is(err, ErrNoNBD) && !k.prefersUblk && loadModule("nbd", k.log) {
		nl, err = findNetlink()
	}
	if err == nil {
		k.cfg.Netlink = nl
	} else if !k.prefersUblk {
		return err
	}
	return nil
}

func (k *Kernel) openUblk(load bool) (*ublk.Driver, error) {
	if kernelFiles().olderThan(6, 12) {
		return nil, errors.New("ublk needs Linux 6.12 or newer")
	}
	found, err := ublk.Open(k.cfg.Node)
	if load && errors.Is(err, fs.ErrNotExist) && loadModule("ublk_drv", k.log) {
		return ublk.Open(k.cfg.Node)
	}
	return found, err
}

// markers returns the markers of the devices of both drivers, by index.
func (k *Kernel) markers() (markers map[int]string, err error) {
	markers = make(map[int]string)
	if k.cfg.Netlink != nil {
		markers, err = k.cfg.Files.Backends()
	}
	if err != nil || k.ublk == nil {
		return markers, err
	}
	more, err := k.ublk.Markers()
	for id, marker := range more {
		markers[firstUblk+id] = marker
	}
	return markers, err
}

// remove removes a device. Its users get EIO.
func (k *Kernel) remove(index int) error {
	if index >= firstUblk {
		return k.ublk.Remove(index - firstUblk)
	}
	return k.cfg.Netlink.Disconnect(index)
}
