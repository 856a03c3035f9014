package status

import (
	"math"
	"slices"

	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/logfile"
)

// standby is a copy that can be promoted if its node answers.
type standby struct {
	host  string
	lacks int64            // bytes of log
	end   logfile.Position // of its logs
}

// possibleLoss describes the data at risk if the primary failed now. Safety explains its amounts.
type possibleLoss struct {
	Fact
	bytes       *int64
	silentBytes int64
	silentCopy  bool // an unreachable copy had all writes
}

// noStandby is the text of the loss if no copy can be promoted, and no amount is known.
const noStandby = "no standby"

// loss returns the data at risk in a failover to the best copy.
func (c safetyCheck) loss(r ResourceSummary, copies *CopiesReport) possibleLoss {
	primary := c.designatedOrLast()
	if f, ok := c.lossByPrimary(r, primary); ok {
		return possibleLoss{Fact: f}
	}
	best, doubt := c.bestStandby(primary, copies, pool.Sound)
	someAreSilent := slices.ContainsFunc(copies.Replicas, func(x CopyReport) bool { return x.State == string(pool.Silent) })
	switch {
	case best.host != "":
		return possibleLoss{Fact: c.lossAt(best, primary), bytes: &best.lacks}
	case doubt != "":
		return possibleLoss{Fact: unknownFact(doubt)}
	case someAreSilent:
		return c.silentLoss(primary, copies)
	}
	return possibleLoss{Fact: fact(FactRisk, noStandby, "no other member has a healthy copy that can be promoted")}
}

// lossByPrimary returns the loss if the state of the primary decides it, whatever logs the other copies have.
func (c safetyCheck) lossByPrimary(r ResourceSummary, p string) (Fact, bool) {
	running := runningPrimaries(r)
	switch {
	case !IsMember(c.Tree, c.Res, p) || Unconfirmed(c.Tree, c.Res, p):
		return unknownFact("no member is known to have the newest writes"), true
	case len(r.Members) == 1 && !slices.ContainsFunc(r.Archives, func(a ArchiveReport) bool { return a.NewestAge != nil }):
		return fact(FactRisk, "all data", p+" has the only copy, and no archive is known"), true
	case c.Silent(p):
		return unknownFact(p + " is unreachable, and may have written since the last contact"), true
	case slices.ContainsFunc(running, func(h string) bool { return h != p }), len(running) == 0 && c.Designated() != "":
		return unknownFact(p + " is designated, but is not primary, or not the only one"), true
	case c.is(schema.HasEmergency, p):
		return c.emergencyLoss(r, p), true
	}
	return Fact{}, false
}

// emergencyLoss describes the writes of a primary in emergency mode. No log counts their bytes, but they have a
// duration.
func (c safetyCheck) emergencyLoss(r ResourceSummary, primary string) Fact {
	f := fact(FactRisk, "new writes", primary+" is in emergency mode: its writes reach no other copy")
	var spans []float64
	for _, m := range r.Members {
		if c.BehindHole(m.Host) != "" {
			lag, _ := c.Lag(m.Host, "fetch")
			spans = append(spans, lag)
		}
	}
	if len(spans) > 0 {
		f.Seconds = new(slices.Min(spans))
		f.Text = lossSpan(*f.Seconds)
	}
	return f
}

// silentLoss counts the writes since the last report of the best unreachable copy. The state is unknown, because that
// copy may never return.
func (c safetyCheck) silentLoss(primary string, copies *CopiesReport) possibleLoss {
	best, _ := c.bestStandby(primary, copies, pool.Silent)
	if best.lacks == 0 {
		f := fact(FactUnknown, noStandby, "no reachable member has a copy that can be promoted")
		return possibleLoss{Fact: f, silentCopy: best.host != ""}
	}
	f := c.lossAt(best, primary)
	f.State = FactUnknown
	f.Detail += ", and no other copy can be promoted"
	return possibleLoss{Fact: f, silentBytes: best.lacks}
}

