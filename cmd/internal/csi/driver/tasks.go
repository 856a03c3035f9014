package driver

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mars/cluster/admin"
)

// perform records a task unless one has that name, and waits for its result. A task goes on after the end of ctx. One
// that has failed is withdrawn, so that the next call tries again.
func (c *controller) perform(ctx context.Context, name string, wanted task) (r result, err error) {
	t, found, err := tasks.get(ctx, c.Admin, name)
	if err == nil && !found {
		t = wanted
		t.Token = rand.Text()
		if t.Action == keepSnapshot {
			t.Snapshot = hashedID(t.Token) // the node may still have the snapshot of an earlier task of this name
		}
		err = tasks.put(ctx, c.Admin, name, t)
	}
	if err != nil {
		return r, err
	}
	err = results.await(ctx, c.Admin, func(all map[string]result) bool {
		r = all[t.Token]
		return r.Done
	})
	if err != nil {
		return r, fmt.Errorf("the driver on %s has not finished the %s of %s yet: %w", t.Host, t.Action, t.Volume, err)
	}
	if r.Code != codes.OK {
		if err := c.withdraw(ctx, func(other task) bool { return other == t }); err != nil {
			return r, err
		}
	}
	return r, status.Error(r.Code, r.Error)
}

// cleanUpTime is how long withdraw waits for the nodes. A node that is down cleans up when it returns.
const cleanUpTime = 10 * time.Second

// withdraw deletes the tasks that match, and lets their nodes clean up.
func (c *controller) withdraw(ctx context.Context, match func(task) bool) error {
	if err := tasks.deleteFunc(ctx, c.Admin, match); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, cleanUpTime)
	defer cancel()
	err := results.await(ctx, c.Admin, func(all map[string]result) bool {
		for _, r := range all {
			if match(r.Task) {
				return false
			}
		}
		return true
	})
	if admin.CodeOf(err) == admin.CodeTimeout {
		return nil
	}
	return err
}
