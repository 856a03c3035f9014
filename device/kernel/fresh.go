package kernel

import (
	"fmt"
	"os"
	"strconv"
)

// The kernel keeps an NBD or loop device after its use, with the settings of its last user. This file resets those that
// change what a request does. Settings of speed stay, because a machine can have chosen them for all devices at boot.

// settable is a Files that can also read and reset the settings of a device.
type settable interface {
	Get(device, attr string) string
	Set(device, attr, value string) error
	// MakeWritable undoes blockdev --setro. It blocks while no marsd serves the device.
	MakeWritable(device string) error
}

var _ settable = (*files)(nil)

// resetQueue resets the queue of a writable device. It fails only if the device would get no FLUSH.
func resetQueue(f settable, device string) error {
	reset := func(attr, value string) error {
		now := f.Get(device, attr)
		if now == "" || now == value {
			return nil // a change waits for all requests in flight
		}
		return f.Set(device, attr, value)
	}
	_ = reset("queue/iostats", "1") // the search for users reads the counters of requests
	if f.Get(device, "queue/discard_max_bytes") != f.Get(device, "queue/discard_max_hw_bytes") {
		_ = reset("queue/discard_max_bytes", largestDiscard(f, device)) // Linux 6.12 accepts no other limit after 0
	}
	if err := reset("queue/write_cache", "write back"); err != nil {
		return fmt.Errorf("%s is set to write through, so the kernel would send no FLUSH: %w", device, err)
	}
	return nil
}

// largestDiscard returns the highest limit for a discard that the kernel accepts, in bytes.
func largestDiscard(f settable, device string) string {
	limit, _ := strconv.ParseInt(f.Get(device, "queue/discard_max_hw_bytes"), 10, 64)
	unit, _ := strconv.ParseInt(f.Get(device, "queue/discard_granularity"), 10, 64)
	return strconv.FormatInt(limit-limit%max(unit, 1), 10)
}

// reset gives an NBD device fresh settings, once and before it gets its link. What its own users set later stays.
func (d *Device) reset(index int) error {
	f, ok := d.k.cfg.Files.(settable)
	isRecycled := index < firstUblk
	if !ok || !isRecycled || !d.needsReset || d.spec.ReadOnly {
		return nil
	}
	name := deviceName(index)
	var err error
	inTime := d.resets.Do(d.k.cfg.Timeout, func() { // run has to replace the connections for which a reset may wait
		err = resetQueue(f, name)
		if err == nil && f.Get(name, "ro") == "1" {
			err = f.MakeWritable(name)
		}
	})
	if !inTime {
		return os.ErrDeadlineExceeded
	}
	d.needsReset = err != nil
	return err
}

// MakeWritable undoes blockdev --setro. A claimant does that, because it needs an open device.
func (f *files) MakeWritable(name string) error {
	order, release, err := f.openByClaimant(name)
	if err != nil {
		return err
	}
	defer release()
	return order(claimWritable)
}
