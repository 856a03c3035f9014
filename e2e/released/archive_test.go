//go:build e2e

package released

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestReleasedArchives: today's marsadm lists, checks and restores the backups and archives of a released version. Each
// moment has the bytes that the devices had. The short tier restores only the newest moment.
func TestReleasedArchives(t *testing.T) {
	for _, version := range []string{release04, release05, release06, release07} {
		for _, target := range []string{"plain", "encrypted", "backups"} {
			t.Run(version+"/"+target, func(t *testing.T) {
				t.Parallel()
				c := rig.NewCluster(t, 1, rig.Apart())
				path := func(name string) string { return filepath.Join(c.Dir, name) }
				rig.Unpack(t, filepath.Join("testdata", version+"-archive.tar.gz"), path)
				adm := func(args ...string) {
					if target == "encrypted" {
						args = append(args, "--key", path("restore.key"))
					}
					c.Nodes[0].Adm(args...)
				}
				adm("archive", "list", path(target))
				adm("archive", "check", path(target), "--read")
				for pointInTime, want := range recordedPointsInTime(t, path("sums"), target) {
					if testutil.Short() && pointInTime != "newest" {
						continue
					}
					dir := t.TempDir()
					files := []string{filepath.Join(dir, "data"), filepath.Join(dir, "wal")}
					args := []string{"restore", path(target), files[0], "wal=" + files[1]}
					if pointInTime != "newest" {
						args = append(args, "--at", pointInTime)
					}
					adm(args...)
					for i, file := range files {
						if got := fmt.Sprintf("%x", sha256.Sum256(rig.ReadFile(t, file))); got != want[i] {
							t.Errorf("%s at %s has SHA-256 %s, want %s", filepath.Base(file), pointInTime, got, want[i])
						}
					}
				}
			})
		}
	}
}

// recordedPointsInTime returns the SHA-256 of both devices for each moment that the file lists for a target.
func recordedPointsInTime(t *testing.T, file, target string) map[string][]string {
	sums := map[string][]string{}
	for line := range strings.Lines(string(rig.ReadFile(t, file))) {
		if f := strings.Fields(line); slices.Contains(strings.Split(f[0], ","), target) {
			sums[f[1]] = f[2:]
		}
	}
	if sums["newest"] == nil {
		t.Fatalf("%s lacks the newest moment of %s", file, target)
	}
	return sums
}
