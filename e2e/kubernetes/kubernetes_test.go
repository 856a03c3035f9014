//go:build e2e

package kubernetes_test

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// manual returns the example of docs/integrate/KUBERNETES.md that defines an object.
func (l *lab) manual(name string) string {
	page, err := os.ReadFile("../../docs/integrate/KUBERNETES.md")
	for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], "metadata:\n  name: "+name+"\n") {
			return block[1]
		}
	}
	l.t.Fatalf("the manual has no example %s: %v", name, err)
	return ""
}

func claim(name, spec string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %s},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, %s}}`, name, spec)
}

// podSpec has a claim at /data, and prefers a node.
func podSpec(claim, node string) string {
	return fmt.Sprintf(`{terminationGracePeriodSeconds: 1,
  affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100,
    preference: {matchFields: [{key: metadata.name, operator: In, values: [%s]}]}}]}},
  containers: [{name: box, image: "localhost/box:1", volumeMounts: [{name: data, mountPath: /data}]}],
  volumes: [{name: data, persistentVolumeClaim: {claimName: %s}}]}`, node, claim)
}

func pod(name, claim, node string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: %s}, spec: %s}", name, podSpec(claim, node))
}

func statefulSet(name, spec string) string {
	return fmt.Sprintf(`{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: %[1]s}, spec: {selector: {matchLabels: {app: %[1]s}},
  template: {metadata: {labels: {app: %[1]s}}, spec: %s}}}`, name, spec)
}

func (l *lab) awaitPod(name, node string) {
	l.t.Helper()
	l.await("kubectl wait --for=condition=Ready --timeout=20s -o jsonpath={.spec.nodeName} pod/"+name, node)
}

func (l *lab) write(pod, text string) {
	l.t.Helper()
	l.run(fmt.Sprintf("kubectl exec %s -- sh -c 'echo %s >/data/file && sync -f /data/file'", pod, text))
}

func (l *lab) wantContent(pod, node, want string) {
	l.t.Helper()
	l.awaitPod(pod, node)
	if got := l.run("kubectl exec " + pod + " -- cat /data/file"); got != want {
		l.t.Fatalf("%s reads %q, want %q", pod, got, want)
	}
}

func marsdOf(node string) string {
	return "$(kubectl -n mars get pods -l app.kubernetes.io/name=marsd --field-selector spec.nodeName=" + node + " -o name)"
}

func marsadm(node string) string { return "kubectl -n mars exec " + marsdOf(node) + " -- marsadm " }

func (l *lab) volumeOf(claim string) string {
	return l.run("kubectl get -o jsonpath={.spec.volumeName} pvc/" + claim)
}

// TestKubernetes follows volumes from the installation to their deletion. Each step needs the ones before it.
func TestKubernetes(t *testing.T) {
	testutil.Soak(t)
	l := newLab(t, a, b)
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"install", l.install}, {"move", l.move}, {"restart marsd", l.restartMarsd}, {"drain", l.drain},
		{"grow", l.grow}, {"restore", l.restore},
		{"restart the driver", l.restartDriver}, {"fail over", l.failOver}, {"return", l.bringBack}, {"delete", l.deleteAll},
	} {
		t.Log(time.Now().Format(time.TimeOnly), step.name)
		step.run()
	}
}

func (l *lab) install() {
	l.run("kubectl apply -k overlay; kubectl apply --dry-run=server -k manifests")
	l.apply(l.manual("mars-database"))
	l.awaitCapacity()
	l.run("kubectl apply -k overlay") // keeps the content of the Secret
	l.run("kubectl -n mars get secret mars-cluster -o jsonpath={.data.secret} | base64 -d | grep -qFf - " + b + "/lib/mars/etc/secret")
}

// awaitCapacity waits until the scheduler knows that all nodes have room in both classes.
func (l *lab) awaitCapacity() {
	l.await("kubectl -n mars get csistoragecapacities -o jsonpath='{range .items[*]}{.capacity}{\"\\n\"}{end}' | grep -cv ^0",
		strconv.Itoa(2*len(l.nodes)))
}

func (l *lab) move() {
	begin := time.Now()
	l.apply(l.manual("data"), pod("first", "data", a))
	mounts := fmt.Sprintf("/proc/%s/root/proc/%s/mounts", l.enter[len(l.enter)-1], l.run("pgrep -P $(cat "+a+"/pid)"))
	testutil.WaitFor(l.t, timeout, "the volume is mounted", func() bool {
		text, _ := os.ReadFile(mounts)
		return strings.Contains(string(text), "/volumes/kubernetes.io~csi/")
	})
	l.t.Logf("from the claim to the mounted volume: %v", time.Since(begin).Round(10*time.Millisecond))
	l.awaitPod("first", a)
	l.write("first", "hello")
	l.apply(pod("second", "data", b))
	l.await("kubectl events --for pod/second", "is in use on "+a)
	l.run("kubectl delete pod first")
	l.wantContent("second", b, "hello")
	l.run("kubectl delete --wait=false pod/second pvc/data")
}

// writeBoth writes to the file system and to the raw volume of the pod both-0.
func (l *lab) writeBoth(text string) {
	l.write("both-0", text)
	l.run("kubectl exec both-0 -- sh -c 'echo " + text + " | dd of=/raw conv=fsync'")
}

func (l *lab) wantBoth(node, text string) {
	l.wantContent("both-0", node, text)
	l.run("kubectl exec both-0 -- head -n 1 /raw | grep -x " + text)
}

// restartMarsd starts a second pod on volumes that stay staged. The first one has lost its FUSE devices with marsd.
func (l *lab) restartMarsd() {
	spec := strings.NewReplacer("volumeMounts:", "volumeDevices: [{name: raw, devicePath: /raw}], volumeMounts:",
		"volumes: [", "volumes: [{name: raw, persistentVolumeClaim: {claimName: raw}}, ").Replace(podSpec("files", a))
	l.apply(claim("files", "storageClassName: mars"), claim("raw", "storageClassName: mars, volumeMode: Block"),
		statefulSet("both", spec))
	l.awaitPod("both-0", a)
	l.writeBoth("first")
	l.await(marsadm(a)+"view-device-opened "+l.volumeOf("raw")+" | grep -x 1", "") // the loop device of the kubelet
	l.run("kubectl -n mars delete " + marsdOf(a))
	l.await("kubectl -n mars wait --for=condition=Ready --timeout=20s "+marsdOf(a), "")
	l.apply("{apiVersion: v1, kind: Pod, metadata: {name: beside}, spec: " + spec + "}")
	l.wantContent("beside", a, "first")
	l.run("kubectl exec beside -- head -n 1 /raw | grep -x first; kubectl delete --timeout=4m pod both-0")
	l.wantBoth(a, "first")
	l.run("kubectl delete --timeout=4m pod beside")
	l.writeBoth("second")
}

// drain switches the drained node off without a taint, and starts the pod only afterwards.
func (l *lab) drain() {
	l.run("kubectl taint node " + b + " later=1:NoSchedule; kubectl drain --ignore-daemonsets --delete-emptydir-data " + a)
	for _, name := range []string{"files", "raw"} {
		l.await(marsadm(a)+"view-get-primary "+l.volumeOf(name), "b_lab")
	}
	l.kill(a)
	l.run("kubectl taint node " + b + " later-")
	l.wantBoth(b, "second")
	l.writeBoth("third")
	l.wantGuard(b)
	l.boot(a)
	l.run("kubectl uncordon " + a)
	l.await("kubectl -n mars get pods -l app.kubernetes.io/name=mars-last-copy", "No resources found")
	l.await(marsadm(a)+"wait-cluster; kubectl get -o jsonpath='<{.spec.taints}>' node/"+a, "<>")
	l.run("kubectl delete pod both-0")
	l.wantBoth(a, "third")
	l.run("kubectl delete --wait=false statefulset/both pvc/files pvc/raw")
	l.awaitCapacity()
}

// wantGuard: a node with a last copy cannot be drained. The driver may create only the pod that ensures that.
func (l *lab) wantGuard(node string) {
	l.await("kubectl -n mars wait --for=condition=Ready --timeout=20s pod/mars-last-copy-"+node, "")
	l.await("! kubectl drain --dry-run=server --timeout=3s --ignore-daemonsets --delete-emptydir-data "+node, "disruption budget")
	l.await("! kubectl -n mars run other --image=localhost/box:1 --dry-run=server --as=system:serviceaccount:mars:mars-node", "denied")
}

// grow moves the pod, because a FUSE device does not grow while it is mounted.
func (l *lab) grow() {
	l.apply(claim("db", "storageClassName: mars-database"), pod("db", "db", b))
	l.awaitPod("db", b)
	l.write("db", "monday")
	l.run(`kubectl patch pvc db -p '{"spec": {"resources": {"requests": {"storage": "2Gi"}}}}'`)
	l.await("kubectl get -o jsonpath={.spec.capacity.storage} pv/"+l.volumeOf("db"), "2Gi")
	l.run("kubectl delete pod db")
	l.apply(statefulSet("db", podSpec("db", a)))
	l.wantContent("db-0", a, "monday")
	l.await("kubectl get -o jsonpath={.status.capacity.storage} pvc/db", "2Gi")
	if mib, _ := strconv.Atoi(l.run("kubectl exec db-0 -- df -Pm /data | awk 'END {print $2}'")); mib < 1900 {
		l.t.Fatalf("the file system has %d MiB", mib)
	}
}

func (l *lab) restore() {
	l.apply(l.manual("db-monday"))
	l.await("kubectl get -o jsonpath={.status.readyToUse} volumesnapshot/db-monday", "true")
	l.write("db-0", "tuesday")
	pointInTime := time.Now().UTC().Format(time.RFC3339Nano)
	l.write("db-0", "wednesday")
	l.apply(l.manual("db-restored"), pod("restored", "db-restored", b))
	l.apply(strings.Replace(l.manual("db-earlier"), "2026-12-24T10:42:00Z", pointInTime, 1), pod("earlier", "db-earlier", a))
	l.wantContent("restored", b, "monday")
	l.wantContent("earlier", a, "tuesday")
	l.run("kubectl delete --timeout=4m pod/restored pod/earlier pvc/db-restored pvc/db-earlier volumesnapshot/db-monday")
}

func (l *lab) restartDriver() {
	l.run("kubectl -n mars delete pods -l app.kubernetes.io/name=mars-node --now")
	l.run("kubectl -n mars delete " + marsdOf(b))
	l.write("db-0", "thursday")
	l.await("kubectl -n mars wait --for=condition=Ready --timeout=20s pods --all", "")
}

const outOfService = "kubectl taint node " + a + " node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"

func (l *lab) failOver() {
	l.await(marsadm(b)+"wait-cluster; "+marsadm(b)+"view-work-rest "+l.volumeOf("db")+" | grep -x 0", "")
	l.kill(a)
	l.apply(pod("early", "db", b))
	l.await("kubectl events --for pod/early", outOfService)
	l.run("kubectl delete pod early; " + outOfService)
	l.wantContent("db-0", b, "thursday")
	l.write("db-0", "friday")
}

func (l *lab) bringBack() {
	l.boot(a)
	l.run(outOfService + "-")
	volume := l.volumeOf("db")
	l.await(marsadm(a)+"view-get-primary "+volume, "b_lab")
	l.await(marsadm(a)+"invalidate --yes "+volume, "")
	l.run(marsadm(a) + "wait-resource " + volume + " is-consistent")
	l.await("kubectl get -o jsonpath='<{.spec.taints}>' node/"+a, "<>")
	l.run("kubectl delete pod db-0")
	l.wantContent("db-0", a, "friday")
}

func (l *lab) deleteAll() {
	const files = `echo "<$(find */lib/mars/pool */lib/mars/tree/resource-* -type f ! -name disk ! -name 'discarded-log-*' 2>/dev/null
		find */lib/mars/tree/userspace -lname '{*')>"`
	l.await(files, "pvc-")
	l.run("kubectl delete --timeout=4m statefulset/db pvc/db")
	l.await("kubectl get pv,volumesnapshotcontents", "No resources found")
	l.await(files, "<>")
	l.wantRights()
}

func (l *lab) wantRights() {
	if denied, _ := l.try("grep -h 'is forbidden' */log/pods/mars_*/*/*.log | head -n 5"); denied != "" {
		l.t.Errorf("the manifests lack a right:\n%s", denied)
	}
}
