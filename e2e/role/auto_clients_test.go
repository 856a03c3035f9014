//go:build e2e

package role

import (
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// TestAutoAdmitsIdleClient: the standby admits the address of a client that has flushed in mode sync and is idle.
func TestAutoAdmitsIdleClient(t *testing.T) {
	testutil.Program(t, "qemu-io")
	c := newReplicated(t, 3)
	a, b := c.Nodes[0], c.Nodes[1]
	portOfA := a.ServeAt(a) + "0"
	portOfB := b.ServeAt(b) + "0"
	p := enableAuto(c, "sync", patient)
	rig.OpenQemuIO(t, portOfA).Works(a, "write -f -P 2 0 4k")
	b.WaitFor("has the promise for that write", func() bool {
		promise := schema.FlushedAt.Of("r0", a.Name).Parse(b.Res("actual-hosta/flushed-at")).V
		return promise.At != "" && !strings.HasSuffix(promise.At, ",0")
	})
	a.Kill()
	if !p.awaitFailover() {
		t.Fatal("the failed primary has dropped its standby")
	}
	b.Adm("wait-resource", "r0", "is-device")
	rig.OpenQemuIO(t, portOfB).Works(b, "read -P 2 0 4k")
}
