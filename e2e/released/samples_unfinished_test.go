//go:build e2e

package released

import (
	"os"
	"path/filepath"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The features of this file are operations that a release has begun, and that today's programs have to finish.

// unfinishedRestoreFeature is a restore --as that a damaged object has stopped. Version 0.4 notes that only in a file of
// marsadm, and serves the incomplete device.
var unfinishedRestoreFeature = feature{
	name: "half-restore", since: release04,
	record: func(x *scene) {
		x.create(sampleDiskSize)
		x.expectDevices("source", x.a, x.res)
		x.a.Adm("backup", x.res, x.target())
		flipBackup(x)
		rig.WantSaid(x.a, 1, "incomplete", restoreAsArgs(x)...)
	},
	check: func(x *scene) {
		clone := x.res + "-clone"
		if x.sample.release == release04 {
			renewRestoreMarker(x)
			awaitUnusedDevice(x, clone)
		}
		rig.WantSaid(x.a, 1, "has no device", restoreAsArgs(x)...)
		if x.serves(x.a, clone) {
			x.t.Fatal("hosta serves the incomplete restore")
		}
		rig.WantSaid(x.a, 1, "incomplete", "snapshot", clone, "early")
		flipBackup(x)
		x.a.Adm(restoreAsArgs(x)...)
		x.wantDevices("source", x.a, clone)
		rig.WantSaid(x.a, 1, "exists already", restoreAsArgs(x)...)
		rig.WantSaid(x.a, 0, "async", "get-sync-mode", clone)
	},
}

func restoreAsArgs(x *scene) []string {
	return []string{"restore", x.target(), "--as=" + x.res + "-clone", "--on=hosta,hostb"}
}

// awaitUnusedDevice waits until hosta serves a resource, and until marsadm can see that the clients of this wait have gone.
func awaitUnusedDevice(x *scene, res string) {
	x.t.Helper()
	x.awaitDevice(x.a, res)
	link := schema.OpenCount.Of(symlinktree.Resource(res), x.a.Name).Path
	isUnused := func() bool { return x.a.Link(link) == "0" }
	client := x.a.Dial(res)
	x.a.WaitFor("counts a client of "+res, func() bool { return !isUnused() })
	client.Close()
	x.a.WaitFor("counts no client of "+res, isUnused)
}

// flipBackup damages the data in the largest object of the target, or repairs it again.
func flipBackup(x *scene) {
	x.t.Helper()
	objects, _ := filepath.Glob(x.target() + "/*/*/*") // the pattern is valid
	var largest string
	var size int
	for _, path := range objects {
		if length := len(rig.ReadFile(x.t, path)); length > size {
			largest, size = path, length
		}
	}
	rig.FlipBit(x.t, largest, int64(size)*2/3)
}

// renewRestoreMarker makes the marker of version 0.4 recent, because it counts only for 7 days.
func renewRestoreMarker(x *scene) {
	x.t.Helper()
	markers, _ := filepath.Glob(x.a.Path("cache/marsadm/*.restoring")) // the pattern is valid
	if len(markers) != 1 {
		x.t.Fatalf("the sample has the markers %q, want one", markers)
	}
	if err := os.Chtimes(markers[0], time.Time{}, time.Now()); err != nil {
		x.t.Fatal(err)
	}
}

// unfinishedJoinFeature is a join-resource that has ended before its last step, which turns the switch attach on. Later
// releases note an unfinished join in a link. The recorder cannot kill marsadm between two links, so it turns the switch
// off again before a marsd has seen it.
var unfinishedJoinFeature = feature{
	name: "half-join", since: release01, until: release04,
	record: func(x *scene) {
		x.create(sampleDiskSize)
		x.expectDevices("newest", x.a, x.res)
		x.b.WaitFor("knows the position of hosta", func() bool { return x.link(x.b, "replay-hosta") != "" })
	},
	afterEnd: func(x *scene) {
		x.b.Adm("join-resource", x.res, x.newDisk(x.b, sampleDiskSize), "--no-wait")
		x.b.Adm("detach", x.res, "--no-wait")
	},
	check: func(x *scene) {
		x.wantDevices("newest", x.a, x.res)
		x.b.Adm("join-resource", x.res, x.disk(x.b))
		if x.link(x.b, "todo-hostb/attach") != "1" {
			x.t.Fatal("the repeated join leaves the disk closed")
		}
		x.wantReplica(x.b)
	},
}

// unfinishedResyncFeature is an automatic resync whose marsd has ended while it had the switches of the replica off. A
// marsd that is stopped turns them on again first, so hostc is killed in both samples of a release.
var unfinishedResyncFeature = feature{
	name: "half-resync", since: release05, until: release06,
	record: func(x *scene) {
		x.create(sampleDiskSize, x.c)
		writeUnlogged(x, "unlogged", 200)
	},
	beforeEnd: func(x *scene) {
		if x.sample.hasSince(release06) {
			x.a.Adm("set-auto-resync", x.res, "on")
		} else {
			x.a.Adm("set-copies", x.res, "2", "--replace-after=10s")
		}
		// The switches are off only briefly, so this loop does not pause.
		for deadline := time.Now().Add(rig.WaitLimit); !isClosedForResync(x); {
			if time.Now().After(deadline) {
				x.t.Fatal("hostc begins no resync")
			}
		}
		x.c.Kill()
		if x.sample.release == release05 { // on a busy machine, today's marsd would replace the copy
			x.a.Adm("set-copies", x.res, "2", "--replace-after=off", "--force", "--no-wait")
		}
	},
	afterEnd: func(x *scene) {
		if !isClosedForResync(x) {
			x.t.Fatal("the resync was faster than the signal; record the sample again")
		}
	},
	check: func(x *scene) {
		x.wantDevices("newest", x.a, x.res)
		x.c.WaitFor("ends the interrupted invalidation", func() bool { return x.link(x.c, "local-hostc/resyncing") != "1" })
		for _, name := range []string{"attach", "connect", "sync", "allow-replay"} {
			if x.link(x.c, "todo-hostc/"+name) != "1" {
				x.t.Fatalf("the switch %s stays off", name)
			}
		}
		x.wantReplica(x.c)
	},
}

func isClosedForResync(x *scene) bool {
	return x.link(x.c, "local-hostc/resyncing") == "1" && x.link(x.c, "todo-hostc/attach") == "0"
}
