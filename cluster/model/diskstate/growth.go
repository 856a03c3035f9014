package diskstate

import (
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The code in growth*.go defines the links by which a device grows while every replica stays consistent.
//
// The new part of the device begins as zeroes, and each member zeroes that part of its own disk:
//
//  1. marsadm resize sets the link grow-to. Members with a complete replica begin to zero their disks up to there.
//  2. When its own disk is ready, the primary sets the links grown-by-zeroes and size, and writes a layout record.
//  3. A member whose replay has reached that record, and whose disk is ready, raises its syncstatus to the new size. Until
//     then it is a complete replica of the old size.
//
// A size that the link grown-by-zeroes does not cover comes from the original, from an older release or from resize
// --keep-content. The new part then has the content of the primary's disk, and the other members copy it.

// ExtendZeroed returns the zeroed part after the device has grown by next. The earlier part stays in it only if no copied part
// lies between the two.
func ExtendZeroed(zeroed, next schema.Range) schema.Range {
	if zeroed.From <= next.From && next.From <= zeroed.To {
		next.From = zeroed.From
	}
	return next
}

// ReplicaSize returns the largest size with which host has opened its disk, in bytes. The disk has no data of the device
// beyond it. It returns 0 if host has published none, or if the link describes an earlier replica:
// join-resource, invalidate and set-replay begin a new one.
func ReplicaSize(t schema.Reader, r symlinktree.Resource, host string) int64 {
	size := schema.ReplicaSize.Of(r, host).Read(t)
	if schema.SkipCheck.Of(r, host).Read(t).Stamp > size.Stamp {
		return 0
	}
	return size.V
}

// Sizes are the sizes that concern one member, in bytes.
type Sizes struct {
	Device  int64 // the link size
	Replica int64 // what the disk of the member has to hold now: it is complete when its syncstatus has reached this
	ZeroTo  int64 // the member zeroes its disk from Replica up to here; 0: it zeroes nothing
	// ByLog: the link size only announces a layout. The member applies it when its replay has reached the layout record.
	ByLog bool
}

// ReadSizes returns the sizes for host.
//
// A member gets the new part of a grown device in one of two ways. If the primary has zeroed that part, the member zeroes
// it, too, and stays consistent: it keeps its present size until its replay reaches the layout record (ByLog). Otherwise
// it has to copy the part, so Replica is the whole device at once, and the member is inconsistent until then.
//
// A member is in one of these states:
//
//   - It has not opened its disk yet, or its resync is unfinished. It copies everything, unless it only lacks a volume.
//   - It is complete, but the device has grown by several steps, or not by zeroes. It follows the layouts one by one,
//     or copies the new part if the resource has a plain layout.
//   - It is complete, and at most one growth by zeroes is ahead or announced. It prepares its disk for that one.
func ReadSizes(t schema.Reader, r symlinktree.Resource, host string) Sizes {
	device := schema.Size.Of(r).Get(t)
	opened := ReplicaSize(t, r, host)
	synced := schema.SyncStatus.Of(r, host).Get(t)
	byCopy := Sizes{Device: device, Replica: device}
	if opened == 0 || device <= 0 {
		return byCopy
	}
	if synced >= opened {
		return sizesOfComplete(t, r, host, device, max(opened, min(synced, device))) // a device never shrinks, even if the link size does
	}
	if ConsistentSize(t, r, host) > 0 { // it copies a volume, and the earlier ones follow the log
		return Sizes{Device: device, Replica: opened, ByLog: true}
	}
	return byCopy
}

// sizesOfComplete returns the sizes for a member whose disk has the right content up to complete.
func sizesOfComplete(t schema.Reader, r symlinktree.Resource, host string, device, complete int64) Sizes {
	published, zeroed := schema.Layout.Of(r).Get(t), schema.GrownByZeroes.Of(r).Get(t)
	grown := growthEnd(published, complete)
	byZeroes := complete >= zeroed.From && zeroed.To >= grown
	byLog := Sizes{Device: device, Replica: complete, ByLog: true}
	if complete < device && (grown < device || !byZeroes) {
		if published.IsPlain() {
			return Sizes{Device: device, Replica: device} // the member copies the new part
		}
		if grown > complete && (byZeroes || !Layout(t, r, host).IsPlain()) { // further volumes allow no other growth
			byLog.ZeroTo = grown
		}
		return byLog
	}
	if to := max(device, schema.Pending(t, schema.GrowTo.Of(r), schema.Size.Of(r))); to > complete {
		byLog.ZeroTo = to
	}
	return byLog
}

// DeclareSize returns the value of the link faked-H after H has declared that its disk has the right content from an offset
// on. f is the value before.
func DeclareSize(f symlinktree.Faked, from int64) symlinktree.Faked {
	if f.Grown < 0 || from < f.Grown {
		f.Grown = from
	}
	return f
}
