package wait

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoffPauses(t *testing.T) {
	for name, test := range map[string]struct {
		backoff Backoff
		want    []time.Duration
	}{
		"doubles up to Max":  {Backoff{Min: 3, Max: 25}, []time.Duration{3, 6, 12, 24, 25, 25}},
		"constant":           {Backoff{Min: 5, Max: 5}, []time.Duration{5, 5}},
		"Max is below Min":   {Backoff{Min: 9, Max: 4}, []time.Duration{4, 4}},
		"Max has shrunk":     {Backoff{Min: 1, Max: 4, Last: 64}, []time.Duration{4, 4}},
		"Min has grown":      {Backoff{Min: 10, Max: 99, Last: 2}, []time.Duration{10, 20}},
		"does not overflow":  {Backoff{Min: 1 << 62, Max: math.MaxInt64}, []time.Duration{1 << 62, math.MaxInt64, math.MaxInt64}},
		"zero does not wait": {Backoff{}, []time.Duration{0, 0}},
	} {
		for i, want := range test.want {
			if got := test.backoff.Next(); got != want {
				t.Errorf("%s: pause %d is %d, want %d", name, i+1, got, want)
			}
		}
	}
}

func TestBackoffSleepsAndResets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		backoff := Backoff{Min: time.Second, Max: time.Minute}
		expect := func(want time.Duration, wantErr error) {
			t.Helper()
			began := time.Now()
			err := backoff.Sleep(ctx)
			if got := time.Since(began); got != want || !errors.Is(err, wantErr) {
				t.Errorf("slept %v and got %v, want %v and %v", got, err, want, wantErr)
			}
		}
		expect(time.Second, nil)
		expect(2*time.Second, nil)
		backoff.Reset()
		expect(time.Second, nil)
		stopped := errors.New("stopped")
		cancel(stopped)
		expect(0, stopped)
	})
}

func TestScatter(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 1000 {
		seen[Scatter(4)] = true
	}
	if len(seen) != 5 || !seen[2] || !seen[6] {
		t.Errorf("got the pauses %v, want 2 to 6", seen)
	}
}
