package overlay

import (
	"fmt"
	"path"
	"strings"
)

// storedMutant is the removal of a reader for stored data of a release. In new, OLD stands for the text old, and ON for
// the condition that the mutant is active.
type storedMutant struct {
	Mutant
	file, old, new string
}

const (
	daemonDir   = "cluster/internal/daemon/"
	snapshotDir = "internal/storage/snapshot/"
)

var storedMutants = []storedMutant{
	{Mutant{"history-needs-lineage", "a log without lineage has no predecessor"},
		"cluster/history/unrecorded.go", "if at.log.Seq <= 1", "OLD || ON"},
	{Mutant{"first-key-not-pinned", "a node of a tree without keys gets none"},
		daemonDir + "admission/auth/auth.go", "PinFirst(node, key string) error {", "OLD if ON { return nil }"},
	{Mutant{"deltas-are-lists", "a delta of format 1 is read as a list"},
		snapshotDir + "load.go", "if p.Format == listFormat", "OLD || ON"},
	{Mutant{"old-catalog-refused", "a catalog of version 1 or 2 is refused"},
		snapshotDir + "catalog.go", "if c.Version < firstVersion", "OLD || ON && c.Version < listVersion"},
	{Mutant{"catalog-needs-checksum", "a catalog without a checksum counts as damaged"},
		snapshotDir + "catalog.go", "if !bytes.HasPrefix(text, []byte(checksumStart))", "OLD && !ON"},
	{Mutant{"withheld-images-lost", "the images of a backup with lost sectors are not read from the key Withheld"},
		daemonDir + "archiver/badblocks.go", "if t.Withheld != nil", "OLD && !ON"},
	{Mutant{"incomplete-disk-unconfirmed", "the key incomplete does not confirm a membership"},
		daemonDir + "merge/membership.go", "err = json.Unmarshal(b, &note)", `OLD; if ON { note.Incomplete = "" }`},
	{Mutant{"old-switches-stay-off", "the switches that an automatic resync has turned off stay off"},
		"cluster/internal/controller/autoresync/invalidation.go", "!now.V && now.Stamp == begun", "OLD && !ON"},
	{Mutant{"old-join-stays-unfinished", "a repeated join-resource does not finish one without a membership link"},
		"cluster/internal/command/rules/replicarules/repeated.go", "return onlyAttachIsOff", "OLD && !ON"},
	{Mutant{"restore-marker-ignored", "the marker of an unfinished restore of version 0.4 does not count"},
		"cluster/internal/command/ops/archiveops/resource.go", "if !marked", "OLD || ON"},
	{Mutant{"incomplete-device-stays", "the device of an unfinished restore of version 0.4 is not removed"},
		daemonDir + "pitr/fill_feed.go", "if !schema.DeviceOn.Of(f.r.Res, f.r.Node).Get(f.r.Tree)", "OLD || ON"},
	{Mutant{"upgrade-begins-era", "an upgrade begins a new era, which voids the checksums of scrubs and snapshots"},
		"cluster/internal/model/buildtag/era.go", "if hasLevel(t, node)", "OLD && !ON"},
	{Mutant{"scrub-era-ignored", "scrub checksums count after a run of a release that does not maintain them"},
		"internal/storage/scrubsums/store.go", "case stored.Era != l.cfg.Era", "OLD && !ON"},
	{Mutant{"snapshot-era-ignored", "the checksums of a snapshot count after a run of a release that does not maintain them"},
		snapshotDir + "sumfile.go", "!bytes.Equal(stored, f.header())", "OLD && !(ON && bytes.HasPrefix(stored, []byte(sumMagic)))"},
	{Mutant{"stale-snapshots-kept", "snapshots count after a run of a release without snapshots"},
		snapshotDir + "position.go", "func Disown(fsys vfs.FS, stateDir string) error {", "OLD if ON { return nil }"},
	{Mutant{"stale-bitmap-trusted", "a dirty bitmap counts after a run of a release that does not maintain it"},
		"device/internal/disk/changetracker_bitmap.go", "openBitmap() error {", "OLD if ON { w.table.BitmapLogs = 1 }"},
	{Mutant{"first-object-format-refused", "an object of an archive in format 1 is refused"},
		"cluster/internal/storage/archive/header.go", "if h.Version < firstVersion", "OLD || ON && h.Version == firstVersion"},
	{Mutant{"target-needs-identity", "a directory without an identity is no backup target"},
		"cluster/internal/storage/archive/store/marker.go", "names = []string{markerName}", "if ON { return nil, ErrNoArchive }; OLD"},
	{Mutant{"old-backup-status-lost", "the status of a backup of version 0.4 is not taken from the tree"},
		daemonDir + "archiver/target.go", `if t.Backup.Target == ""`, "OLD && !ON"},
	{Mutant{"member-needs-id", "a membership without an ID counts as ended"},
		"cluster/internal/model/membership/membership.go", "(known && now.ID != held.ID)", "OLD || ON && !known"},
	{Mutant{"record-needs-images", "a record of scrub checksums without the times of its images counts as an edit"},
		"internal/storage/scrubsums/images.go", "file, err := l.cfg.FS.Lstat(l.cfg.Record)", "if ON { return true }; OLD"},
	{Mutant{"present-units-refused", "the units from before version 0.3 are not allowed"},
		daemonDir + "services/triggers/triggers.go", "ok && schema.Disk.Of(r, node).Exists(s)", "OLD && !ON"},
	{Mutant{"old-pool-is-new", "a pool without an identity counts as unused"},
		"cluster/internal/controller/agent/agent.go", "return pooled &&", "OLD !ON &&"},
}

// StoredDataMutants returns those of Mutants that only the samples of the releases notice.
func StoredDataMutants() (list []Mutant) {
	for _, m := range storedMutants {
		list = append(list, m.Mutant)
	}
	return list
}

func storedDataPatches() (patches []Patch) {
	const selector = `package %s; import "os"; var storedMutant = os.Getenv("MARS_MUTANT")`
	for _, m := range storedMutants {
		dir := path.Dir(m.file)
		text := strings.NewReplacer("OLD", m.old, "ON", fmt.Sprintf("(storedMutant == %q)", m.Name)).Replace(m.new)
		patches = append(patches,
			Patch{File: m.file, Old: m.old, New: text},
			Patch{File: dir + "/stored_mutants.go", New: fmt.Sprintf(selector, path.Base(dir))})
	}
	return patches
}
