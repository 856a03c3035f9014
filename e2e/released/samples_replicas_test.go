//go:build e2e

package released

import (
	"bytes"
	"errors"
	"os"
	"strings"

	"mars/cluster/daemon/resync"
	"mars/e2e/internal/rig"
	"mars/internal/format/value"
)

// The features of this file are the logs, disks and positions of replicas.

// laggingFeature is a secondary with several logs that it has fetched and not replayed.
var laggingFeature = feature{
	name: "lagging", since: release01,
	record: func(x *scene) {
		x.create(sampleDiskSize, x.b)
		x.b.Adm("pause-replay", x.res)
		x.awaitView(x.b, "is-replay", "0")
		x.expectDevices("paused", x.a, x.res)
		x.write(x.a, x.res, "first", 10, 20)
		x.a.Adm("log-rotate", x.res)
		x.write(x.a, x.res, "second", 25, 100)
		x.b.WaitFor("has fetched both logs", func() bool {
			return len(x.files(x.b, "log-*")) >= 2 && x.b.View("fetch-rest", x.res) == "0"
		})
		x.expectDevices("newest", x.a, x.res)
	},
	check: func(x *scene) {
		x.wantDevices("newest", x.a, x.res)
		rig.Same(x.t, "the disk of the paused secondary", rig.ReadFile(x.t, x.disk(x.b)), x.image("paused", 0))
		x.b.Adm("resume-replay", x.res)
		x.wantReplica(x.b)
	},
}

// handoverFeature has logs of two primaries, of which hostc has replayed none.
var handoverFeature = feature{
	name: "handover", since: release01,
	record: func(x *scene) {
		x.create(sampleDiskSize, x.b, x.c)
		x.c.Adm("pause-replay", x.res)
		x.write(x.a, x.res, "before", 10, 20)
		x.b.Adm("primary", x.res)
		x.write(x.b, x.res, "after", 25, 20)
		x.settle(x.b, x.a)
		x.expectDevices("newest", x.b, x.res)
	},
	check: func(x *scene) {
		x.wantDevices("newest", x.b, x.res)
		x.c.Adm("resume-replay", x.res)
		x.a.Adm("primary", x.res)
		x.wantDevices("newest", x.a, x.res)
		x.wantReplica(x.c)
	},
}

// splitBrainFeature is a forced failover that has left writes on the old primary.
var splitBrainFeature = feature{
	name: "split-brain", since: release01,
	record: func(x *scene) {
		x.create(sampleDiskSize, x.b)
		x.b.Adm("pause-fetch", x.res)
		x.awaitView(x.b, "is-fetch", "0")
		x.write(x.a, x.res, "lost", 10, 20)
		x.b.Adm("primary", "--force", x.res)
		x.write(x.b, x.res, "forced", 25, 20)
		x.awaitView(x.a, "is-split-brain", "1")
		x.expectDevices("forced", x.b, x.res)
	},
	check: func(x *scene) {
		x.wantDevices("forced", x.b, x.res)
		for _, n := range []*rig.Node{x.a, x.b} {
			if n.View("is-split-brain", x.res) != "1" {
				x.t.Fatalf("%s reports no split brain", n.Name)
			}
		}
		x.b.Adm("resume-fetch", x.res)
		x.a.Adm("invalidate", x.res, "--yes")
		x.settle(x.b, x.a)
		x.awaitView(x.a, "diskstate", "UpToDate")
		rig.Same(x.t, "the resynced disk", rig.ReadFile(x.t, x.disk(x.a)), x.image("forced", 0))
	},
}

// lastWriteFeature is a flushed write directly before the end. After a kill it is only in the log of the primary.
var lastWriteFeature = feature{
	name: "last-write", since: release01,
	record: func(x *scene) { x.create(sampleDiskSize, x.b) },
	beforeEnd: func(x *scene) {
		x.write(x.a, x.res, "last", 100, 30)
		x.expectDevices("newest", x.a, x.res)
	},
	afterEnd: func(x *scene) {
		isOnDisk := bytes.Equal(rig.ReadFile(x.t, x.disk(x.a)), x.image("newest", 0))
		if x.sample.killed && isOnDisk {
			x.t.Fatal("writeback was faster than the kill; record the sample again")
		}
	},
	check: func(x *scene) {
		wantMembership(x)
		x.wantDevices("newest", x.a, x.res)
		x.wantReplica(x.b)

		// The state opens again after today's marsd has continued it.
		x.write(x.a, x.res, "again", 110, 30)
		x.expectDevices("again", x.a, x.res)
		x.restart()
		x.wantDevices("again", x.a, x.res)
		x.wantReplica(x.b)
	},
}

