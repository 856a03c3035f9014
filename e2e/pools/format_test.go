package pools

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// A client writes to one volume while the node allows no file system. marsd then formats only the other ones, and only once.
func TestFormatSparesData(t *testing.T) {
	testutil.Long(t)
	rig.NeedBlockLayer(t)
	t.Parallel()
	const size = 8 << 20
	const file = `resources:
  db: {size: 8M, copies: 1, filesystem: ext4, volumes: {new: {size: 8M, filesystem: ext4}, used: {size: 8M, filesystem: ext4}}}`
	a := rig.PoolCluster(t, []string{"limit=1G"}, "--block-device=off").Nodes[0]
	a.Adm("apply", fileOn(a, file))
	used := make([]byte, size)
	used[size-2<<20] = 1
	client := a.Dial("db.used")
	if _, err := client.WriteAt(used[size-2<<20:][:4096], size-2<<20); err != nil {
		t.Fatal(err)
	}
	client.Close()
	if _, err := os.Lstat(filepath.Join(a.NBDDir(), "fuse", "db")); err == nil {
		t.Error("a node that allows nothing has attached a device")
	}

	restart := func() {
		a.Stop()
		a.Start()
		a.Adm("wait-cluster")
		a.WaitFor("runs the service", func() bool {
			return strings.Contains(a.Link("resource-db/actual-"+a.Name+"/service"), `"state":"running"`)
		})
		a.Adm("wait-resource", "db", "is-device")
	}
	a.Args = append(a.Args, "--allow-services=/srv/db", "--dev-dir="+a.Path("dev"))
	restart()
	for _, device := range []string{"db", "db.new"} {
		rig.Tool(t, "e2fsck", "-fn", a.Path("dev/"+device))
	}
	rig.WantDevice(a, "db.used", used)
	if strings.Contains(a.Log(), "reads all of it") {
		t.Error("marsd has read parts that no log has written")
	}

	wiped := a.FillDevice("db", size, 0)
	a.Adm("apply", fileOn(a, file))
	restart()
	for _, order := range []string{"format", "format-new", "format-used"} {
		wantServiceLink(a, order, "")
	}
	rig.WantDevice(a, "db", wiped)
}
