package worker

import (
	"time"

	"mars/device"
	"mars/internal/format/schema"
)

// rates computes the per-second links of the original from counters.
type rates struct {
	at      time.Time
	last    device.Counters
	fetch   int64
	sync    stepRate
	pending bool // rates have to be published again, at least once as 0
}

// publishRates writes operations/s and KiB/s; they fall to 0 when nothing moves.
func (w *Worker) publishRates(st device.Status) {
	r := &w.rates
	now := time.Now()
	d := now.Sub(r.at)
	c, l := st.Counters, r.last
	fetched := w.Fetcher.Bytes()
	moves := c != l || fetched != r.fetch
	if d < time.Second || (d < batchRates && w.batchesProgress()) {
		r.pending = r.pending || moves
		return
	}
	w.resizer.PublishDiskSize()
	per := func(n int64) int64 { return int64(float64(max(0, n)) / d.Seconds()) }
	ops := map[string]int64{
		"if":     per(c.ReadOps + c.WriteOps - l.ReadOps - l.WriteOps),
		"replay": per(c.ReplayOps - l.ReplayOps),
		"file":   0, "sync": 0,
	}
	kib := map[string]int64{
		"if":     per(c.ReadBytes+c.WriteBytes-l.ReadBytes-l.WriteBytes) >> 10,
		"write":  per(c.WriteBytes-l.WriteBytes) >> 10,
		"replay": per(c.ReplayBytes-l.ReplayBytes) >> 10,
		"file":   per(fetched-r.fetch) >> 10,
		"sync":   r.sync.add(c.SyncSame+c.SyncDifferent-l.SyncSame-l.SyncDifferent, d) >> 10,
	}
	if !w.Syncer.Running() || r.at.IsZero() {
		r.sync, kib["sync"] = stepRate{}, 0
	}
	for k, v := range ops {
		w.Put(schema.OpsRate.Of(w.Res, w.Node, k).To(v))
	}
	for k, v := range kib {
		w.Put(schema.AmountRate.Of(w.Res, w.Node, k).To(v))
	}
	r.at = now
	r.last = c
	r.fetch = fetched
	r.pending = moves || kib["sync"] > 0
}

// stepRate is the rate of work that advances in steps, which can be many seconds apart on a slow network.
type stepRate struct {
	bytes       int64         // of the last step
	took, since time.Duration // the time before and after the last step
}

// add counts the bytes of an interval, and returns bytes/s. The rate of a step holds until the next one is overdue.
func (r *stepRate) add(bytes int64, interval time.Duration) int64 {
	r.since += interval
	if bytes > 0 {
		*r = stepRate{bytes: bytes, took: r.since}
	}
	if r.since > 2*r.took {
		return 0
	}
	return int64(float64(r.bytes) / r.took.Seconds())
}
