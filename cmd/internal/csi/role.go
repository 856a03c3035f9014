package csi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/status"

	"mars/cluster/admin"
	"mars/cmd/internal/kube"
	"mars/internal/sys/logkey"
)

// acquire promotes this node or attaches the volume remotely, and returns the block device. This node is then the only
// one that stages the volume, or with shared one of two. acquire clears s.Opens if only a promotion can provide the
// device.
//
// marsd refuses a handover only while the device is open, and a staged device can be closed. So a node records its
// stage first, and then asks for the records of the other members. Of two nodes that do so at once, at least one is
// refused.
func (d *Driver) acquire(ctx context.Context, s *stage, loss lossLimit, shared bool) (device string, err error) {
	if err := stages.put(ctx, d.Admin, stageKey(s.Volume, d.Host), *s); err != nil {
		return "", err
	}
	st, silent, err := d.currentStatus(ctx, s.Volume)
	if err != nil {
		return "", err
	}
	member := slices.Contains(st.Members, d.Host)
	answering := without(st.Members, silent)
	if err := d.checkAcquirable(ctx, s, st.Members, answering); err != nil {
		return "", err
	}
	users, err := d.closeDead(ctx, st, d.otherWriters(st), silent)
	if err != nil {
		return "", err
	}
	if !s.Opens && len(users) > 0 { // on the primary, no command would refuse
		return "", inUse(s.Volume, users)
	}
	if err := d.startPrimary(ctx, st, silent); err != nil {
		return "", err
	}
	switch {
	case slices.Equal(answering, []string{st.Primary}):
	case s.Opens && (st.Primary != "" || !member):
		err = d.replacePrimary(ctx, *s, st, silent)
	case st.Primary == d.Host:
	case len(silent) == 0:
		err = d.handOver(ctx, s.Volume)
	default:
		err = d.failOver(ctx, s.Volume, loss)
	}
	if err == nil && len(silent) > 0 {
		err = d.checkFlushes(ctx, s.Volume)
	}
	if err == nil && s.Opens {
		err = d.open(ctx, st, users, shared)
		// A remote attachment needs a primary that logs. A member can be promoted instead, as for
		// a local volume.
		openRefused := admin.CodeOf(err) == admin.CodePrecondition
		if openRefused && member && len(users) == 0 && !d.ownAttachment(st).Writes {
			d.Log.Warn("staging the volume as with access local", logkey.Resource, s.Volume, logkey.Err, err)
			s.Opens = false
			return d.acquire(ctx, s, loss, shared)
		}
	}
	if err != nil {
		return "", err
	}
	return d.Admin.BlockDevice(ctx, s.Volume)
}

// checkAcquirable refuses a stage if this node lacks a replica that it needs, if the content of the volume is
// incomplete, or if another reachable member has staged the volume.
func (d *Driver) checkAcquirable(ctx context.Context, s *stage, members, answering []string) error {
	if !s.Opens && !slices.Contains(members, d.Host) {
		return refused("%s has no replica of %s: run the pod on %s, or bring one here: marsadm move %s FROM %s",
			d.Host, s.Volume, strings.Join(members, " or "), s.Volume, d.Host)
	}
	v, found, err := volumes.get(ctx, d.Admin, s.Volume)
	if err != nil {
		return err
	}
	if found && !v.Ready && v.Source != (source{}) {
		return refused("the content of %s is still being copied", s.Volume)
	}
	return d.checkNotStaged(ctx, s.Volume, answering...)
}

// currentStatus asks the members and diskless clients of a volume for their latest links, and also returns those that
// are unreachable.
func (d *Driver) currentStatus(ctx context.Context, volume string) (st admin.Status, silent []string, err error) {
	if silent, err = d.Admin.WaitCluster(ctx, admin.WaitClusterOptions{Resources: []string{volume}}); err == nil {
		st, err = d.Admin.Status(ctx, volume, admin.Options{})
	}
	return st, silent, err
}

func without(hosts, others []string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), func(h string) bool { return slices.Contains(others, h) })
}

// startPrimary ends the wait of a primary for members that may have been promoted while it was down. The administrator
// accepts that risk by marking them out of service. With automatic failover, marsd asks the voters instead.
func (d *Driver) startPrimary(ctx context.Context, st admin.Status, silent []string) error {
	unheard := without(st.Unheard, []string{st.Primary})
	isReported := slices.ContainsFunc(st.Conditions, func(c admin.Condition) bool { return c.Name == "primary-awaits-contact" })
	// marsd reports its wait only some seconds after its start.
	startsAlone := st.Primary == d.Host && st.Device == "" && len(unheard) > 0 && len(unheard) == len(st.Members)-1
	if st.AutoFailover || slices.Contains(silent, st.Primary) || (!isReported && !startsAlone) {
		return nil
	}
	for _, host := range silent {
		if name := kube.NodeName(host); slices.Contains(st.Members, host) && !d.outOfService(ctx, host) {
			return refused("%s may have newer data of %s, and has not answered since the primary started. "+
				"If it is switched off, to continue without it: %s", name, st.Resource, taintCommand(name))
		}
	}
	_, err := d.Admin.Primary(ctx, st.Resource, admin.PrimaryOptions{Host: st.Primary, Yes: true, IgnoreSync: true})
	return err
}

// outOfService reports whether Kubernetes states that a host is switched off.
func (d *Driver) outOfService(ctx context.Context, host string) bool {
	node, err := d.Platform.Node(ctx, kube.NodeName(host))
	return err == nil && node.OutOfService()
}

func taintCommand(node string) string {
	return fmt.Sprintf("kubectl taint node %s %s=nodeshutdown:NoExecute", node, kube.OutOfServiceTaint)
}

// divergedError is the refusal of a handover that would lose writes, as in a split brain.
type divergedError struct{ error }

