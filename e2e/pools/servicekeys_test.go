//go:build e2e

package pools

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// The nodes of these tests allow no service, so they leave each order to format as it is.

const serviceFile = `resources:
  db:
    size: 2M
    volumes: {raw: 1M, wal: {size: 1M, filesystem: ext4, mount: /srv/db/wal}}
    archive: {target: offsite, keep: 7d, interval: 1s}
    filesystem: ext4
    mount: {path: /srv/db, owner: db}
    units: [db]
    address: 192.0.2.10/24`

// wantServiceLink demands that a link about the service of db has a text, or is missing if that is empty.
func wantServiceLink(n *rig.Node, name, text string) {
	n.T.Helper()
	got := strings.TrimPrefix(n.Link("resource-db/defaults/service-"+name), ".deleted")
	if !strings.Contains(got, text) || (text == "" && got != "") {
		n.T.Errorf("the link service-%s is %q, want %q", name, got, text)
	}
}

func TestOnlyCreationOrdersFormat(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := threeSites(t, filepath.Join(rig.WorkDir(t), "target")).Nodes[0]
	converge(a, serviceFile)
	primary := a.Link("resource-db/primary")
	for order, disk := range map[string]string{"format": "data-" + primary, "format-wal": "todo-" + primary + "/volume-disk-wal"} {
		_, key, _ := strings.Cut(a.Link("resource-db/"+disk), "mars.db.")
		wantServiceLink(a, order, `"disk":"`+key+`"`)
	}
	wantServiceLink(a, "hold", "")

	a.Adm("set-filesystem", "db", "off")
	converge(a, strings.Replace(serviceFile, "raw: 1M", "raw: {size: 2M, filesystem: ext4}", 1))
	wantServiceLink(a, "format", "")
	wantServiceLink(a, "format-raw", "")

	rig.WantSaid(a, 1, "set-mount db.wal off", "remove-volume", "db", "wal")
	a.Adm("set-mount", "db.wal", "off", "--yes")
	a.Adm("remove-volume", "db", "wal")
	wantServiceLink(a, "format-wal", "")
	wantServiceLink(a, "filesystem-wal", "")
}

// A script for version 0.5 allows no service, applies the shipped example, and uses the device itself.
func TestExampleWithoutAllowance(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 1 << 20
	cl := threeSites(t, filepath.Join(rig.WorkDir(t), "target"))
	a := cl.Nodes[0]
	named := func(name string) *rig.Node {
		return cl.Nodes[slices.IndexFunc(cl.Nodes, func(n *rig.Node) bool { return n.Name == name })]
	}
	standbyOf := func(primary *rig.Node) *rig.Node {
		var name string
		primary.WaitFor("has a standby", func() bool {
			name = primary.View("standbys", "db")
			return name != "" && name != primary.Name
		})
		return named(name)
	}
	example := string(rig.ReadFile(t, "../../packaging/examples/cluster.yaml"))
	file := fileOn(a, strings.NewReplacer("size: 1G", "size: 1M", "after: 30s", "after: 5s").Replace(example))
	a.Adm("apply", file)
	first := named(a.Link("resource-db/primary"))
	second := standbyOf(first)
	rig.WantSaid(first, 0, "marsadm setup --allow-services /srv/db", "apply", file)
	rig.WantDevice(first, "db", make([]byte, size))
	content := first.FillDevice("db", size, 1)
	first.WaitFor("has no problem", func() bool {
		_, _, code := first.Try("check", "db")
		return code == 0
	})

	first.Adm("drain", first.Name)
	first.Adm("failback", first.Name)
	second.Adm("primary", "db")
	standbyOf(second)
	first.WaitFor("could take over", func() bool { return strings.Contains(first.Adm("status"), "would fail over to "+first.Name) })
	second.Kill()
	first.WaitFor("takes over", func() bool { return first.View("is-primary", "db") == "1" })
	first.Adm("wait-resource", "db", "is-device")
	rig.WantDevice(first, "db", content)
}

func TestRestoreHoldsService(t *testing.T) {
	testutil.Long(t)
	for name, options := range map[string][]string{"held": nil, "started": {"--start-services"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			target := filepath.Join(rig.WorkDir(t), "target")
			lost := threeSites(t, target)
			a := lost.Nodes[0]
			a.Adm("apply", fileOn(a, serviceFile))
			primary := lost.Nodes[slices.IndexFunc(lost.Nodes, func(n *rig.Node) bool { return n.Name == a.Link("resource-db/primary") })]
			primary.FillDevice("db.wal", 1<<20, 1)
			a.Adm("archive", "wait", "db")
			file := a.Adm("export")
			for _, n := range lost.Nodes {
				n.Kill()
			}

			a = threeSites(t, target).Nodes[0]
			if options != nil { // the new nodes apply the file first
				rig.WantSaid(a, 0, "neither formatted nor started", "apply", fileOn(a, serviceFile), "--yes")
				a.Adm("apply", fileOn(a, serviceFile))
				wantServiceLink(a, "hold", "archive")
			}
			a.Adm(append([]string{"restore", "offsite", "--all"}, options...)...)
			wantExported(a, file+" .")
			if options == nil {
				rig.WantSaid(a, 0, "marsadm start-service db", "apply", fileOn(a, serviceFile))
				wantServiceLink(a, "hold", "restored")
				a.Adm("start-service", "db")
			}
			for _, name := range []string{"hold", "format", "format-wal"} {
				wantServiceLink(a, name, "")
			}
		})
	}
}
