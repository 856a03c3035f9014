package driver

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"mars/cluster/admin"
	"mars/cmd/internal/csi/kube"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// A drained node may be switched off without a taint. So it hands the role of each unmounted volume to another member.
const (
	drainPoll    = 5 * time.Second  // how often a node asks Kubernetes whether it is being drained
	passRoleTime = time.Minute      // limit of one handover
	lastPassTime = 20 * time.Second // limit of all handovers when the driver ends; its pod has 30 seconds
)

// leaving reports whether a host is known to be drained or to shut down.
func (d *Driver) leaving(ctx context.Context, host string) bool {
	node, err := d.Platform.Node(ctx, kube.NodeName(host))
	return err == nil && node.Leaving()
}

// watchDrain passes on the roles of idle volumes while this node is leaving, for the last time when ctx ends.
func (d *Driver) watchDrain(ctx context.Context) {
	for wait.Sleep(ctx, drainPoll); ctx.Err() == nil; {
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
		err = cmp.Or(d.passIdleRole(ctx, volume), err)
	}
	if err != nil && ctx.Err() == nil {
		d.Log.Warn("cannot look for idle volumes", logkey.Err, err)
	}
}

// passIdleRole passes on the role of a volume that Kubernetes uses, and that is not staged here.
func (d *Driver) passIdleRole(ctx context.Context, volume string) error {
	key := stageKey(volume, d.Host)
	v, made, volumeErr := volumes.get(ctx, d.Admin, volume)
	_, used, formatErr := formats.get(ctx, d.Admin, volume)
	_, staged, err := stages.get(ctx, d.Admin, key)
	if err := cmp.Or(volumeErr, formatErr, err); err != nil || staged || made && !v.Ready || !made && !used {
		return err
	}
	if len(d.successors(ctx, volume)) == 0 {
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

// successors returns the members that can get the role of a volume from this node, the most current one first.
func (d *Driver) successors(ctx context.Context, volume string) []string {
	st, err := d.Admin.Status(ctx, volume, admin.Options{})
	if err != nil || st.Primary != d.Host {
		return nil
	}
	behind := make(map[string]int64)
	for _, host := range without(st.Members, []string{d.Host}) {
		node, nodeErr := d.Platform.Node(ctx, kube.NodeName(host))
		replica, err := d.Admin.Status(ctx, volume, admin.Options{Host: host})
		if cmp.Or(nodeErr, err) == nil && node.Stays() && replica.Consistent && replica.DiskFailure == "" {
			behind[host] = replica.Behind
		}
	}
	return slices.SortedFunc(maps.Keys(behind), func(a, b string) int { return cmp.Or(cmp.Compare(behind[a], behind[b]), cmp.Compare(a, b)) })
}

// passRole hands the role of a volume to a member that stays. This node has recorded a stage, so that no other node
// moves the role meanwhile; see acquire. After a failure watchDrain tries again.
func (d *Driver) passRole(ctx context.Context, volume string) {
	for _, host := range d.successors(ctx, volume) {
		err := d.passRoleTo(ctx, volume, host)
		if err == nil {
			return
		}
		d.Log.Warn("this drained node is still primary", logkey.Resource, volume, logkey.Peer, host, logkey.Err, err)
	}
}

func (d *Driver) passRoleTo(ctx context.Context, volume, host string) error {
	ctx, cancel := context.WithTimeout(ctx, passRoleTime)
	defer cancel()
	silent, err := d.Admin.WaitCluster(ctx, admin.WaitClusterOptions{Resources: []string{volume}})
	if err != nil || slices.Contains(silent, host) {
		return cmp.Or(err, refused("%s does not answer", host))
	}
	st, err := d.Admin.Status(ctx, volume, admin.Options{})
	if err != nil || st.Primary != d.Host {
		return err
	}
	if err := d.checkNotStaged(ctx, volume, without(st.Members, silent)...); err != nil {
		return err
	}
	_, err = d.Admin.Primary(ctx, volume, admin.PrimaryOptions{Options: admin.Options{Host: host}, IgnoreSync: true, Live: len(st.Openings) > 0})
	return err
}
