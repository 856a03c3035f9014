//go:build e2e

package released

import (
	"bytes"
	"encoding/json"
	"strings"
	"time"

	"mars/e2e/internal/rig"
)

// The features of this file are snapshots and the recovery window.

// snapshotsFeature has a chain of snapshots of two volumes on the primary and on the secondary. One of them is writable,
// and one in the middle is deleted.
var snapshotsFeature = feature{
	name: "snapshots", since: release03,
	record: func(x *scene) {
		x.createInPools()
		for i, name := range []string{"older", "deleted", "writable", "newer"} {
			x.change(name, 90+8*i, 12)
			x.settle(x.a, x.b)
			args := []string{"snapshot", x.res, name}
			if name == "writable" {
				args = append(args, "--writable")
			}
			x.a.Adm(args...)
			x.b.Adm(args...)
		}
		x.change("newest", 0, 120)
		x.settle(x.a, x.b)
		for _, n := range []*rig.Node{x.a, x.b} {
			n.Adm("snapshot-delete", x.res, "deleted")
			for _, device := range x.volumes("writable") {
				x.write(n, device, "scratch", 108, 8)
			}
			x.expectDevices("written-on-"+n.Name, n, x.volumes("writable")...)
		}
	},
	check: func(x *scene) {
		wantSnapshots := func() {
			for _, n := range []*rig.Node{x.a, x.b} {
				wantSnapshot(x, n, "older", "older")
				wantSnapshot(x, n, "newer", "newer")
				wantSnapshot(x, n, "writable", "written-on-"+n.Name)
			}
		}
		x.wantDevices("newest", x.a, x.volumes("")...)
		wantSnapshots()

		// Today's marsd saves old blocks for them, and adds a snapshot to their chain.
		x.write(x.a, x.res, "overwritten", 110, 40)
		x.a.Adm("snapshot", x.res, "today")
		x.change("today", 0, 128)
		x.settle(x.a, x.b)
		wantSnapshots()
	},
}

// wantSnapshot compares both volumes of a snapshot with the content that is stored under a name.
func wantSnapshot(x *scene, n *rig.Node, snapshot, name string) {
	x.t.Helper()
	if !awaitSnapshot(x, n, snapshot) {
		x.t.Fatalf("%s has lost the snapshot %s:\n%s", n.Name, snapshot, n.Adm("snapshot-list", x.res))
	}
	x.wantDevices(name, n, x.volumes(snapshot)...)
}

// awaitSnapshot waits until a node serves a snapshot or has dropped it, and reports whether it serves it.
func awaitSnapshot(x *scene, n *rig.Node, snapshot string) (served bool) {
	x.t.Helper()
	n.WaitFor("serves or drops the snapshot "+snapshot, func() bool {
		served = x.serves(n, x.res+"@"+snapshot)
		return served || isSnapshotDropped(x, n, snapshot)
	})
	return served
}

// isSnapshotDropped reports whether a node lists a snapshot as ended, or not at all.
func isSnapshotDropped(x *scene, n *rig.Node, snapshot string) bool {
	x.t.Helper()
	var list struct {
		Snapshots []struct{ Name, State string }
	}
	if err := json.Unmarshal([]byte(n.Adm("snapshot-list", x.res, "--json", "--host="+n.Name)), &list); err != nil {
		x.t.Fatal(err)
	}
	for _, s := range list.Snapshots {
		if s.Name == snapshot {
			return s.State == "ended"
		}
	}
	return true
}

// scratchBlock is the block that is written in a snapshot with checksums.
const scratchBlock = 7

// snapshotSumsFeature is a writable snapshot, whose written blocks have checksums.
var snapshotSumsFeature = feature{
	name: "snapshot-sums", since: release06,
	record: recordSnapshotSums,
	check: func(x *scene) {
		device := awaitWritableSnapshot(x)

		// The damage comes before the first read, because a read gives a block a checksum if it has none.
		scratch := x.files(x.a, "local-hosta/snapshot-*.new")[0]
		at := bytes.Index(rig.ReadFile(x.t, scratch), blockText(device, "scratch", scratchBlock))
		rig.FlipBit(x.t, scratch, int64(at))
		if canRead(x, x.a, device, scratchBlock*sampleBlock) {
			x.t.Fatal("the checksums of the snapshot do not notice a flipped bit")
		}
		rig.FlipBit(x.t, scratch, int64(at))
		x.wantDevices("written", x.a, device)
	},
}

func recordSnapshotSums(x *scene) {
	x.create(sampleDiskSize)
	x.a.Adm("snapshot", x.res, "writable", "--writable")
	writeScratchBlock(x, "scratch")
}

// writeScratchBlock writes to the snapshot of recordSnapshotSums, and stores its content under the name "written".
func writeScratchBlock(x *scene, label string) {
	x.t.Helper()
	device := x.res + "@writable"
	x.write(x.a, device, label, scratchBlock, 1)
	x.expectDevices("written", x.a, device)
}

// awaitWritableSnapshot waits until hosta serves the snapshot of recordSnapshotSums, and returns its device.
func awaitWritableSnapshot(x *scene) string {
	x.t.Helper()
	if !awaitSnapshot(x, x.a, "writable") {
		x.t.Fatal("hosta has lost the snapshot")
	}
	return x.res + "@writable"
}

// canRead reports whether the read of one block succeeds.
func canRead(x *scene, n *rig.Node, device string, off int64) bool {
	x.t.Helper()
	client := n.Dial(device)
	defer client.Close()
	return client.Read(x.t.Context(), make([]byte, sampleBlock), off) == nil
}

// windowFeature is a recovery window of two volumes on a secondary, with restore points in several logs.
var windowFeature = feature{
	name: "window", since: release03,
	record: func(x *scene) {
		x.createInPools()
		x.b.Adm("set-retention", x.res, sampleRetention)
		x.b.WaitFor("keeps a recovery window", func() bool {
			return strings.Contains(x.b.Adm("timeline", x.res, "--json"), `"growing": true`)
		})
		x.change("one", 100, 20)
		x.a.Adm("mark", x.res, "one")
		x.change("timed", 50, 60)
		x.settle(x.a, x.b)
		x.expect("time", []byte(time.Now().UTC().Format(time.RFC3339Nano)))
		x.a.Adm("log-rotate", x.res)
		x.change("two", 0, 60)
		x.a.Adm("mark", x.res, "two")
		x.change("newest", 40, 80)
		x.settle(x.a, x.b)
		x.b.Adm("snapshot", x.res, "opened", "--at=one")
	},
	check: func(x *scene) {
		x.wantDevices("newest", x.a, x.volumes("")...)
		wantSnapshot(x, x.b, "opened", "one")
		x.change("three", 30, 40)
		x.a.Adm("mark", x.res, "three")
		x.change("today", 0, 128)
		x.settle(x.a, x.b)
		for name, at := range map[string]string{"one": "one", "timed": string(x.expected("time")), "two": "two", "three": "three"} {
			x.b.Adm("snapshot", x.res, "at-"+name, "--at="+at)
			wantSnapshot(x, x.b, "at-"+name, name)
		}
		x.a.Adm("rewind", x.res, "--to=one")
		x.wantDevices("one", x.a, x.volumes("")...)
	},
}
