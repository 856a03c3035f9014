package e2e

import (
	"strings"
	"syscall"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestSnapshotCommand: a command gets a temporary snapshot, and marsadm has its exit code. Only rehearse records it, and
// all members show the result.
func TestSnapshotCommand(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	needBlockLayer(t, "qemu-io")
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	b.restartWithDevices()
	_, disks := replicate(a, b, mib)
	image := a.overwriteAll(mib, 'A')
	Settle(a, b)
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
		if said, _, _ := a.Try("status"); strings.Contains(said, "rehearsed") {
			t.Errorf("status shows a rehearsal before the first one:\n%s", said)
		}
		if out, said, code := b.Try(append(strings.Fields(tc.args), "--", "sh", "-c", tc.script)...); code != tc.code {
			t.Errorf("%s -- %s: exit code %d, want %d: %s%s", tc.args, tc.script, code, tc.code, out, said)
		}
		b.hasNoSnapshots()
	}
	a.finds("rehearsal-failed", nil)
	b.Adm("rehearse", "r0", "--", "sh", "-c", write)
	a.WaitFor("shows the rehearsal", func() bool {
		said, _, _ := a.Try("status")
		return strings.Contains(said, "last rehearsed: just now on hostb, passed, ")
	})
	c.isFine()

	b.Adm("snapshot", "r0", "taken")
	for _, args := range []string{"snapshot r0 taken", "snapshot r0 a@b", "snapshot r0 .hidden", "snapshot r0 a b", "snapshot r0", "snapshot r1 a", "snapshot r0 -- no-such-command", "rehearse r0"} {
		if out, said, code := b.Try(strings.Fields(args)...); code == 0 || said == "" {
			t.Errorf("%s: exit code %d, want an error: %s%s", args, code, out, said)
		}
	}
	b.Adm("snapshot-delete", "r0", "taken")
	b.hasNoSnapshots()
	equalDisks(t, image, a, disks)
}

// restartWithDevices restarts marsd with a directory of its own for the links to block devices.
func (n *Node) restartWithDevices() {
	n.t.Helper()
	n.Stop()
	n.Args = append(n.Args, "--dev-dir", n.Path("dev"))
	n.Start()
}

// TestSnapshotCommandInterrupted: a temporary snapshot is deleted after marsadm was killed or interrupted. If marsd
// ends during the command, marsadm fails although the command succeeds. None of these counts as a rehearsal.
func TestSnapshotCommandInterrupted(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := withDevices(t)
	a.CreateResource(a.Disk("disk", mib))
	const script = "echo $$ >pid; until [ -e go ]; do sleep 0.01; done"
	for name, interrupt := range map[string]func(h *holding){
		"marsadm is killed":     func(h *holding) { h.cmd.Process.Kill(); a.hasNoSnapshots() },
		"marsadm is terminated": func(h *holding) { h.cmd.Process.Signal(syscall.SIGTERM); a.hasNoSnapshots() },
		"marsd is killed":       func(*holding) { a.Kill(); a.Start() },
		"marsd is reloaded":     func(*holding) { a.Reload() },
	} {
		h := a.runScript("rehearse", script, "pid")
		if list := a.snapshots(); len(list) != 1 {
			t.Errorf("%s: snapshots during the command: %+v", name, list)
		}
		interrupt(h)
		if code, said := h.end(); code == 0 || strings.HasPrefix(name, "marsd") && (code != 1 || !strings.Contains(said, "has ended")) {
			t.Errorf("%s: exit code %d, want an error: %s", name, code, said)
		}
		a.hasNoSnapshots()
		if said, _, _ := a.Try("status"); strings.Contains(said, "rehearsed") {
			t.Errorf("%s: status shows a rehearsal:\n%s", name, said)
		}
	}
}