// bestStandby returns the copy in a state that a failover would prefer if the primary were lost now. doubt tells why
// another copy cannot be judged.
func (c safetyCheck) bestStandby(primary string, copies *CopiesReport, state pool.CopyState) (best standby, doubt string) {
	var candidates []member.Candidate
	for _, x := range copies.Replicas {
		m := x.Host
		s := c.stateOf(m)
		canFollow := s.Synced() && !s.HasAny(member.Unconfirmed, member.OtherDisk, member.ReplayStopped)
		if m == primary || x.State != string(state) || !canFollow {
			continue
		}
		switch kind := c.history().Relate(m, primary).Kind; {
		case kind == history.Unknown, !c.Amounts(m).ok:
			doubt = "the histories of " + m + " and " + primary + " cannot be compared"
		case kind == history.Equal, kind == history.Behind, kind == history.Ahead:
			candidates = append(candidates, member.Candidate{State: s, Loss: member.Loss{Bytes: c.standby(m).lacks}})
		}
	}
	if len(candidates) == 0 {
		return standby{}, doubt
	}
	return c.standby(slices.MinFunc(candidates, member.CompareCandidates).Host), doubt
}

// standby measures the logs of a member. Logs that it has fetched and not replayed are not lost.
func (c safetyCheck) standby(host string) standby {
	a, h := c.Amounts(host), c.history()
	if c.is(schema.IsPrimary, host) { // the links of a dead primary still claim the role after a failover
		a = c.countLogs(host, false)
	}
	s := standby{host, a.FetchRest(), positionIn(a.FetchNr, a.FetchOff)}
	if host == c.Node { // Amounts has counted the files
		return s
	}
	for _, part := range h.Ahead(host, false) {
		if part.Log.Seq == a.FetchNr && part.Log.Host == host && part.End > a.FetchOff {
			// The old primary wrote this log, so it has all of the log, even if its last links show less.
			s.lacks = max(0, s.lacks-(part.End-a.FetchOff))
			s.end = positionIn(part.Log.Seq, part.End)
		}
		if part.Log.Seq <= a.FetchNr {
			continue
		}
		n, ok := failover.Holds(c.Tree, c.Resource(), h, host, part.Log)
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
	f := Fact{FactGood, "none known", s.host + " has all writes of " + primary + " that are known here; newer ones may be in transit",
		new(0.0)}
	if s.lacks > 0 {
		f = fact(FactGood, wording.SizeText(s.lacks), "the best copy, on "+s.host+", lacks "+wording.SizeText(s.lacks)+" of the log of "+primary)
		limits := c.ResourceLimits()
		level := limits.Rest.Rising(float64(s.lacks))
		if age, known := c.lackedAge(s.host, "fetch", s.end); known {
			f.Seconds = wording.Seconds(age)
			f.Text, f.Detail = LossText(s.lacks, f.Seconds), f.Detail+", written in the last "+lossSpan(*f.Seconds)
			level = max(level, limits.Lag.Rising(age.Seconds()-c.batchDelay(s.host)))
		} else if least, known := c.Lag(s.host, "fetch"); known { // a lower limit, which is too low to show
			level = max(level, limits.Lag.Rising(least-c.batchDelay(s.host)))
		}
		if level > Info {
			f.State = FactRisk
		}
	}
	if o := c.Context.obstacleOf(primary, s.host); o.text != "" {
		f.State, f.Detail = FactRisk, f.Detail+". The data at risk grow with each write, because "+o.text
	}
	return f
}

// LossText describes a loss of some bytes. seconds is the duration in which they were written; nil if that is unknown.
func LossText(bytes int64, seconds *float64) string {
	if seconds == nil {
		return wording.SizeText(bytes)
	}
	return lossSpan(*seconds) + ", " + wording.SizeText(bytes)
}

func lossSpan(seconds float64) string { return wording.RoughSpan(max(1, math.Ceil(seconds))) }
