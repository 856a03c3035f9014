package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// A command that has been carried out already succeeds when it is repeated: scripts run more than once.

// SameMember reports whether host is a member with the disks, device and size in a. An unconfirmed member does not count.
func SameMember(t symlinktree.Reader, r symlinktree.Resource, host string, a Disk) bool {
	differs := func(d Disk) bool { return !HasDisk(t, r, host, d) }
	device := schema.Device.Of(r, host).Get(t)
	return !status.Unconfirmed(t, string(r), host) && device == a.Device && !differs(a) && !slices.ContainsFunc(a.Further, differs)
}

// ResourceCreated reports whether create-resource with these words has been carried out on host.
func ResourceCreated(t symlinktree.Reader, r symlinktree.Resource, host string, a Disk) bool {
	last := schema.LastPrimary.Of(r).Get(t)
	return SameMember(t, r, host, a) && (last == host || len(status.Members(t, string(r))) == 1)
}

// difference names the first word of a that does not fit the member host, and what to do about it.
func difference(t symlinktree.Reader, r symlinktree.Resource, host string, a Disk) (text, hint string) {
	for _, d := range append([]Disk{a}, a.Further...) {
		v, err := FindVolume(t, r, d.Volume)
		switch path := diskstate.VolumeDisk(t, r, host, v).Path; {
		case err != nil || path == "":
			return ", without the volume " + d.Volume, fmt.Sprintf("marsadm add-volume %s %s %s", r, d.Volume, input.ShellWord(d.Path))
		case path != d.Path:
			word := d.Path
			if d.Volume != volume.First {
				word = d.Volume + "=" + d.Path
			}
			return ", with the disk " + path, fmt.Sprintf("name that disk; if its content has moved: marsadm set-disk %s %s", r, input.ShellWord(word))
		case d.Size != 0 && d.Size != v.Size:
			return fmt.Sprintf(", with %d bytes", v.Size), SizeHint(volume.DeviceName(r, v.Name), v.Size, d.Size)
		}
	}
	if device := schema.Device.Of(r, host).Get(t); device != a.Device {
		return ", with the device " + device, "a device keeps its name: write " + device + " after the disk"
	}
	return "", ""
}

// CheckCreateByMember returns the refusal of create-resource on a member; nil on other hosts.
func CheckCreateByMember(t symlinktree.Reader, r symlinktree.Resource, host string, a Disk) error {
	if !schema.Disk.Of(r, host).Exists(t) || isCreating(t, r, host) || status.Unconfirmed(t, string(r), host) {
		return nil
	}
	text, hint := difference(t, r, host, a)
	return refusal.Exists.New(cmp.Or(hint, fmt.Sprintf("marsadm primary %s", r)), "it exists already%s",
		cmp.Or(text, ", and "+host+" is a secondary"))
}

// JoinUnfinished reports whether a join-resource of an older release has ended before its last step, which opens the disk.
func JoinUnfinished(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	on := func(sw schema.Flag) bool { return sw.Of(r, host).Get(t) }
	onlyAttachIsOff := !on(schema.Attach) && on(schema.Connect) && on(schema.AllowSync) && on(schema.AllowReplay)
	return onlyAttachIsOff && member.Read(t, r, host).Invalidated()
}

// CreatedCluster reports whether create-cluster has been carried out on host, with this address if one is given.
func CreatedCluster(t symlinktree.Reader, host, ip string) bool {
	uuid := schema.UUID.Get(t)
	known, ok := t.Get(schema.Address.Of(host).Path)
	return strings.HasPrefix(uuid, host+"_") && ok && (ip == "" || ip == known)
}

// LeftCluster reports whether leave-cluster has been carried out for host.
func LeftCluster(t symlinktree.Reader, host, node string) bool {
	e, known := t.Entry(schema.Address.Of(host).Path)
	addressGone := e.IsDeleted() || (!known && host == node)
	return addressGone && len(status.ResourcesOf(t, host)) == 0
}
