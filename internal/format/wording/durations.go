package wording

import (
	"fmt"
	"math"
	"strconv"
	"time"
)

// HumanSeconds formats a duration as hh:mm:ss with unlimited hours; negative means unknown.
func HumanSeconds(s float64) string {
	if s < 0 {
		return "--:--:--"
	}
	n := int64(s)
	return fmt.Sprintf("%02d:%02d:%02d", n/3600, n/60%60, n%60)
}

// SpanText formats a duration like HumanSeconds, a short one in seconds.
func SpanText(seconds float64) string {
	switch {
	case seconds < 0:
		return "?"
	case seconds == 0:
		return "0 s"
	case seconds < 9.95:
		return strconv.FormatFloat(seconds, 'f', 1, 64) + " s"
	case seconds < 60:
		return fmt.Sprintf("%.0f s", seconds)
	}
	return HumanSeconds(seconds)
}

// RoughSpan returns a duration in one unit, rounded down.
func RoughSpan(seconds float64) string {
	const minute, hour, day = 60, 3600, 86400
	switch n := int64(max(0, seconds)); {
	case n < 2*minute:
		return fmt.Sprintf("%d s", n)
	case n < 2*hour:
		return fmt.Sprintf("%d min", n/minute)
	case n < 2*day:
		return fmt.Sprintf("%d h", n/hour)
	default:
		return fmt.Sprintf("%d days", n/day)
	}
}

// Seconds returns a duration as JSON shows it: rounded to milliseconds, and never negative.
func Seconds(d time.Duration) *float64 {
	s := max(0, math.Round(d.Seconds()*1000)/1000)
	return &s
}

// AgeText formats a duration in one unit, as problems and tables show it: "2.5 s", "50 min".
func AgeText(seconds float64) string {
	if seconds < 10 {
		return SpanText(seconds)
	}
	return RoughSpan(seconds)
}

// SpanRoundedUp returns a duration in at most two units. It rounds up, so that no risk looks smaller than it was.
func SpanRoundedUp(seconds float64) string {
	rest := int64(math.Ceil(seconds))
	units := []struct {
		name    string
		seconds int64
	}{{"d", 86400}, {"h", 3600}, {"min", 60}, {"s", 1}}
	for i, unit := range units[:len(units)-1] {
		small := units[i+1]
		rounded := (rest + small.seconds - 1) / small.seconds * small.seconds
		switch {
		case rest < unit.seconds:
		case rounded%unit.seconds == 0:
			return fmt.Sprintf("%d %s", rounded/unit.seconds, unit.name)
		default:
			return fmt.Sprintf("%d %s %d %s", rounded/unit.seconds, unit.name, rounded%unit.seconds/small.seconds, small.name)
		}
	}
	return fmt.Sprintf("%d s", rest)
}

// CompactSpan returns a duration in at most two units, without spaces: "2m05s".
func CompactSpan(d time.Duration) string {
	sign := ""
	if d < 0 {
		sign, d = "-", -d
	}
	s := int64(d / time.Second)
	switch {
	case s < 60:
		return fmt.Sprintf("%s%ds", sign, s)
	case s < 3600:
		return fmt.Sprintf("%s%dm%02ds", sign, s/60, s%60)
	case s < 86400:
		return fmt.Sprintf("%s%dh%02dm", sign, s/3600, s/60%60)
	}
	return fmt.Sprintf("%s%dd%02dh", sign, s/86400, s/3600%24)
}
