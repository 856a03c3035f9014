//go:build e2e

package pitr

import (
	"maps"
	"os"
	"path/filepath"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// sample is a moment, and a file with all bytes that the device had then.
type sample struct{ pointInTime, image string }

// takeSample copies the file below the disk of the primary, so that the reference does not depend on what marsd takes
// for empty. The copy must have the files that were written. The file system is frozen.
func (y *year) takeSample(name, pointInTime string) sample {
	s, dir := sample{pointInTime, filepath.Join(y.a.Cluster.Dir, name+".img")}, rig.WorkDir(y.t)
	y.settle()
	rig.Tool(y.t, "cp", "--sparse=always", y.primary.Path(diskFile), s.image)
	rig.Tool(y.t, "mount", "-t", "xfs", "-o", "loop,ro,norecovery,nouuid", s.image, dir)
	defer testutil.Unmount(y.t, dir)
	if got, err := readDigests(os.DirFS(dir)); err != nil || !maps.Equal(got, y.files.digests()) {
		y.fault("day %d: the disk of %s lacks the written files: %v", y.day, y.primary.Name, err)
	}
	return s
}

// checkPointsInTime compares the samples with each past and each target that must have them.
func (y *year) checkPointsInTime() {
	image := filepath.Join(y.a.Cluster.Dir, "moment.img")
	check := func(source string, s sample, n *rig.Node, command ...string) {
		n.Adm(append([]string{"--at", s.pointInTime}, command...)...)
		if err := realnode.CompareDisks(s.image, image); err != nil {
			y.fault("day %d: the %s of %s is wrong at %s: %v", y.day, source, n.Name, s.pointInTime, err)
		}
		must(y.t, os.Remove(image))
	}
	for _, s := range []sample{y.first, y.timed, y.marked} {
		for _, n := range y.nodes {
			check("past", s, n, "snapshot", "r0", "--", "sh", "-c", `nbdcopy "$MARS_URI" "$0"`, image)
		}
		for _, n := range y.nodes[1:] {
			check("archive", s, n, "restore", n.Path(archiveDir), image)
		}
	}
	check("backup", y.marked, y.b, "restore", y.b.Path(backupDir), image)
}
