//go:build e2e

package replication

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestDistantRejoinCostsLikeLog: an old primary of 1 TiB rejoins without a round trip for each lost or missed write. It fetches
// at most 1.5 times the bytes of these writes.
func TestDistantRejoinCostsLikeLog(t *testing.T) {
	testutil.Long(t)
	const lost, missed = 100, 1000
	p := newDistantPair(t)
	p.a.CreateResource(p.a.Disk("disk", rig.TiB))
	p.b.JoinResource(p.b.Disk("disk", rig.TiB))
	p.a.WriteScattered(100, 1)
	p.failOver(lost, missed)
	wantAtMost(t, p.rejoin(), 60, (lost+missed)*4096*3/2)
	p.wantEqual(p.b, p.a)
}
