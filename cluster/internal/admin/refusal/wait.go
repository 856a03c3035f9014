package refusal

import (
	"fmt"
	"time"
)

// TimeoutError is the error of a wait that has reached its time-out.
type TimeoutError struct {
	Where    string // command, resource and host
	Resource string
	What     string // the condition of the wait
	Last     string // what was missing at the end
	After    time.Duration
	Hint     string
}

func (e *TimeoutError) Error() string {
	s := fmt.Sprintf("%s: not reached within %s: %s", e.Where, e.After.Round(time.Millisecond), e.What)
	if e.Last != "" {
		s += " (" + e.Last + ")"
	}
	return s
}

// InterruptedError is the error of a wait whose context was cancelled.
type InterruptedError struct {
	Where, What string
	Cause       error
}

func (e *InterruptedError) Error() string {
	return fmt.Sprintf("%s: interrupted while waiting until %s: %v", e.Where, e.What, e.Cause)
}

// Unwrap returns the cause of the context.
func (e *InterruptedError) Unwrap() error { return e.Cause }
