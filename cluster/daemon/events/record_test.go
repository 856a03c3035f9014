package events

import (
	"testing"
	"time"

	"mars/cluster/model/loss"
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
		estimate loss.Estimate
		most     time.Duration
		text     string
	}{
		{loss.Estimate{}, 0, "No flushed write was lost"},
		{loss.Estimate{Announced: 2100 * time.Millisecond}, 2100 * time.Millisecond, "At most 3 s of writes were lost"},
		{loss.Estimate{Unseen: time.Minute}, time.Minute,
			"No loss is known, except anything that a has written since the last contact, 60 s earlier"},
		{loss.Estimate{Announced: time.Second, Unseen: time.Hour}, time.Hour + time.Second,
			"At most 1 s of writes were lost, and anything that a has written since the last contact, 60 min earlier"},
		{loss.Estimate{Announced: time.Second, Unseen: time.Hour, KeepsFlushed: true}, 0,
			"No flushed write was lost, unless a has left synchronous mode since the last contact"},
		{loss.Estimate{Announced: time.Second, KeepsFlushed: true}, 0, "No flushed write was lost"},
		{loss.Estimate{Bytes: 1, Announced: loss.Unknown}, loss.Unknown, "Writes were lost, and their age is unknown"},
		{loss.Estimate{Unseen: loss.Unknown}, loss.Unknown, "The loss is unknown"},
	} {
		if text := estimateText(c.estimate, "a"); text != c.text || c.estimate.AtMost() != c.most {
			t.Errorf("%+v: at most %v, %q", c.estimate, c.estimate.AtMost(), text)
		}
	}
}
