package request

// inlineSyncPolicy decides whether the goroutine of a Queue itself waits for the disk when a batch needs a sync. That
// saves two switches of goroutine and thread for each sync, but delays the requests that the client sends meanwhile. So
// it is allowed only if the client has one request in flight, or sends only requests that wait for the same disk
// anyway.
type inlineSyncPolicy struct {
	singleStreak, syncStreak int // consecutive batches with one request in flight; with nothing but syncs
	allowed                  bool
}

// minStreak is the number of consecutive batches after which a client is expected to go on in the same way.
const minStreak = 8

func (p *inlineSyncPolicy) observe(requests, syncs, inFlight int) {
	p.singleStreak++
	p.syncStreak++
	if requests+inFlight > 1 {
		p.singleStreak = 0
	}
	if syncs < requests {
		p.syncStreak = 0
	}
	p.allowed = inFlight == 0 && (p.singleRequest() || p.syncStreak > minStreak)
}

// singleRequest reports whether the client has long had one request in flight, so that no other request waits for it.
func (p *inlineSyncPolicy) singleRequest() bool { return p.singleStreak > minStreak }