func (e divergedError) GRPCStatus() *status.Status { return status.Convert(e.error) }

// handOver promotes this node by a planned handover, which loses no write.
func (d *Driver) handOver(ctx context.Context, volume string) error {
	_, err := d.Admin.Primary(ctx, volume, admin.PrimaryOptions{IgnoreSync: true})
	return explainDivergence(volume, err)
}

// explainDivergence converts the refusal of a handover that would lose writes.
func explainDivergence(volume string, err error) error {
	if admin.CodeOf(err) == admin.CodeWouldLoseData { // its hint is a forced failover, which a pod does not need
		return divergedError{refused("%v. In a marsd pod, marsadm why %s shows the repair", err, volume)}
	}
	return err
}

// checkFlushes refuses a volume that has too few replicas left for its sync mode. Its mount would hang without an
// event.
func (d *Driver) checkFlushes(ctx context.Context, volume string) error {
	st, err := d.Admin.Status(ctx, volume, admin.Options{})
	if err == nil && !slices.Contains(st.Members, d.Host) { // only a member has these conditions
		st, err = d.Admin.Status(ctx, volume, admin.Options{Host: st.Primary})
	}
	for _, c := range st.Conditions {
		if c.Name == "flush-will-wait" || c.Name == "flush-waits" {
			return refused("%s. To continue without the missing replicas: marsadm set-sync-mode %s async", c.Problem, volume)
		}
	}
	return err
}

// checkNotStaged refuses a volume that one of the other hosts has staged, unless that host has attached it remotely.
func (d *Driver) checkNotStaged(ctx context.Context, volume string, hosts ...string) error {
	for _, host := range without(hosts, []string{d.Host}) {
		switch s, staged, err := stages.get(ctx, d.Admin, stageKey(volume, host)); {
		case err != nil:
			return err
		case staged && s.Path == "":
			return refused("%s is being handed over by %s, which is drained", volume, kube.NodeName(host))
		case staged && !s.Opens:
			return inUse(volume, []string{host})
		}
	}
	return nil
}

// failOver promotes this node while a member is unreachable.
func (d *Driver) failOver(ctx context.Context, volume string, loss lossLimit) error {
	plan, err := d.Admin.Failover(ctx, []string{volume}, admin.FailoverOptions{DryRun: true, Yes: true})
	if err != nil && len(plan.Resources) > 0 && plan.Resources[0].Method == admin.MethodHandover {
		return explainDivergence(volume, err)
	}
	if err != nil {
		return err
	}
	old := plan.Resources[0].OldPrimary
	if plan.Resources[0].Method != admin.MethodTakeover {
		if err := d.checkNotStaged(ctx, volume, old); err != nil {
			return err
		}
		// Do not call Failover: it would force a failover if the old primary became unreachable meanwhile.
		return d.handOver(ctx, volume)
	}
	if err := d.checkFailover(ctx, volume, kube.NodeName(old), loss); err != nil {
		return err
	}
	options := admin.FailoverOptions{MaxLoss: loss.limit, Yes: loss.limit == nil} // without a limit, maxLoss accepts any loss
	if plan.Resources[0].KeepsConfirmed {
		options.MaxLoss = nil // no flushed write is lost
	}
	done, err := d.Admin.Failover(ctx, []string{volume}, options)
	if admin.CodeOf(err) == admin.CodeWouldLoseData {
		return refused("%v. Bring %s back, or accept the loss: %s", err, kube.NodeName(old), d.manualFailover(volume))
	}
	if err != nil {
		return err
	}
	d.Log.Warn("failed over from a node that is out of service", logkey.Resource, volume, logkey.Peer, old,
		"lost_bytes", done.Resources[0].LostBytes)
	return nil
}

// checkFailover refuses unless the volume allows forced failovers, and Kubernetes states that the old primary is
// switched off.
func (d *Driver) checkFailover(ctx context.Context, volume, old string, loss lossLimit) error {
	if old == "" {
		return refused("the last primary of %s is not known. To continue with this replica: %s", volume, d.manualFailover(volume))
	}
	problem := fmt.Sprintf("%s, the primary of %s, does not answer", old, volume)
	if loss.manual {
		return refused("%s, and maxLoss is manual. If it is switched off: %s", problem, d.manualFailover(volume))
	}
	switch node, err := d.Platform.Node(ctx, old); { // a deleted node may still run
	case err != nil:
		return refused("%s, and its taints are not known (%v). If it is switched off: %s", problem, err, d.manualFailover(volume))
	case !node.OutOfService():
		return refused("%s. If it is switched off: %s", problem, taintCommand(old))
	}
	return nil
}

func (d *Driver) manualFailover(volume string) string {
	return fmt.Sprintf("in the marsd pod of %s, run marsadm failover %s", kube.NodeName(d.Host), volume)
}

// releaseUnmounted lets other nodes stage a volume, unless it is mounted here. This node stays the primary, because
// snapshots and growth need one, unless it is being drained.
func (d *Driver) releaseUnmounted(ctx context.Context, volume string) error {
	s, found, err := stages.get(ctx, d.Admin, stageKey(volume, d.Host))
	if !found {
		return err
	}
	if m, err := mountAt(s.Path); m != nil || err != nil {
		return err
	}
	if err := ignoreMissing(d.Admin.ReleaseBlockDevice(ctx, volume)); err != nil {
		return err
	}
	if s.Opens {
		if _, err := d.Admin.CloseDevice(ctx, volume, admin.Options{}); ignoreMissing(err) != nil {
			return err
		}
	}
	if d.leaving(ctx, d.Host) {
		d.passRole(ctx, volume)
	}
	return stages.delete(ctx, d.Admin, stageKey(volume, d.Host))
}
