//go:build e2e

package pitr

import (
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestSnapshotCommand: a command gets a temporary snapshot, and marsadm has its exit code. Only rehearse records it, and
// all members show the result.
func TestSnapshotCommand(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t, "qemu-io")
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	b.RestartWithDevices()
	_, disks := rig.Replicate(a, b, rig.MiB)
	image := a.OverwriteAll(rig.MiB, 'A')
	rig.Settle(a, b)
	const write = `qemu-io -f raw -c 'read -P 65 0 1M' -c 'write -P 66 0 4k' "$MARS_URI"`
	for _, tc := range []struct {
		args   string
		script string
		code   int
	}{
		{"snapshot r0", `test "$(head -c 4 "$MARS_DEVICE")" = AAAA`, 0},
		{"snapshot r0", "exit 7", 7},
		{"snapshot r0", "kill -TERM $$", 128 + int(syscall.SIGTERM)},
		{"snapshot r0", write, 1},
		{"snapshot r0 --writable", write + ` && test "$(head -c 4 "$MARS_DEVICE")" = BBBB`, 0},
		{"rehearse r0", write + " && exit 9", 9},
	} {
		if said, _, _ := a.Try("status", "r0"); strings.Contains(said, "last failover test") {
			t.Errorf("status shows a rehearsal before the first one:\n%s", said)
		}
		if out, said, code := b.Try(append(strings.Fields(tc.args), "--", "sh", "-c", tc.script)...); code != tc.code {
			t.Errorf("%s -- %s: exit code %d, want %d: %s%s", tc.args, tc.script, code, tc.code, out, said)
		}
		hasNoSnapshots(b)
	}
	operator.Finds(a, "rehearsal-failed", nil)
	b.Adm("rehearse", "r0", "--", "sh", "-c", write)
	a.WaitFor("shows the rehearsal", func() bool {
		said, _, _ := a.Try("status", "r0")
		return strings.Contains(said, "last failover test: just now on hostb, passed, ")
	})
	operator.IsFine(c)

	b.Adm("snapshot", "r0", "taken")
	for _, args := range []string{"snapshot r0 taken", "snapshot r0 a@b", "snapshot r0 .hidden", "snapshot r0 a b", "snapshot r0", "snapshot r1 a", "snapshot r0 -- no-such-command", "rehearse r0"} {
		if out, said, code := b.Try(strings.Fields(args)...); code == 0 || said == "" {
			t.Errorf("%s: exit code %d, want an error: %s%s", args, code, out, said)
		}
	}
	b.Adm("snapshot-delete", "r0", "taken")
	hasNoSnapshots(b)
	rig.EqualDisks(t, image, a, disks)
}

// TestSnapshotCommandInterrupted: a temporary snapshot is deleted after marsadm was killed or interrupted. If marsd
// ends during the command, marsadm fails although the command succeeds. None of these counts as a rehearsal.
func TestSnapshotCommandInterrupted(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := rig.WithDevices(t)
	a.CreateResource(a.Disk("disk", rig.MiB))
	const script = "echo $$ >pid; until [ -e go ]; do sleep 0.01; done"
	for name, interrupt := range map[string]func(h *rig.Holding){
		"marsadm is killed":     func(h *rig.Holding) { h.Cmd.Process.Kill(); hasNoSnapshots(a) },
		"marsadm is terminated": func(h *rig.Holding) { h.Cmd.Process.Signal(syscall.SIGTERM); hasNoSnapshots(a) },
		"marsd is killed":       func(*rig.Holding) { a.Kill(); a.Start() },
		"marsd is reloaded":     func(*rig.Holding) { a.Reload() },
	} {
		h := a.RunScript("rehearse", script, "pid")
		if list := a.Snapshots(); len(list) != 1 {
			t.Errorf("%s: snapshots during the command: %+v", name, list)
		}
		interrupt(h)
		if code, said := h.End(); code == 0 || (strings.HasPrefix(name, "marsd") && (code != 1 || !strings.Contains(said, "has ended"))) {
			t.Errorf("%s: exit code %d, want an error: %s", name, code, said)
		}
		hasNoSnapshots(a)
		if said, _, _ := a.Try("status", "r0"); strings.Contains(said, "last failover test") {
			t.Errorf("%s: status shows a rehearsal:\n%s", name, said)
		}
	}
}
