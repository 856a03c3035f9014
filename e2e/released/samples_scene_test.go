//go:build e2e

package released

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/sys/nbdclient"
)

// The sizes in a sample, in bytes.
const (
	sampleBlock    = 4096
	sampleDiskSize = rig.MiB
)

// scene is the cluster of a sample as one feature sees it, while it is recorded or checked.
type scene struct {
	t       testing.TB
	sample  sample
	res     string // the resource of the feature
	cluster *rig.Cluster
	a, b, c *rig.Node // copies that fail t; only restart may start a marsd
}

// newScene returns a scene whose steps fail t.
func newScene(t testing.TB, c *rig.Cluster, s sample, f feature) *scene {
	x := &scene{t: t, sample: s, res: f.name, cluster: c}
	x.copyNodes()
	return x
}

func (x *scene) copyNodes() {
	x.a = reporting(x.t, x.cluster.Nodes[0])
	x.b = reporting(x.t, x.cluster.Nodes[1])
	x.c = reporting(x.t, x.cluster.Nodes[2])
}

// restart kills marsd on all nodes, and starts it again.
func (x *scene) restart() {
	x.t.Helper()
	endSample(x.cluster, sample{killed: true})
	startTogether(x.t, x.cluster)
	x.copyNodes()
}

func (x *scene) nodes() []*rig.Node { return []*rig.Node{x.a, x.b, x.c} }

// link returns the value of a link of the resource on a node.
func (x *scene) link(n *rig.Node, name string) string {
	return n.Link("resource-" + x.res + "/" + name)
}

// setEverywhere sets a link of the resource by hand on each node that knows the resource. No marsd may run.
func (x *scene) setEverywhere(path, value string) {
	x.t.Helper()
	for _, n := range x.nodes() {
		if x.link(n, "size") == "" {
			continue
		}
		if err := os.MkdirAll(filepath.Dir(filepath.Join(n.Root(), path)), 0o700); err != nil {
			x.t.Fatal(err)
		}
		n.Ln(value, path)
	}
}

// hasLogged reports whether the marsd of a node has logged a message about the resource.
func (x *scene) hasLogged(n *rig.Node, message string) bool {
	pattern := regexp.QuoteMeta(message) + `.* resource=` + x.res + `\s`
	return regexp.MustCompile(pattern).MatchString(n.Log())
}

// files returns the paths in the directory of the resource on a node that match a pattern.
func (x *scene) files(n *rig.Node, pattern string) []string {
	x.t.Helper()
	list, err := filepath.Glob(filepath.Join(n.Root(), "resource-"+x.res, pattern))
	if err != nil {
		x.t.Fatal(err)
	}
	return list
}

// disk returns the path of a node's own disk for the resource.
func (x *scene) disk(n *rig.Node) string { return n.Path(x.res + ".img") }

// target returns the path of a backup target of the feature.
func (x *scene) target() string { return filepath.Join(x.cluster.Dir, "targets", x.res) }

// create makes the resource on own disks, and fills it. hosta is its primary.
func (x *scene) create(size int64, secondaries ...*rig.Node) {
	x.t.Helper()
	x.a.Adm("create-resource", x.res, x.newDisk(x.a, size))
	x.fill(x.a, x.res, "initial")
	for _, n := range secondaries {
		x.join(n, size)
		x.settle(x.a, n)
	}
}

// join adds a member with an own disk, and waits for its initial sync.
func (x *scene) join(n *rig.Node, size int64) {
	x.t.Helper()
	n.WaitFor("knows "+x.res, func() bool { return x.link(n, "size") != "" })
	n.Adm("join-resource", x.res, x.newDisk(n, size))
	x.awaitView(n, "is-consistent", "1")
}

// newDisk creates the own disk of a node. Its mode differs from that of an unpacked file, so marsd always sees that
// this is a copy. With the same mode and, by chance, the same inode number, the new change time would be a sign of an edit.
func (x *scene) newDisk(n *rig.Node, size int64) string {
	x.t.Helper()
	path := n.Disk(filepath.Base(x.disk(n)), size)
	if err := os.Chmod(path, 0o640); err != nil {
		x.t.Fatal(err)
	}
	return path
}

// createInPools makes the resource in the pools of hosta and hostb, with the further volume wal, and fills both volumes.
func (x *scene) createInPools() {
	x.t.Helper()
	// Version 0.3 can report a first attempt of hostb, which then repeats it.
	_, said, code := x.a.Try("create-resource", x.res, "--size=1M", "--on=hosta,hostb")
	if code != 0 && !strings.Contains(said, "version links") {
		x.t.Fatal(said)
	}
	x.a.WaitFor("knows that hostb is synced", func() bool { return x.link(x.a, "syncstatus-hostb") == x.link(x.a, "size") })
	x.a.Adm("add-volume", x.res, "wal", "--size=512K")
	x.b.WaitFor("has both volumes", func() bool {
		return x.link(x.b, "size") == x.link(x.a, "size") && x.b.View("lacking-volumes", x.res) == ""
	})
	x.awaitView(x.b, "is-consistent", "1")
	for _, device := range x.volumes("") {
		x.fill(x.a, device, "initial")
	}
	x.settle(x.a, x.b)
}

