package control

import (
	"sync"
	"time"

	"mars/cluster/internal/state/progress"
)

// progressPause is the least time between two reports of Progress to the observer.
const progressPause = 100 * time.Millisecond

// Progress shows work that this process does itself, with its rate and the remaining time, until end is called. what
// completes "waiting until". report takes bytes, with a total of 0 if that is unknown; any goroutine can call it often.
func (s *Session) Progress(what string) (report func(done, total int64), end func()) {
	update, end := s.Observer.Wait(s, what)
	var (
		mu    sync.Mutex
		meter progress.Meter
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
