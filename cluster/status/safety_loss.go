package status

import (
	"math"
	"slices"

	"mars/cluster/history"
	"mars/cluster/internal/model/pool"
	"mars/cluster/internal/model/takeover"
	"mars/cluster/internal/model/wording"
	"mars/internal/format/schema"
	"mars/logfile"
)

// standby is a sound copy that can take over.
type standby struct {
	host  string
	lacks int64            // bytes of log
	end   logfile.Position // of its logs
}

// lossFact tells what a failover to the best copy would lose. bytes is nil unless that is known.
func (c safetyCheck) lossFact(r ResourceSummary, copies *CopiesReport) (f Fact, bytes *int64) {
	p, running := c.designatedOrLast(), runningPrimaries(r)
	switch {
	case !IsMember(c.Tree, c.Res, p) || Unconfirmed(c.Tree, c.Res, p):
		return unknownFact("no member is known to have the newest writes"), nil
	case len(r.Members) == 1 && !slices.ContainsFunc(r.Archives, func(a ArchiveReport) bool { return a.NewestAge != nil }):
		return fact(FactRisk, "all data", p+" has the only copy, and no archive is known"), nil
	case c.Silent(p):
		return unknownFact(p + " does not answer, and may have written since the last contact"), nil
	case slices.ContainsFunc(running, func(h string) bool { return h != p }), len(running) == 0 && c.Designated() != "":
		return unknownFact(p + " is designated, but is not primary, or not the only one"), nil
	case c.is(schema.HasEmergency, p):
		return fact(FactRisk, "unknown", p+" is in emergency mode: its writes reach no other copy"), nil
	}
	switch best, doubt := c.bestStandby(p, copies); {
	case best.host != "":
		return c.lossAt(best, p), &best.lacks
	case doubt != "":
		return unknownFact(doubt), nil
	}
	return fact(FactRisk, "no standby", "no other member has a sound copy that can take over"), nil
}

// bestStandby returns the copy that lacks least of the log of a primary; of equal ones, one without an obstacle.
// doubt tells why another copy cannot be judged.
func (c safetyCheck) bestStandby(primary string, copies *CopiesReport) (best standby, doubt string) {
	hindered := func(m string) bool { return c.Context.obstacleOf(primary, m).text != "" }
	for _, x := range copies.Replicas {
		m := x.Host
		if x.State == string(pool.Silent) {
			doubt = m + " does not answer, and no other copy can take over"
		}
		if m == primary || x.State != string(pool.Sound) || !hasUsableDisk(c.Tree, c.Resource(), m) ||
			schema.ReplayCode.Of(c.Resource(), m).Get(c.Tree).Code < 0 {
			continue
		}
		switch kind := c.history().Relate(m, primary).Kind; {
		case kind == history.Unknown, !c.Amounts(m).ok:
			doubt = "the histories of " + m + " and " + primary + " cannot be compared"
		case kind == history.Equal, kind == history.Behind, kind == history.Ahead:
			s := c.standby(m)
			if best.host == "" || s.lacks < best.lacks {
				best = s
			} else if s.lacks == best.lacks && hindered(best.host) && !hindered(m) {
				best = s
			}
		}
	}
	return best, doubt
}

// standby measures the logs of a member. Logs that it has fetched and not replayed are not lost.
func (c safetyCheck) standby(host string) standby {
	a, h := c.Amounts(host), c.history()
	s := standby{host, a.FetchRest(), positionIn(a.FetchNr, a.FetchOff)}
	if host == c.Node { // Amounts has counted the files
		return s
	}
	for _, part := range h.Ahead(host, false) {
		if part.Log.Seq <= a.FetchNr {
			continue
		}
		n, ok := takeover.Holds(c.Tree, c.Resource(), h, host, part.Log)
		if !ok {
			break
		}
		if part.End >= 0 {
			n = min(n, part.End)
		}
		s.lacks, s.end = max(0, s.lacks-n), positionIn(part.Log.Seq, n)
	}
	return s
}

// lossAt describes the loss of a failover to s. It is a risk beyond the limits of check, and if s cannot fetch.
func (c safetyCheck) lossAt(s standby, primary string) Fact {
	f := Fact{FactGood, "none known", s.host + " has all writes of " + primary + " that are known here; newer ones can be on their way",
		new(0.0)}
	if s.lacks > 0 {
		f = fact(FactGood, SizeText(s.lacks), "the best copy, on "+s.host+", lacks "+SizeText(s.lacks)+" of the log of "+primary)
		limits := c.ResourceLimits()
		level := limits.Rest.Rising(float64(s.lacks))
		if age, known := c.WriteAge(s.end); known {
			f.Seconds = wording.Seconds(age)
			f.Text, f.Detail = LossText(s.lacks, f.Seconds), f.Detail+", written in the last "+lossSpan(*f.Seconds)
			level = max(level, limits.Lag.Rising(age.Seconds()))
		} else if least, known := c.Lag(s.host, "fetch"); known { // a lower limit, which is too low to show
			level = max(level, limits.Lag.Rising(least))
		}
		if level > Info {
			f.State = FactRisk
		}
	}
	if o := c.Context.obstacleOf(primary, s.host); o.text != "" {
		f.State, f.Detail = FactRisk, f.Detail+". Each write adds to the loss: "+o.text
	}
	return f
}

// LossText describes a loss of some bytes. seconds is the span in which they were written; nil if that is unknown.
func LossText(bytes int64, seconds *float64) string {
	if seconds == nil {
		return SizeText(bytes)
	}
	return lossSpan(*seconds) + ", " + SizeText(bytes)
}

func lossSpan(seconds float64) string { return wording.RoughSpan(max(1, math.Ceil(seconds))) }
