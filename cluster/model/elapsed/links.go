package elapsed

import (
	"sync"
	"time"

	"mars/internal/sys/linux"
	"mars/symlinktree"
)

// Links knows when the Lamport clock of this node has passed which stamp. Heartbeats keep the Lamport clocks of
// connected nodes together, so that is also when a link with that stamp was written. It is safe for concurrent use.
type Links struct {
	file File

	mu    sync.Mutex
	spans timeline
	saved time.Time
}

// OpenLinks reads the file. Without one, ages are differences of stamps until Note is called.
func OpenLinks(f File) *Links {
	spans, downtime := f.read()
	for i := range spans {
		spans[i].to -= downtime
	}
	return &Links{file: f, spans: spans}
}

// Note notes the present reading of the Lamport clock, and writes the file if that is due. Call it every second.
func (l *Links) Note(stamp symlinktree.Stamp) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := linux.Uptime()
	m := progress{minor: int64(stamp)}
	from := now - Unknown
	l.spans = l.spans.cut(progress{minor: m.minor - 1})
	if len(l.spans) > 0 {
		from = l.spans.last().to
	}
	l.spans = append(l.spans, span{m, from, now}).thin(now, keptPace)
	if time.Since(l.saved) < l.spans.savePause() {
		return nil
	}
	l.saved = time.Now()
	return l.file.write(l.spans)
}

// keptPace reports whether the Lamport clock ran like real time. While it does, one span is enough.
func keptPace(start progress, s span) bool {
	return (time.Duration(s.end.minor-start.minor) - (s.to - s.from)).Abs() < resolution
}

// Age returns how long ago a link with that stamp was written. now is the Lamport time.
func (l *Links) Age(stamp, now symlinktree.Stamp) time.Duration {
	return l.AgeAt(stamp, now, linux.Uptime())
}

// AgeAt is Age at an earlier reading of the uptime.
func (l *Links) AgeAt(stamp, now symlinktree.Stamp, reading time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.spans) == 0 {
		return time.Duration(now - stamp)
	}
	i := l.spans.find(progress{minor: int64(stamp)})
	if i == len(l.spans) {
		most, _ := l.spans.last().ages(reading)
		return min(time.Duration(now-stamp), most)
	}
	s := l.spans[i]
	_, most := s.ages(reading)
	endAge := reading - s.to // negative if the file was written after the reading
	return max(0, min(endAge+time.Duration(s.end.minor-int64(stamp)), most))
}

// Before returns the newest stamp that has at least that age. now is the Lamport time.
func (l *Links) Before(age time.Duration, now symlinktree.Stamp) symlinktree.Stamp {
	old, young := symlinktree.Stamp(0), now+1
	for young-old > 1 {
		if s := old + (young-old)/2; l.Age(s, now) >= age {
			old = s
		} else {
			young = s
		}
	}
	return old
}
