package kernel

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"mars/device/internal/request"
	"mars/device/internal/ublk"
	"mars/internal/sys/wait"
)

// ublkDriver is the driver of a Device of ublk. Its server counts as one connection.
type ublkDriver struct {
	*Device
	server *ublk.Server // the latest one, or nil
}

// ublkTimeout is how long the end of a server usually takes at most, in this process and in the kernel.
const ublkTimeout = 2 * time.Second

var errNoRequests = errors.New("this kind of export cannot serve a device of ublk")

func (d *ublkDriver) connections() int { return 1 }

func (d *ublkDriver) isOurs(index int) (bool, error) {
	return d.k.ublk.Has(index-firstUblk, d.spec.Resource)
}

func (d *ublkDriver) create(_ int, size, block int64) (int, error) {
	if d.spec.Requests == nil {
		return 0, errNoRequests
	}
	id, server, err := d.k.ublk.Create(ublk.Spec{
		Name: d.spec.Resource, Size: size, BlockSize: block, Queues: d.k.cfg.Connections,
		ReadOnly: d.spec.ReadOnly, NoTrim: d.spec.NoTrim,
	}, request.DeviceOf(d.spec.Requests))
	if err != nil {
		return 0, err
	}
	d.started(server)
	d.taken(firstUblk + id)
	d.tune(firstUblk + id)
	return firstUblk + id, nil
}

func (d *ublkDriver) reconnect(index, _ int) error {
	if d.spec.Requests == nil {
		return errNoRequests
	}
	for begun := time.Now(); ; time.Sleep(retryMin) {
		server, err := d.k.ublk.Recover(index-firstUblk, request.DeviceOf(d.spec.Requests))
		if err == nil {
			d.started(server)
			return d.publish(index)
		}
		if !errors.Is(err, unix.EBUSY) || time.Since(begun) > ublkTimeout {
			return err
		}
	}
}

func (d *ublkDriver) started(server *ublk.Server) {
	d.server = server
	d.track(server, &connWatch{fd: -1})
}

func (d *ublkDriver) tune(index int) {
	// The kernel changes these settings only after the requests in flight, so another process has to wait for that: see
	// ClaimCommand. If a killed server had all requests of a queue, Linux 6.12 notices its end only after io_timeout.
	script := fmt.Sprintf("cd /sys/block/%s/queue && echo %d > io_timeout && echo none > scheduler",
		deviceName(index), d.k.cfg.Timeout.Milliseconds())
	go func() {
		if err := exec.Command("/bin/sh", "-c", script).Run(); err != nil {
			d.log.Debug("setting of the block device", keyErr, err)
		}
	}()
}

func (d *ublkDriver) resize(index int, size int64) error {
	if d.k.number(index, "size")*SmallBlock == size {
		return nil
	}
	err := d.k.ublk.Resize(index-firstUblk, size)
	if !errors.Is(err, ublk.ErrFixedSize) {
		return err
	}
	d.sizeErr = fmt.Errorf("%w; it works with its old size until you close it and restart marsd", err)
	return d.publish(index)
}

func (d *ublkDriver) leave() {
	if d.server == nil {
		return
	}
	d.server.Stop()
	if !wait.AtMost(ublkTimeout, d.server.Done()) {
		d.log.Warn("requests of the block device are still under way: the next marsd gets them again")
	}
}

// UblkDevices returns the names of the ublk devices that a node has in the kernel. It needs no access to the driver.
func UblkDevices(node string) []string { return ublk.Names(node) }

// Dropped reports whether DropUnserved has removed a device that Held had found. Another device can have its index now.
func (k *Kernel) Dropped(resource string, index int) bool {
	if index < firstUblk {
		return false
	}
	has, err := k.ublk.Has(index-firstUblk, resource)
	return err == nil && !has
}

// DropUnserved removes the ublk device at path, so that its users get EIO instead of waiting for a marsd. It refuses a
// device that a marsd serves, or that another program has created.
func DropUnserved(path string) error {
	node, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	index, ok := deviceIndex(filepath.Base(node))
	if !ok || index < firstUblk {
		return fmt.Errorf("%s is no device of ublk", path)
	}
	found, err := ublk.Open("")
	if err != nil {
		return err
	}
	id := index - firstUblk
	markers, markersErr := found.Markers()
	switch served, err := found.Served(id); {
	case markersErr != nil || err != nil:
		return errors.Join(markersErr, err)
	case markers[id] == "":
		return fmt.Errorf("%s is no device of marsd", path)
	case served:
		return fmt.Errorf("marsd serves %s; use marsadm secondary", path)
	}
	if _, err := os.Readlink(path); err == nil {
		os.Remove(path) // another device can get the same number
	}
	return found.Remove(id)
}
