package released

import "mars/e2e/internal/rig"

// In the samples of this file, the nodes went back to a release that does not maintain some stored state. Today's marsd
// must not trust that state. A run of the kernel module leaves the same situation.

// staleSnapshotSample has a snapshot of version 0.3. Version 0.2 has then resynced the disk without moving its position.
var staleSnapshotSample = sample{release: release03, backTo: release02, features: []feature{{
	name: "snapshot",
	record: func(x *scene) {
		x.create(sampleDiskSize, x.b)
		rig.FlipBit(x.t, x.disk(x.b), 0) // so the resync changes a block of the snapshot
		x.b.Adm("snapshot", x.res, "stale")
	},
	afterBack: func(x *scene) {
		x.awaitDevice(x.a, x.res)
		x.b.Adm("invalidate", x.res)
		x.awaitView(x.b, "is-consistent", "1")
	},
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

// staleSumsSample has scrub checksums of version 0.6, whose change tracking version 0.5 has not continued.
var staleSumsSample = sample{release: release06, backTo: release05, features: []feature{{
	name:      "scrub-sums",
	record:    recordScrubSums,
	afterBack: func(x *scene) { x.wantDevices("intact", x.a, x.res) },
	check: func(x *scene) {
		x.wantDevices("intact", x.a, x.res)
		rig.FlipBit(x.t, x.disk(x.a), sumsFlipAt)
		rig.WantSaid(x.a, rig.VerifyDifferent, "there is no majority", "verify", x.res)
	},
}}}
