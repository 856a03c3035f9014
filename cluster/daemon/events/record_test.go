package events

import (
	"testing"
	"time"
)

func TestClockOffset(t *testing.T) {
	for name, c := range map[string]struct {
		ahead map[string]time.Duration
		want  time.Duration
	}{
		"alone":                    {nil, 0},
		"noise":                    {map[string]time.Duration{"b": 80 * time.Millisecond}, 0},
		"this clock is behind":     {map[string]time.Duration{"b": time.Hour, "c": time.Hour}, time.Hour},
		"this clock is ahead":      {map[string]time.Duration{"b": -time.Hour, "c": -time.Hour}, -time.Hour},
		"another clock is wrong":   {map[string]time.Duration{"b": time.Hour, "c": 0}, 0},
		"the earlier of two nodes": {map[string]time.Duration{"b": time.Hour}, time.Hour},
		"the later of two nodes":   {map[string]time.Duration{"b": -time.Hour}, 0},
	} {
		if got := clockOffset(c.ahead); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestLossOfAForcedFailover(t *testing.T) {
	for _, c := range []struct {
		loss  forcedLoss
		limit float64 // negative: none
		text  string
	}{
		{forcedLoss{}, 0, "No flushed write was lost"},
		{forcedLoss{known: 2100 * time.Millisecond}, 2.1, "At most 3 s of writes were lost"},
		{forcedLoss{unknown: time.Minute}, 60, "No loss is known, except anything that a has written since the last contact, 60 s earlier"},
		{forcedLoss{known: time.Second, unknown: time.Hour}, 3601,
			"At most 1 s of writes were lost, and anything that a has written since the last contact, 60 min earlier"},
		{forcedLoss{known: -1, unknown: time.Hour}, -1, "Writes were lost, and their age is unknown"},
	} {
		limit := c.loss.limit()
		if text := c.loss.text("a"); text != c.text || (limit == nil) != (c.limit < 0) || (limit != nil && *limit != c.limit) {
			t.Errorf("%+v: %q", c.loss, text)
		}
	}
}
