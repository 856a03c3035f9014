package input

import (
	"errors"
	"fmt"
	"strings"
)

// AmbiguousError refuses a text with two meanings.
type AmbiguousError struct {
	Text       string
	One, Other string // how to write each meaning, like "6m for minutes"
}

func (e *AmbiguousError) Error() string {
	return fmt.Sprintf("%q is ambiguous: write %s, or %s", e.Text, e.One, e.Other)
}

// MinutesForM calls a parser of durations or points in time for a text that no person can correct. It reads the
// ambiguous unit M as minutes, as version 0.3 did, and then returns a warning.
func MinutesForM[T any](text string, parse func(string) (T, error)) (value T, warning string, err error) {
	value, err = parse(text)
	if e, ambiguous := errors.AsType[*AmbiguousError](err); ambiguous {
		if minutes, err := parse(strings.ToLower(text)); err == nil {
			return minutes, fmt.Sprintf("%q is read as minutes: write %s, or %s", text, e.One, e.Other), nil
		}
	}
	return value, "", err
}
