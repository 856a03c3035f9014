package wait

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Each goroutine asks one second after the one before it, and holds the mutex for ten.
func TestRWMutex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m RWMutex
		var wg sync.WaitGroup
		began := time.Now()
		for i, c := range []struct {
			lock, unlock func()
			second       float64
		}{{m.RLock, m.RUnlock, 0}, {m.RLock, m.RUnlock, 1}, {m.Lock, m.Unlock, 11}, {m.Lock, m.Unlock, 31}, {m.RLock, m.RUnlock, 21}} {
			wg.Go(func() {
				c.lock()
				defer c.unlock()
				if got := time.Since(began).Seconds(); got != c.second {
					t.Errorf("goroutine %d has the mutex after %v s, want %v", i, got, c.second)
				}
				time.Sleep(10 * time.Second)
			})
			time.Sleep(time.Second)
		}
		wg.Wait()
	})
}
