//go:build e2e

package replication

import (
	"os"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestRejoinAfterLostLog: the primary has lost the log of the fork, whose writes only its disk has. The file has its
// length again, but a rejoin must not rely on it.
func TestRejoinAfterLostLog(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := rig.NewOwnDisks(t)
	a, b := p.A, p.B
	a.Adm("wait-resource", "r0", "is-device")
	rig.WriteAt(t, a, 0, 'K')
	rig.Settle(a, b)
	b.PauseFetch()
	rig.WriteAt(t, a, 0, 'L')
	a.Stop()
	if err := os.Truncate(a.Root()+"/resource-r0/"+strings.Split(rig.HighestVersion(a, a.Name), ",")[1], 0); err != nil {
		t.Fatal(err)
	}
	b.Adm("primary", "--force", "r0")
	a.Start()
	a.WaitView("get-primary", b.Name)
	a.PauseFetch()
	a.Adm("primary", "--force", "r0")
	b.WaitView("is-primary", "0")
	a.Adm("resume-fetch", "r0")
	b.Adm("resume-fetch", "r0")
	b.WaitView("is-split-brain", "1")
	b.Adm("invalidate", "r0")
	b.WaitView("is-consistent", "1")
	b.Serves("L")
}
