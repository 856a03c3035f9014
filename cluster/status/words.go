package status

import (
	"cmp"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// DevicePresent reports whether host has a device. If marsd of this machine was killed, its last state does not count.
func (c *Context) DevicePresent(host string) bool {
	return c.is(schema.DeviceOn, host) && !c.killed(host)
}

// HasDisk returns "1", "0", or "" if host has no data link. On this machine it checks the disk. For another host the
// data link counts.
func (c *Context) HasDisk(host string) string {
	disk, ok := schema.Disk.Of(c.Resource(), host).Lookup(c.Tree)
	switch {
	case !ok:
		return ""
	case c.diskAbsent(host, disk):
		return "0"
	}
	return "1"
}

// diskAbsent reports whether a disk of host is known to be missing. Only this machine knows that.
func (c *Context) diskAbsent(host, disk string) bool {
	return host == c.Node && c.DiskPresent != nil && !c.DiskPresent(disk)
}

// Diskstate returns the state word of the disk: the first one that applies.
func (c *Context) Diskstate(host string) string {
	prefix := ""
	if code := schema.DiskError.Of(c.Resource(), host).Get(c.Tree); code != 0 {
		prefix = fmt.Sprintf("DISK_ERROR=%d%s ", code, ErrnoText(fmt.Sprint(code)))
	}
	return prefix + c.diskWord(host)
}

func (c *Context) diskWord(host string) string {
	attached, wanted := c.is(schema.IsAttached, host), c.is(schema.Attach, host)
	primary, designated := c.is(schema.IsPrimary, host), c.Designated() == host
	a := c.Amounts(host)
	behind := func() string {
		switch {
		case primary:
			return "WriteBack[" + wording.Bytes(a.WorkRest()) + "]"
		case designated:
			return "Recovery[" + wording.Bytes(a.WorkRest()) + "]"
		}
		return ""
	}
	switch there := c.HasDisk(host); {
	case there == "":
		return "NotJoined"
	case Unconfirmed(c.Tree, c.Res, host):
		return "Unconfirmed"
	case there == "0":
		return "NotPresent"
	}
	if !wanted {
		if attached {
			return "Detaching"
		}
		return "Detached"
	}
	if !attached && OtherDisk(c.Tree, c.Res, host) {
		return "OtherDisk"
	}
	if code := schema.ReplayCode.Of(c.Resource(), host).Read(c.Tree); code.V.Code < 0 {
		return damageWord(int64(code.V.Code)) + "[" + code.Text + "=" + ErrnoText(code.Text) + "]"
	}
	if c.refusedLog(host) != "" {
		return "DefectiveLog"
	}
	if c.Orphan(host) {
		return "Orphan"
	}
	if !attached {
		return "NoAttach"
	}
	if names := c.Lacking(host); names != nil {
		return "Partial[" + strings.Join(names, ",") + "]"
	}
	if !c.Consistent(host, true) {
		if w := behind(); w != "" && c.SyncRest(host) == 0 && !schema.Rewinding.Of(c.Resource(), host).Exists(c.Tree) {
			return w
		}
		return "InConsistent"
	}
	if copyDiffers(c, host) {
		return "Differs"
	}
	if a.WorkRest() > 0 {
		return cmp.Or(behind(), "OutDated"+c.Outdated(host))
	}
	if c.BehindHole(host) != "" {
		return "OutDated" + c.Outdated(host)
	}
	if p := c.Designated(); p != "" && c.is(schema.HasEmergency, p) {
		return "EmergencyMode"
	}
	return "UpToDate"
}

// damageWord returns the state word for a negative replay-code (an errno).
func damageWord(code int64) string {
	switch code {
	case -int64(unix.ERESTART):
		return "IncompleteLog"
	case -int64(unix.EBADRQC):
		return "UnInitializedLogRecord"
	case -int64(unix.ENOENT):
		return "MissingLog"
	}
	return "DefectiveLog"
}

// Replstate returns the state word of replication: the first one that applies.
func (c *Context) Replstate(host string) string {
	designated := c.Designated()
	switch {
	case host == c.Node && !c.DaemonRuns():
		return "ModuleNotLoaded"
	case !c.Alive(host):
		return "UnResponsive"
	case c.HasDisk(host) == "":
		return "NotJoined"
	case !c.is(schema.Attach, host):
		return "NotStarted"
	case designated == host:
		switch {
		case c.is(schema.HasEmergency, host):
			return "EmergencyMode"
		case c.is(schema.IsPrimary, host):
			return "Replicating"
		}
		return "NotYetPrimary"
	case c.SyncRest(host) > 0 && !c.is(schema.AllowSync, host):
		return "PausedSync"
	case c.is(schema.IsSyncing, host):
		return "Syncing"
	case !c.is(schema.Connect, host):
		return "PausedFetch"
	case !c.is(schema.AllowReplay, host):
		return "PausedReplay"
	case designated == "":
		return "NoPrimaryDesignated"
	case !IsMember(c.Tree, c.Res, designated):
		return "NoSuchPrimary"
	case !c.Alive(designated) || c.checkConnection(c.Node, designated).wrongSecret != "":
		return "PrimaryUnreachable"
	case c.Orphan(host):
		return "Orphan"
	case c.BehindHole(host) != "" && c.Amounts(host).WorkRest() == 0:
		return "BehindHole"
	}
	return "Replaying"
}

// Flags returns six letters: device/disk, consistent, attached, synced, fetched, replayed. A capital letter means
// reached, a small one in progress, a dash off.
func (c *Context) Flags(host string) string {
	letter := func(reached, wanted bool, capital string) string {
		switch {
		case reached:
			return capital
		case wanted:
			return strings.ToLower(capital)
		}
		return "-"
	}
	disk := c.HasDisk(host)
	if disk != "1" {
		return letter(c.DevicePresent(host), false, "D") + "-----"
	}
	attached, wanted := c.is(schema.IsAttached, host), c.is(schema.Attach, host)
	a := c.Amounts(host)
	return letter(c.DevicePresent(host), true, "D") +
		letter(c.Consistent(host, true), true, "C") +
		letter(attached && wanted, attached || wanted, "A") +
		letter(c.SyncRest(host) == 0, c.is(schema.AllowSync, host), "S") +
		letter(a.ok && a.FetchRest() == 0 && c.BehindHole(host) == "", c.is(schema.Connect, host), "F") +
		letter(a.ok && a.ReplayRest() == 0 && !c.Orphan(host), c.is(schema.AllowReplay, host), "R")
}

// Role returns the role of host, with a word of its own if that is not the designated one.
func (c *Context) Role(host string) string {
	is, should := c.is(schema.IsPrimary, host), c.Designated() == host
	switch {
	case !IsMember(c.Tree, c.Res, host):
		return "None"
	case is && !should:
		return "RemainsPrimary"
	case is && len(c.membersThat(schema.IsPrimary)) > 1:
		return "ForcedPrimary"
	case is:
		return "Primary"
	case should:
		return "NotYetPrimary"
	}
	return "Secondary"
}

func (c *Context) TodoRole(host string) string {
	switch {
	case !IsMember(c.Tree, c.Res, host):
		return "None"
	case c.Designated() == host:
		return "Primary"
	}
	return "Secondary"
}

// Device returns the path of the device for applications: the block device, else the NBD socket, else the device of the
// original's kernel module.
func (c *Context) Device(host string) string {
	opened := schema.Opened.Of(c.Resource(), host).Get(c.Tree)
	if s := cmp.Or(c.blockDevice(host), opened.Device, schema.Socket.Of(c.Resource(), host).Get(c.Tree), opened.Socket); s != "" {
		return s
	}
	if d := schema.Device.Of(c.Resource(), host).Get(c.Tree); d != "" {
		return "/dev/mars/" + d
	}
	return ""
}

// blockDevice returns the block device that marsd has created; "" if there is none.
func (c *Context) blockDevice(host string) string {
	if b, ok := schema.BlockDevice.Of(c.Resource(), host).Lookup(c.Tree); ok && c.is(schema.DeviceOn, host) {
		return b
	}
	return ""
}

// DeviceUsers returns the programs and mounts that use the block device, as text; "" if there are none.
func (c *Context) DeviceUsers(host string) string {
	if u, ok := schema.DeviceUsers.Of(c.Resource(), host).Lookup(c.Tree); ok && c.blockDevice(host) != "" {
		return u
	}
	return ""
}

func (c *Context) Mounted(host string) (Mount, bool) { return c.mountOf(host, c.Device(host)) }

// mountOf returns the mount of a device of host, if that is this machine.
func (c *Context) mountOf(host, dev string) (Mount, bool) {
	if host != c.Node || c.Mounts == nil {
		return Mount{}, false
	}
	real := ""
	if c.Resolve != nil && dev != "" {
		real = c.Resolve(dev) // the mount table has the target of the link
	}
	for _, m := range c.Mounts() {
		if m.Device == dev || (m.Device == real && real != "") {
			return m, true
		}
	}
	return Mount{}, false
}

// PossibleSize returns the largest size of the first volume that the disks of all members can hold; 0 if unknown.
func PossibleSize(t symlinktree.Reader, res string) int64 {
	return PossibleVolumeSize(t, res, volume.First)
}

// Messages returns the messages in a directory whose keys start with kind and that keep accepts.
func (c *Context) Messages(dir, kind string, keep func(key, value string, stamp symlinktree.Stamp) bool) []string {
	var out []string
	for _, e := range c.Tree.List(dir) {
		key, isReason, ok := message.KeyOf(e.Path)
		if ok && !isReason && strings.HasPrefix(key, kind) && keep(key, e.Value, e.Stamp) {
			out = append(out, key+": "+e.Value)
		}
	}
	return out
}

// Says reports whether a message is in force. marsd sets the value OK when its reason is gone.
func Says(_, value string, _ symlinktree.Stamp) bool { return !strings.HasPrefix(value, "OK") }

// Outdated returns letters for what host lacks: F logs to fetch, R logs to replay, H writes in a gap.
func (c *Context) Outdated(host string) string {
	a := c.Amounts(host)
	s := ""
	if a.FetchRest() > 0 {
		s += "F"
	}
	if a.ReplayRest() > 0 {
		s += "R"
	}
	if c.BehindHole(host) != "" {
		s += "H"
	}
	if s == "" {
		return ""
	}
	return "[" + s + "]"
}
