package machine

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestBlockedProgramIsAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		answer := make(chan string)
		defer close(answer)
		_, err := awaitOrAbandon(ctx, func() (string, error) { return <-answer, nil })
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the wait has ended with %v", err)
		}
	})
}
