// Package volume maps the volumes of a resource to its address space.
//
// A resource has one address space, so its log, resyncs, snapshots and scrubs need not know about volumes. The space
// only grows. A new volume gets a segment at its end, and so does a volume that grows. The segments of a removed volume
// become holes. So an address never changes its meaning, and two layouts of one history differ only in length and in
// holes.
package volume

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"mars/internal/format/logrecord"
	"mars/internal/format/value"
)

// First is the name of the volume with which a resource is created. It begins at address 0 and cannot be removed.
const First = ""

// Limits of a resource.
const (
	Max     = 32 // volumes, including the first one
	MaxName = 24 // bytes in the name of a volume
)

// ValidName returns nil if a further volume can have this name, else the reason.
func ValidName(name string) error {
	if len(name) > MaxName {
		return fmt.Errorf("%w %.32q: %d bytes, a volume has at most %d", value.ErrName, name, len(name), MaxName)
	}
	return value.ValidName(name)
}

// CheckNames returns an error if a resource cannot have volumes of all these names. They include First.
func CheckNames(names []string) error {
	if len(names) > Max {
		return fmt.Errorf("it would have %d volumes, and no resource can have more than %d", len(names), Max)
	}
	byVariable := map[string]string{}
	for _, name := range names {
		if other, taken := byVariable[VariableName(name)]; taken {
			return fmt.Errorf("scripts could not tell the volume %s from %s", other, name)
		}
		byVariable[VariableName(name)] = name
	}
	return nil
}

// VariableName returns the name of a volume as a part of the name of an environment variable.
func VariableName(name string) string { return strings.ReplaceAll(name, "-", "_") }

// DeviceName returns the name of the export and of the block device of a volume: db, or db.wal.
func DeviceName(r value.Resource, name string) string {
	if name == First {
		return string(r)
	}
	return string(r) + "." + name
}

// SplitDeviceName is the inverse of DeviceName. further is false for the first volume. It checks neither name.
func SplitDeviceName(device string) (res, name string, further bool) { return strings.Cut(device, ".") }

// Segment is a range of the address space. It continues its volume, or is a hole.
type Segment struct {
	Volume string // First in a hole
	Len    int64  // in bytes, positive
	Hole   bool
	// Removed is the first log without writes to a hole. A replica keeps the volume until its replay has reached that
	// log. Zero: all members have done so.
	Removed logrecord.Name
}

// Layout has the segments in the order of their addresses. Its methods do not change it.
type Layout []Segment

// Plain returns the layout of a resource with one volume; nil if size is not positive.
func Plain(size int64) Layout {
	if size <= 0 {
		return nil
	}
	return Layout{{Len: size}}
}

// IsPlain reports whether the resource has never had a further volume.
func (l Layout) IsPlain() bool { return len(l) <= 1 }

// Size returns the length of the address space, including holes.
func (l Layout) Size() (size int64) {
	for _, s := range l {
		size += s.Len
	}
	return size
}

// Volume describes a volume of a layout.
type Volume struct {
	Name  string
	Start int64 // its first address. It tells the volume from an earlier one of the same name
	End   int64 // the address after its last segment
	Size  int64 // in bytes
}

// Volumes returns the volumes in the order in which they were added.
func (l Layout) Volumes() (list []Volume) {
	for p := range l.Pieces(0, l.Size()) {
		if p.Hole {
			continue
		}
		i := slices.IndexFunc(list, func(v Volume) bool { return v.Name == p.Volume })
		if i < 0 {
			i, list = len(list), append(list, Volume{Name: p.Volume, Start: p.Addr})
		}
		list[i].End, list[i].Size = p.Addr+p.Len, list[i].Size+p.Len
	}
	return list
}

// Find returns the volume with a name.
func (l Layout) Find(name string) (Volume, bool) {
	for _, v := range l.Volumes() {
		if v.Name == name {
			return v, true
		}
	}
	return Volume{}, false
}

// Piece is a range within one segment.
type Piece struct {
	Volume string
	Hole   bool
	Addr   int64 // in the address space
	Off    int64 // in the volume; 0 in a hole
	Len    int64
}

// Pieces splits a range of the address space at the borders of segments. It leaves out what lies after the end.
func (l Layout) Pieces(addr, length int64) iter.Seq[Piece] {
	return func(yield func(Piece) bool) {
		var start int64
		for i, s := range l {
			if from, to := max(addr, start), min(addr+length, start+s.Len); from < to {
				p := Piece{Volume: s.Volume, Hole: s.Hole, Addr: from, Len: to - from}
				if !s.Hole {
					p.Off = l[:i].SizeOf(s.Volume) + from - start
				}
				if !yield(p) {
					return
				}
			}
			start += s.Len
			if start >= addr+length {
				return
			}
		}
	}
}

// PiecesOf splits a range of a volume at the borders of segments. It leaves out what lies after the end of the volume.
func (l Layout) PiecesOf(name string, off, length int64) iter.Seq[Piece] {
	return func(yield func(Piece) bool) {
		var addr, start int64
		for _, s := range l {
			if !s.Hole && s.Volume == name {
				from, to := max(off, start), min(off+length, start+s.Len)
				if from < to && !yield(Piece{Volume: name, Addr: addr + from - start, Off: from, Len: to - from}) {
					return
				}
				start += s.Len
				if start >= off+length {
					return
				}
			}
			addr += s.Len
		}
	}
}

// SizeOf returns the size of a volume in bytes; 0 if there is none with that name.
func (l Layout) SizeOf(name string) (size int64) {
	for _, s := range l {
		if !s.Hole && s.Volume == name {
			size += s.Len
		}
	}
	return size
}

// Whole reports whether each volume that begins before an address also ends there or earlier.
func (l Layout) Whole(addr int64) bool {
	return !slices.ContainsFunc(l.Volumes(), func(v Volume) bool { return v.Start < addr && addr < v.End })
}

// FirstWithout returns the first address of the first volume that is no key of disks; the size if there is none.
func (l Layout) FirstWithout(disks map[string]int64) int64 {
	for _, v := range l.Volumes() {
		if _, has := disks[v.Name]; !has {
			return v.Start
		}
	}
	return l.Size()
}

// HasVolumeIn reports whether a part of a range belongs to a volume.
func (l Layout) HasVolumeIn(addr, length int64) bool {
	return slices.ContainsFunc(slices.Collect(l.Pieces(addr, length)), func(p Piece) bool { return !p.Hole })
}

// DiskError is an error that concerns the disk of one volume.
type DiskError struct {
	Path string // as the tree names the disk
	Err  error
}

func (e DiskError) Error() string { return e.Err.Error() }
func (e DiskError) Unwrap() error { return e.Err }
