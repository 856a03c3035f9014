package services

import "time"

// This file tells whether marsd itself has made the application wait while a health test ran.

// holdThreshold is how long a FLUSH may wait for other members as a matter of course. Requests are sampled that often.
const holdThreshold = time.Second

// requestState is a sample of the requests to the devices of a resource.
type requestState struct {
	held      bool  // marsd holds requests back
	throttled bool  // it delays large writes, if there are any
	delayed   int64 // writes that have waited for the writeback so far
	done      int64 // requests so far
}

// requestActivity sums up the samples during a test.
type requestActivity struct{ held, progressed bool }

func (p *Part) sampleRequests() requestState {
	engine := p.Engine()
	if engine == nil {
		return requestState{held: true}
	}
	status := engine.Status()
	oldestFlush := status.Confirm.Oldest
	flushWaits := !oldestFlush.IsZero() && time.Since(oldestFlush) >= holdThreshold
	return requestState{
		held: flushWaits || p.Fencing.HoldsWrites(), throttled: status.Throttled, delayed: status.Counters.WriterWaits,
		done: status.Counters.ReadOps + status.Counters.WriteOps + status.Counters.FlushOps,
	}
}

// watchRequests runs a test, and samples the requests meanwhile.
func watchRequests(sample func() requestState, test func()) (seen requestActivity) {
	first := sample()
	seen.held = first.held
	done := make(chan struct{})
	go func() {
		defer close(done)
		test()
	}()
	for ended := false; !ended; {
		select {
		case <-done:
			ended = true
		case <-time.After(holdThreshold):
		}
		now := sample()
		seen.progressed = now.done != first.done
		slowed := now.delayed != first.delayed || (now.throttled && seen.progressed)
		seen.held = seen.held || now.held || slowed
	}
	return seen
}
