//go:build e2e

package released

import (
	"strings"

	"mars/e2e/internal/rig"
)

// In the samples of this file, the nodes went back to a release that does not maintain some stored state. Today's marsd
// must not trust that state. A run of the kernel module leaves the same situation.

// staleSnapshotSample has a snapshot of version 0.3. Version 0.2 has then resynced the disk without moving its position.
var staleSnapshotSample = sample{release: release03, backTo: release02, features: []feature{{
	name: "snapshot",
	record: func(x *scene) {
		x.create(sampleDiskSize, x.b)
		beginEmptyLog(x)
		expectPosition(x)
		rig.FlipBit(x.t, x.disk(x.b), 0) // so the resync changes a block of the snapshot
		x.b.Adm("snapshot", x.res, "stale")
	},
	afterBack: func(x *scene) {
		x.awaitDevice(x.a, x.res)
		x.b.Adm("invalidate", x.res)
		x.awaitView(x.b, "is-consistent", "1")
	},
	afterEnd: wantSamePosition,
	check: func(x *scene) {
		if awaitSnapshot(x, x.b, "stale") {
			x.t.Error("hostb serves the stale snapshot")
		}
		x.wantReplica(x.b)
	},
}}}

// staleBitmapSample has a dirty bitmap of version 0.5, which lacks a write of version 0.4.
var staleBitmapSample = sample{release: release05, backTo: release04, features: []feature{{
	name:      "bitmap",
	record:    recordBitmap,
	afterBack: func(x *scene) { writeUnlogged(x, "untracked", 900) },
	check:     resyncAfterEmergency,
}}}

// staleSumsSample has checksums of version 0.6, which version 0.5 has not maintained. Only their era shows that.
var staleSumsSample = sample{release: release06, backTo: release05, features: []feature{staleScrubSums, staleSnapshotSums}}

// staleScrubSums has scrub checksums whose change tracking version 0.5 has not continued. The disks stay closed
// under that version. It would change their modification times, and so reveal its run without the era.
var staleScrubSums = feature{
	name: "scrub-sums",
	record: func(x *scene) {
		recordScrubSums(x)
		x.a.Adm("secondary", x.res)
		expectPosition(x)
		x.a.Adm("down", x.res)
		x.b.Adm("down", x.res)
	},
	afterEnd: wantSamePosition,
	check: func(x *scene) {
		x.b.Adm("up", x.res)
		openWithFlippedBit(x)
		x.a.Adm("up", x.res)
		x.a.Adm("primary", x.res)
		rig.WantSaid(x.a, rig.VerifyDifferent, "could not tell the right one", "verify", x.res, "--repair")
	},
}

// staleSnapshotSums is a writable snapshot with a block that version 0.5 has written again, without its checksum.
var staleSnapshotSums = feature{
	name:      "snapshot-sums",
	record:    recordSnapshotSums,
	afterBack: func(x *scene) { writeScratchBlock(x, "unchecked") },
	check: func(x *scene) {
		device := awaitWritableSnapshot(x)
		if !canRead(x, x.a, device, scratchBlock*sampleBlock) {
			x.t.Fatal("a stale checksum rejects an intact block")
		}
		x.wantDevices("written", x.a, device)
	},
}

// beginEmptyLog moves hosta and hostb to the start of a new log. Version 0.2 continues an empty log after a restart.
func beginEmptyLog(x *scene) {
	x.t.Helper()
	x.a.Adm("log-rotate", x.res)
	for _, n := range []*rig.Node{x.a, x.b} {
		n.WaitFor("is at the start of a log", func() bool { return strings.HasSuffix(x.link(n, "replay-"+n.Name), ",0,0") })
	}
}

// expectPosition stores the position of hosta and hostb. It has to stay, because a new position would reveal the run of
// the earlier release by itself.
func expectPosition(x *scene) {
	x.t.Helper()
	x.settle(x.a, x.b)
	x.expect("position", []byte(x.link(x.a, "replay-hosta")))
}

// wantSamePosition checks that hosta and hostb are still at the position of expectPosition.
func wantSamePosition(x *scene) {
	x.t.Helper()
	want := string(x.expected("position"))
	for _, n := range []*rig.Node{x.a, x.b} {
		if got := x.link(n, "replay-"+n.Name); got != want {
			x.t.Errorf("%s has moved from %s to %s", n.Name, want, got)
		}
	}
}
