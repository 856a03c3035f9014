package sim

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// listen is Network.Listen. A port stands in for the unix socket of a restore.
func (inc *incarnation) listen(network, address string) (net.Listener, error) {
	if network == "unix" {
		address = ":0"
	}
	return inc.host.Listen(network, address)
}

// checkRestore judges "restore TARGET --as NAME": a resource that looks complete has a stored moment on all replicas,
// however its command has ended.
func (m *model) checkRestore(c *command) {
	r, t := symlinktree.Resource(c.args[3]), c.on.snapshot()
	if t == nil {
		return
	}
	if schema.SyncMode.Of(r).Get(t).Members > 0 {
		m.w.violation("done", "%q has left a sync mode", c)
	}
	if _, incomplete := schema.CloneOf(t, r); incomplete {
		if c.code == cli.ExitDone || schema.DeviceOn.Of(r, c.on.name).Get(t) {
			m.w.violation("done", "%q has left an incomplete resource with exit code 0, or with a device", c)
		}
		return
	}
	for _, host := range symlinktree.Members(t, r) {
		have, err := m.w.named(host).readReplicaOf(r)
		restored := func(s storedPointInTime) bool {
			return slices.ContainsFunc(s.versions, func(v *version) bool { return m.isCloneOf(have, v.state) })
		}
		if (err != nil && c.undisturbed) || (err == nil && !slices.ContainsFunc(m.stored, restored)) {
			m.w.violation("moment", "after %q the replica on %s has no stored moment: %v", c, host, err)
		}
	}
}

// restoreChanges is more than the number of changes that the restore of TestRestoreAs makes in the tree.
const restoreChanges = 30

// TestRestoreAs interrupts the restore of two volumes. Its repetition completes it, or delete-resource cancels it.
func TestRestoreAs(t *testing.T) {
	const restore = "a: restore " + backupTarget + " --as n;"
	play := func(name, steps string) {
		t.Run(name, func(t *testing.T) {
			once(t)
			t.Parallel()
			steps = "must a: add-volume r wal /dev/wal 72K;must b: add-volume r wal /dev/wal;sleep 3s;write r 0 16;write r.wal 0 2;" +
				"must a: backup r " + backupTarget + ";" + steps + "must a: wait-resource n is-device;refuse " + restore + "must a: delete-resource n --force"
			s, log := &scenario{seed: 1, nodes: 2, members: 2, steps: strings.Split(steps, ";")}, &record{}
			if r := s.play(t, options{log: log}); len(r.found) > 0 {
				t.Errorf("%.1200v\nwhat happened: %s", r.found[0], log.save("restore-"+name))
			}
		})
	}
	stride := testutil.ByTier(restoreChanges, 5, 1)
	for i := 1 + int(testutil.Seed(t)%1000)%stride; i <= restoreChanges; i += stride {
		killed := fmt.Sprintf("kill-at %d %ssleep 3s;", i, restore)
		play(fmt.Sprint("repeated-", i), killed+restore) // it is refused after a kill at the very end
		play(fmt.Sprint("cancelled-", i), killed+"a: delete-resource n;must "+restore)
		play(fmt.Sprint("power-cut-", i), fmt.Sprintf("start %ssleep %dms;power-cut a;sleep 8s;%[1]s", restore, 100*i))
	}
}
