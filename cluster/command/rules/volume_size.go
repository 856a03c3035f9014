package rules

import (
	"cmp"
	"fmt"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// DiskSizeOf returns the size that host has published for the disk of a volume, in bytes; 0 if it has published none.
func DiskSizeOf(t symlinktree.Reader, r symlinktree.Resource, host, name string) int64 {
	if name == volume.First {
		return schema.DiskSize.Of(r, host).Get(t)
	}
	return schema.Volume.Of(r, host, name).Get(t).DiskSize
}

// GrowingLayout returns the layout of a resize that the primary has not carried out yet; nil if there is none.
func GrowingLayout(t symlinktree.Reader, r symlinktree.Resource) volume.Layout {
	now := schema.Layout.Of(r)
	if order := schema.Pending(t, schema.GrowToLayout.Of(r), now); order.Size() > now.Get(t).Size() {
		return order
	}
	return nil
}

// checkGrowable refuses a resize while the volumes change, while another volume grows, or while a member lacks a volume.
func checkGrowable(t symlinktree.Reader, r symlinktree.Resource, host, name string) error {
	l := schema.Layout.Of(r).Get(t)
	if err := checkRunning(t, r, exclusion.Resize, nil); err != nil || l.IsPlain() {
		return err
	}
	for _, v := range GrowingLayout(t, r).Volumes() {
		if now := l.SizeOf(v.Name); v.Size > now && v.Name != name {
			device := volume.DeviceName(r, v.Name)
			return refusal.New(fmt.Sprintf("wait until it has; marsadm resize %s %d cancels it", device, now),
				"the resize of %s has not finished", device)
		}
	}
	for _, m := range pool.AwaitedMembers(t, r) {
		if err := CheckAllDisks(t, r, m); err != nil {
			return err
		}
		// The link grown-by-zeroes has room for one range, and this member needs the present one.
		if diskstate.ReadSizes(t, r, m).ZeroTo > 0 && diskstate.Layout(t, r, m).IsPlain() {
			hint := fmt.Sprintf("wait until it has: marsadm view %s", r)
			if delay := schema.ReplayDelay.Of(r, m).Get(t); delay > 0 {
				hint = fmt.Sprintf("wait for its replay delay of %d s, or on %s: marsadm set-replay-delay %s 0", delay, m, r)
			}
			return refusal.New(hint, "%s has not replayed an earlier resize", m)
		}
		if NeedsCopy(t, r, m) {
			return refusal.New(fmt.Sprintf("wait until it is copied: marsadm view %s", r), "%s lacks %s", m,
				cmp.Or(deviceNames(r, diskstate.Lacks(t, r, m)), "a part of the volumes"))
		}
	}
	return nil
}

// NeedsCopy reports whether host lacks a volume, or a part of one.
func NeedsCopy(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	return len(diskstate.Lacks(t, r, host)) > 0 || NeedsSync(t, r, host)
}

// DataSize returns the size of all volumes together, in bytes.
func DataSize(t symlinktree.Reader, r symlinktree.Resource) (size int64) {
	for _, v := range schema.Layout.Of(r).Get(t).Volumes() {
		size += v.Size
	}
	return size
}