// wantMembership waits until hosta serves the device, and fails at once if marsd takes the stored membership for ended.
// The memberships of early releases have no ID.
func wantMembership(x *scene) {
	x.t.Helper()
	x.a.WaitFor("serves "+x.res, func() bool {
		if x.hasLogged(x.a, "the membership has ended") {
			x.t.Fatal("hosta has ended its membership")
		}
		return x.serves(x.a, x.res)
	})
}

// poolsFeature is a resource in pools with two volumes, which has grown.
var poolsFeature = feature{
	name: "pools", since: release03,
	record: func(x *scene) {
		x.createInPools()
		x.a.Adm("resize", x.res, "1536K")
		x.write(x.a, x.res, "grown", 300, 10)
		x.change("newest", 100, 20)
		x.settle(x.a, x.b)
	},
	check: func(x *scene) {
		x.wantDevices("newest", x.a, x.volumes("")...)
		x.b.Adm("primary", x.res)
		x.wantDevices("newest", x.b, x.volumes("")...)

		// The pools are not foreign: marsd enlarges their disks, and makes new ones.
		x.b.Adm("resize", x.res, "2M")
		x.b.Adm("add-volume", x.res, "index", "--size=512K")
		rig.Same(x.t, "the new volume", x.read(x.b, x.res+".index"), make([]byte, 512<<10))
	},
}

// unmountedPoolFeature is a pool that was in use, and whose directory is empty at the next start, as after a failed mount.
var unmountedPoolFeature = feature{
	name: "unmounted", since: release03,
	record: func(x *scene) {
		x.c.Adm("create-resource", x.res, "--size=1M", "--on=hostc")
		x.awaitDevice(x.c, x.res)
	},
	afterEnd: func(x *scene) {
		if err := errors.Join(os.RemoveAll(x.c.Path("pool")), os.Mkdir(x.c.Path("pool"), 0o700)); err != nil {
			x.t.Fatal(err)
		}
	},
	check: func(x *scene) {
		_, said, code := x.c.Try("create-resource", x.res+"-more", "--size=1M", "--on=hostc")
		if code == 0 || len(x.c.PoolDisks()) > 0 {
			x.t.Fatal("hostc makes a disk below the mount point of its pool")
		}
		if !strings.Contains(said, "mounted") {
			x.t.Errorf("the refusal does not name the missing mount: %s", said)
		}
	},
}

// bitmapDiskSize is large enough to tell a resync by the dirty bitmap from one by regions.
const bitmapDiskSize = 4 * rig.MiB

// bitmapFeature is a secondary that needs a resync after emergency mode. The dirty bitmap of the primary has the writes.
var bitmapFeature = feature{
	name: "bitmap", since: release05,
	record: recordBitmap,
	check: func(x *scene) {
		resyncAfterEmergency(x)
		same, different, _ := strings.Cut(x.link(x.b, "verifystatus-hostb"), ",")
		compared := (value.LeadingInt(same) + value.LeadingInt(different)) * resync.VerifyUnit
		if compared == 0 || compared > 256<<10 {
			x.t.Errorf("the resync has compared %d bytes, although only one block has changed", compared)
		}
	},
}

func recordBitmap(x *scene) {
	x.create(bitmapDiskSize, x.b)
	x.b.Adm("pause-replay", x.res) // so that no marsd begins the resync by itself
	writeUnlogged(x, "unlogged", 600)
}

// writeUnlogged writes one block in emergency mode, so that the secondaries need a resync.
func writeUnlogged(x *scene, label string, block int) {
	x.t.Helper()
	isUnlogged := func() bool { return x.link(x.a, "actual-hosta/is-emergency") == "1" }
	x.a.Adm("set-emergency-limit", x.res, "99")
	x.a.WaitFor("bypasses the log", isUnlogged)
	x.write(x.a, x.res, label, block, 1)
	x.expectDevices("newest", x.a, x.res)
	x.a.Adm("set-emergency-limit", x.res, "0")
	x.a.WaitFor("logs again", func() bool { return !isUnlogged() })
}

// resyncAfterEmergency checks that hostb gets all that writeUnlogged has written.
func resyncAfterEmergency(x *scene) {
	x.t.Helper()
	x.wantDevices("newest", x.a, x.res)
	x.b.Adm("set-auto-resync", x.res, "off")
	x.b.Adm("resume-replay", x.res)
	x.b.Adm("invalidate", x.res)
	x.wantReplica(x.b)
}
