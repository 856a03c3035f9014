package peers

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// A node that stops waits until its followers have received its last changes, at most for DrainTimeout, and not for
// followers that disconnect.
func TestAwaitSent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			name string
			do   func(l *followers)
			want time.Duration // -1: the wait times out
		}{
			{"no followers", func(*followers) {}, 0},
			{"all are up to date", func(l *followers) { l.sentUpTo("hosta", 9); l.sentUpTo("hostb", 7) }, 0},
			{"one is late", func(l *followers) {
				l.sentUpTo("hosta", 7)
				l.sentUpTo("hostb", 6)
				time.AfterFunc(50*time.Millisecond, func() { l.sentUpTo("hostb", 7) })
			}, 50 * time.Millisecond},
			{"one disconnects", func(l *followers) {
				l.sentUpTo("hostb", 6)
				time.AfterFunc(20*time.Millisecond, func() { l.remove("hostb") })
			}, 20 * time.Millisecond},
			{"one receives nothing", func(l *followers) { l.sentUpTo("hosta", 8); l.sentUpTo("hostb", 6) }, -1},
		} {
			var l followers
			c.do(&l)
			ctx, cancel := context.WithTimeout(context.Background(), DrainTimeout)
			begin := time.Now()
			err := l.awaitSent(ctx, 7)
			took := time.Since(begin)
			cancel()
			switch {
			case c.want < 0 && (err == nil || took != DrainTimeout):
				t.Errorf("%s: %v after %v, want a timeout", c.name, err, took)
			case c.want >= 0 && (err != nil || took != c.want):
				t.Errorf("%s: %v after %v, want %v", c.name, err, took, c.want)
			}
		}
	})
}
