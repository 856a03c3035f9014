//go:build e2e

package pools

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/sys/nbdclient"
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

// slowMkfs waits for the file $0.go. It exits when the test has removed its directory.
const slowMkfs = `#!/bin/sh
: >$0.runs
until [ -e $0.go ]; do [ -e $0 ] || exit; sleep 0.05; done
exec %s "$@"`

// No client gets a volume during its mkfs, also after a reload. Status shows a volume on which mkfs has failed.
func TestFormatExcludesClients(t *testing.T) {
	testutil.Long(t)
	rig.NeedBlockLayer(t)
	t.Parallel()
	a := rig.PoolCluster(t, []string{"limit=1G"}, "--block-device=off").Nodes[0]
	bin := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(bin, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	exists := func(path string) bool {
		_, err := os.Lstat(path)
		return err == nil
	}
	reports := func(text string) {
		t.Helper()
		a.WaitFor("reports "+text, func() bool { return strings.Contains(a.Link("resource-db/actual-"+a.Name+"/service"), text) })
	}
	wantReserved := func() {
		t.Helper()
		_, err := nbdclient.Dial(t.Context(), nbdclient.Options{Network: "unix", Address: a.Socket("db"), Export: "db"})
		if err == nil || !strings.Contains(err.Error(), "makes its file system") {
			t.Fatalf("a client gets %v", err)
		}
		if exists(a.Path("dev/db")) {
			t.Error("the block device has its link")
		}
		a.Dial("db.raw").Close()
	}
	write("mkfs.ext4", fmt.Sprintf(slowMkfs, testutil.Program(t, "mkfs.ext4")))
	a.Stop()
	a.Env = append(a.Env, "PATH="+bin+":"+os.Getenv("PATH"))
	a.Args = append(a.Args, "--allow-services=/srv/db", "--dev-dir="+a.Path("dev"))
	a.Start()
	a.Adm("apply", fileOn(a, "resources: {db: {size: 8M, copies: 1, filesystem: ext4, volumes: {raw: 1M}}}"))
	a.WaitFor("runs mkfs", func() bool { return exists(bin + "/mkfs.ext4.runs") })
	wantReserved()
	a.Reload()
	reports("mkfs runs on db")
	wantReserved()

	write("mkfs.ext4.go", "")
	reports(`"state":"running"`)
	rig.Tool(t, "e2fsck", "-fn", a.Path("dev/db"))
	a.Dial("db").Close()

	write("mkfs.ext4", "#!/bin/sh\necho out of order; exit 1")
	a.Adm("apply", fileOn(a, "resources: {db: {size: 8M, volumes: {raw: 1M, bad: {size: 8M, filesystem: ext4}}}}"))
	reports("db.bad has no file system: out of order; if the volume is new, run mkfs yourself")
	a.Dial("db.bad").Close()
}
