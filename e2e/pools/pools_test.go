//go:build e2e

package pools

import (
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
)

// TestPoolLife: a node without a replica creates a resource, enlarges it, adds a volume, moves it and deletes it.
func TestPoolLife(t *testing.T) {
	t.Parallel()
	cl := rig.PoolCluster(t, []string{"limit=16M site=east", "limit=16M site=west", "limit=16M site=east"})
	a, b, c := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	for range 2 {
		c.Adm("create-resource", "r0", "--size=1M", "--copies=2", "--on=hosta", "--spread=site")
	}
	cl.HasPoolDisks(1, 1, 0)
	for command, text := range map[string]string{
		"create-resource r0 --size=2M":                          "exists already",
		"create-resource r1 --size=16M":                         "only 1 of 2 copies",
		"create-resource r1 --size=1M --copies=3 --spread=site": "a different site",
		"create-resource r1 --size=1M --pool=slow":              "no node has a pool slow",
		"create-resource r1 --size=1M --on=hostx":               "no host",
		"resize r0 17M":                "bytes free",
		"add-volume r0 wal --size=16M": "bytes free",
		"move r0 hostb hostc":          "another replica has site=east",
		"move r0 hosta hostb":          "already",
	} {
		rig.WantSaid(c, 1, text, strings.Fields(command)...)
	}
	for _, wrong := range []string{"--on=hosta,hosta", "--copies=0", "/dev/null", "--size=4K", "--size=1000001",
		"--pool="} {
		rig.WantSaid(c, 2, "ERROR", "create-resource", "r1", "--size=1M", wrong)
	}
	for range 2 {
		c.Adm("resize", "r0", "2M")
		c.Adm("add-volume", "r0", "wal", "--size=1M")
	}
	c.Adm("resize", "r0.wal", "3M")
	data, wal := a.FillDevice("r0", 2*rig.MiB, 'D'), a.FillDevice("r0.wal", 3*rig.MiB, 'W')
	b.StoresInPool(data)
	b.StoresInPool(wal)
	if copied := b.Res("verifystatus-hostb"); copied != "" {
		t.Errorf("hostb has run a full sync: %s", copied)
	}

	open := a.Client()
	rig.WantSaid(c, 1, "is open", "delete-resource", "r0", "--yes")
	rig.WantSaid(b, 1, "in use", "evacuate", "hosta")
	cl.HasPoolDisks(2, 2, 2)
	open.Close()
	for range 2 {
		b.Adm("move", "r0", "hosta", "hostc")
	}
	cl.HasPoolDisks(0, 2, 2)
	c.StoresInPool(data)
	c.StoresInPool(wal)
	if c.Res("verifystatus-hostc") == "" {
		t.Error("the full sync of hostc has left no verifystatus, so the check of hostb proves nothing")
	}
	b.StoresInPool(c.FillDevice("r0", 2*rig.MiB, 'E'))
	operator.IsFine(cl)

	a.Adm("remove-volume", "r0", "wal")
	cl.HasPoolDisks(0, 1, 1)
	for range 2 {
		a.Adm("delete-resource", "r0", "--yes")
	}
	cl.HasPoolDisks(0, 0, 0)

	rig.WantSaid(b, 0, "hosta is evacuated", "create-resource", "r0", "--size=1M", "--copies=3", "--dry-run")
	b.Adm("create-resource", "r0", "--size=1M")
	b.Adm("evacuate", "hosta", "--lift")
	b.Adm("set-copies", "r0", "3")
	data = b.FillDevice("r0", rig.MiB, 'F')
	for _, n := range cl.Nodes {
		n.StoresInPool(data)
	}
	operator.IsFine(cl)
}
