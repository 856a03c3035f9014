//go:build e2e

package csi_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"mars/cluster/admin"
	"mars/cluster/command/control"
	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

func (n *node) marsadm(args ...string) string {
	n.cluster.t.Helper()
	var out testutil.Log
	env := map[string]string{"MARS_ROOT": n.Root(), "MARS_NODE": n.Name, "MARS_SECRET": n.Secret}
	if cli.Run(n.cluster.t.Context(), args, &out, &out, cli.Env{Env: control.Env{Getenv: func(key string) string { return env[key] }, SyncAll: func() {}}}) != 0 {
		n.cluster.t.Fatalf("marsadm %s: %s", args, &out)
	}
	return out.String()
}

func automatic(name, kind string, parameters ...string) *volume {
	return newVolume(name, kind, mib, append(parameters, "autoFailover=on", "failoverAfter=15s", "minCopies=1")...)
}

// newVoters returns a cluster whose nodes are voters.
func newVoters(t *testing.T) *cluster {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	wantRefusal(t, c.create(automatic("early", "block", "maxLoss=1m")), codes.FailedPrecondition, "marsadm set-voters")
	c.awaitEmpty()
	c.c.marsadm("set-voters", c.a.Name, c.b.Name, c.c.Name)
	c.a.setReady("True")
	return c
}

func (n *node) awaitStandby(standby *node, list ...*volume) {
	n.cluster.t.Helper()
	testutil.WaitFor(n.cluster.t, timeout, standby.name+" is a standby", func() bool {
		return !slices.ContainsFunc(list, func(v *volume) bool { return !strings.Contains(n.marsadm("view-standbys", v.Name), standby.Name) })
	})
}

// setReady sets the condition of the Node. Its taint is there already, or still.
func (n *node) setReady(status string) {
	object := fmt.Sprintf(`{"metadata": {"name": %q}, "spec": {"taints": [{"key": "node.kubernetes.io/unreachable"}]},
		"status": {"conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": "2020-01-01T00:00:00Z"}]}}`, n.name, status)
	n.cluster.objects.Store(n.name, object)
	n.cluster.objects.Store("nodes", `{"items": [`+object+"]}")
}

// pod returns a Pod with a controller, and stores its claims. Its UID is in the target path of the volume of the same name.
func (c *cluster) pod(name string, list ...*volume) string {
	volumes := `{"name": "token", "projected": {}}`
	for _, v := range list {
		volumes += fmt.Sprintf(`, {"persistentVolumeClaim": {"claimName": %q}}`, v.Name)
		c.objects.Store(v.Name, fmt.Sprintf(`{"spec": {"volumeName": "pv-%s"}}`, v.Name))
		c.objects.Store("pv-"+v.Name, fmt.Sprintf(`{"spec": {"csi": {"driver": "csi.mars", "volumeHandle": %q}}}`, v.Name))
	}
	return fmt.Sprintf(`{"metadata": {"name": %q, "namespace": "test", "uid": "pod-%[1]s", "creationTimestamp": "2019-01-01T00:00:00Z",
		"ownerReferences": [{"controller": true}]}, "spec": {"volumes": [%s]}, "status": {"phase": "Running"}}`, name, volumes)
}

func (n *node) setPods(pods ...string) {
	n.cluster.objects.Store("spec.nodeName="+n.name, `{"items": [`+strings.Join(pods, ",")+"]}")
}

func (c *cluster) awaitEvent(pod, text string) {
	c.t.Helper()
	event := regexp.MustCompile(`POST events .*"name":"` + pod + `".*` + text)
	testutil.WaitFor(c.t, timeout, pod+" has the event "+text, func() bool { return event.MatchString(c.changes.String()) })
}

// wantDeleted checks that exactly these pods were deleted, each with the options and its UID.
func (c *cluster) wantDeleted(options string, pods ...string) {
	c.t.Helper()
	var want []string
	for _, pod := range pods {
		c.awaitEvent(pod, "is deleted")
		want = append(want, fmt.Sprintf(`DELETE %s {%s"preconditions":{"uid":"pod-%[1]s"}}`, pod, options))
	}
	got := regexp.MustCompile("DELETE .*").FindAllString(c.changes.String(), -1)
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(slices.Compact(got), want) {
		c.t.Fatalf("got %q, want %q", got, want)
	}
}

