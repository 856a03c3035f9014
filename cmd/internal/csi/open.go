package csi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	"mars/cluster/admin"
	"mars/cmd/internal/kube"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// A volume whose access is not local is staged with open-device, as a remote attachment. marsd lets one attached node
// write, and moves the primary role to it.

// disklessClients returns the hosts that have the device attached, the earliest first. It leaves out a stale attachment
// on a reachable node: that may have been closed by force, and otherwise OpenDevice refuses.
func disklessClients(st admin.Status) (hosts []string) {
	for _, o := range st.Openings {
		if !o.Stale || o.Silent {
			hosts = append(hosts, o.Host)
		}
	}
	return hosts
}

// otherWriters returns the other nodes whose attachment is not read-only.
func (d *Driver) otherWriters(st admin.Status) []string {
	st.Openings = lists.Filter(st.Openings, func(o admin.OpeningStatus) bool { return o.Host != d.Host && !o.ReadOnly })
	return disklessClients(st)
}

// ownAttachment returns the remote attachment of this node; zero if there is none.
func (d *Driver) ownAttachment(st admin.Status) (o admin.OpeningStatus) {
	if i := slices.IndexFunc(st.Openings, func(x admin.OpeningStatus) bool { return x.Host == d.Host }); i >= 0 {
		o = st.Openings[i]
	}
	return o
}

func nodeNames(hosts []string) string { return strings.Join(lists.Map(hosts, kube.NodeName), " and ") }

// inUse is the refusal of a further node, in the terms of Kubernetes.
func inUse(volume string, users []string) error {
	if len(users) > 1 {
		return refused("%s is in use on %s, and serves only the two nodes of one migration", volume, nodeNames(users))
	}
	return refused("%s is in use on %s, and serves one node at a time: stop its pods there", volume, nodeNames(users))
}

// closeDead closes the device by force on the users that are unreachable, and returns the others. It refuses unless
// Kubernetes states that they are switched off. With automatic failover it is enough that they have failed.
func (d *Driver) closeDead(ctx context.Context, st admin.Status, users, silent []string) (alive []string, err error) {
	volume, alive := st.Resource, without(users, silent)
	for _, host := range without(users, alive) {
		if name := kube.NodeName(host); !d.outOfService(ctx, host) && !(fences(st, silent) && d.failed(ctx, host)) {
			return nil, refused("%s is in use on %s, which does not answer. If it is switched off: %s. "+
				"If its Node is deleted: marsadm close-device %s --host=%s --force", volume, name, taintCommand(name), volume, host)
		}
		if _, err := d.Admin.CloseDevice(ctx, volume, admin.Options{Host: host, Force: true}); err != nil {
			return nil, err
		}
		d.Log.Warn("closed the device on an unreachable node", logkey.Resource, volume, logkey.Peer, host)
	}
	return alive, nil
}

// failed reports whether a host is not ready, or has no Node any more.
func (d *Driver) failed(ctx context.Context, host string) bool {
	node, err := d.Platform.Node(ctx, kube.NodeName(host))
	_, failed := node.FailedSince()
	return failed || errors.Is(err, kube.ErrNotAvailable)
}

// open attaches the device on this node. With shared, this node is the target of a migration from the present user.
//
// That migration has no owner, so its first write takes the right to write. An owner would wait until the source has no
// users, but the kubelet keeps a raw volume open until the old pod is gone.
func (d *Driver) open(ctx context.Context, st admin.Status, users []string, shared bool) error {
	volume := st.Resource
	migrate := shared && len(users) > 0
	if !d.ownAttachment(st).Writes { // the device of an earlier mount can be stale, superseded or closed by force
		if _, err := d.Admin.CloseDevice(ctx, volume, admin.Options{}); err != nil {
			return err
		}
	}
	switch _, err := d.Admin.OpenDevice(ctx, volume, admin.OpenDeviceOptions{Migrate: migrate}); {
	case admin.CodeOf(err) == admin.CodeInUse && len(users) > 0:
		return inUse(volume, users)
	case err != nil || !migrate:
		return err
	}
	// Of two successors that open at once, at least one sees the other now.
	st, _, err := d.currentStatus(ctx, volume)
	users = d.otherWriters(st)
	if len(users) > 1 {
		return inUse(volume, users)
	}
	return err
}

// checkNotSuperseded returns errStaleMount if the device of this node can never write again. A virtual machine can
// return before the kubelet has unstaged its volume.
func (d *Driver) checkNotSuperseded(ctx context.Context, volume string) error {
	st, err := d.Admin.Status(ctx, volume, admin.Options{})
	if own := d.ownAttachment(st); own.Host == "" || own.Writes {
		return err
	}
	// This keeps the attachment of a successor that has not written yet.
	if _, err = d.Admin.OpenDevice(ctx, volume, admin.OpenDeviceOptions{}); admin.CodeOf(err) == admin.CodeInUse {
		return fmt.Errorf("%v: %w", err, errStaleMount)
	}
	return err
}

// replacePrimary asks a member to force a failover if the primary is unreachable. That member checks the taint and the
// RPO limit. All diskless clients ask the members in the same order, so that two clients do not create two primaries.
func (d *Driver) replacePrimary(ctx context.Context, s stage, st admin.Status, silent []string) (refusal error) {
	if st.Primary != "" && !slices.Contains(silent, st.Primary) {
		return nil
	}
	for _, host := range slices.Sorted(slices.Values(without(st.Members, silent))) {
		switch node, err := d.Platform.Node(ctx, kube.NodeName(host)); {
		case errors.Is(err, kube.ErrNotAvailable), node.OutOfService(): // it has no driver
			continue
		case err != nil:
			return err
		}
		err := d.delegate(ctx, task{Action: failOver, Host: host, Volume: s.Volume, MaxLoss: s.MaxLoss})
		if err == nil {
			_, _, err = d.currentStatus(ctx, s.Volume) // the result can arrive before the links that name the new primary
			return err
		}
		if statusOf(err).Code() != codes.FailedPrecondition {
			return err
		}
		refusal = cmp.Or(refusal, err)
	}
	return cmp.Or(refusal, refused("no node with a replica of %s is in service: start %s", s.Volume, nodeNames(st.Members)))
}

// primaryPoll is how often a node looks for staged volumes that wait for their primary.
const primaryPoll = 5 * time.Second

// watchPrimaries replaces the dead primaries of the volumes that this node has attached, until ctx ends. Their pods
// keep running, so Kubernetes makes no call.
func (d *Driver) watchPrimaries(ctx context.Context) {
	for wait.Sleep(ctx, primaryPoll) == nil {
		own, _ := stages.listFunc(ctx, d.Admin, d.ownKey) // the agent logs it
		var wg sync.WaitGroup
		for _, s := range own {
			if !s.Opens || !s.Done {
				continue
			}
			if st, _ := d.Admin.Status(ctx, s.Volume, admin.Options{}); !d.ownAttachment(st).Waits || !d.outOfService(ctx, st.Primary) {
				continue
			}
			wg.Go(func() {
				st, silent, err := d.currentStatus(ctx, s.Volume)
				if err == nil {
					err = d.replacePrimary(ctx, s, st, silent)
				}
				if err != nil && ctx.Err() == nil {
					d.Log.Warn("the pods of a volume wait for a primary", logkey.Resource, s.Volume, logkey.Err, err)
				}
			})
		}
		wg.Wait()
	}
}
