package control

import (
	"sync"
	"time"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// progressPause is the least time between two reports of Progress to the observer.
const progressPause = 100 * time.Millisecond

// Progress shows work that this process does itself, with its rate and the remaining time, until end is called. what
// completes "waiting until". report takes bytes, with a total of 0 if that is unknown; any goroutine can call it often.
func (s *Session) Progress(what string) (report func(done, total int64), end func()) {
	update, end := s.Observer.Wait(s.Measuring(InWords), what)
	var (
		mu    sync.Mutex
		meter wording.ProgressMeter
		last  time.Time
	)
	return func(done, total int64) {
		mu.Lock()
		defer mu.Unlock()
		if now := time.Now(); now.Sub(last) >= progressPause || done == total {
			last = now
			update(meter.Text(now, done, total))
		}
	}, end
}

// Work is what marsd still has to do before a wait ends.
type Work struct {
	Name        string // "": none is known
	Rest, Total int64  // bytes; Total is 0 for a backlog, which can grow
}

// Measure reads Work from the links. It is called only while progress is shown.
type Measure func(*status.Context) Work

// Measuring returns a copy of the session whose waits show the progress of that work.
func (s *Session) Measuring(m Measure) *Session {
	sub := *s
	sub.Measure = m
	return &sub
}

// InWords measures nothing. It suits a wait whose condition describes the progress itself.
func InWords(*status.Context) Work { return Work{} }

// smallBacklog is the amount of log that is usual on a replica of a device in use.
const smallBacklog = 1 << 20

// CatchUp measures the full resync of a host, then its fetch, then its replay, while they run.
func CatchUp(host string) Measure {
	return func(c *status.Context) Work {
		synced, size := c.SyncAmounts(host)
		switch log := c.Amounts(host); {
		case synced < size && schema.IsSyncing.Of(c.Resource(), host).Get(c.Tree):
			return Work{"sync of " + host, size - synced, size}
		case log.FetchRest() > smallBacklog && c.Rate(host, "file") > 0:
			return Work{Name: "fetch on " + host, Rest: log.FetchRest()}
		case log.ReplayRest() > smallBacklog && c.Rate(host, "replay") > 0:
			return Work{Name: "replay on " + host, Rest: log.ReplayRest()}
		}
		return Work{}
	}
}
