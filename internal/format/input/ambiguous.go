package input

import "fmt"

// AmbiguousError refuses a text with two meanings.
type AmbiguousError struct {
	Text       string
	One, Other string // how to write each meaning, like "6m for minutes"
}

func (e *AmbiguousError) Error() string {
	return fmt.Sprintf("%q is ambiguous: write %s, or %s", e.Text, e.One, e.Other)
}
