package replica

import (
	"slices"
	"time"
)

// This file keeps a short history of a value that the rounds of a worker observe, so that a part can compute rates and
// notice stalls.

// Sample is a value with the time of its observation. It holds until the next one.
type Sample[T any] struct {
	At    time.Time
	Value T
}

// Samples has samples, the oldest first.
type Samples[T any] []Sample[T]

// Add appends a sample, and drops those that Ago does not need for ages up to keep.
func (l *Samples[T]) Add(now time.Time, value T, keep time.Duration) {
	*l = append(*l, Sample[T]{now, value})
	for len(*l) > 1 && now.Sub((*l)[1].At) >= keep {
		*l = (*l)[1:]
	}
}

// Last returns the newest sample; zero if there is none.
func (l Samples[T]) Last() Sample[T] {
	if len(l) == 0 {
		return Sample[T]{}
	}
	return l[len(l)-1]
}

// Ago returns the sample that held at an age before the newest one. ok is false if the list is younger.
func (l Samples[T]) Ago(age time.Duration) (s Sample[T], ok bool) {
	then := l.Last().At.Add(-age)
	for _, sample := range slices.Backward(l) {
		if !sample.At.After(then) {
			return sample, true
		}
	}
	return s, false
}
