package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// poolCluster returns a cluster with a node for each text. Each has the directory pool "fast" with these settings.
func poolCluster(t testing.TB, pools []string, args ...string) *Cluster {
	t.Helper()
	c := NewCluster(t, len(pools), Apart(), WithArgs(args...))
	for i, n := range c.Nodes {
		n.offerPool(pools[i])
	}
	c.form()
	for _, n := range c.Nodes {
		n.WaitFor("knows all pools", func() bool {
			return !slices.ContainsFunc(c.Nodes, func(o *Node) bool {
				return n.Link("actual-"+o.Name+"/pool-fast") == "" || n.Link("actual-"+o.Name+"/time") == ""
			})
		})
	}
	return c
}

// offerPool gives the next marsd of the node the directory pool "fast".
func (n *Node) offerPool(settings string) {
	if err := os.Mkdir(n.Path("pool"), 0o700); err != nil {
		n.t.Fatal(err)
	}
	n.Args = append(slices.Clone(n.Args), "--pools=fast dir="+n.Path("pool")+" "+settings)
}

func (n *Node) poolDir() string { return n.Path("pool/mars." + n.Name) }

func (n *Node) poolDisks() []string {
	list, _ := filepath.Glob(n.poolDir() + "/mars.*")
	return list
}

// hasPoolDisks waits until the nodes have these numbers of disks.
func (c *Cluster) hasPoolDisks(want ...int) {
	c.t.Helper()
	for i, n := range c.Nodes {
		testutil.WaitFor(c.t, waitLimit, fmt.Sprintf("%s has %d pool disks", n.Name, want[i]), func() bool {
			return len(n.poolDisks()) == want[i]
		})
	}
}

// fillDevice writes one byte value to a whole device, which must have that size, and returns its content.
func (n *Node) fillDevice(device string, size int, value byte) []byte {
	n.t.Helper()
	client, image := n.dial(device), bytes.Repeat([]byte{value}, size)
	defer client.Close()
	if _, err := client.WriteAt(image, 0); err != nil || client.Size() != int64(size) {
		n.t.Fatalf("%s has %d bytes, want %d: %v", device, client.Size(), size, err)
	}
	return image
}

// storesInPool waits until a pool disk of the node has this content.
func (n *Node) storesInPool(image []byte) {
	n.t.Helper()
	n.WaitFor("has the data on a pool disk", func() bool {
		return slices.ContainsFunc(n.poolDisks(), func(disk string) bool {
			got, _ := os.ReadFile(disk)
			return bytes.Equal(got, image)
		})
	})
}

// TestPoolLife: a node without a replica creates a resource, enlarges it, adds a volume, moves it and deletes it.
func TestPoolLife(t *testing.T) {
	t.Parallel()
	cl := poolCluster(t, []string{"limit=16M site=east", "limit=16M site=west", "limit=16M site=east"})
	a, b, c := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	for range 2 {
		c.Adm("create-resource", "r0", "--size=1M", "--copies=2", "--on=hosta", "--spread=site")
	}
	cl.hasPoolDisks(1, 1, 0)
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
		wantSaid(c, 1, text, strings.Fields(command)...)
	}
	for _, wrong := range []string{"--on=hosta,hosta", "--copies=0", "/dev/null", "--size=4K", "--size=1000001",
		"--pool="} {
		wantSaid(c, 2, "ERROR", "create-resource", "r1", "--size=1M", wrong)
	}
	for range 2 {
		c.Adm("resize", "r0", "2M")
		c.Adm("add-volume", "r0", "wal", "--size=1M")
	}
	c.Adm("resize", "r0.wal", "3M")
	data, wal := a.fillDevice("r0", 2*mib, 'D'), a.fillDevice("r0.wal", 3*mib, 'W')
	b.storesInPool(data)
	b.storesInPool(wal)
	if copied := b.Res("verifystatus-hostb"); copied != "" {
		t.Errorf("hostb has run a full sync: %s", copied)
	}

	open := a.Client()
	wantSaid(c, 1, "is open", "delete-resource", "r0")
	wantSaid(b, 1, "in use", "evacuate", "hosta")
	cl.hasPoolDisks(2, 2, 2)
	open.Close()
	for range 2 {
		b.Adm("move", "r0", "hosta", "hostc")
	}
	cl.hasPoolDisks(0, 2, 2)
	c.storesInPool(data)
	c.storesInPool(wal)
	if c.Res("verifystatus-hostc") == "" {
		t.Error("the full sync of hostc has left no verifystatus, so the check of hostb proves nothing")
	}
	b.storesInPool(c.fillDevice("r0", 2*mib, 'E'))
	cl.isFine()

	a.Adm("remove-volume", "r0", "wal")
	cl.hasPoolDisks(0, 1, 1)
	for range 2 {
		a.Adm("delete-resource", "r0")
	}
	cl.hasPoolDisks(0, 0, 0)

	wantSaid(b, 1, "is evacuated", "create-resource", "r0", "--size=1M", "--copies=3")
	b.Adm("create-resource", "r0", "--size=1M")
	b.Adm("evacuate", "hosta", "--lift")
	b.Adm("set-copies", "r0", "3")
	data = b.fillDevice("r0", mib, 'F')
	for _, n := range cl.Nodes {
		n.storesInPool(data)
	}
	cl.isFine()
}
