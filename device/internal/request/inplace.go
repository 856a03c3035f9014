package request

import "mars/internal/sys/inplace"

// Splice returns the pages that have a range, or nil if the caller has to use Backend.ReadAt. Later writes can change
// them, so the read is in flight until the client has received all. The caller has a ReadSlot, and closes the pages.
func (d *Device) Splice(off int64, length int) (pages inplace.Pages) {
	place, ok := inplace.Locate(d.backend, off, int64(length))
	if !ok || place.Checker != nil { // pages that are passed on cannot be checked
		return nil
	}
	for have := 0; have < length; have = pages.Len() {
		pipe := place.File.Splice(place.Off+int64(have), length-have)
		if pipe == nil {
			break
		}
		pages = append(pages, pipe)
	}
	if pages.Len() < length || !d.acceptRead(place, off, length) {
		pages.Close()
		return nil
	}
	return pages
}

// acceptRead reports whether the client may get what was read at the place of a range, and then counts the read.
// Meanwhile the range may have become a bad block, or the node may have been demoted.
func (d *Device) acceptRead(place inplace.Place, off int64, length int) bool {
	now, ok := inplace.Locate(d.backend, off, int64(length))
	if !ok || now != place {
		return false
	}
	place.Counter.CountRead(int64(length))
	return true
}
