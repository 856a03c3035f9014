//go:build e2e

package advice

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestAdviceAfterLoss: a cluster is lost twice. Each new one makes its own keys, and applies a file before it restores.
func TestAdviceAfterLoss(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	dir := rig.WorkDir(t)
	keyOf := func(cluster string) string { return filepath.Join(dir, cluster, "restore.key") }
	var n *rig.Node
	replaceCluster := func(name, service string) {
		if n != nil {
			n.Adm("archive", "wait", "r0")
			n.Kill()
		}
		n = rig.PoolCluster(t, []string{"limit=1G"}).Nodes[0]
		n.Adm("archive", "key", filepath.Join(dir, name))
		n.Adm("set-target", "offsite", filepath.Join(dir, "target"), "--key="+filepath.Join(dir, name, "writer.key"))
		file := filepath.Join(dir, name, "cluster.yaml")
		text := "resources: {r0: {size: 1M, copies: 1, archive: {target: offsite, keep: 7d, interval: 1s}, " + service + "}}"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		n.Adm("apply", file, "--yes") // the resource begins empty beside the archive of the former cluster
	}
	const wholeService = "units: [app], address: 192.0.2.10/24"
	replaceCluster("first", wholeService)
	content := n.FillDevice("r0", rig.MiB, 1)

	replaceCluster("second", wholeService)
	var action string
	operator.Finds(n, "service-held-archive", func(a operator.Advice) bool {
		action = a.Next
		return true
	})
	operator.Do(n.Cluster, n, strings.Replace(action, "restore.key", keyOf("first"), 1))
	rig.WantDevice(n, "r0", content)
	operator.Finds(n, "service-held-restored", nil)
	content = n.FillDevice("r0", rig.MiB, 2)

	replaceCluster("third", "units: [app]")
	rig.WantSaid(n, 1, "another key: give --key", "restore", "offsite", "--all")
	rig.WantSaid(n, 1, "which has later recovery points", "restore", "offsite", "--all", "--key="+keyOf("first"))
	rig.WantSaid(n, 0, "keys of the archive: address 192.0.2.10/24", "restore", "offsite", "--all", "--key="+keyOf("second"))
	rig.WantDevice(n, "r0", content)
}
