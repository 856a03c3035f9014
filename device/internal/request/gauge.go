package request

import (
	"sync/atomic"
	"time"
)

// gauge counts the requests in flight of a device by their time of arrival, and so knows the age of the oldest. It
// costs one addition for each batch.
type gauge struct {
	total atomic.Int64
	slots [gaugeSlots]atomic.Int32
}

// An age of more than gaugeSlots*gaugeStep (over eight minutes) wraps around and looks younger.
const (
	gaugeStep  = 500 * time.Millisecond
	gaugeSlots = 1024
)

var gaugeEpoch = time.Now()

// gaugeSlot returns the slot for a time since gaugeEpoch. With a fake clock that time can be negative.
func gaugeSlot(at time.Duration) int {
	n := int64(at/gaugeStep) % gaugeSlots
	return int(n+gaugeSlots) % gaugeSlots
}

// begin adds n requests that arrived at a time since gaugeEpoch. The caller passes slot to end.
func (g *gauge) begin(at time.Duration, n int) (slot int) {
	slot = gaugeSlot(at)
	g.slots[slot].Add(int32(n))
	g.total.Add(int64(n))
	return slot
}

// end subtracts n requests of begin.
func (g *gauge) end(slot, n int) {
	g.slots[slot].Add(-int32(n))
	g.total.Add(-int64(n))
}

// oldest returns the age of the oldest request in flight, in steps of gaugeStep; 0 if there is none.
func (g *gauge) oldest() time.Duration {
	if g.total.Load() == 0 {
		return 0
	}
	now := gaugeSlot(time.Since(gaugeEpoch))
	for age := gaugeSlots - 1; age > 0; age-- {
		if g.slots[(now-age+gaugeSlots)%gaugeSlots].Load() > 0 {
			return time.Duration(age) * gaugeStep
		}
	}
	return 0
}
