package extent

// Range is a part of a device, in bytes.
type Range struct{ Off, Len int64 }

// Between returns the range from off up to end. Its length is negative if end is before off.
func Between(off, end int64) Range { return Range{off, end - off} }

// End is the offset after the range.
func (r Range) End() int64 { return r.Off + r.Len }

// Overlaps reports whether r has a byte in common with the given range.
func (r Range) Overlaps(off, length int64) bool { return r.Off < off+length && off < r.End() }
