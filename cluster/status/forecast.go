package status

import "mars/internal/format/wording"

// logRemaining tells how long the stage fetch or replay still takes, while the primary adds to the backlog. Without a
// forecast, the rates of the last second count.
func (x *finder) logRemaining(stage string, p ProgressReport) string {
	written := x.WriteRate(x.Designated())
	for _, f := range x.r.Forecasts {
		if f.Host != x.Host {
			continue
		}
		written = f.WriteRate
		p.Rate = f.LineRate
		if stage == bottleneckReplay {
			p.Rate = f.ReplayRate
		}
	}
	if p.Rate == 0 {
		return noProgress
	}
	rates := " at " + wording.Bytes(p.Rate) + "/s"
	if written > 0 {
		rates += ", while " + x.Designated() + " writes " + wording.Bytes(written) + "/s"
	}
	if p.Rate <= written {
		return rates
	}
	return ", about " + wording.AgeText(Remain(p.Rest, p.Rate-written)) + rates
}
