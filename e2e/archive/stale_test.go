package archive

import (
	"testing"
	"time"

	"mars/e2e/internal/rig"
)

// TestStaleResults: a backup, a restore point and a restore that lack flushed writes are no success, unless the caller
// accepts that.
func TestStaleResults(t *testing.T) {
	t.Parallel()
	c, dir := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...)), rig.WorkDir(t)
	c.Form()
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
