package netpath

import "time"

// Usage sums up the traffic of a Path since it was made. Traffic that a low-latency path carries without turns is
// missing.
type Usage struct {
	Saturated     time.Duration // for which the path has limited the traffic
	Delivered     int64         // bytes
	Packets, Lost int64
}

// add counts a sample.
func (u *Usage) add(s sample, saturated bool) {
	if saturated {
		u.Saturated += s.elapsed
	}
	u.Delivered += s.delivered
	u.Packets += int64(s.packets.sent)
	u.Lost += int64(s.packets.lost)
}

// Usage returns the traffic so far.
func (l *Path) Usage() Usage {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.usage
}
