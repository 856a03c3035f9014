package csi

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mars/cluster/admin"
)

// perform records a task unless one has that name, and waits for its result. A task continues after ctx is done. One
// that has failed is withdrawn, so that the next call tries again.
func (d *Driver) perform(ctx context.Context, name string, wanted task) (r result, err error) {
	t, found, err := tasks.get(ctx, d.Admin, name)
	if err == nil && !found {
		t = wanted
		t.Token = t.Volume + "." + rand.Text()
		if t.Action == keepSnapshot {
			t.Snapshot = hashedID(t.Token) // the node may still have the snapshot of an earlier task of this name
		}
		err = tasks.put(ctx, d.Admin, name, t)
	}
	if err != nil {
		return r, err
	}
	err = results.await(ctx, d.Admin, t.Token, func(all map[string]result) bool {
		r = all[t.Token]
		return r.Done
	})
	if err != nil {
		return r, fmt.Errorf("the driver on %s has not finished the %s of %s yet: %w", t.Host, t.Action, t.Volume, err)
	}
	if r.Code != codes.OK {
		if err := d.withdraw(ctx, map[string]task{name: t}); err != nil {
			return r, err
		}
	}
	return r, status.Error(r.Code, r.Error)
}

// cleanUpTime is how long withdraw waits for the nodes. A node that is down cleans up when it is back.
const cleanUpTime = 10 * time.Second

// withdraw deletes tasks, which are given by name, and lets their nodes clean up.
func (d *Driver) withdraw(ctx context.Context, list map[string]task) error {
	for name := range list {
		if err := tasks.delete(ctx, d.Admin, name); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, cleanUpTime)
	defer cancel()
	for _, t := range list {
		err := results.await(ctx, d.Admin, t.Token, func(left map[string]result) bool { return len(left) == 0 })
		if err != nil && admin.CodeOf(err) != admin.CodeTimeout {
			return err
		}
	}
	return nil
}

// nodeTask begins the name of a task that one node gives to another. The ID of the volume follows.
const nodeTask = "node-"

// delegateTime is how long a node waits for such a task. The other node can die meanwhile.
const delegateTime = 5 * time.Minute

// delegate lets a node carry out a task now. It does not use the result of an earlier call, and withdraws the task.
func (d *Driver) delegate(ctx context.Context, t task) error {
	name := nodeTask + t.Volume + "." + hashedID(d.Host, string(t.Action), t.Snapshot)
	unlock, err := d.lock(name)
	if err != nil {
		return err
	}
	defer unlock()
	if err := tasks.delete(ctx, d.Admin, name); err != nil { // of a killed driver
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, delegateTime)
	defer cancel()
	_, err = d.perform(ctx, name, t)
	deleteErr := tasks.delete(context.WithoutCancel(ctx), d.Admin, name)
	return cmp.Or(err, deleteErr)
}

// The names of the tasks that create a volume begin with one of these, and the ID of the volume.
const sourceTask, copyTask, retentionTask = "source-", "copy-", "retention-"

// withdrawCreation withdraws the tasks that create a volume.
func (c *controller) withdrawCreation(ctx context.Context, volume string) error {
	list, err := tasks.listFunc(ctx, c.Admin, func(name string) bool {
		return name == sourceTask+volume || name == copyTask+volume || strings.HasPrefix(name, retentionTask+volume+".")
	})
	if err != nil {
		return err
	}
	return c.withdraw(ctx, list)
}
