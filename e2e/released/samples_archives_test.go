//go:build e2e

package released

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"mars/e2e/internal/rig"
)

// The features of this file are backup targets, with the file archives of the node that writes to them.

// backupsFeature is a full and an incremental backup of two volumes, which the primary has made.
var backupsFeature = feature{
	name: "backups", since: release04,
	record: func(x *scene) {
		x.createInPools()
		x.change("full", 100, 20)
		x.a.Adm("backup", x.res, x.target())
		x.expect("time", []byte(time.Now().UTC().Format(time.RFC3339Nano)))
		x.change("incremental", 50, 10)
		rig.WantSaid(x.a, 0, "of changes", "backup", x.res, x.target())
		x.change("newest", 55, 10) // only the hidden snapshot of the backup tells of these blocks
	},
	check: func(x *scene) {
		x.wantDevices("newest", x.a, x.volumes("")...)

		// A backup to another target lets hosta publish the status of all its backups anew.
		x.a.Adm("backup", x.res, x.target()+"-other")
		listed := x.a.Adm("status", x.res, "--json")
		if !strings.Contains(listed, strconv.Quote(x.target())) {
			x.t.Errorf("hosta has forgotten its backup:\n%s", listed)
		}
		wantRestore(x, "incremental")

		x.change("today", 0, 5)
		rig.WantSaid(x.a, 0, "of changes", "backup", x.res, x.target())
		wantRestore(x, "today")
		wantRestore(x, "full", "--at="+string(x.expected("time")))
		x.a.Adm("archive", "check", x.target(), "--read")
	},
}

// archiveFeature is an encrypted archive of two volumes with restore points, which a secondary writes.
var archiveFeature = feature{
	name: "archive", since: release04,
	record: func(x *scene) {
		x.createInPools()
		x.b.Adm("archive", "key", x.b.Path("keys"))
		x.b.Adm("set-archive", x.res, x.target(), sampleRetention, "--interval=10m", "--key="+x.b.Path("keys/writer.key"))
		x.b.Adm("archive", "wait", x.res)
		for i, name := range []string{"one", "two"} {
			x.change(name, 100-30*i, 25)
			x.a.Adm("mark", x.res, name)
			x.a.Adm("log-rotate", x.res)
		}
		x.change("newest", 60, 50)
		x.settle(x.a, x.b)
		x.b.Adm("archive", "wait", x.res)
	},
	check: func(x *scene) {
		key := "--key=" + x.b.Path("keys/restore.key")
		x.wantDevices("newest", x.a, x.volumes("")...)
		wantRestore(x, "newest", key)

		x.change("three", 10, 60)
		x.a.Adm("mark", x.res, "three")
		x.change("today", 0, 20)
		x.settle(x.a, x.b)
		x.b.Adm("archive", "wait", x.res)
		wantRestore(x, "today", key)
		for _, name := range []string{"one", "two", "three"} {
			wantRestore(x, name, key, "--at="+name)
		}
		x.b.Adm("archive", "check", x.target(), "--read", key)
		if chains, _ := filepath.Glob(x.target() + "/*/*"); len(chains) != 1 {
			x.t.Errorf("the archive does not continue its chain: %q", chains)
		}
	},
}

// wantRestore restores both volumes from the target, and compares them with the content that is stored under a name.
func wantRestore(x *scene, name string, options ...string) {
	x.t.Helper()
	dir := x.t.TempDir()
	files := []string{filepath.Join(dir, "data"), filepath.Join(dir, "wal")}
	x.c.Adm(append([]string{"restore", x.target(), files[0], "wal=" + files[1]}, options...)...)
	for i, file := range files {
		rig.Same(x.t, fmt.Sprintf("the restored %s, compared with %q", filepath.Base(file), name), rig.ReadFile(x.t, file), x.image(name, i))
	}
}
