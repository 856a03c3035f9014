//go:build e2e

package rig

import (
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// Released lists the versions whose stored data today's version opens.
var Released = []string{"9cf02c3", "a87efb3", "f0946ea", "45bfaed", "f9df46d", "e04bd93", "ed89397"}

// PreviousRelease is the only version with which today's version works in one cluster, and to which a node can go back.
var PreviousRelease = Released[len(Released)-1]

// RefusedRelease is the newest version that today's version refuses as a peer.
var RefusedRelease = Released[len(Released)-2]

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
	if _, ok := realnode.FindCommit(Repository, version); !ok {
		testutil.Skip(t, "this clone does not have the released version "+version)
	}
	cached, err := realnode.BuildCommit(Repository, version, Bin)
	if err != nil {
		t.Fatal(err)
	}
	Tool(t, "cp", "-r", cached, dir)
	return dir
}
