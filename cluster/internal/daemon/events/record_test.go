package events

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"mars/internal/storage/eventlog"
	"mars/internal/sys/logkey"
)

func TestActionsDoNotDependOnTheLevelOfTheJournal(t *testing.T) {
	var journal strings.Builder
	queue := NewQueue(time.Now)
	quiet := slog.New(slog.NewTextHandler(&journal, &slog.HandlerOptions{Level: slog.LevelError}))
	log := eventlog.WithActions(quiet, "a", queue.Record).With(logkey.Resource, "db")
	log.Info("deleting a log; look at the space", logkey.Because, "space is low", logkey.Err, "output of a program")
	log.Error("no action")

	got, _ := queue.take()
	if len(got) != 1 || got[0].Text != "deleting a log, because space is low" || !got[0].Concerns("db") || got[0].Host != "a" {
		t.Errorf("%+v", got)
	}
	if strings.Contains(journal.String(), "deleting") || !strings.Contains(journal.String(), `"no action" resource=db`) {
		t.Errorf("the journal has %q", journal.String())
	}
}

func TestFullQueueTellsSinceWhen(t *testing.T) {
	queue := NewQueue(time.Now)
	for i := range maxQueued + 10 {
		queue.Record(eventlog.Event{Time: time.Unix(int64(i+1), 0)})
	}
	if events, dropped := queue.take(); len(events) != maxQueued || dropped.Unix() != maxQueued+1 {
		t.Errorf("%d events, and a loss since %v", len(events), dropped.Unix())
	}
}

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
		{forcedLoss{unknown: time.Minute}, 60, "No loss is known, except anything that a has written in the 60 s since the last contact"},
		{forcedLoss{known: time.Second, unknown: time.Hour}, 3601,
			"At most 1 s of writes were lost, and anything that a has written in the 60 min since the last contact"},
		{forcedLoss{known: -1, unknown: time.Hour}, -1, "Writes were lost, and their age is unknown"},
	} {
		limit := c.loss.limit()
		if text := c.loss.text("a"); text != c.text || (limit == nil) != (c.limit < 0) || (limit != nil && *limit != c.limit) {
			t.Errorf("%+v: %q", c.loss, text)
		}
	}
}
