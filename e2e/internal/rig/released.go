package rig

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// Released lists the versions with which today's version must stay compatible: it opens their trees, logs and disks,
// and works with them in one cluster.
var Released = []string{"9cf02c3", "a87efb3", "f0946ea", "45bfaed", "f9df46d"}

// PreviousRelease is the version to which a node can go back without any loss.
var PreviousRelease = Released[len(Released)-1]

// OlderReleases are the versions 0.1 and 0.2, which status calls "older". They have no node keys, volumes, pools,
// snapshots or verify, and a reload disconnects their clients.
var OlderReleases = Released[:2]

// ReleasedSince returns a released version and all later ones.
func ReleasedSince(version string) []string { return Released[slices.Index(Released, version):] }

var releasedMu sync.Mutex

// ReleasedBin returns a directory with marsd and marsadm of a released version. It is below bin, so that leftovers
// finds their processes.
func ReleasedBin(t testing.TB, version string) string {
	t.Helper()
	releasedMu.Lock()
	defer releasedMu.Unlock()
	dir := filepath.Join(Bin, version)
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	if exec.Command("git", "cat-file", "-e", version+"^{commit}").Run() != nil {
		testutil.Skip(t, "this clone does not have the released version "+version)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = Bin
	}
	cached := filepath.Join(cache, "mars-released", strings.Join([]string{version, runtime.Version(), runtime.GOARCH}, "-"))
	if err := buildOnce(cached, func(to string) error { return buildReleased(version, t.TempDir(), to) }); err != nil {
		t.Fatalf("build %s: %v", version, err)
	}
	Tool(t, "cp", "-r", cached, dir)
	return dir
}

// buildReleased builds the programs of a version from the history of the repository. src is an empty directory.
func buildReleased(version, src, to string) error {
	script := `git -C "$0" archive "$1" | tar -x -C "$2" && cd "$2" && go build -trimpath -o "$3/" ./cmd/marsd ./cmd/marsadm && sync "$3"/*`
	if out, err := exec.Command("bash", "-o", "pipefail", "-c", script, Repository, version, src, to).CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

// buildOnce lets build create the directory dir, unless that exists. Other processes wait meanwhile. dir appears only
// when it is complete.
func buildOnce(dir string, build func(to string) error) error {
	lock, err := realnode.Lock(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	partial := dir + ".partial"
	if err := errors.Join(os.RemoveAll(partial), os.Mkdir(partial, 0o700)); err != nil {
		return err
	}
	if err := build(partial); err != nil {
		return err
	}
	return os.Rename(partial, dir)
}
