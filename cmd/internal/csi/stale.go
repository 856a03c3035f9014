package csi

import (
	"context"
	"strings"
	"sync"

	"mars/cluster/admin"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// A failover can leave a pod on a healthy node with a device that fails permanently. Only that node sees this, and only
// the controller may delete pods. So the node flags the record of the mount, and the controller restarts the pod
// (move.go).

func (t target) key() string { return stageKey(t.Volume+"."+hashedID(t.Path), t.Host) }

// failsOver reports whether a volume has automatic failover.
func (d *Driver) failsOver(ctx context.Context, volume string) (bool, error) {
	st, err := d.Admin.Status(ctx, volume, admin.Options{})
	return st.AutoFailover, err
}

// recordTarget records the mount of a pod if its volume has automatic failover. An earlier Stale flag stays, because a
// running container keeps its stale mount.
func (d *Driver) recordTarget(ctx context.Context, t target) error {
	if automatic, err := d.failsOver(ctx, t.Volume); !automatic {
		return err
	}
	if _, found, err := targets.get(ctx, d.Admin, t.key()); found || err != nil {
		return err
	}
	return targets.put(ctx, d.Admin, t.key(), t)
}

// watchTargets checks the recorded mounts of this node until ctx ends. A paused device delays only its own check.
func (d *Driver) watchTargets(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	var running sync.Map
	for wait.Sleep(ctx, podPoll) == nil {
		own, _ := targets.listFunc(ctx, d.Admin, d.ownKey) // the agent logs it
		for key, t := range own {
			if _, runs := running.LoadOrStore(key, true); runs {
				continue
			}
			wg.Go(func() {
				defer running.Delete(key)
				if err := d.checkTarget(ctx, t); err != nil && ctx.Err() == nil {
					d.Log.Warn("cannot check the mount of a pod", logkey.Resource, t.Volume, logkey.Path, t.Path, logkey.Err, err)
				}
			})
		}
	}
}

// ownKey reports whether a result of stageKey belongs to this node.
func (d *Driver) ownKey(key string) bool { return strings.HasSuffix(key, "."+d.Host) }

// checkTarget flags the record of a mount that has failed, and deletes the record of a missing mount.
func (d *Driver) checkTarget(ctx context.Context, t target) error {
	checked, err := mountAt(t.Path)
	if err != nil {
		return err
	}
	if checked != nil && (t.Stale || !checked.Failed(ctx)) {
		return nil
	}
	unlock, busy := d.lock(t.Volume) // only now, because the lock makes calls fail
	if busy != nil {
		return nil
	}
	defer unlock()
	switch m, err := mountAt(t.Path); {
	case err == nil && m == nil:
		return targets.delete(ctx, d.Admin, t.key())
	case err != nil || checked == nil:
		return err
	}
	t.Stale = true
	return targets.put(ctx, d.Admin, t.key(), t)
}
