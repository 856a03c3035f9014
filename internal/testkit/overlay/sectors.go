package overlay

import (
	"fmt"
	"path"
)

// sectorMutants are mistakes in the handling of bad sectors and flipped bits.
var sectorMutants = []Mutant{
	{"older-block-served", "a primary returns the block of a lagging replica without the later writes"},
	{"block-not-completed", "a write beside a bad sector fills the rest of its block with zeroes"},
	{"snapshot-not-rescued", "a snapshot does not get a bad sector from a replica"},
	{"sync-forgets-loss", "a sync does not mark the sectors that its source has lost"},
	{"backup-forgets-loss", "a backup does not name the blocks that it lacks"},
	{"copy-stays-in-its-log", "a member that joins a restored resource replays outdated data over its lost sectors"},
	{"return-heals-nothing", "lost sectors are not read again when a member returns"},
	{"return-drops-last-copy", "a member that returns by a sync takes over the loss of a sector that it has"},
	{"return-keeps-old-sector", "a member that returns by a sync supplies a lost sector that was written meanwhile"},
	{"record-not-checked", "a record that is read back from the log is not checked"},
	{"cut-before-hearing", "recovery cuts a damaged end off before it has heard the other members"},
	{"short-scan-counts", "a primary serves although a member has more of its log than its scan has found"},
	{"digests-do-not-decide", "remembered digests do not choose between differing copies"},
	{"source-not-checked", "a sync and a backup copy a chunk that contradicts its remembered digest"},
	{"repair-without-undo", "a repair by a majority or a digest does not keep what it overwrites"},
}

const sectorSwitch = `package %s

import "mars/internal/sys/vfs"

// mistaken returns wrong if the named mutant is active, and right otherwise.
func mistaken[T any](name string, wrong, right T) T {
	if vfs.Mutant == name {
		return wrong
	}
	return right
}
`

func sectorPatches() []Patch {
	const device = "device/internal/"
	const daemon = "cluster/internal/daemon/"
	patches := []Patch{
		{File: device + "readrepair/search.go", Old: "append(older, ", New: `append(mistaken("older-block-served", nil, older), `},
		{File: device + "writeback/repair.go", Old: "bad.Subtract(logged)", New: `mistaken("block-not-completed", nil, bad.Subtract(logged))`},
		{File: device + "disk/snapshots.go", Old: "if err != nil && s.readRepair != nil {",
			New: `if mistaken("snapshot-not-rescued", false, err != nil && s.readRepair != nil) {`},
		{File: device + "syncer/badblocks.go", Old: "chunk.MarkBadBlocks(gone, r.only)",
			New: `chunk.MarkBadBlocks(mistaken("sync-forgets-loss", nil, gone), mistaken("return-drops-last-copy", nil, r.only))`},
		{File: device + "disk/badblocks.go", Old: "differing.changedSectors(untouched)",
			New: `differing.changedSectors(func() extent.Ranges {
	if differing == nil { return untouched }
	return mistaken("return-keeps-old-sector", nil, untouched)
}())`},
		{File: daemon + "archiver/upload.go", Old: "h.Lost = img.Lost", New: `h.Lost = mistaken("backup-forgets-loss", nil, img.Lost)`},
		{File: "cluster/internal/command/ops/poolops/copyloss.go", Old: "c.end.Offset == 0",
			New: `mistaken("copy-stays-in-its-log", true, c.end.Offset == 0)`},
		{File: "cluster/internal/planning/badblockplan/plan.go", Old: "changed || !facts.Pausing",
			New: `mistaken("return-heals-nothing", false, changed || !facts.Pausing)`},
		{File: "internal/format/logrecord/single.go", Old: "sum == h.seal", New: `mistaken("record-not-checked", true, sum == h.seal)`},
		{File: "device/internal/replay/recover.go", Old: "if r.keepsTail {", New: `if mistaken("cut-before-hearing", false, r.keepsTail) {`},
		{File: "cluster/internal/planning/replicaplan/recover.go", Old: "|| d.scanIsOutdated()",
			New: `|| mistaken("short-scan-counts", false, d.scanIsOutdated())`},
		{File: daemon + "verifier/steps.go", Old: "if e.digestsDecide(", New: `if mistaken("digests-do-not-decide", false, true) && e.digestsDecide(`},
		{File: daemon + "verifier/supplier.go", Old: "if x.pauses() {", New: `if mistaken("source-not-checked", true, x.pauses()) {`},
		{File: daemon + "verifier/repair.go", Old: "r.kept.keep(old.overwrittenBy(data))",
			New: `if mistaken("repair-without-undo", false, true) { r.kept.keep(old.overwrittenBy(data)) }`},
	}
	for _, p := range patches {
		dir := path.Dir(p.File)
		patches = append(patches, Patch{File: dir + "/sector_mutants.go", New: fmt.Sprintf(sectorSwitch, path.Base(dir))})
	}
	return patches
}
