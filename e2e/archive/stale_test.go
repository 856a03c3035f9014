//go:build e2e

package archive

import (
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
)

// TestStaleResults: a backup, a restore point and a restore that lack flushed writes are no success, unless the caller
// accepts that.
func TestStaleResults(t *testing.T) {
	t.Parallel()
	c, dir := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...)), rig.WorkDir(t)
	a, b := c.Nodes[0], c.Nodes[1]
	backups, archive, out := dir+"/backups", dir+"/archive", dir+"/r0.img"
	image, _ := rig.Replicate(a, b, 4*rig.MiB)
	b.Adm("backup", "r0", backups)
	b.Adm("set-archive", "r0", archive, "1h", "--interval=1s")
	b.Adm("archive", "wait", "r0")

	b.PauseFetch()
	rig.WriteAt(t, a, 0, 'x')
	a.Kill()
	rig.WantSaid(b, 5, "can lack later writes", "backup", "r0", backups)
	rig.WantSaid(b, 5, `"changed": true`, "backup", "r0", backups, "--json")
	rig.WantSaid(b, 0, "can lack later writes", "backup", "r0", backups, "--yes")
	rig.WantSaid(b, 1, "no primary has given its position", "mark", "r0", "now-and-here")
	b.Adm("mark", "r0", "now-and-here", "--yes")

	b.Kill()
	at := time.Now().Format(time.RFC3339Nano)
	alone(t, nil, 1, "the archive ends before", "restore", archive, out, "--at", at)
	if rig.Exists(out) {
		t.Error("the refused restore has made a file")
	}
	alone(t, []string{"MARS_YES=1"}, 0, "the archive ends before", "restore", archive, out, "--at", at)
	rig.Same(t, "the earlier recovery point", rig.ReadFile(t, out), image)
}

// TestChangeOfKey: after an ordinary change of the key the archive is healthy. The former key no longer gives the newest
// recovery point, and a restore with it says so.
func TestChangeOfKey(t *testing.T) {
	t.Parallel()
	a, dir := rig.NewCluster(t, 1, rig.WithArgs(rig.FastArgs...)).Nodes[0], rig.WorkDir(t)
	target, out := dir+"/archive", dir+"/r0.img"
	a.CreateResource(a.Disk("disk", 2*rig.MiB))
	archiveWith := func(keys string, content byte) []byte {
		alone(t, nil, 0, "restore.key", "archive", "key", keys)
		a.Adm("set-archive", "r0", target, "1h", "--interval=1s", "--key="+keys+"/writer.key")
		image := a.FillDevice("r0", 2*rig.MiB, content)
		a.Adm("archive", "wait", "r0")
		return image
	}
	former, present := t.TempDir(), t.TempDir()
	earlier := archiveWith(former, 'a')
	archiveWith(present, 'b')
	a.Kill()

	alone(t, nil, 0, "has ended with a change of the key", "archive", "check", target, "--key="+present+"/restore.key")
	alone(t, nil, 5, "were not checked", "archive", "check", target, "--key="+former+"/restore.key")
	alone(t, nil, 1, "has later recovery points", "restore", target, out, "--key="+former+"/restore.key")
	alone(t, nil, 0, "has later recovery points", "restore", target, out, "--key="+former+"/restore.key", "--yes")
	rig.Same(t, "the last recovery point of the former key", rig.ReadFile(t, out), earlier)
}

// TestFlaggedRecoveryPoint: a scrub has found the disk of the archiving member different. A restore of what that member has
// archived before needs consent, and is no success even then.
func TestFlaggedRecoveryPoint(t *testing.T) {
	t.Parallel()
	c, dir := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...)), rig.WorkDir(t)
	a, b := c.Nodes[0], c.Nodes[1]
	archive, out := dir+"/archive", dir+"/r0.img"
	_, disks := rig.Replicate(a, b, 4*rig.MiB)
	rig.TurnChecksumsOff(a, b)
	rig.FlipBit(t, disks[b], rig.MiB)
	b.Adm("set-archive", "r0", archive, "1h", "--interval=1s")
	b.Adm("mark", "r0", "corrupt")
	b.Adm("archive", "wait", "r0")
	rig.WantSaid(a, rig.VerifyDifferent, "differs", "verify", "r0")
	b.WaitFor("has flagged the recovery point in its archive", func() bool {
		_, errs, _ := b.Try("restore", archive, out, "--at=corrupt", "--dry-run")
		return strings.Contains(errs, "can have wrong blocks")
	})
	alone(t, nil, 1, "add --yes", "restore", archive, out, "--at=corrupt")
	if rig.Exists(out) {
		t.Error("the refused restore has made a file")
	}
	alone(t, nil, 6, "can have wrong blocks", "restore", archive, out, "--at=corrupt", "--yes")
}

// TestBackupOfCorruptData: a block is corrupt in all copies. Each backup and its restore say that they lack it, until it
// is written again. The earlier backup stays in good standing.
func TestBackupOfCorruptData(t *testing.T) {
	t.Parallel()
	const size, salvaged = 4 * rig.MiB, 6
	c, dir := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...)), rig.WorkDir(t)
	a, b := c.Nodes[0], c.Nodes[1]
	backups := dir + "/backups"
	disks := []string{a.RandomDisk("disk", size), b.Disk("disk", size)}
	image := rig.ReadFile(t, disks[0])
	a.CreateResource(disks[0])
	b.JoinResource(disks[1])
	rig.AwaitChecksums(a, b)
	a.Adm("mark", "r0", "intact")
	a.Adm("backup", "r0", backups)

	for _, disk := range disks {
		rig.FlipBit(t, disk, rig.MiB)
	}
	rig.WriteAt(t, a, 0, 'x')
	rig.WantSaid(a, salvaged, "its restore needs --salvage", "backup", "r0", backups, "--full")
	rig.WriteAt(t, a, 0, 'y')
	rig.WantSaid(a, salvaged, "its restore needs --salvage", "backup", "r0", backups)
	alone(t, nil, 1, "--salvage", "restore", backups, dir+"/newest")
	alone(t, nil, salvaged, "missing: offset 1048576, length 4096", "restore", backups, dir+"/newest", "--salvage")
	alone(t, nil, 0, "", "restore", backups, dir+"/intact", "--at=intact")
	rig.Same(t, "the earlier backup", rig.ReadFile(t, dir+"/intact"), image)

	image = a.FillDevice("r0", size, 'b')
	a.WriteBack()
	a.Adm("backup", "r0", backups)
	alone(t, nil, 0, "", "restore", backups, dir+"/renewed")
	rig.Same(t, "the backup of the new data", rig.ReadFile(t, dir+"/renewed"), image)
}
