package logs

import (
	"slices"
	"time"

	"mars/cluster/daemon/replica"
	"mars/internal/format/schema"
)

const (
	minLag      = 5 * time.Second  // a member keeps up while it has fetched all writes of this age
	longWindow  = time.Minute      // of the rates
	burstWindow = 10 * time.Minute // of the write rate if the load comes in bursts
	shortWindow = 10 * time.Second // of the rates after the load or the network has changed
)

// totals counts the bytes of log that the primary has written, and that a member has fetched and replayed, all from the
// same position.
type totals struct{ written, fetched, replayed int64 }

// ratesOf returns the rates of a member. ok is false if it keeps up, or if nothing moves. Replay counts as slow if fetched
// log waits for longer than replayLag.
func ratesOf(list replica.Samples[totals], replayLag time.Duration) (rates schema.BacklogRates, ok bool) {
	now := list.Last()
	old, known := list.Ago(replayLag)
	slowReplay := known && now.Value.replayed < old.Value.fetched
	done := now.Value.fetched
	if slowReplay {
		done = now.Value.replayed
	}
	// The rates begin after the oldest missing write, so a single burst does not count as a lasting load.
	first := slices.IndexFunc(list, func(s replica.Sample[totals]) bool { return s.Value.written > done })
	if first < 0 || now.At.Sub(list[first].At) < minLag {
		return rates, false
	}
	rates = average(list[first:], longWindow)
	recent := average(list[first:], shortWindow)
	if differs(recent.Written, rates.Written) || differs(recent.Fetched, rates.Fetched) || differs(recent.Replayed, rates.Replayed) {
		rates = recent
	}
	if hasBurst(list[first:]) {
		rates.Written = average(list[first:], burstWindow).Written
	}
	moves := rates != schema.BacklogRates{}
	rates.SlowReplay = slowReplay
	rates.Rest = now.Value.written - done
	return rates, moves
}

// hasBurst reports whether the write rate has risen and fallen again. Then a pause is not the end of the load.
func hasBurst(list replica.Samples[totals]) bool {
	var steps []int64 // the write rate in each shortWindow
	from := 0
	for i, s := range list {
		if s.At.Sub(list[from].At) >= shortWindow {
			steps = append(steps, average(list[from:i+1], longWindow).Written)
			from = i
		}
	}
	steps = append(steps, average(list, shortWindow).Written)
	risen := false
	for i, rate := range steps[1:] {
		switch before := steps[i]; {
		case !differs(rate, before):
		case rate > before:
			risen = true
		case risen:
			return true
		}
	}
	return false
}

// average returns the rates in the last window of a list, or in all of a shorter one.
func average(list replica.Samples[totals], window time.Duration) schema.BacklogRates {
	from, ok := list.Ago(window)
	if !ok {
		from = list[0]
	}
	to := list.Last()
	perSecond := func(bytes int64) int64 { return int64(float64(max(0, bytes)) / to.At.Sub(from.At).Seconds()) }
	return schema.BacklogRates{
		Written:  perSecond(to.Value.written - from.Value.written),
		Fetched:  perSecond(to.Value.fetched - from.Value.fetched),
		Replayed: perSecond(to.Value.replayed - from.Value.replayed),
	}
}

// differs reports whether one rate exceeds the other by more than half.
func differs(a, b int64) bool { return 2*max(a, b) > 3*min(a, b) }
