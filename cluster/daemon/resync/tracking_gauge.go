package resync

import (
	"time"

	"mars/cluster/model/space"
	"mars/cluster/plan"
)

// gaugePeriod is about the time from a shortage on one node until all nodes have deleted the logs of a member.
const gaugePeriod = time.Second

// gauge has the most free space, in bytes, of the present period and of the one before.
type gauge struct {
	began         time.Time
	present, last int64
	total         int64 // size of the file system
}

// addSpace adds the facts about the file system of the logs.
func (c *Tracking) addSpace(facts *plan.AbsenceFacts, free int64) {
	g := &c.gauge
	if age := time.Since(g.began); age >= gaugePeriod {
		g.last = g.present
		if age >= 2*gaugePeriod {
			g.last = free // the worker was idle
		}
		g.present = free
		g.began = time.Now()
		if _, total, err := c.r.FS.FreeSpace(c.r.Root); err == nil { // the node reports a failure
			g.total = total
		}
	}
	g.present = max(g.present, free)
	stopping := c.cfg.Reserves
	clear(stopping[:space.LevelFetch-1])
	facts.Total = g.total
	facts.Reserve = reserved(c.cfg.Reserves, g.total)
	facts.StopReserve = reserved(stopping, g.total)
	facts.Fall = max(g.present, g.last) - free
}

// reserved returns how many bytes of a file system the reserves take.
func reserved(reserves space.Reserves, total int64) int64 {
	_, usable := reserves.Rest(total, total)
	return total - usable
}
