//go:build e2e

package kubernetes_test

import (
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// TestAutoFailover kills the node that has a pod and the controller. The pod returns with its data, without a command.
func TestAutoFailover(t *testing.T) {
	testutil.Soak(t)
	l := newLab(t, a, b, c)
	l.run("kubectl cordon " + b + " " + c + "; kubectl apply -k overlay")
	l.apply(strings.Replace(l.manual("mars-failover"), `copies: "3"`, `minCopies: "1"`, 1))
	l.awaitCapacity()
	l.run("kubectl uncordon " + b) // c is only a voter
	l.apply(claim("db", "storageClassName: mars-failover"), statefulSet("db", podSpec("db", a)))
	l.await("kubectl events --for pvc/db", "marsadm set-voters")
	l.await(marsadm(a)+"set-voters a_lab b_lab c_lab", "")
	l.awaitPod("db-0", a)
	standbys := "view-standbys " + l.volumeOf("db")
	l.write("db-0", "monday")
	l.await(marsadm(a)+standbys, "b_lab")

	begin := time.Now()
	reached := func(state string) { t.Logf("%v after the kill, %s", time.Since(begin).Round(time.Second), state) }
	l.kill(a)
	l.await("kubectl get -o jsonpath={.spec.taints} node/"+a, "unreachable")
	reached("Kubernetes has noticed it")
	l.await("kubectl events --for pod/db-0", "the pod is deleted")
	reached("the next controller has deleted the pod")
	l.wantContent("db-0", b, "monday")
	reached("the pod has its data again")
	l.write("db-0", "tuesday")

	l.boot(a)
	l.await(marsadm(b)+standbys, "a_lab")
	l.run("kubectl cordon " + a + "; kubectl -n mars delete " + marsdOf(b)) // a FUSE device fails with its marsd
	l.await("kubectl events --for pod/db-0", "has failed on "+b)
	l.await("kubectl exec db-0 -- sh -c 'echo >/data/other && sync -f /data/other && cat /data/file'", "tuesday")
	l.wantRights()
}