// TestPodsMove: a pod leaves a node that is silent and not ready, if all its volumes are fenced.
func TestPodsMove(t *testing.T) {
	c := newVoters(t)
	local, anywhere := automatic("beside", "block", "syncMode=sync"), automatic("anywhere", "block", "syncMode=sync", "access=anywhere")
	vm := automatic("vm", "block", "syncMode=sync", "access=migratable")
	vm.VolumeCapabilities[0].AccessMode.Mode = csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER
	distant := c.b.use(automatic("distant", "block", "maxLoss=1m", "access=anywhere"))
	c.b.awaitRole(distant)
	c.b.marsadm("set-follow", distant.Name, "off")
	c.repeat(func() error { return c.b.unmount(distant) })
	moving := []*volume{local, anywhere, vm, distant}
	for _, v := range moving {
		c.a.write(c.a.use(v), "flushed")
	}
	plain, paused, foreign := newVolume("plain", "block", mib), automatic("paused", "block", "maxLoss=1m"), newVolume("foreign", "block", mib)
	must(t, c.create(plain))
	must(t, c.create(paused))
	c.a.marsadm("primary", paused.Name)
	c.a.marsadm("set-auto-failover", paused.Name, "pause")
	changed := func(name, from, to string) string { return strings.Replace(c.pod(name, local), from, to, 1) }
	pods := []string{
		c.pod("stateless"), c.pod("plain", plain), c.pod("mixed", local, plain), c.pod("foreign", local, foreign), c.pod("paused", local, paused),
		changed("nfs", "projected", "nfs"), changed("bare", "true", "false"), changed("late", "2019", "2021"), changed("done", "Running", "Succeeded"),
		c.pod("one", local), c.pod("all", moving...),
	}
	c.objects.Store("pv-foreign", `{"spec": {"csi": {"driver": "other", "volumeHandle": "beside"}}}`)
	c.a.setPods(pods...)
	c.a.setReady("Unknown")
	c.awaitEvent("all", "marsd still answers")
	c.a.setReady("True")

	c.a.awaitStandby(c.b, local, anywhere, vm)
	c.a.driver.Kill()
	c.a.marsd.Kill()
	c.b.awaitRole(local)
	wantRefusal(t, c.b.mount(distant), codes.FailedPrecondition, "in use on a.test")
	c.wantDeleted("")
	c.a.setReady("Unknown")
	c.wantDeleted(`"gracePeriodSeconds":0,`, "one", "all")
	if order := c.b.Link(schema.OpenOrder.Of("distant", c.a.Name).Path); strings.HasPrefix(order, "{") {
		t.Errorf("the node of a deleted pod keeps its opening %s", order)
	}
	for pod, text := range map[string]string{
		"mixed": "plain has no automatic", "foreign": "foreign has no automatic", "nfs": "token has no automatic",
		"paused": "marsadm why paused", "bare": "no controller",
	} {
		c.awaitEvent(pod, text)
	}
	for v, n := range map[*volume]*node{local: c.b, anywhere: c.c, vm: c.b, distant: c.c} {
		must(t, n.mount(v))
		n.wantContent(v, "flushed")
		n.write(v, "moved")
		c.repeat(func() error { return n.unmount(v) })
	}
	c.a.marsd.start()
	c.a.driver.start()
	for _, v := range append(moving, plain, paused) {
		c.repeat(func() error { return c.a.unmount(v) })
		c.repeat(func() error { return c.delete(v) })
	}
	c.awaitEmpty()
}

// TestStalePods: the pods of a deposed primary are restarted, and a pod on another node only pauses.
func TestStalePods(t *testing.T) {
	c := newVoters(t)
	files, raw := c.a.use(automatic("files", "ext4", "syncMode=sync")), c.a.use(automatic("raw", "block", "syncMode=sync", "access=anywhere"))
	distant := c.c.use(automatic("distant", "block", "syncMode=sync", "access=anywhere"))
	c.a.marsadm("primary", "--live", distant.Name)
	c.a.setPods(c.pod("next", files), c.pod("files", files), c.pod("raw", raw))
	c.c.setPods(c.pod("distant", distant))
	c.a.write(files, "flushed")
	c.a.write(raw, "flushed")
	c.a.awaitStandby(c.b, files, raw, distant)
	must(t, c.a.marsd.Signal(syscall.SIGSTOP))
	c.c.write(distant, "after a pause")
	c.b.awaitRole(files)
	c.b.awaitRole(raw)
	must(t, c.a.marsd.Signal(syscall.SIGCONT))
	c.wantDeleted("", "files", "raw")
	for _, v := range []*volume{files, raw} { // the next pod starts before the kubelet has unstaged the volume
		c.repeat(func() error { return c.a.unpublish(v) })
		c.repeat(func() error { return c.a.publish(v) })
		c.a.wantContent(v, "flushed")
		c.a.write(v, "restarted")
		c.repeat(func() error { return c.a.unmount(v) })
	}
	c.repeat(func() error { return c.c.unmount(distant) })
}

// TestPodBesideSuccessor: a pod starts on the third replica, although lost writes of the dead primary forbid a handover.
func TestPodBesideSuccessor(t *testing.T) {
	c := newVoters(t)
	c.c.Args = append(c.c.Args, "--pools", "default limit=4G dir="+c.c.Path("pool"))
	c.c.marsd.restart()
	v := automatic("raw", "block", "maxLoss=1m", "copies=3")
	c.repeat(func() error { return c.create(v) })
	must(t, c.a.mount(v))
	for _, n := range []*node{c.b, c.c} {
		c.a.awaitStandby(n, v)
		pauseFetch(t, n.admin, v)
	}
	c.a.write(v, "lost")
	c.repeat(func() error { return c.a.unmount(v) })
	testutil.WaitFor(t, timeout, "c knows that it lacks a write", func() bool {
		st, _ := c.c.admin.Status(t.Context(), v.Name, admin.Options{})
		return st.Behind > 0
	})
	c.a.marsd.Kill()
	c.b.marsadm("failover", "--force", v.Name)
	c.c.marsadm("resume-fetch", v.Name)
	c.repeat(func() error { return c.c.mount(v) })
	c.c.write(v, "moved")
	c.repeat(func() error { return c.c.unmount(v) })
}
