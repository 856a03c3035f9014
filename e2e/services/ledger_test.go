//go:build e2e

package services

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"mars/internal/sys/wait"
	"mars/internal/testkit/testutil"
)

// numberStore is an application in a lab, as its client sees it.
type numberStore interface {
	lab() *serviceLab
	// insert stores a number durably, and returns the host that has answered.
	insert(number string) (host string, err error)
	storedNumbers() []string
}

func (l *serviceLab) lab() *serviceLab { return l }

// ledger is a client that inserts numbers, and remembers each commit.
type ledger struct {
	next      int
	mu        sync.Mutex
	committed []commit
}

type commit struct {
	number string
	host   string // that has answered
	began  time.Time
}

// write commits a few times a second, until stop is called.
func (c *ledger) write(store numberStore) (stop func()) {
	t := store.lab().t
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		for wait.Sleep(ctx, 250*time.Millisecond) == nil {
			c.next++
			number := strconv.Itoa(c.next)
			began := time.Now()
			host, err := store.insert(number)
			if err == nil {
				c.mu.Lock()
				c.committed = append(c.committed, commit{number, host, began})
				c.mu.Unlock()
			}
		}
	})
	t.Cleanup(writing.Wait)
	return func() {
		cancel()
		writing.Wait()
	}
}

func (c *ledger) commits() []commit {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.committed)
}

func (c *ledger) hasCommit(host string, since time.Time) bool {
	return slices.ContainsFunc(c.commits(), func(x commit) bool { return x.host == host && x.began.After(since) })
}

// longestPause returns the longest time between two commits, of which the second has begun after since.
func (c *ledger) longestPause(since time.Time) (longest time.Duration) {
	list := c.commits()
	for i := 1; i < len(list); i++ {
		if list[i].began.After(since) {
			longest = max(longest, list[i].began.Sub(list[i-1].began))
		}
	}
	return longest
}

// expectOn waits for a new commit on a host. Then only that host must have the address, and no commit may be missing.
func (c *ledger) expectOn(store numberStore, host string) {
	l := store.lab()
	l.t.Helper()
	since := time.Now()
	testutil.WaitFor(l.t, 90*time.Second, "a commit on "+host, func() bool { return c.hasCommit(host, since) })
	l.t.Logf("a commit on %s after %.1f s", host, time.Since(since).Seconds())
	for other := range l.machines {
		if line := l.addressOn(other); other != host && line != "" {
			l.t.Fatalf("%s answers, but %s has the address: %s", host, other, line)
		}
	}
	answered := c.commits()
	stored := store.storedNumbers()
	for _, x := range answered {
		if !slices.Contains(stored, x.number) {
			l.t.Fatalf("%s lacks the commit %s of %s", host, x.number, x.host)
		}
	}
}
