package export

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"mars/cluster/model/message"
	"mars/device/kernel"
	"mars/internal/format/input"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// Keys of messages.
const (
	MsgBlock      = message.KeyBlockDevice
	MsgDeadDevice = message.KeyDeadDevice
	MsgPaused     = "wrn-device-paused"
	MsgSlow       = "wrn-device-slow"
	msgSocket     = "err-socket"
)

// Report writes the links about the device: its path and its users. It adds messages, for example while requests wait.
func (d *Device) Report(msgs message.Set) {
	d.publishUsers(func() int {
		switch {
		case d.hasLeftover():
			return d.leftover.clients + d.leftover.users.Count()
		case d.current != nil:
			return d.current.OpenCount()
		}
		return 0
	}, true)
	if x := d.current; x != nil {
		d.published.Store(&x)
	} else {
		d.published.Store(nil)
	}
	d.warnDeadDevice(msgs)
	if err := d.RepairSocket(); err != nil {
		msgs.Say(msgSocket,
			fmt.Sprintf("new clients cannot connect to %s on %s: its socket was removed or replaced, "+
				"and cannot be created again: %v", d.name, d.node, err))
	}
	b := d.block()
	if b == nil {
		d.publishNoBlock(msgs)
		return
	}
	s := b.dev.State()
	d.storeBlockSize(b, s.BlockSize)
	d.own.block.Put(orNone(s.Link))
	d.own.users.Put(usersText(s.Users))
	d.own.pause.Put(s.LastPause)
	if s.Err != nil {
		msgs.Say(MsgBlock, fmt.Sprintf("block device of %s on %s: %v", d.name, d.node, s.Err))
	}
	if s.Paused() {
		msgs.Say(MsgPaused, d.pausedSince(s.Index, s.Since))
	}
	if d.cfg.Block == nil {
		return
	}
	if s.Index >= 0 { // else the device is being created, and Spec.Taken may just have saved its index
		d.saveDeviceIndex(s.Index)
	}
	limit, _ := d.cfg.Block.Timeouts()
	if b.OldestRequest() > limit/2 {
		text := fmt.Sprintf("block device of %s on %s: a request has been under way for more than %v", d.name, d.node, limit/2)
		if !kernel.WaitsWithoutLimit(s.Index) {
			text += fmt.Sprintf("; the kernel cuts its connection after %v and sends it again", limit)
		}
		msgs.Say(MsgSlow, text+" (disk or log too slow, log full, or other members too slow to confirm)")
	}
}

// RepairSocket creates the socket of the device again if it is missing. It can be called from any goroutine.
func (d *Device) RepairSocket() error {
	published := d.published.Load()
	if published == nil {
		return nil
	}
	x := *published
	repaired, err := x.Repair()
	if repaired {
		d.log.Warn("another program has removed the socket of the device: created it again", logkey.Path, x.Path())
	}
	return err
}

// Hide is called instead of Report once this node is no longer a member.
func (d *Device) Hide() { d.published.Store(nil) }

// Published returns the device as last published; nil if there is none. It can be called from any goroutine.
func (d *Device) Published() Exported {
	if x := d.published.Load(); x != nil {
		return *x
	}
	return nil
}

// Look counts the users of the block device now. Otherwise the number can be seconds old. It can be called from any
// goroutine.
func (d *Device) Look() {
	if b, ok := d.Published().(*blockExport); ok {
		b.dev.Refresh()
	}
}

// PublishUse publishes at once how many clients use the device: the next round may be a minute away, and a node that
// requests changes may be about to become primary. It can be called from any goroutine.
func (d *Device) PublishUse() {
	x := d.Published()
	if x == nil {
		return
	}
	if b, ok := x.(*blockExport); ok {
		d.own.users.Put(usersText(b.dev.State().Users))
	}
	if d.publishUsers(x.OpenCount, false) {
		d.r.Wake()
	}
}

// publishUsers publishes the result of count if it has changed, or if anyway is set. It holds the lock while it counts,
// so that the latest count wins.
func (d *Device) publishUsers(count func() int, anyway bool) (changed bool) {
	d.users.mu.Lock()
	defer d.users.mu.Unlock()
	now := count()
	changed = now != d.users.said
	if changed || anyway {
		d.own.openCount.Put(int64(now))
		d.users.said = now
	}
	return changed
}

// warnDeadDevice warns of a block device that has failed together with an earlier marsd and is still mounted. The
// present device looks unused then.
func (d *Device) warnDeadDevice(msgs message.Set) {
	if d.cfg.Fuse == nil {
		return
	}
	path, users := d.cfg.Fuse.Dead(d.name)
	if path == "" {
		return
	}
	time.AfterFunc(checkInterval, d.r.Wake)
	do := "close it"
	if len(users.Mounts) > 0 {
		point := input.ShellWord(users.Mounts[0].Point)
		do = "umount " + point
		if b := d.block(); b != nil && b.dev.State().Link != "" {
			do += "; mount " + input.ShellWord(b.dev.State().Link) + " " + point
		}
	}
	text := fmt.Sprintf("%s, an earlier block device of %s on %s, gives only I/O errors since its marsd has ended, "+
		"and is still in use (%s): %s",
		path, d.name, d.node, shorten(users.String()), do)
	msgs[MsgDeadDevice] = message.Message{Text: text, Reason: message.DeadDevice.With(message.Path, path)} // the next marsd reads the path
}

// pausedSince returns the message that I/O on a block device is paused, with the longest time that this can last.
func (d *Device) pausedSince(index int, t time.Time) string {
	text := fmt.Sprintf("block device of %s on %s: its users wait since %s", d.name, d.node, t.Format(time.RFC3339))
	if kernel.WaitsWithoutLimit(index) {
		return text + "; marsd drop-device ends that with I/O errors"
	}
	_, dead := d.cfg.Block.Timeouts()
	return fmt.Sprintf("%s; if that does not end they get I/O errors from %s on (--nbd-dead-timeout)",
		text, t.Add(dead).Format(time.RFC3339))
}

// publishNoBlock clears the links about a block device, or publishes the users that wait for one.
func (d *Device) publishNoBlock(msgs message.Set) {
	if l := &d.leftover; d.hasLeftover() {
		if l.exists() || l.users.Count() > 0 {
			d.own.users.Put(usersText(l.users))
		}
		switch {
		case l.inUse && l.exists():
			msgs.Say(MsgPaused, d.pausedSince(l.index, d.cfg.Down))
		case l.inUse && time.Since(l.since) >= checkInterval: // the usual pause of a reload is no problem
			msgs.Say(MsgPaused, d.clientsWait())
		}
		return
	}
	if d.leftToNext {
		return
	}
	d.saveDeviceIndex(-1)
	d.own.block.Clear()
	d.own.users.Clear()
}

// usersText returns the value of the link device-users.
func usersText(u kernel.Users) string { return orNone(shorten(u.String())) }

func orNone(s string) string { return cmp.Or(s, symlinktree.NoHost) }

// shorten limits a text to about 200 bytes, so that the link stays readable.
func shorten(s string) string {
	if len(s) > 200 {
		return strings.ToValidUTF8(s[:200], "") + " ..."
	}
	return s
}
