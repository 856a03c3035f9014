package setting

import (
	"errors"
	"time"

	"mars/internal/format/input"
	"mars/internal/format/schema"
)

// ParseDrillSpan returns the seconds of the interval or the timeout of drills. It needs a unit, because 7 could mean days.
func ParseDrillSpan(text string) (int64, error) {
	span, err := input.Span(text)
	if err != nil {
		return 0, err
	}
	if span < time.Second {
		return 0, errors.New("the least duration is 1s")
	}
	return input.WholeSpan(text, time.Second, MaxSpan)
}

func parseDrillInterval(words []string) (time.Duration, error) {
	if IsOff(words[0]) || words[0] == "0" {
		return 0, nil
	}
	seconds, err := ParseDrillSpan(words[0])
	return time.Duration(seconds) * time.Second, usage("%v; off removes the schedule", err)
}

func asDrills(_ Value, decoded any) string {
	s := decoded.(schema.DrillSchedule)
	span := func(seconds int64) string { return input.FormatSpan(time.Duration(seconds) * time.Second) }
	return span(s.Every) + option("check", s.Check, s.Check) + option("drill-timeout", s.Timeout, span(s.Timeout))
}
