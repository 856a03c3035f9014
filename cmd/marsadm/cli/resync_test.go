package cli

import (
	"testing"
)

// TestFakeSyncEndsResync: fake-sync cancels an incremental sync.
func TestFakeSyncEndsResync(t *testing.T) {
	r := newRig(t, "hostb")
	r.use("pair")
	r.put("resource-r0/resync-hostb -> T\nresource-r0/syncstatus-hostb -> 4096")
	r.startDaemon(obedient)
	if res := r.run("fake-sync", "r0"); res.code != 0 || hasLink(r.tree(), "resource-r0/resync-hostb") {
		t.Errorf("exit %d, %s; or the link to the map is still there", res.code, res.err)
	}
}
