package csi

import (
	"cmp"
	"context"
	"time"

	"mars/cluster/admin"
	"mars/cmd/internal/kube"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// A drained node may be switched off without a taint. So it hands the primary role of each unmounted volume over to
// another member.
const (
	drainPoll    = 5 * time.Second  // how often a node asks Kubernetes whether it is being drained
	passRoleTime = time.Minute      // limit of one handover
	lastPassTime = 20 * time.Second // limit of all handovers when the driver exits; its pod has 30 seconds
)

// leaving reports whether a host is known to be drained or to shut down.
func (d *Driver) leaving(ctx context.Context, host string) bool {
	node, err := d.Platform.Node(ctx, kube.NodeName(host))
	return err == nil && node.Leaving()
}

// watchDrain hands idle volumes over while this node is leaving, for the last time when ctx is done.
func (d *Driver) watchDrain(ctx context.Context) {
	wait.Sleep(ctx, drainPoll)
	for ctx.Err() == nil {
		begin := time.Now()
		d.passIdleRoles(ctx)
		wait.Sleep(ctx, drainPoll+2*time.Since(begin)) // slow handovers must leave other nodes time to stage
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastPassTime)
	defer cancel()
	d.passIdleRoles(ctx)
}

func (d *Driver) passIdleRoles(ctx context.Context) {
	if !d.leaving(ctx, d.Host) {
		return
	}
	list, err := d.Admin.Resources(ctx)
	for _, volume := range list {
		if passErr := d.passIdleRole(ctx, volume); passErr != nil {
			err = passErr
		}
	}
	if err != nil && ctx.Err() == nil {
		d.Log.Warn("cannot look for idle volumes", logkey.Err, err)
	}
}

// passIdleRole hands over a volume that Kubernetes uses, and that is not staged here.
func (d *Driver) passIdleRole(ctx context.Context, volume string) error {
	key := stageKey(volume, d.Host)
	v, made, volumeErr := volumes.get(ctx, d.Admin, volume)
	_, used, formatErr := formats.get(ctx, d.Admin, volume)
	_, staged, err := stages.get(ctx, d.Admin, key)
	if err := cmp.Or(volumeErr, formatErr, err); err != nil {
		return err
	}
	beingCreated := made && !v.Ready
	foreign := !made && !used
	if staged || beingCreated || foreign {
		return nil
	}
	st, err := d.Admin.Status(ctx, volume, admin.Options{})
	if err != nil || st.Primary != d.Host || d.passRoleTo(ctx, st, st.Members, admin.Options{DryRun: true}) != nil {
		return nil
	}
	unlock, busy := d.lock(volume) // only now, because the lock makes calls fail
	if busy != nil {
		return nil
	}
	defer unlock()
	if _, staged, err := stages.get(ctx, d.Admin, key); staged || err != nil {
		return err
	}
	if err := stages.put(ctx, d.Admin, key, stage{Volume: volume, Host: d.Host}); err != nil {
		return err
	}
	d.passRole(ctx, volume)
	return stages.delete(context.WithoutCancel(ctx), d.Admin, key)
}

// passRole hands a volume over to a member that stays. This node has recorded a stage, so that no other node moves the
// primary role meanwhile; see acquire. After a failure watchDrain tries again.
func (d *Driver) passRole(ctx context.Context, volume string) {
	checks, cancel := context.WithTimeout(ctx, passRoleTime)
	defer cancel()
	if st, err := d.Admin.Status(checks, volume, admin.Options{}); err != nil || st.Primary != d.Host {
		return
	}
	st, silent, err := d.currentStatus(checks, volume)
	answering := without(st.Members, silent)
	if err == nil {
		err = d.checkNotStaged(checks, volume, answering...)
	}
	if err == nil {
		err = d.passRoleTo(ctx, st, answering, admin.Options{})
	}
	if err != nil {
		d.Log.Warn("this drained node is still primary", logkey.Resource, volume, logkey.Err, err)
	}
}

// passRoleTo offers the primary role to those members whose nodes stay.
func (d *Driver) passRoleTo(ctx context.Context, st admin.Status, members []string, o admin.Options) error {
	ctx, cancel := context.WithTimeout(ctx, passRoleTime*time.Duration(len(members)))
	defer cancel()
	staying := lists.Filter(without(members, []string{d.Host}), func(host string) bool {
		node, err := d.Platform.Node(ctx, kube.NodeName(host))
		return err == nil && node.Stays()
	})
	o.Timeout = passRoleTime * time.Duration(len(staying))
	_, err := d.Admin.PassRole(ctx, st.Resource, staying, admin.NodeOptions{Options: o, Live: len(st.Openings) > 0})
	return err
}
