package csi

import (
	"testing"
	"time"

	"mars/internal/testkit/spellings"
)

// parameterOf returns a function that reads one parameter of a class with retention.
func parameterOf[T any](key string, field func(parameters) T) func(string) (T, error) {
	return func(text string) (T, error) {
		given := map[string]string{"retention": "1h"}
		given[key] = text
		p, err := parseParameters(given)
		return field(p), err
	}
}

func TestSpellings(t *testing.T) {
	for key, field := range map[string]func(parameters) time.Duration{
		"retention":    func(p parameters) time.Duration { return p.Retention.Keep },
		"replaceafter": func(p parameters) time.Duration { return p.ReplaceAfter },
		"MaxLoss": func(p parameters) time.Duration {
			limit, _ := time.ParseDuration(p.volumeContext()[keyMaxLoss]) // as older drivers do
			return limit
		},
	} {
		spellings.Spans.Check(t, key, parameterOf(key, field))
	}
	spellings.Sizes.Check(t, "retentionSize", parameterOf("retentionSize", func(p parameters) int64 { return p.Retention.MaxSize }))
	spellings.Counts.Check(t, "copies", parameterOf("Copies", func(p parameters) int { return p.Copies }))
	if p, err := parse("Copies=2 COPIES=3"); err == nil {
		t.Errorf("two values of one key give %+v", p)
	}
}
