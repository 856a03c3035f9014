package csi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"mars/cluster/admin"
	"mars/cmd/internal/kube"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// Workloads finds and deletes the pods of volumes. kube.Client implements it.
type Workloads interface {
	PodsOn(ctx context.Context, node string) ([]kube.Pod, error)
	VolumeID(ctx context.Context, driver, namespace, claim string) (string, error)
	DeletePod(ctx context.Context, p kube.Pod, force bool) error
	Warn(ctx context.Context, p kube.Pod, reason, message string) error
}

// podPoll is how often the driver looks for pods that have lost a volume.
const podPoll = 3 * time.Second

// mover deletes the pods that have lost a volume with automatic failover, so that their controllers replace them.
type mover struct {
	*Driver
	warnings, earlier map[string]string // of this round and of the last one, by pod and reason
}

// run works until ctx ends.
func (m *mover) run(ctx context.Context) {
	for wait.Sleep(ctx, podPoll) == nil {
		if node, _ := m.Admin.NodeStatus(ctx); !node.Running || !node.HasVoters {
			continue
		}
		m.warnings, m.earlier = make(map[string]string), m.warnings
		if err := errors.Join(m.restartStale(ctx), m.moveFromFailed(ctx)); err != nil && ctx.Err() == nil {
			m.Log.Warn("cannot replace the pods that have lost a volume", logkey.Err, err)
		}
	}
}

// restartStale deletes the pods whose mounts have failed. Their kubelets stop them before they are replaced.
func (m *mover) restartStale(ctx context.Context) error {
	all, err := targets.list(ctx, m.Admin, "")
	stale := make(map[string][]target)
	for _, t := range all {
		if t.Stale {
			stale[t.Host] = append(stale[t.Host], t)
		}
	}
	for host, list := range stale {
		pods, listErr := m.Workloads.PodsOn(ctx, kube.NodeName(host))
		err = errors.Join(err, listErr)
		for _, p := range pods {
			i := slices.IndexFunc(list, func(t target) bool { return slices.Contains(strings.Split(t.Path, "/"), p.Metadata.UID) })
			if i < 0 || !p.Metadata.DeletionTimestamp.IsZero() {
				continue
			}
			cause := fmt.Sprintf("the device of %s has failed on %s", list[i].Volume, kube.NodeName(host))
			if automatic, _ := m.failsOver(ctx, list[i].Volume); automatic && p.Managed() {
				err = errors.Join(err, m.deletePod(ctx, p, false, cause))
			} else {
				m.warn(ctx, p, "VolumeFailed", cause+": create the pod again")
			}
		}
	}
	return err
}

// moveFromFailed moves the pods of the nodes that are not ready.
func (m *mover) moveFromFailed(ctx context.Context) error {
	silent := sync.OnceValues(func() ([]string, error) { return m.Admin.WaitCluster(ctx, admin.WaitClusterOptions{}) })
	nodes, err := m.Platform.Nodes(ctx)
	for _, node := range nodes {
		since, failed := node.FailedSince()
		if !failed {
			continue
		}
		pods, listErr := m.Workloads.PodsOn(ctx, node.Metadata.Name)
		err = errors.Join(err, listErr)
		for _, p := range pods {
			if !p.Metadata.CreationTimestamp.After(since) { // a later pod is bound to this node, and so is its replacement
				err = errors.Join(err, m.move(ctx, p, kube.MarsName(node.Metadata.Name), silent))
			}
		}
	}
	return err
}

// move deletes a pod by force once its host can write to none of its volumes. The pod may still run there.
func (m *mover) move(ctx context.Context, p kube.Pod, host string, silentHosts func() ([]string, error)) error {
	automatic, other, err := m.volumesOf(ctx, p)
	if err != nil || len(automatic) == 0 {
		return err
	}
	name := kube.NodeName(host)
	stays := func(format string, args ...any) error {
		m.warn(ctx, p, "FailoverBlocked", "the pod stays on "+name+", because "+fmt.Sprintf(format, args...))
		return nil
	}
	if !p.Managed() {
		return stays("no controller would replace it")
	}
	if other != "" {
		return stays("its volume %s has no automatic failover. If the node is switched off: %s", other, taintCommand(name))
	}
	silent, err := silentHosts()
	if err != nil {
		return err
	}
	if !slices.Contains(silent, host) {
		return stays("marsd still answers there")
	}
	var opened []admin.Status
	for _, volume := range automatic {
		switch st, err := m.Admin.Status(ctx, volume, admin.Options{}); {
		case err != nil:
			return err
		case !fences(st, silent):
			return stays("%s has not failed over to another node. In a marsd pod, marsadm why %s shows the cause", volume, volume)
		case slices.Contains(disklessClients(st), host):
			opened = append(opened, st)
		}
	}
	for _, st := range opened {
		if _, err := m.closeDead(ctx, st, []string{host}, silent); err != nil {
			return err
		}
	}
	return m.deletePod(ctx, p, true, name+" has failed, and can no longer write to "+strings.Join(automatic, ", "))
}

// fences reports whether a volume has automatic failover, and its primary is reachable. An unreachable node can then
// write only through a remote attachment, which the primary can close.
func fences(st admin.Status, silent []string) bool {
	return st.Holder != "" && !slices.Contains(silent, st.Holder)
}

// volumesOf returns the volumes of a pod that have automatic failover, and the name of one that lacks it.
func (m *mover) volumesOf(ctx context.Context, p kube.Pod) (automatic []string, other string, err error) {
	other = p.OtherStorage()
	for _, claim := range p.Claims() {
		volume, err := m.Workloads.VolumeID(ctx, Name, p.Metadata.Namespace, claim)
		failsOver := false
		if volume != "" {
			failsOver, err = m.failsOver(ctx, volume)
		}
		switch {
		case err != nil:
			return nil, "", err
		case failsOver:
			automatic = append(automatic, volume)
		default:
			other = claim
		}
	}
	return automatic, other, nil
}

func (m *mover) deletePod(ctx context.Context, p kube.Pod, force bool, cause string) error {
	err := m.Workloads.DeletePod(ctx, p, force)
	if err == nil {
		m.warn(ctx, p, "Failover", "the pod is deleted, because "+cause)
	}
	return err
}

// warn logs a text and makes it an event of the pod, unless the last round has done so.
func (m *mover) warn(ctx context.Context, p kube.Pod, reason, text string) {
	key := p.Metadata.UID + reason
	m.warnings[key] = text
	if m.earlier[key] != text {
		m.Log.Warn(text, "pod", p.Metadata.Namespace+"/"+p.Metadata.Name)
		_ = m.Workloads.Warn(ctx, p, reason, text) // the log has it
	}
}
