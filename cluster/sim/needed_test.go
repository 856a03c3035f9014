package sim

import (
	"testing"
	"time"

	"mars/cluster/status"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/logfile"
)

// checkNeeded is P8: every log between the position of a member and the end of the current log still exists on some
// node. After a forced failover that depends on the branch, and the check for liveness has to be enough.
func (w *world) checkNeeded(x *session, when string) {
	w.mu.Lock()
	forced := w.forced
	w.mu.Unlock()
	st, t := x.eng.Status(), x.n.snapshot()
	if forced || t == nil || st.Mode != device.Logging {
		return
	}
	there := map[logfile.Name]bool{}
	for _, n := range w.nodes {
		for l := range logs(n.files()) {
			there[l] = true
		}
	}
	// The logs from the current one back, with their lengths.
	at, ends := st.Current, map[logfile.Name]int64{st.Current: st.LogEnd}
	for range 100 {
		link, _ := t.Get(schema.Version.Of(res, at.Seq, x.n.name).Path)
		v, err := value.ParseVersion(link)
		prev, follows := v.Predecessor()
		if err != nil || !follows || v.IsHole() {
			break
		}
		at = logfile.Name{Seq: prev.Seq, Host: prev.Origin}
		ends[at] = prev.Pos
	}
	for _, n := range w.nodes {
		s := n.snapshot()
		if s == nil || n.isStale() != "" || status.BehindHole(s, string(res), n.name) != "" {
			continue
		}
		rep, ok := position(s, n.name)
		if _, known := ends[logfile.Name{Seq: rep.Seq, Host: rep.Origin}]; !ok || !known {
			continue
		}
		for l, end := range ends {
			if l.Seq < rep.Seq || (l.Seq == rep.Seq && rep.Min >= end) || there[l] || end == 0 {
				continue
			}
			w.violation("P8", "%s, %s: it is at %v and needs %s (%d bytes), which no node has any more", n.name, when, rep, l, end)
		}
	}
}

// TestNeeded: the check detects the loss of a log that a member has not fetched, and allows the deletion of one that
// all have replayed.
func TestNeeded(t *testing.T) {
	once(t)
	for _, lags := range []bool{false, true} {
		s := &schedule{seed: 1, nodes: 2, members: 2, disk: size, clocks: make([]time.Duration, 2)}
		r := run(t, s, options{script: func(w *world) {
			a, b := w.nodes[0], w.nodes[1]
			w.until(500 * time.Millisecond)
			if lags {
				b.marsadm(commandTime, "pause-fetch", string(res))
				w.until(w.now() + 500*time.Millisecond)
			}
			a.marsadm(commandTime, "log-rotate", string(res))
			w.until(w.now() + 2*time.Second)
			w.check("with all logs")
			if w.failed() {
				t.Errorf("with all logs: %v", w.found)
			}
			for l := range logs(a.files()) {
				if l.Seq == 1 {
					_ = a.files().Remove(root + "/" + schema.Log.Of(res, l.Seq, l.Host).Path)
					_ = b.files().Remove(root + "/" + schema.Log.Of(res, l.Seq, l.Host).Path)
				}
			}
			w.check("without the first log")
		}})
		if r.has("P8") != lags {
			t.Errorf("a member lags: %v; findings %v; want P8 only with a lag", lags, r.found)
		}
	}
}
