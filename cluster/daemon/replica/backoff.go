package replica

import (
	"time"

	"mars/internal/sys/wait"
)

// Backoff spaces out the attempts after a failure, with pauses that double.
type Backoff struct {
	Min, Max time.Duration
	Pause    time.Duration // the last pause
	At       time.Time     // time of the last failure
	until    time.Time
	text     string
}

// Scatter returns a random duration between 0.5 and 1.5 times pause, so that nodes that have seen the same failure do
// not retry at the same time.
func Scatter(pause time.Duration) time.Duration { return wait.Scatter(pause) }

// Fail starts a pause, twice as long as the last one, up to Max. wake is called at its end.
func (b *Backoff) Fail(text string, wake func()) {
	pauses := wait.Backoff{Min: b.Min, Max: b.Max, Last: b.Pause}
	b.Pause = pauses.Next()
	d := Scatter(b.Pause)
	b.At, b.text = time.Now(), text
	b.until = b.At.Add(d)
	time.AfterFunc(d, wake)
}

// OK records a success and ends the pause.
func (b *Backoff) OK() {
	b.Pause = 0
	b.text = ""
	b.until = time.Time{}
}

// Reason returns the text of the last failure during the pause, else "".
func (b *Backoff) Reason() string {
	if time.Now().Before(b.until) {
		return b.text
	}
	return ""
}

// StallRetries is the time without progress after which a transfer counts as stalled, in units of the longest pause.
const StallRetries = 2
