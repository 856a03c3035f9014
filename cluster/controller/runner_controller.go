package controller

import (
	"context"
	"sync"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/wait"
)

// Controller declares one thing that marsd does without a command, and when. Only Name and Reconcile are required. A
// controller is run once.
type Controller struct {
	// Name identifies the controller in the documentation.
	Name string

	// Prepare runs once, before the first pass.
	Prepare func(ctx context.Context)
	// Keys returns the keys that are woken at the start, and whenever the tree has dropped changes unread.
	Keys func() []string
	// Concerns returns the keys that the change of a link wakes. All controllers share the goroutine that calls it, so
	// it must only read memory.
	Concerns func(at schema.Place) []string
	// Poll returns the keys with work that no link announces. It is called every PollInterval.
	Poll         func() []string
	PollInterval time.Duration

	// Delay is the time from a wake-up to its pass, in which further changes can arrive. It is at least 10 ms.
	Delay time.Duration
	// Reconcile does what is due for a key, and logs or publishes its own errors. It has to return soon after ctx ends.
	// A positive again asks for another pass after that time at the latest. After an error, Backoff counts instead.
	Reconcile func(ctx context.Context, key string) (again time.Duration, err error)
	// Backoff has the pauses after failed passes. Each key has its own copy, which a successful pass resets.
	Backoff wait.Backoff
	// WakeEndsBackoff lets a wake-up cut such a pause short. It suits passes that fail because links are missing.
	WakeEndsBackoff bool

	inbox inbox
}

// periodic returns a controller that calls pass at an interval, which counts from the end of the previous call. It is
// for work that depends only on time.
func periodic(name string, interval time.Duration, pass func(context.Context)) *Controller {
	return &Controller{
		Name:  name,
		Keys:  func() []string { return []string{name} },
		Delay: interval,
		Reconcile: func(ctx context.Context, _ string) (time.Duration, error) {
			pass(ctx)
			return interval, nil
		},
	}
}

// Wake asks for a pass of a key. It never blocks, and may be called before, while and after the controller runs.
func (c *Controller) Wake(key string) { c.inbox.add(key) }

// run turns wake-ups into passes until ctx ends.
func (c *Controller) run(ctx context.Context) {
	if c.Prepare != nil {
		c.Prepare(ctx)
	}
	tasks := &tasks{controller: c, active: make(map[string]*task)}
	defer tasks.running.Wait()

	var polls <-chan time.Time
	if c.Poll != nil {
		ticker := time.NewTicker(c.PollInterval)
		defer ticker.Stop()
		polls = ticker.C
	}

	c.inbox.addAll()
	for {
		filled := c.inbox.filled.Wait()
		keys, all := c.inbox.take()
		if all && c.Keys != nil {
			keys = append(keys, c.Keys()...)
		}
		tasks.wake(ctx, keys)

		select {
		case <-ctx.Done():
			return
		case <-filled:
		case <-polls:
			tasks.wake(ctx, c.Poll())
		}
	}
}

// inbox collects the wake-ups of a controller, so that their senders never wait for it.
type inbox struct {
	filled wait.Signal

	mu   sync.Mutex
	keys map[string]bool
	all  bool
}

func (b *inbox) add(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.keys == nil {
		b.keys = make(map[string]bool)
	}
	b.keys[key] = true
	b.filled.Fire()
}

// addAll stands for a wake-up of each of Controller.Keys.
func (b *inbox) addAll() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.all = true
	b.filled.Fire()
}

// take empties the inbox.
func (b *inbox) take() (keys []string, all bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key := range b.keys {
		keys = append(keys, key)
	}
	all = b.all
	b.keys = nil
	b.all = false
	return keys, all
}
