package request

import "mars/internal/sys/inplace"

// coldWindow is how many reads after a miss of the page cache are checked for being cold. The check is a system call,
// which a client whose data is cached does not pay.
const coldWindow = 16

// LocateCold returns the place of a read that should be one of the ColdReads. It is called before Read, which would begin
// to load the range into the page cache.
func (q *Queue) LocateCold(off int64, length int) (place inplace.Place, cold bool) {
	if q.coldChecks == 0 || q.inline.singleRequest() {
		return place, false
	}
	q.coldChecks--
	place, ok := inplace.Locate(q.dev.backend, off, int64(length))
	if !ok || !place.File.Cold(place.Off, length) {
		return place, false
	}
	q.coldChecks = coldWindow
	return place, true
}

// ColdReads executes delegated reads of one Queue past the page cache, many with one system call. J describes a request.
// Each one is passed to either Answer or Repeat. These are called from any goroutine, and must not block.
type ColdReads[J any] struct {
	Device *Device
	// Answer answers requests whose memory has their data.
	Answer func(jobs []J)
	// Repeat leaves a request to ReadAt. If memoryBusy is true, its memory must never be used again.
	Repeat func(job J, memoryBusy bool)

	added []inplace.Read
}

// coldRead is the inplace.Read.Request of ColdReads.
type coldRead[J any] struct {
	job J
	off int64 // in the device
}

// Add notes a read from off into p, which begins at a multiple of 4096 in memory. place is the result of LocateCold.
func (c *ColdReads[J]) Add(job J, p []byte, off int64, place inplace.Place) {
	c.added = append(c.added, inplace.Read{Place: place, Data: p, Owner: c, Request: coldRead[J]{job, off}})
}

// Start begins the added reads. The goroutine of the Queue calls it before it waits for anything.
func (c *ColdReads[J]) Start() {
	inplace.Start(c.added)
	clear(c.added)
	c.added = c.added[:0]
}

// Finished implements inplace.Owner.
func (c *ColdReads[J]) Finished(reads []inplace.Read) {
	complete := make([]J, 0, len(reads))
	for _, r := range reads {
		request := r.Request.(coldRead[J])
		intact := r.Outcome == inplace.Complete && (r.Place.Checker == nil || r.Place.Checker.Matches(r.Data, r.Place.Address))
		if intact && c.Device.acceptRead(r.Place, request.off, len(r.Data)) {
			complete = append(complete, request.job)
		} else {
			c.Repeat(request.job, r.Outcome == inplace.Abandoned)
		}
	}
	if len(complete) > 0 {
		c.Answer(complete)
	}
}
