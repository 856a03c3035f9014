//go:build e2e

package released

import (
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// TestIdleClientOfCutOffPrimary: an administrator switches a cut-off primary to asynchronous mode, and its idle NBD client
// writes again. After the loss of that primary, its successor refuses the client. Version 0.6 is the negative control.
func TestIdleClientOfCutOffPrimary(t *testing.T) {
	testutil.Long(t)
	testutil.Program(t, "qemu-io")
	t.Parallel()
	for version, admits := range map[string]bool{"e04bd93": true, current: false} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			// Each node has its own loopback interface, so the client has the same address on both.
			c := rig.NewCluster(t, 2, rig.Apart(), rig.WithNetwork(), rig.WithArgs("--nbd-tcp=127.0.0.1:10809", "--nbd-tls=off"))
			a, b := c.Nodes[0], c.Nodes[1]
			install(a, version)
			install(b, version)
			c.Form()
			rig.Replicate(a, b, rig.MiB)
			a.Adm("set-sync-mode", "r0", "sync", "1")
			a.Adm("wait-cluster")
			writeAndVanish(c, a, "write -f -P 1 0 4k")
			b.WaitFor("knows the client", func() bool { return b.Res("actual-hosta/client-127.0.0.1") != "" })
			b.WaitFor("knows that the client is idle", func() bool {
				promise := schema.FlushedAt.Of("r0", a.Name).Parse(b.Res("actual-hosta/flushed-at")).V
				return promise.At != "" && !strings.HasSuffix(promise.At, ",0") && (version != current || len(promise.Leases) > 0)
			})

			c.Isolate(a)
			a.Adm("set-sync-mode", "r0", "async")
			writeAndVanish(c, a, "write -f -P 2 0 4k")
			a.Kill()
			b.Adm("failover", "r0")
			b.Adm("set-sync-mode", "r0", "async")
			if said := useDevice(c, b, "read -P 1 0 4k"); strings.Contains(said, "read 4096/4096") != admits {
				t.Errorf("the client gets from the new primary: %s", said)
			}
		})
	}
}

// writeAndVanish writes through the NBD port of a node, and ends without a disconnect request, as a client does that has
// lost its connection.
func writeAndVanish(c *rig.Cluster, n *rig.Node, write string) {
	c.T.Helper()
	if said := useDevice(c, n, write, "sigraise 9"); !strings.Contains(said, "wrote 4096/4096") {
		c.T.Fatalf("%s on %s: %s", write, n.Name, said)
	}
}

// useDevice runs commands of qemu-io on the NBD port of a node, and returns all that it prints.
func useDevice(c *rig.Cluster, n *rig.Node, commands ...string) string {
	const lease = time.Minute // for which a cut-off primary keeps synchronous mode
	line := []string{"qemu-io", "-f", "raw", "nbd://127.0.0.1:10809/r0"}
	for _, command := range commands {
		line = append(line, "-c", command)
	}
	line = c.Net.Enter(n.Index, line)
	ctx, cancel := context.WithTimeout(c.T.Context(), lease+testutil.Timeout)
	defer cancel()
	said, _ := exec.CommandContext(ctx, line[0], line[1:]...).CombinedOutput() // the text tells the result
	return string(said)
}
