// Package growth defines the links by which a device grows while every replica stays consistent.
//
// The new part of the device begins as zeroes, and each member zeroes that part of its own disk:
//
//  1. marsadm resize sets the link grow-to. Members with a complete replica begin to zero their disks up to there.
//  2. When its own disk is ready, the primary sets the links grown-by-zeroes and size.
//  3. A member whose disk is ready raises its syncstatus to the new size. Until then it is a complete replica of the
//     old size, and its replay waits before the first write to the new part.
//
// A size that the link grown-by-zeroes does not cover comes from the original, from an older release or from resize
// --keep-content. The new part then has the content of the primary's disk, and the other members copy it.
package growth

import (
	"fmt"
	"strings"

	"mars/internal/buildtag"
	"mars/symlinktree"
)

// RequestPath returns the path of the link with the size that marsadm resize has asked for, in bytes. It counts while
// it is newer than the link size.
func RequestPath(r symlinktree.Resource) string { return r.Path("grow-to") }

// ZeroedPath returns the path of the link with the Range that began as zeroes. Its name sorts before "size", so a node
// that merges both links from one directory gets this one first.
func ZeroedPath(r symlinktree.Resource) string { return r.Path("grown-by-zeroes") }

// ReplicaSizePath returns the path of the link with the largest size with which host has opened its disk, in bytes.
// The link is durable before host writes data there, so the disk has no data of the device beyond that size. Older
// releases do not write it.
func ReplicaSizePath(r symlinktree.Resource, host string) string {
	return r.ActualPath(host, "replica-size")
}

// Tree is the part of the symlink tree that is read here.
type Tree interface {
	Get(path string) (value string, ok bool)
	Entry(path string) (symlinktree.Entry, bool)
}

// Range is the part of a device from the offset From up to the offset To.
type Range struct{ From, To int64 }

func (g Range) String() string { return fmt.Sprintf("%d,%d", g.From, g.To) }

func (g Range) covers(part Range) bool { return g.From <= part.From && part.To <= g.To }

// Zeroed returns the part of the device that began as zeroes; an empty range if the link is missing or broken.
func Zeroed(t Tree, r symlinktree.Resource) Range {
	v, _ := t.Get(ZeroedPath(r))
	from, to, _ := strings.Cut(v, ",")
	g := Range{symlinktree.LeadingInt(from), symlinktree.LeadingInt(to)}
	if g.String() != v || g.From <= 0 {
		return Range{}
	}
	return g
}

// Extend returns the zeroed part after the device has grown by next. The earlier part stays in it only if no copied part
// lies between the two.
func (g Range) Extend(next Range) Range {
	if g.From <= next.From && next.From <= g.To {
		next.From = g.From
	}
	return next
}

// ReplicaSize returns the value of the link at ReplicaSizePath; 0 if there is none, if host runs an older release now,
// or if the link describes an earlier replica: join-resource, invalidate and set-replay begin a new one.
func ReplicaSize(t Tree, r symlinktree.Resource, host string) int64 {
	size, _ := t.Entry(ReplicaSizePath(r, host))
	if begun, _ := t.Entry(r.SkipCheckPath(host)); begun.Stamp > size.Stamp || RunsOlderRelease(t, host) {
		return 0
	}
	return symlinktree.LeadingInt(size.Value)
}

// RunsOlderRelease reports whether the last marsd of host was a release that does not keep the link at ReplicaSizePath
// up to date.
func RunsOlderRelease(t Tree, host string) bool {
	tag, _ := t.Get(symlinktree.ActualPath(host, "buildtag"))
	return buildtag.Version(tag) == buildtag.Older
}

// Sizes are the sizes that concern one member, in bytes.
type Sizes struct {
	Device  int64 // the link size
	Replica int64 // what the disk of the member has to hold now: it is complete when its syncstatus has reached this
	ZeroTo  int64 // the member zeroes its disk from Replica up to here; 0: it zeroes nothing
}

// Read returns the sizes for host.
func Read(t Tree, r symlinktree.Resource, host string) Sizes {
	size, _ := t.Entry(r.SizePath())
	synced, _ := t.Get(r.SyncStatusPath(host))
	device, opened, has := symlinktree.LeadingInt(size.Value), ReplicaSize(t, r, host), symlinktree.LeadingInt(synced)
	s := Sizes{Device: device, Replica: device}
	if complete := opened > 0 && has >= opened; !complete || device <= 0 {
		return s // the member copies the new part with the rest
	}
	has = max(opened, min(has, device)) // a device never shrinks, even if the link size does
	if has < device && !Zeroed(t, r).covers(Range{has, device}) {
		return s // the member copies the new part
	}
	s.Replica = has
	to := device
	if request, _ := t.Entry(RequestPath(r)); request.Stamp > size.Stamp { // an older one is done, or belongs to an earlier resource
		to = max(to, symlinktree.LeadingInt(request.Value))
	}
	if to > has {
		s.ZeroTo = to
	}
	return s
}

// Declare returns the value of the link faked-H after H has declared that its disk has the right content from an offset
// on. faked is the value before.
func Declare(faked string, from int64) string {
	f := symlinktree.ParseFaked(faked)
	if f.Grown < 0 || from < f.Grown {
		f.Grown = from
	}
	return f.String()
}