// volumes returns the devices of a resource of createInPools, or those of one of its snapshots.
func (x *scene) volumes(snapshot string) []string {
	if snapshot != "" {
		snapshot = "@" + snapshot
	}
	return []string{x.res + snapshot, x.res + ".wal" + snapshot}
}

// awaitView waits until a macro of the resource has a value.
func (x *scene) awaitView(n *rig.Node, macro, want string) {
	x.t.Helper()
	n.WaitFor(fmt.Sprintf("view-%s of %s is %s", macro, x.res, want), func() bool { return n.View(macro, x.res) == want })
}

// settle waits until a secondary has replayed the whole log of the primary, to which no client may write.
func (x *scene) settle(primary, secondary *rig.Node) {
	x.t.Helper()
	secondary.WaitFor("has replayed all of "+x.res, func() bool {
		newest := slices.Max(x.files(primary, "log-*"))
		length, err := rig.LogLength(newest)
		end := fmt.Sprintf("%s,%d,0", filepath.Base(newest), length)
		return err == nil && x.link(secondary, "replay-"+secondary.Name) == end
	})
}

// serves reports whether a client can connect to a device.
func (x *scene) serves(n *rig.Node, device string) bool {
	client, err := nbdclient.Dial(x.t.Context(), nbdclient.Options{Network: "unix", Address: n.Socket(device), Export: device})
	return err == nil && client.Close() == nil
}

// awaitDevice waits until a client can connect to a device.
func (x *scene) awaitDevice(n *rig.Node, device string) {
	x.t.Helper()
	n.WaitFor("serves "+device, func() bool { return x.serves(n, device) })
}

// read returns the content of a device as soon as the node serves it.
func (x *scene) read(n *rig.Node, device string) []byte {
	x.t.Helper()
	x.awaitDevice(n, device)
	return n.Content(device)
}

// blockText returns the content of a block. It compresses well, and differs for each device, label and offset.
func blockText(device, label string, block int) []byte {
	line := fmt.Sprintf("%s: block %d of %s\n", label, block, device)
	return append([]byte(line), bytes.Repeat([]byte(label[:1]), sampleBlock-len(line))...)
}

// write writes and flushes count blocks of blockText, from the block first on.
func (x *scene) write(n *rig.Node, device, label string, first, count int) {
	x.t.Helper()
	x.awaitDevice(n, device)
	var data []byte
	for i := range count {
		data = append(data, blockText(device, label, first+i)...)
	}
	client := n.Dial(device)
	defer client.Close()
	if _, err := client.WriteAt(data, int64(first)*sampleBlock); err != nil {
		x.t.Fatal(err)
	}
	if err := client.Flush(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
}

// fill writes the first 112 blocks of a device. The rest stays zero.
func (x *scene) fill(n *rig.Node, device, label string) {
	x.t.Helper()
	x.write(n, device, label, 0, 112)
}

// expectedPath returns the file in the sample that has something which the recorder has seen.
func (x *scene) expectedPath(name string) string {
	return filepath.Join(x.cluster.Dir, "expected", x.res, name)
}

// expect stores what a check has to find.
func (x *scene) expect(name string, content []byte) {
	x.t.Helper()
	path := x.expectedPath(name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		x.t.Fatal(err)
	}
	rig.WriteFile(x.t, path, 0o600, string(content))
}

// expected returns what expect has stored.
func (x *scene) expected(name string) []byte {
	x.t.Helper()
	return rig.ReadFile(x.t, x.expectedPath(name))
}

// expectDevices stores the present content of some devices under one name.
func (x *scene) expectDevices(name string, n *rig.Node, devices ...string) {
	x.t.Helper()
	for i, device := range devices {
		x.expect(fmt.Sprint(name, ".", i), x.read(n, device))
	}
}

// image returns the content of the i-th device of expectDevices.
func (x *scene) image(name string, i int) []byte {
	x.t.Helper()
	return x.expected(fmt.Sprint(name, ".", i))
}

// wantDevices compares devices with the content that expectDevices has stored.
func (x *scene) wantDevices(name string, n *rig.Node, devices ...string) {
	x.t.Helper()
	for i, device := range devices {
		rig.Same(x.t, fmt.Sprintf("%s on %s, compared with %q", device, n.Name, name), x.read(n, device), x.image(name, i))
	}
}

// change writes some blocks to both volumes on hosta, and stores their content under the name of the label.
func (x *scene) change(label string, first, count int) {
	x.t.Helper()
	for _, device := range x.volumes("") {
		x.write(x.a, device, label, first, count)
	}
	x.expectDevices(label, x.a, x.volumes("")...)
}

// wantReplica checks that a secondary follows hosta, and then has the content of its device on its own disk.
func (x *scene) wantReplica(n *rig.Node) {
	x.t.Helper()
	x.write(x.a, x.res, "today", 3, 1)
	x.settle(x.a, n)
	x.awaitView(n, "diskstate", "UpToDate")
	rig.Same(x.t, "the disk of "+n.Name, rig.ReadFile(x.t, x.disk(n)), x.read(x.a, x.res))
}
