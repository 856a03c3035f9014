//go:build e2e

package released

import (
	"os"
	"path/filepath"
	"time"

	"mars/e2e/internal/rig"
)

// The features of this file are the results of scrubs, checksums, and lost sectors.

// scrubFeature is the verdict of a scrub that has found a difference between two of three copies.
var scrubFeature = feature{
	name: "scrub", since: release03,
	record: func(x *scene) {
		x.create(sampleDiskSize, x.b, x.c)
		x.expectDevices("intact", x.a, x.res)
		rig.FlipBit(x.t, x.disk(x.c), 5*sampleBlock)
		rig.WantSaid(x.a, rig.VerifyDifferent, "hostc", "verify", x.res)
	},
	check: func(x *scene) {
		x.wantDevices("intact", x.a, x.res)
		x.awaitView(x.c, "diskstate", "Differs")
		x.a.Adm("verify", x.res, "--repair")
		x.wantReplica(x.c)
	},
}

// The size of a disk with scrub checksums, and the offset of a chunk in it that no write changes after the scrub.
const (
	sumsDiskSize = 4 * rig.MiB
	sumsFlipAt   = 3 * rig.MiB
)

// scrubSumsFeature has scrub checksums of two copies. Only they can tell which copy is intact, when a bit flips before
// the block checksums are computed.
var scrubSumsFeature = feature{
	name: "scrub-sums", since: release06, until: release07,
	record:      recordScrubSums,
	beforeStart: keepPrimaryClosed,
	check: func(x *scene) {
		openWithFlippedBit(x)
		if x.hasLogged(x.a, "another program may have written") {
			x.t.Fatal("hosta takes its disk for edited")
		}
		x.wantDevices("intact", x.a, x.res)
		for _, n := range []*rig.Node{x.a, x.b} {
			n.WaitFor("has removed its scrub checksums", func() bool { return len(x.files(n, "local-*/agreed*")) == 0 })
		}
		x.a.Adm("verify", x.res)
	},
}

// checksumsFeature has block checksums. New ones would cover a bit that flips before the disk is opened.
var checksumsFeature = feature{
	name: "checksums", since: nextRelease,
	record: func(x *scene) {
		x.create(sumsDiskSize, x.b)
		rig.AwaitChecksumsOf(x.res, x.a, x.b)
		x.write(x.a, x.res, "later", 300, 1)
		x.settle(x.a, x.b)
		x.expectDevices("intact", x.a, x.res)
	},
	beforeStart: keepPrimaryClosed,
	check: func(x *scene) {
		openWithFlippedBit(x)
		x.wantDevices("intact", x.a, x.res)
		x.a.Adm("verify", x.res, "--repair")
		rig.Same(x.t, "the disk of hosta", rig.ReadFile(x.t, x.disk(x.a)), x.image("intact", 0))
	},
}

// keepPrimaryClosed leaves the disk of hosta to openWithFlippedBit.
func keepPrimaryClosed(x *scene) { x.setEverywhere("resource-"+x.res+"/todo-hosta/attach", "0") }

// openWithFlippedBit opens the disk of hosta as soon as hostb can supply blocks, and waits for its checksums.
func openWithFlippedBit(x *scene) {
	x.t.Helper()
	rig.AwaitChecksumsOf(x.res, x.b)
	before, err := os.Stat(x.disk(x.a))
	if err != nil {
		x.t.Fatal(err)
	}
	rig.FlipBit(x.t, x.disk(x.a), sumsFlipAt)
	if err := os.Chtimes(x.disk(x.a), time.Time{}, before.ModTime()); err != nil { // a new time would be the sign of an edit
		x.t.Fatal(err)
	}
	x.a.Adm("wait-cluster")
	x.a.Adm("attach", x.res)
	rig.AwaitChecksumsOf(x.res, x.a)
}

func recordScrubSums(x *scene) {
	x.create(sumsDiskSize, x.b)
	x.a.Adm("verify", x.res)
	for _, n := range []*rig.Node{x.a, x.b} {
		n.WaitFor("stores its scrub checksums", func() bool {
			return len(x.files(n, "local-*/agreed")) == 1 && len(x.files(n, "local-*/agreed-scan")) == 0
		})
	}
	x.write(x.a, x.res, "later", 300, 1) // only change tracking tells that this is no damage
	x.settle(x.a, x.b)
	x.expectDevices("intact", x.a, x.res)
}

// The offset of a lost sector, and the size of its disk. The chunk of a bad sector is read block by block, and each read
// starts a shell, so that chunk is short.
const (
	lostAt       = rig.MiB
	lostDiskSize = lostAt + 32<<10
)

// exitSalvaged is the exit code of a backup or a restore that lacks sectors.
const exitSalvaged = 6

// lostSectorsFeature has two replicas that were synced from a disk with a bad sector, and a backup that lacks the sector.
var lostSectorsFeature = feature{
	name: "lost-sectors", since: release06,
	record: func(x *scene) {
		disk, spoil := rig.NewBadSectorDisk(x.c, lostDiskSize, lostAt)
		spoil() // before the page cache can have the sector
		x.c.Adm("create-resource", x.res, disk.Path)
		x.join(x.a, lostDiskSize)
		x.a.Adm("primary", x.res)
		x.c.Adm("down", x.res)
		x.c.Adm("leave-resource", x.res)
		x.join(x.b, lostDiskSize)

		x.fill(x.a, x.res, "initial")
		rig.WantSaid(x.a, exitSalvaged, "--salvage", "backup", x.res, x.target())
		x.settle(x.a, x.b)
		x.expect("salvaged", readAroundLoss(x, x.a))
	},
	check: func(x *scene) {
		x.a.WaitFor("opens or refuses its disk", func() bool {
			if x.link(x.a, "actual-hosta/unconfirmed") == "1" {
				x.t.Fatal("hosta takes its disk for unconfirmed")
			}
			return x.serves(x.a, x.res)
		})
		wantSalvaged := func() {
			restored := filepath.Join(x.t.TempDir(), "restored")
			rig.WantSaid(x.a, exitSalvaged, "missing: offset 1048576, length 4096", "restore", x.target(), restored, "--salvage")
			rig.Same(x.t, "the restored backup", rig.ReadFile(x.t, restored), readAroundLoss(x, x.a))
		}
		rig.Same(x.t, "the device on hosta", readAroundLoss(x, x.a), x.expected("salvaged"))
		wantSalvaged()

		x.write(x.a, x.res, "today", 3, 1)
		rig.WantSaid(x.a, exitSalvaged, "of changes", "backup", x.res, x.target())
		wantSalvaged()

		onPrimary := readAroundLoss(x, x.a)
		x.b.Adm("primary", x.res)
		rig.Same(x.t, "the device on hostb", readAroundLoss(x, x.b), onPrimary)
	},
}

// readAroundLoss checks that the read of the lost block fails. It returns the content of the device with zeroes there.
func readAroundLoss(x *scene, n *rig.Node) []byte {
	x.t.Helper()
	x.awaitDevice(n, x.res)
	if canRead(x, n, x.res, lostAt) {
		x.t.Fatalf("%s returns data for the lost sector", n.Name)
	}
	client := n.Dial(x.res)
	defer client.Close()
	content := make([]byte, lostDiskSize)
	for _, part := range [][2]int64{{0, lostAt}, {lostAt + sampleBlock, lostDiskSize}} {
		if _, err := client.ReadAt(content[part[0]:part[1]], part[0]); err != nil {
			x.t.Fatalf("read %s on %s beside the lost sector: %v", x.res, n.Name, err)
		}
	}
	return content
}
