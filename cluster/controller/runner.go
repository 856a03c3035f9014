package controller

import (
	"context"
	"slices"
	"sync"

	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// The code in runner*.go runs the controllers of marsd. It decides when a controller works: after a change of links, at
// an interval, or after the pause that follows a failure. A controller therefore has no loop of its own.
//
// The work of a controller is divided by keys, such as the names of resources. One call of Controller.Reconcile for one
// key is a pass.
//
// # Guarantees
//
//   - Each wake-up is followed by a pass that begins after it. Wake-ups that arrive before that pass share it.
//   - A key has one pass at a time. A pass that hangs delays no other key and no other controller.
//   - A controller that wakes itself by its own writes is slowed down to two passes a second.
//   - An idle key has no goroutine and no timer.
//   - The runner only reads the tree, so no other part of marsd waits for it.
//
// # Non-guarantees
//
//   - Passes of different keys have no order, and their number has no limit.
//   - Links that are not replicated wake nobody, and neither does time. Controller.Poll finds such work.
//   - A backoff does not outlast a restart of marsd.

// Run runs controllers until ctx ends, and returns when their last pass has ended.
func Run(ctx context.Context, tree *symlinktree.Tree, controllers []*Controller) {
	changed, unsubscribe := tree.Subscribe()
	defer unsubscribe()
	seq := tree.Seq() // before the controllers list their keys, so that no change falls in between

	var running sync.WaitGroup
	defer running.Wait()
	for _, c := range controllers {
		running.Go(func() { c.run(ctx) })
	}

	watchers := slices.DeleteFunc(slices.Clone(controllers), func(c *Controller) bool { return c.Concerns == nil })
	for len(watchers) > 0 && wait.For(ctx, changed) == nil {
		seq = dispatch(tree, seq, watchers)
	}
}

// dispatch wakes the keys that the changes after seq concern, and returns the seq for the next call.
func dispatch(tree *symlinktree.Tree, seq uint64, watchers []*Controller) uint64 {
	changes, next, complete := tree.Since(seq)
	if !complete {
		for _, c := range watchers {
			c.inbox.addAll()
		}
	}
	for _, change := range changes {
		at := schema.Find(change.Path)
		for _, c := range watchers {
			for _, key := range c.Concerns(at) {
				c.Wake(key)
			}
		}
	}
	return next
}
