package wait

import (
	"context"
	"math/rand/v2"
	"time"
)

// Backoff spaces out the attempts after a failure: the first pause is Min, and each further one is twice as long, up to
// Max. It has no clock and no lock, so that its owner decides how to wait, and what may end a pause early.
type Backoff struct {
	// Min must be positive. Max wins if it is smaller. Both may change between two pauses.
	Min, Max time.Duration
	// Last is the pause that Next has returned last. It is 0 before the first failure, and after Reset.
	Last time.Duration
}

// Next records a failure, and returns the pause before the next attempt.
func (b *Backoff) Next() time.Duration {
	if b.Last > b.Max/2 {
		b.Last = b.Max // doubling could overflow
	} else {
		b.Last = min(max(2*b.Last, b.Min), b.Max)
	}
	return b.Last
}

// Sleep records a failure, and pauses until the next attempt. It returns the cause of ctx if that ends first.
func (b *Backoff) Sleep(ctx context.Context) error { return Sleep(ctx, b.Next()) }

// Reset records a success, so that the next pause is Min again.
func (b *Backoff) Reset() { b.Last = 0 }

// Scatter returns a random duration between 0.5 and 1.5 times pause, so that nodes that have seen the same failure do
// not retry at the same time.
func Scatter(pause time.Duration) time.Duration { return pause/2 + rand.N(pause+1) }
